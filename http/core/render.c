#include "http/core/render.h"

#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include "lib/model/spec/spec_diff.h"
#include "lib/model/version_rule.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/views/release_views.h"

#include <stdlib.h>
#include <string.h>

/* A number that is 0 in a record is null in the API. */
#define SET_NONZERO(message, field, value)                                                         \
    ((message)->has_##field = ((message)->field = (value)) != 0)

struct child_view child_view_acquire(const struct state *state, const struct child_record *child)
{
    if (child == NULL) return (struct child_view){0};
    const struct node_record *node = child->node == NULL ? NULL : state_node(state, child->node);
    return (struct child_view){.child = child_ref(child),
                               .node = node == NULL ? NULL : node_ref(node)};
}

struct child_view child_view_acquire_whole(const struct state *state,
                                           const struct child_record *child)
{
    struct child_view view = child_view_acquire(state, child);
    if (child == NULL) return view;
    view.release = label_of_child(state, child);
    g_clear_pointer(&view.release->message, g_free);
    return view;
}

bool child_view_outruns_record(const struct child_view *view)
{
    return view->release != NULL && view->release->number != child_assigned_release(view->child);
}

void child_view_clear(struct child_view *view)
{
    g_clear_pointer(&view->release, message_free);
    g_clear_pointer(&view->child, child_unref);
    g_clear_pointer(&view->node, node_unref);
}

GArray *child_views_new(void)
{
    GArray *views = g_array_new(FALSE, FALSE, sizeof(struct child_view));
    g_array_set_clear_func(views, (GDestroyNotify)child_view_clear);
    return views;
}

/* The JSON cached in a record, in one allocation that is freed with it. It includes the node's
 * address and containment, which can change without the child: `stamp` detects that. */
struct cached {
    uint64_t stamp;
    char text[];
};

static uint64_t node_stamp(const struct node_record *node)
{
    if (node == NULL) return 0;
    const char *address = node->registration->address; /* an agent need not report one */
    return ((uint64_t)g_str_hash(address != NULL ? address : "") << 2 |
            (uint64_t)node->registration->containment << 1) |
           1;
}

typedef char *(*renderer)(const struct child_view *view);

static const char *render_cached(char *const *slot, const struct child_view *view, renderer render,
                                 bool *cached)
{
    const struct node_record *node = view->node;
    char **place = (char **)slot; /* the record is immutable except for this cache */
    const struct cached *known = (const void *)g_atomic_pointer_get(place);

    *cached = true;
    if (known != NULL && known->stamp == node_stamp(node)) return known->text;
    char *text = render(view);
    *cached = false;
    if (known != NULL) return text; /* others may be reading what is kept */
    size_t size = strlen(text) + 1;
    struct cached *next = g_malloc(sizeof *next + size);
    next->stamp = node_stamp(node);
    memcpy(next->text, text, size);
    if (!g_atomic_pointer_compare_and_exchange(place, NULL, (char *)next)) {
        g_free(next);
        return text;
    }
    g_free(text);
    *cached = true;
    return next->text;
}

/* ------------------------------------------------------------------ children */

/* The ports as messages, in `entries` (of child->port_count) and `pointers` to them. */
static void fill_ports(const struct child_record *child, Brood__PortEntry *entries,
                       Brood__PortEntry **pointers)
{
    for (size_t i = 0; i < child->port_count; i++) {
        brood__port_entry__init(&entries[i]);
        entries[i].key = child->ports[i].label;
        entries[i].value = child->ports[i].number;
        pointers[i] = &entries[i];
    }
}

/* Moves the published ports to the front of `ports`, which fill_ports has filled, and returns their
 * number. The local ports follow them. Both keep their order. */
static size_t partition_ports(const struct child_record *child, Brood__PortEntry **ports)
{
    if (child->port_count == 0) return 0;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(child));
    size_t published = 0;
    for (size_t i = 0; i < child->port_count; i++) {
        Brood__PortEntry *port = ports[i];
        if (spec_port_is_local(spec, port->key)) continue;
        for (size_t j = i; j > published; j--)
            ports[j] = ports[j - 1];
        ports[published] = port;
        published += 1;
    }
    return published;
}

