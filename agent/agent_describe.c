/* agent_describe.c — what an agent says of itself when it registers. */
#include "agent/agent_internal.h"
#include "base/clock.h"
#include <string.h>

struct described {
    GPtrArray *children, *idle; /* Brood__LiveChild * */
    uint64_t newest_index;
};

static Brood__LiveChild *live_child_new(const struct supervisor_child_view *view)
{
    Brood__LiveChild *child = g_new0(Brood__LiveChild, 1);
    brood__live_child__init(child);
    child->name = g_strdup(view->name);
    child->has_epoch = TRUE;
    child->epoch = view->epoch;
    child->has_unkillable = child->unkillable = view->unkillable;
    return child;
}

static void describe_child(const struct supervisor_child_view *view, void *data)
{
    struct described *described = data;
    if (view->live) g_ptr_array_add(described->children, live_child_new(view));
    if (view->idle) g_ptr_array_add(described->idle, live_child_new(view));
    described->newest_index = MAX(described->newest_index, view->epoch);
}

static void describe_children(const struct agent *agent, Brood__AgentRegistration *registration)
{
    struct described described = {.children = g_ptr_array_new(),
                                  .idle = g_ptr_array_new(),
                                  .newest_index = session_newest_index(agent->session)};
    Brood__AgentPast *past = registration->past = g_new(Brood__AgentPast, 1);
    brood__agent_past__init(past);
    supervisor_each(agent->supervisor, describe_child, &described);
    registration->n_children = described.children->len;
    registration->children = (Brood__LiveChild **)g_ptr_array_free(described.children, FALSE);
    past->n_idle = described.idle->len;
    past->idle = (Brood__LiveChild **)g_ptr_array_free(described.idle, FALSE);
    past->has_newest_index = TRUE;
    past->newest_index = described.newest_index;
}

static void describe_labels(Brood__AgentRegistration *registration, const char *const *labels)
{
    size_t count = 0;
    while (labels != NULL && labels[count] != NULL)
        count++;
    registration->labels = g_new0(Brood__StringEntry *, count + 1);
    for (size_t i = 0; i < count; i++) {
        const char *equals = strchr(labels[i], '=');
        Brood__StringEntry *label = g_new0(Brood__StringEntry, 1);
        brood__string_entry__init(label);
        label->key = equals != NULL ? g_strndup(labels[i], (gsize)(equals - labels[i]))
                                    : g_strdup(labels[i]);
        label->value = g_strdup(equals != NULL ? equals + 1 : "");
        registration->labels[i] = label;
    }
    registration->n_labels = count;
}

static void describe_identity(Brood__AgentRegistration *registration,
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
    Brood__AgentRegistration *registration = g_new0(Brood__AgentRegistration, 1);
    brood__agent_registration__init(registration);
    describe_identity(registration, store_identity(agent->store));
    registration->address = agent_address(agent);
    registration->http = g_strdup(agent_http_address(agent->http));
    registration->version = g_strdup(agent->options->version);
    registration->has_containment = TRUE;
    registration->containment = agent->weak ? BROOD__CONTAINMENT__WEAK : BROOD__CONTAINMENT__CGROUP;
    describe_labels(registration, agent->options->labels);
    registration->has_weight = true;
    registration->weight = agent->options->weight;
    describe_children(agent, registration);
    return registration;
}
