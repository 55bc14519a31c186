/* registration.c — describes the node and its live children to the servers. */
#include "agent/agent_internal.h"
#include "agent/helpers/warden/kernel/node_memory.h"
#include "agent/isolation/node_isolation.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include <string.h>
#include <sys/utsname.h>

static Brood__LiveChild *live_child_new(const struct agent *agent,
                                        const struct manager_child_view *view)
{
    Brood__LiveChild *child = message_new(&brood__live_child__descriptor);
    child->name = g_strdup(view->name);
    MESSAGE_SET(child, epoch, view->epoch);
    child->has_unkillable = child->unkillable = view->unkillable;
    if (view->disowned || view->conflict) return child;
    MESSAGE_SET(child, spec_digest, view->assignment->spec_digest);
    PARAMETERS_SET(child, PARAMETERS_OF(view->assignment));
    if (view->assignment->has_key_index) MESSAGE_SET(child, key_index, view->assignment->key_index);
    const Brood__DynamicUser *user = view->assignment->dynamic_user;
    if (user != NULL && user->has_key_number) MESSAGE_SET(child, key_number, user->key_number);
    child->files = saves_describe(agent->saves, view->assignment);
    MESSAGE_SET(child, partition, spec_partition(view->spec));
    if (view->spec->limits != NULL && view->assignment->key == NULL)
        MESSAGE_SET(child, memory_bytes, view->spec->limits->memory_bytes);
    child->has_bound = child->bound = spec_is_bound(view->spec);
    child->has_stopping = child->stopping = view->assignment->want == BROOD__ASSIGNMENT__WANT__DOWN;
    if (view->status->failures > 0) MESSAGE_SET(child, failed_exits, view->status->failures);
    return child;
}

static void describe_children(const struct agent *agent, Brood__AgentRegistration *registration)
{
    GPtrArray *children = g_ptr_array_new(), *idle = g_ptr_array_new();
    uint64_t newest_index = session_newest_index(agent->session);
    Brood__AgentPast *past = registration->past = message_new(&brood__agent_past__descriptor);
    MESSAGE_SET(past, offers_files, true);
    EACH_LOCAL_CHILD (view, agent->manager) {
        if (view->live) g_ptr_array_add(children, live_child_new(agent, view));
        if (view->idle) g_ptr_array_add(idle, live_child_new(agent, view));
        newest_index = MAX(newest_index, view->epoch);
        /* After a restart of the agent, only its records remember what it has seen. */
        if (view->assignment != NULL) newest_index = MAX(newest_index, view->assignment->index);
    }
    registration->n_children = children->len;
    registration->children = (Brood__LiveChild **)g_ptr_array_free(children, FALSE);
    past->n_idle = idle->len;
    past->idle = (Brood__LiveChild **)g_ptr_array_free(idle, FALSE);
    past->has_newest_index = TRUE;
    past->newest_index = newest_index;
}

static void describe_labels(Brood__AgentRegistration *registration, const char *const *labels)
{
    size_t count = labels != NULL ? g_strv_length((char **)labels) : 0;
    registration->labels = g_new0(Brood__StringEntry *, count + 1);
    for (size_t i = 0; i < count; i++) {
        const char *equals = strchr(labels[i], '=');
        Brood__StringEntry *label = message_new(&brood__string_entry__descriptor);
        label->key = equals != NULL ? g_strndup(labels[i], (gsize)(equals - labels[i]))
                                    : g_strdup(labels[i]);
        label->value = g_strdup(equals != NULL ? equals + 1 : "");
        registration->labels[i] = label;
    }
    registration->n_labels = count;
}

static void describe_platform(const struct agent *agent, Brood__AgentRegistration *registration)
{
    struct utsname system;
    if (uname(&system) == 0) {
        registration->arch = g_strdup(label_arch_of(system.machine));
        registration->os = g_ascii_strdown(system.sysname, -1);
    }
    for (int i = 0; i < WARDEN_RESOURCES; i++)
        if (agent->controllers.limits[i] == WARDEN_NO_FORCE)
            MESSAGE_APPEND(registration, unenforced_limits, g_strdup(warden_resource_name(i)));
    if (!node_has_quotas(agent->options->data_dir))
        MESSAGE_APPEND(registration, unenforced_limits, g_strdup("disk"));
}

void agent_describe_identity(Brood__AgentRegistration *registration,
                             const struct identity *identity)
{
    registration->id = g_strdup(identity->id);
    registration->boot_id = g_strdup(identity->boot_id);
    registration->machine = g_strdup(identity->machine);
    registration->instance = g_strdup(identity->instance);
    registration->n_former = identity->former->len;
    registration->former = g_new0(char *, identity->former->len + 1);
    for (guint i = 0; i < identity->former->len; i++)
        registration->former[i] = g_strdup(g_ptr_array_index(identity->former, i));
    registration->has_uptime_ms = TRUE;
    registration->uptime_ms = (int64_t)clock_boot_ms();
}

char *agent_address(const struct agent *agent)
{
    if (agent->options->advertise != NULL) return g_strdup(agent->options->advertise);
    const char *http = agent_http_address(agent->http);
    return g_strndup(http, (gsize)(strrchr(http, ':') - http));
}

Brood__AgentRegistration *agent_describe(void *data)
{
    struct agent *agent = data;
    Brood__AgentRegistration *registration = message_new(&brood__agent_registration__descriptor);
    agent_describe_identity(registration, store_identity(agent->store));
    registration->address = agent_address(agent);
    registration->http = g_strdup(agent_http_address(agent->http));
    registration->http_key = g_strdup(agent_http_key(agent->http));
    registration->token_key = api_files_public_key(agent->api_files);
    registration->version = g_strdup(agent->options->version);
    registration->user = g_strdup(launch_own_user(agent->launch));
    registration->isolation_obstacle = g_strdup(node_isolation_obstacle());
    MESSAGE_SET(registration, spec_level, SPEC_LEVEL);
    registration->has_containment = TRUE;
    registration->containment =
        agent->warden.cgroup == NULL ? BROOD__CONTAINMENT__WEAK : BROOD__CONTAINMENT__CGROUP;
    describe_platform(agent, registration);
    describe_labels(registration, agent->options->labels);
    registration->has_weight = true;
    registration->weight = agent->options->weight;
    registration->memory_bytes = node_memory_for_children();
    registration->has_memory_bytes = registration->memory_bytes != 0;
    describe_children(agent, registration);
    return registration;
}