static void fill_exit(const struct child_record *child, Brood__LastExit *message)
{
    brood__last_exit__init(message);
    message->has_code = child->exit_code >= 0;
    message->code = child->exit_code;
    message->signal = (char *)child->exit_signal;
    MESSAGE_SET(message, oom, child->exit_oom);
    SET_NONZERO(message, at, child->exit_at_ms);
}

/* The last report of a silent node may no longer be true. */
static bool is_ready(const struct child_record *child)
{
    return child->ready && child->state != BROOD__CHILD_STATE__UNKNOWN;
}

static void fill_place(const struct child_record *child, const struct node_record *node,
                       Brood__Child *message)
{
    message->node = (char *)child->node;
    SET_NONZERO(message, epoch, child->epoch);
    SET_NONZERO(message, incarnation, child->incarnation);
    SET_NONZERO(message, fence, child_fencing_token(child));
    SET_NONZERO(message, pid, child->pid);
    SET_NONZERO(message, started_at, child->started_at_ms);
    SET_NONZERO(message, restart_at, child->rare->restart_at_ms);
    if (child->node != NULL && node != NULL) {
        message->address = node->registration->address;
        MESSAGE_SET(message, containment, node->registration->containment);
    }
}

static Brood__ReloadStatus reload_of(const struct child_record *child)
{
    Brood__ReloadStatus reload = BROOD__RELOAD_STATUS__INIT;
    bool pending = child_is_reloading(child);
    bool failed = child_reload_error(child) != NULL;
    MESSAGE_SET(&reload, index, child->assigned->reload_index);
    if (pending) reload.state = (char *)"pending";
    else reload.state = (char *)(failed ? "failed" : "done");
    if (failed) reload.reason = child->assigned->reload_error;
    return reload;
}

/* Returns `binding`, or NULL if the child has none. */
static Brood__Binding *fill_binding(const struct child_record *child, Brood__Binding *binding)
{
    const Brood__DataLocation *data = child_binding(child);
    if (data == NULL) return NULL;
    brood__binding__init(binding);
    binding->node = data->node;
    MESSAGE_SET(binding, waits, child_awaits_data(child));
    MESSAGE_SET(binding, rebind, data->rebind);
    return binding;
}

static Brood__Version *version_of(const struct child_record *child, const GArray *versions,
                                  size_t at)
{
    const struct version *version = &g_array_index(versions, struct version, at);
    Brood__Version *shown = message_new(&brood__version__descriptor);
    MESSAGE_SET(shown, number, version->number);
    MESSAGE_SET(shown, saved_at, version->saved_at);
    MESSAGE_SET(shown, size_bytes, version->size_bytes);
    MESSAGE_SET(shown, state_bytes, version->state_bytes);
    MESSAGE_SET(shown, release, version->release);
    MESSAGE_SET(shown, origin, version->origin);
    MESSAGE_SET(shown, lost, version->lost);
    if (version->alarm_at != 0) MESSAGE_SET(shown, alarm_at, version->alarm_at);
    if (version->replaced_by != 0) MESSAGE_SET(shown, replaced_by, version->replaced_by);
    for (uint64_t release = version->first_checkpoint;
         release != 0 && release <= version->last_checkpoint; release++)
        if (version_is_checkpoint(child->files, version, release))
            MESSAGE_APPEND(shown, checkpoint_of, release);
    if (at == 0) return shown;
    MESSAGE_SET(shown, replaced_at, version->replaced_at);
    MESSAGE_SET(shown, expires_at,
                version->replaced_at + version_kept_ms(versions, at, child->spec->rare->keep_ms));
    return shown;
}

/* For message_free; NULL if the child has neither saved files nor versions. */
static Brood__SavedFiles *saved_files_of(const struct child_record *child, size_t versions_max)
{
    if (saved_files_count(child->files) == 0 && !child->spec->saved) return NULL;
    g_autoptr(GArray) versions = versions_list(child->files, child->stored, versions_max);
    Brood__SavedFiles *files = message_new(&brood__saved_files__descriptor);
    for (size_t at = 0; at < versions->len; at++)
        MESSAGE_APPEND(files, versions, version_of(child, versions, at));
    files->error = g_strdup(child->rare->save_error);
    if (child_has_unsaved_files(child)) files->unsaved_on = g_strdup(child_files_on(child));
    return files;
}

static void fill_planned_stop(const struct child_record *child, Brood__Child *message)
{
    if (child_owes_handoff(child)) message->handoff = (char *)"asked";
    message->handoff_reason = child->rare->handoff_error;
    MESSAGE_SET(message, move_waits, child_move_waits(child));
    message->move_waits_for = child->assigned->move_waits_for;
}

static void fill_runs(const struct child_record *child, Brood__Child *message)
{
    message->run = (Brood__Run *)child_newest_run(child);
    message->failed_run = (Brood__Run *)child_run(child, child->rare->failed_run);
    SET_NONZERO(message, succeeded_at, child->rare->succeeded_at_ms);
}

/* Returns `status`, or NULL if the child has no schedule. */
static Brood__ScheduleStatus *fill_schedule(const struct child_record *child,
                                            Brood__ScheduleStatus *status)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    if (record == NULL) return NULL;
    brood__schedule_status__init(status);
    if (record->next_due_at != 0) MESSAGE_SET(status, next_due_at, record->next_due_at);
    if (record->last_due_at != 0) MESSAGE_SET(status, last_due_at, record->last_due_at);
    MESSAGE_SET(status, paused, record->paused);
    status->error = record->error;
    MESSAGE_SET(status, started, record->started);
    MESSAGE_SET(status, skipped, record->skipped);
    MESSAGE_SET(status, missed, record->missed);
    return status;
}

/* Returns `counts`, or NULL if the child has no messages. */
static Brood__InboxCounts *count_inbox(const struct child_record *child, Brood__InboxCounts *counts)
{
    if (child->inbox == NULL) return NULL;
    brood__inbox_counts__init(counts);
    EACH_INBOX_MESSAGE (message, child->inbox) {
        if (message->state == INBOX_STATE(SET_ASIDE)) counts->set_aside += 1;
        else counts->waiting += 1;
    }
    return counts;
}

/* Returns a borrowed name, or NULL if it is not known yet. `spec` is the child's newest spec. */
static const char *effective_user(const struct child_record *child, const struct node_record *node,
                                  const Brood__ChildSpec *spec, struct arena *arena)
{
    if (child->prefetch != NULL)
        spec = spec_unpack_in(child_assigned_spec(child), &arena->allocator);
    if (spec_process(spec)->privileges != BROOD__PRIVILEGES__USER) return "root";
    if (child->assigned->user != NULL) return child->assigned->user;
    if (node != NULL && spec->user == NULL) return node->registration->user;
    return spec->user;
}

static char *encode_child(const struct child_record *child, const struct node_record *node,
                          Brood__ReleaseLabel *release, size_t versions_max,
                          char *(*encode)(const ProtobufCMessage *message, size_t *size))
{
    Brood__Child message = BROOD__CHILD__INIT;
    Brood__LastExit last_exit;
    Brood__ReloadStatus reload = reload_of(child);
    Brood__Binding binding;
    Brood__ScheduleStatus schedule;
    Brood__InboxCounts inbox;
    struct arena arena;
    arena_begin(&arena);
    Brood__ChildSpec *spec = child_unpack_spec(child, child->spec, &arena.allocator);
    g_autoptr(GPtrArray) groups = child_groups(child);
    g_autofree Brood__PortEntry *ports = g_new(Brood__PortEntry, child->port_count + 1);
    g_autofree Brood__PortEntry **pointers = g_new(Brood__PortEntry *, child->port_count + 1);

    spec_fill_defaults_in(spec, &arena.allocator);
    fill_ports(child, ports, pointers);
    message.spec = spec;
    message.name = spec->name;
    message.release = release;
    message.n_meta = spec->n_meta;
    message.meta = spec->meta;
    message.desired =
        (char *)(child->desired == BROOD__DESIRED__DESIRED_RUNNING ? "running" : "stopped");
    MESSAGE_SET(&message, state, child->state);
    message.reason = (char *)child->reason;
    fill_place(child, node, &message);
    message.user = (char *)effective_user(child, node, spec, &arena);
    message.n_ports = child->port_count;
    message.ports = pointers;
    MESSAGE_SET(&message, restarts, child_restarts(child));
    if (child->has_exit) {
        fill_exit(child, &last_exit);
        message.last_exit = &last_exit;
    }
    MESSAGE_SET(&message, ready, is_ready(child));
    if (child->assigned->status_text != NULL) message.status_text = child->assigned->status_text;
    MESSAGE_SET(&message, create_index, child->create_index);
    MESSAGE_SET(&message, modify_index, child->modify_index);
    message.limits_in_force = child->assigned->limits_in_force;
    message.n_limits_in_force = child->assigned->n_limits_in_force;
    message.has_failure = child->failure != BROOD__CHILD_STATUS__FAILURE__NONE;
    message.failure = child->failure;
    if (child->prefetch != NULL && child->prefetch->error != NULL)
        MESSAGE_SET(&message, failure, BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT);
    message.has_unkillable = child->unkillable;
    message.unkillable = child->unkillable;
    MESSAGE_SET(&message, waiting_for, child_waiting_for(child));
    message.tried_nodes = child->rare->tried_nodes;
    message.n_tried_nodes = child->rare->n_tried_nodes;
    message.n_groups = groups->len;
    message.groups = (char **)groups->pdata;
    message.key = (char *)child_key(child);
    MESSAGE_BORROW(&message, parameters, child->rare);
    fill_planned_stop(child, &message);
    if (child->assigned->reload_index != 0) message.reload = &reload;
    message.binding = fill_binding(child, &binding);
    message_autofree Brood__SavedFiles *files = saved_files_of(child, versions_max);
    message.files = files;
    fill_runs(child, &message);
    message.schedule = fill_schedule(child, &schedule);
    message.inbox = count_inbox(child, &inbox);
    char *text = encode(&message.base, NULL);
    arena_end(&arena);
    return text;
}

char *render_child_text(const struct child_view *view)
{
    return encode_child(view->child, view->node, view->release, LIMIT_VERSIONS, json_encode_text);
}

char *render_listed_child(const struct child_view *view, bool with_spec)
{
    return encode_child(view->child, view->node, view->release, 1,
                        with_spec ? json_encode_text : json_encode_summary);
}

char *render_name_text(const struct child_view *view)
{
    const struct child_record *child = view->child;
    Brood__Name message = BROOD__NAME__INIT;
    g_autofree Brood__PortEntry *ports = g_new(Brood__PortEntry, child->port_count + 1);
    g_autofree Brood__PortEntry **pointers = g_new(Brood__PortEntry *, child->port_count + 1);

    fill_ports(child, ports, pointers);
    message.name = child->name;
    message.service = child->spec->service;
    message.key = (char *)child_key(child);
    message.node = (char *)child->node;
    message.address = view->node != NULL ? view->node->registration->address : NULL;
    message.n_ports = partition_ports(child, pointers);
    message.ports = pointers;
    message.n_local_ports = child->port_count - message.n_ports;
    message.local_ports = pointers + message.n_ports;
    bool is_hidden = trial_hides_ports(child) || child_is_temporary_key(child);
    if (is_hidden) message.n_ports = message.n_local_ports = 0;
    SET_NONZERO(&message, epoch, child->epoch);
    SET_NONZERO(&message, fence, child_fencing_token(child));
    SET_NONZERO(&message, pid, child->pid);
    MESSAGE_SET(&message, state, child->state);
    /* A child leaves discovery when its stop is requested, before its agent knows of that. */
    MESSAGE_SET(&message, ready,
                child->ready && child->state == BROOD__CHILD_STATE__RUNNING && !is_hidden);
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    message.n_meta = spec->n_meta;
    message.meta = spec->meta;
    g_autoptr(GPtrArray) groups = child_groups(child);
    message.n_groups = groups->len;
    message.groups = (char **)groups->pdata;
    return json_encode_text(&message.base, NULL);
}

/* Returns NULL if no host name leads to this worker. For g_free. */
static char *worker_url(const struct state *state, const struct child_record *child)
{
    if (!child->spec->exposed) return NULL;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    Brood__Expose expose = *spec->expose;
    if (host_claims_shadow_key(state, child)) expose.n_hosts = 0;
    return expose_key_url(&expose, state_proxy(state), child->spec->service, child_key(child));
}

char *render_worker(const struct state *state, const struct child_record *child)
{
    Brood__Worker message = BROOD__WORKER__INIT;
    g_autofree Brood__PortEntry *ports = g_new(Brood__PortEntry, child->port_count + 1);
    g_autofree Brood__PortEntry **pointers = g_new(Brood__PortEntry *, child->port_count + 1);
    const struct node_record *node = child->node != NULL ? state_node(state, child->node) : NULL;

    message.key = (char *)child_key(child);
    message.service = child->spec->service;
    MESSAGE_BORROW(&message, parameters, child->rare);
    message.name = child->name;
    message.asleep = child_is_asleep(child);
    message.state = child->state;
    const char *reason = message.asleep ? child->rare->worker_failure : child->reason;
    g_autofree char *obstacle = message.asleep ? sleeper_obstacle(state, child) : NULL;
    if (obstacle != NULL) reason = obstacle;
    if (reason == NULL) reason = child->rare->incident;
    if (reason != NULL) message.reason = (char *)reason;
    message.node = (char *)(child->node != NULL ? child->node : child->previous_node);
    if (node != NULL) {
        fill_ports(child, ports, pointers);
        message.address = node->registration->address;
        message.n_ports = partition_ports(child, pointers);
        message.ports = pointers;
    }
    message.state_bytes = stored_state_size(child->stored);
    if (child->spec->saved || !child->spec->bound)
        MESSAGE_SET(&message, data_bytes,
                    message.state_bytes + saved_files_current(child->files).size_bytes);
    if (child->stored != NULL) SET_NONZERO(&message, alarm_at, child->stored->alarm_at_ms);
    if (message.asleep) MESSAGE_SET(&message, slept_at, state_date_of(state, child->since_ms));
    Brood__InboxCounts inbox;
    message.inbox = count_inbox(child, &inbox);
    message.create_index = child->create_index;
    g_autofree char *url = worker_url(state, child);
    message.url = url;
    return json_encode_text(&message.base, NULL);
}

char *render_external_name(const struct name_record *record)
{
    Brood__Name message = BROOD__NAME__INIT;

    message.name = record->name;
    message_borrow_fields(&message.base, &record->spec->base);
    MESSAGE_SET(&message, ttl_ms, record->spec->ttl_ms);
    MESSAGE_SET(&message, external, true);
    /* An external name counts as ready for as long as it is refreshed. */
    MESSAGE_SET(&message, state, BROOD__CHILD_STATE__RUNNING);
    MESSAGE_SET(&message, ready, true);
    return json_encode_text(&message.base, NULL);
}

const char *render_child(const struct child_view *view, bool *cached)
{
    *cached = false;
    if (child_view_outruns_record(view)) return render_child_text(view);
    return render_cached(&view->child->rendered_child, view, render_child_text, cached);
}

const char *render_name(const struct child_view *view, bool *cached)
{
    return render_cached(&view->child->rendered_name, view, render_name_text, cached);
}

/* ------------------------------------------------------------------ the others */

char *render_node(const struct state *state, const struct node_record *node, const char *stall,
                  const char *refusal, const Brood__MachineResources *resources,
                  int64_t lease_remaining_ms)
{
    struct node_memory memory = state_node_memory(state, node);
    Brood__Node message = BROOD__NODE__INIT;

    message.name = node->name;
    message_borrow_fields(&message.base, &node->registration->base);
    message.state = (char *)state_node_state_name(state, node);
    message.reason =
        node->reason[0] != '\0' ? node->reason : (char *)machine_describe(node->condition);
    if (stall != NULL && message.reason[0] == '\0') message.reason = (char *)stall;
    g_autofree char *refused = NULL;
    if (refusal != NULL) {
        const char *separator = message.reason[0] != '\0' ? "; " : "";
        refused = g_strconcat(message.reason, separator, "its agent was refused: ", refusal, NULL);
        message.reason = refused;
    }
    MESSAGE_SET(&message, eligible,
                node->eligible && !machine_is_broken(node->condition) && !node->draining &&
                    !node->leaving);
    MESSAGE_SET(&message, condition, node->condition);
    message.resources = (Brood__MachineResources *)resources;
    MESSAGE_SET(&message, penalty,
                state_node_penalty(state, node->name, NULL, state_steady_ms(state)));
    SET_NONZERO(&message, drain_deadline_at, node->drain_deadline_at);
    message.has_lease_remaining_ms = lease_remaining_ms >= 0;
    message.lease_remaining_ms = lease_remaining_ms;
    MESSAGE_SET(&message, children, (uint32_t)state_node_child_count(state, node->name));
    MESSAGE_SET(&message, memory_committed_bytes, memory.assigned + memory.reserved);
    MESSAGE_SET(&message, session, node->session);
    MESSAGE_SET(&message, create_index, node->create_index);
    MESSAGE_SET(&message, modify_index, node->modify_index);
    return json_encode_text(&message.base, NULL);
}

char *render_group(const char *name, size_t members, size_t running)
{
    Brood__Group message = BROOD__GROUP__INIT;

    message.name = (char *)name;
    MESSAGE_SET(&message, members, (uint32_t)members);
    MESSAGE_SET(&message, running, (uint32_t)running);
    return json_encode_text(&message.base, NULL);
}

char *render_event(const struct event *event)
{
    Brood__Event message;
    event_to_message(event, &message);
    return json_encode_text(&message.base, NULL);
}

const char *render_child_state(Brood__ChildState state)
{
    return json_enum_name(&brood__child_state__descriptor, (int)state);
}

Brood__JsonValue *render_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to)
{
    g_autoptr(cJSON) diff = spec_diff(from, to);
    return json_value_new(cJSON_PrintUnformatted(diff));
}

Brood__PlanStep *render_plan_step(const Brood__PlanStep *step)
{
    Brood__PlanStep *shown = message_copy(&step->base);
    if (!step->has_before) {
        shown->diff = json_value_new(g_strdup("[]"));
        return shown;
    }
    message_autofree Brood__ChildSpec *before =
        brood__child_spec__unpack(NULL, step->before.len, step->before.data);
    message_autofree Brood__ChildSpec *after =
        brood__child_spec__unpack(NULL, step->after.len, step->after.data);
    shown->diff = render_diff(before, after);
    return shown;
}

Brood__JsonValue *render_plan(const GPtrArray *plan)
{
    if (plan == NULL) return NULL;
    g_autoptr(cJSON) steps = cJSON_CreateArray();
    EACH_POINTER (const Brood__PlanStep, step, plan) {
        message_autofree Brood__PlanStep *shown = render_plan_step(step);
        cJSON_AddItemToArray(steps, json_encode(&shown->base));
    }
    return json_value_new(cJSON_PrintUnformatted(steps));
}
