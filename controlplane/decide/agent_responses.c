#include "controlplane/decide/agent_responses.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/dynamic_users.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/stop_settings.h"
#include "raft_fsm/views/release_views.h"
#include <string.h>

#define STATES_BYTES (4u * 1024 * 1024) /* in one response */

/* Replicas and surge replicas come and go, but their files stay those of the workload. */
static uint64_t find_create_index(const struct state *state, const struct child_record *child)
{
    if (child->is_worker || child->removing) return child->create_index;
    if (child->spec->service != NULL) {
        const struct workload *service = state_service(state, child->spec->service);
        return service != NULL ? service->create_index : child->create_index;
    }
    if (!child->rare->surge) return child->create_index;
    const char *name = child_workload_name(child);
    const struct child_record *replaced = state_child(state, name);
    return replaced != NULL ? replaced->create_index : child->create_index;
}

/* References to the child's Brood__SecretRecord *, or NULL if it uses none. */
static GPtrArray *collect_secrets(const struct state *state, const struct child_record *child)
{
    const struct spec *spec = child_assigned_spec(child);
    if (spec->rare->secrets == NULL) return NULL;
    /* An epoch that began with the committed values must not get others by asking late. */
    bool has_committed = child_match_secrets(state, child, 0) == SECRETS_CURRENT;
    uint64_t rollout = has_committed ? 0 : child_secrets_rollout(state, child);
    GPtrArray *records = g_ptr_array_new_with_free_func(secret_record_unref);
    const char *workload = child_workload_name(child);
    struct secret_scope scope = secret_scope_of(spec->application, workload);
    for (char **name = spec->rare->secrets; *name != NULL; name++) {
        const Brood__SecretRecord *record = state_secret_for(state, scope, *name, rollout);
        if (record != NULL) g_ptr_array_add(records, secret_record_ref(record));
    }
    return records;
}

void agent_assignments_collect(struct agent_assignments *collected, const struct state *state,
                               const char *name, uint64_t index)
{
    const struct node_record *node = state_node(state, name);
    collected->known = node != NULL;
    collected->session = node != NULL ? node->session : 0;
    collected->index = state_index(state);
    collected->after = index;
    collected->sweep_index = state_sweep_index(state);
    collected->era = state_era(state);
    collected->has_changed = state_node_wanted_index(state, name) > index;
    collected->node = node != NULL ? node_ref(node) : NULL;
    collected->uid_key = g_strdup(state_uid_key(state));
    struct expose_proxy proxy = state_proxy(state);
    collected->proxy_url = g_strdup(proxy.url);
    collected->proxy_has_key_header = proxy.has_key_header;
    collected->children = state_assigned(state, name, index);
    collected->inbox_news =
        index > 0 ? children_collect(walk_inbox_news(state, name, index)) : NULL;
    collected->create_indexes = g_new(uint64_t, collected->children->len);
    for (guint i = 0; i < collected->children->len; i++)
        collected->create_indexes[i] = find_create_index(state, collected->children->pdata[i]);
    collected->releases = g_ptr_array_new_full(collected->children->len, message_free);
    EACH_POINTER (const struct child_record, child, collected->children)
        g_ptr_array_add(collected->releases, label_of_child(state, child));
    collected->secrets = g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_ptr_array_unref);
    EACH_POINTER (struct child_record, child, collected->children) {
        GPtrArray *records = collect_secrets(state, child);
        if (records != NULL) g_hash_table_insert(collected->secrets, child, records);
    }
    collected->shadowed = g_hash_table_new(NULL, NULL);
    EACH_POINTER (struct child_record, child, collected->children)
        if (!proxy.has_key_header && host_claims_shadow_key(state, child))
            g_hash_table_add(collected->shadowed, child);
    collected->strays = state_strays(state, NULL, name);
    collected->downloads = node != NULL ? state_node_downloads(state, node, index) : NULL;
}

void agent_assignments_clear(struct agent_assignments *collected)
{
    g_clear_pointer(&collected->node, node_unref);
    g_clear_pointer(&collected->create_indexes, g_free);
    g_clear_pointer(&collected->releases, g_ptr_array_unref);
    g_clear_pointer(&collected->uid_key, g_free);
    g_clear_pointer(&collected->proxy_url, g_free);
    g_clear_pointer(&collected->children, g_ptr_array_unref);
    g_clear_pointer(&collected->inbox_news, g_ptr_array_unref);
    g_clear_pointer(&collected->secrets, g_hash_table_unref);
    g_clear_pointer(&collected->shadowed, g_hash_table_unref);
    g_clear_pointer(&collected->strays, g_ptr_array_unref);
    g_clear_pointer(&collected->downloads, message_free);
}

static void add_artifacts(Brood__Assignment *assignment, const struct child_record *child)
{
    STRINGS_SET(assignment, keep, child->rare->kept_folders, child->rare->n_kept_folders);
    /* The next run of a job may be placed on another node. */
    if (child->prefetch == NULL || spec_is_job(child->prefetch->outgoing)) return;
    message_autofree Brood__ChildSpec *next = spec_unpack(child->spec);
    parameters_bind_artifacts(next, PARAMETERS_OF(child->rare));
    g_autoptr(GPtrArray) sets = spec_artifact_sets(next);
    assignment->fetch = (Brood__ArtifactSet **)g_ptr_array_steal(sets, &assignment->n_fetch);
    MESSAGE_SET(assignment, fetch_index, child->prefetch->index);
}

static void add_secrets(Brood__ChildSpec *spec, const GPtrArray *records)
{
    if (records == NULL) return;
    EACH_REPEATED (Brood__SecretEntry, entry, spec, secrets)
        EACH_POINTER (const Brood__SecretRecord, record, records)
            if (strcmp(record->name, secret_name(entry)) == 0) {
                secret_copy_value(entry->value, record->value);
                break;
            }
}

static void add_order(Brood__Assignment *assignment, const struct child_record *child)
{
    if (child->assigned->stop_after != NULL) MESSAGE_SET(assignment, awaits_dependents, true);
    if (child->rare->pinned_node != NULL) MESSAGE_SET(assignment, per_node, true);
    if (!child->ordered) return;
    MESSAGE_SET(assignment, ordered, true);
    MESSAGE_SET(assignment, order_index, child_order_index(child));
    MESSAGE_SET(assignment, order_place, child->place);
}

static void omit_spec(Brood__Assignment *assignment, const char *name)
{
    message_free(assignment->spec);
    assignment->spec = message_new(&brood__child_spec__descriptor);
    assignment->spec->name = g_strdup(name);
    MESSAGE_SET(assignment, keeps_spec, true);
}

static Brood__Assignment *assignment_of_stray(const Brood__Stray *stray)
{
    Brood__Assignment *assignment = message_new(&brood__assignment__descriptor);
    omit_spec(assignment, stray->name);
    MESSAGE_SET(assignment, epoch, stray->epoch);
    MESSAGE_SET(assignment, index, stray->index);
    MESSAGE_SET(assignment, want,
                stray->fate == FATE(KEEP) ? BROOD__ASSIGNMENT__WANT__UP
                                          : BROOD__ASSIGNMENT__WANT__DOWN);
    return assignment;
}

static void add_recovery(Brood__Assignment *assignment, const struct child_record *child)
{
    if (child_runs_lost_spec(child)) omit_spec(assignment, child->name);
    else MESSAGE_SET(assignment, spec_digest, spec_digest(child_assigned_spec(child)));
    if (child->rare->recovery == NULL || !child->rare->recovery->adopted) return;
    MESSAGE_SET(assignment, adopted, true);
    /* A node that really runs this epoch has them, and no other may get them by claiming it. */
    secrets_drop_values(assignment->spec);
}

static void add_route(Brood__Assignment *assignment, const struct child_record *child,
                      const struct agent_assignments *collected)
{
    if (assignment->spec->expose == NULL) return;
    assignment->workload = g_strdup(child_workload_name(child));
    struct expose_proxy proxy = {collected->proxy_url, collected->proxy_has_key_header};
    Brood__Expose expose = *assignment->spec->expose;
    if (g_hash_table_contains(collected->shadowed, child)) expose.n_hosts = 0;
    assignment->url = expose_child_url(&expose, proxy, assignment->workload, assignment->key);
}

/* Applies the default of `isolation`, so that the agent only has to follow the spec. */
static void add_user(Brood__Assignment *assignment, const struct child_record *child,
                     const struct agent_assignments *collected)
{
    Brood__ChildSpec *spec = assignment->spec;
    const Brood__AgentRegistration *node = collected->node->registration;
    if (!isolation_applies(spec, child->is_worker, node)) {
        g_clear_pointer(&spec->isolation, message_free);
    } else if (spec->isolation == NULL) {
        spec->isolation = message_new(&brood__isolation__descriptor);
        MESSAGE_SET(spec->isolation, enabled, true);
    }
    if (spec->user == NULL && (spec_is_isolated(spec) || registration_is_secured(node)))
        assignment->dynamic_user = child_dynamic_user(child, spec, collected->uid_key);
}

static void add_stop(Brood__Assignment *assignment, const struct child_record *child)
{
    const Brood__PendingStop *stop = child_stop(child);
    if (child_stop_has_begun(child) && stop->phase != STOP_PHASE(ORDERED))
        MESSAGE_SET(assignment, stop_cause, stop->cause);
    if (child_stop_is_offered(child)) MESSAGE_SET(assignment, offer_index, stop->index);
    if (child->assigned->stays_awake) MESSAGE_SET(assignment, stays_awake, true);
    if (child->rare->conflict_state != NULL && (!child->want_down || child_owes_handoff(child)))
        assignment->conflict_state = message_copy(&child->rare->conflict_state->base);
}

static Brood__Assignment *assignment_of(const struct child_record *child,
                                        const struct agent_assignments *collected)
{
    Brood__Assignment *assignment = message_new(&brood__assignment__descriptor);
    assignment->spec = child_unpack_stop_spec(child);
    spec_fill_defaults(assignment->spec);
    assignment->key = g_strdup(child_key(child));
    if (child->is_worker) MESSAGE_SET(assignment, key_index, child->create_index);
    add_user(assignment, child, collected);
    PARAMETERS_SET(assignment, PARAMETERS_OF(child->rare));
    parameters_bind_artifacts(assignment->spec, PARAMETERS_OF(child->rare));
    /* The policy is fixed for the epoch, even if the child is bound or unbound meanwhile. */
    if (child->held && assignment->spec->partition == BROOD__PARTITION_POLICY__AUTO)
        MESSAGE_SET(assignment->spec, partition, BROOD__PARTITION_POLICY__HOLD);
    /* A successful exit ends the assignment, and the worker sleeps. */
    if (child->is_worker) MESSAGE_SET(assignment->spec, restart, BROOD__RESTART_POLICY__TRANSIENT);
    /* A stopping child may have the spec of its next process, which may run on another node. */
    if (!child->want_down)
        add_secrets(assignment->spec, g_hash_table_lookup(collected->secrets, child));
    MESSAGE_SET(assignment, epoch, child->epoch);
    MESSAGE_SET(assignment, want,
                child->want_down ? BROOD__ASSIGNMENT__WANT__DOWN : BROOD__ASSIGNMENT__WANT__UP);
    MESSAGE_SET(assignment, index, child->wanted_index);
    assignment->has_stop_within_ms = child->assigned->stop_within_ms >= 0;
    assignment->stop_within_ms = child->assigned->stop_within_ms;
    MESSAGE_SET(assignment, restarts, child->restarts);
    add_order(assignment, child);
    if (child->rare->streak > 0) MESSAGE_SET(assignment, streak, child->rare->streak);
    if (child->rare->failed_exits > 0)
        MESSAGE_SET(assignment, failed_exits, child->rare->failed_exits);
    if (child->incarnation > 0) MESSAGE_SET(assignment, incarnation, child->incarnation);
    const Brood__Run *run = child_current_run(child);
    if (run != NULL && run->has_due_at) MESSAGE_SET(assignment, due_at, run->due_at);
    add_artifacts(assignment, child);
    if (child->rare->data != NULL && strcmp(child->rare->data->node, child->node) == 0)
        DATA_MARKS_COPY(assignment, child->rare->data);
    assignment->files = child_files_assignment(child);
    add_stop(assignment, child);
    if (stored_state_text(child->stored) != NULL) MESSAGE_SET(assignment, has_state, true);
    if (child->rare->trial != NULL) MESSAGE_SET(assignment, on_trial, true);
    assignment->signal = g_strdup(child->assigned->signal);
    assignment->has_signal_index = child->assigned->signal != NULL;
    assignment->signal_index = child->assigned->signal_index;
    if (child->assigned->check_index != 0)
        MESSAGE_SET(assignment, check_index, child->assigned->check_index);
    if (child->assigned->reload_index != 0)
        MESSAGE_SET(assignment, reload_index, child->assigned->reload_index);
    add_recovery(assignment, child);
    add_route(assignment, child, collected);
    return assignment;
}

/* Spares the first process of an epoch the round trip of a request for its state. */
static void add_states(Brood__Assignments *response, const struct agent_assignments *collected)
{
    size_t budget_bytes = STATES_BYTES;
    g_autoptr(GHashTable) complete = g_hash_table_new(NULL, NULL);
    EACH_POINTER (struct child_record, child, collected->children) {
        if (child->incarnation > 0 || child->want_down || !child_assigned_spec(child)->channel)
            continue;
        /* Its process may be ahead of that inbox, which only the request can find out. */
        if (child->rare->recovery != NULL && child->inbox != NULL) continue;
        size_t bytes = stored_state_size(child->stored) +
                       stored_state_receipt_bytes(child->stored) + inbox_size(child->inbox);
        if (bytes > budget_bytes) break;
        budget_bytes -= bytes;
        MESSAGE_APPEND(response, states, state_response_new(child, collected->index));
        /* Otherwise the agent may have loaded the state already. */
        if (collected->after > 0 && child->epoch > collected->after)
            g_hash_table_add(complete, child);
    }
    const GPtrArray *changed = collected->inbox_news ?: collected->children;
    EACH_POINTER (const struct child_record, child, changed) {
        if (child->inbox == NULL && child->assigned->inbox_index == 0) continue;
        if (g_hash_table_contains(complete, child)) continue;
        MESSAGE_APPEND(
            response, states,
            inbox_response_new(child, collected->after, collected->index, &budget_bytes));
    }
}

Brood__Assignments *agent_assignments_response(const struct agent_assignments *collected)
{
    g_autoptr(GPtrArray) all = g_ptr_array_new();
    for (guint i = 0; i < collected->children->len; i++) {
        Brood__Assignment *assignment = assignment_of(collected->children->pdata[i], collected);
        MESSAGE_SET(assignment, create_index, collected->create_indexes[i]);
        if (collected->era.settled_index != 0 && assignment->epoch >= collected->era.settled_index)
            MESSAGE_SET(assignment, parameters_version, collected->era.settled_index);
        if (collected->era.is_copy) MESSAGE_SET(assignment, is_copy, true);
        const Brood__ReleaseLabel *release = collected->releases->pdata[i];
        MESSAGE_SET(assignment, release, release->number);
        assignment->git_sha = g_strdup(release->git_sha);
        g_ptr_array_add(all, assignment);
    }
    EACH_POINTER (const Brood__Stray, stray, collected->strays)
        if (stray->fate != FATE(KILL) && stray->index > collected->after)
            g_ptr_array_add(all, assignment_of_stray(stray));
    Brood__Assignments *response = message_new(&brood__assignments__descriptor);
    /* The response is complete up to our index, so the agent continues from there. If nothing is
     * new it keeps its index, which may be ahead of this server. It must also get past a change
     * whose child has left the node since, or that change would end each of its polls at once. */
    bool has_news = all->len > 0 || collected->has_changed || collected->downloads != NULL ||
                    collected->sweep_index > collected->after ||
                    (collected->inbox_news != NULL && collected->inbox_news->len > 0);
    bool keeps_index = collected->after > 0 && !has_news;
    MESSAGE_SET(response, index, keeps_index ? collected->after : collected->index);
    MESSAGE_SET(response, session, collected->session);
    if (collected->sweep_index != 0) MESSAGE_SET(response, sweep_index, collected->sweep_index);
    response->assignments = (Brood__Assignment **)g_ptr_array_steal(all, &response->n_assignments);
    add_states(response, collected);
    if (collected->downloads != NULL)
        response->downloads = message_copy(&collected->downloads->base);
    return response;
}

uint64_t response_budget_spend(struct response_budget *budget, uint64_t now_ms, uint64_t max_ms)
{
    uint64_t free_until_ms = now_ms + RESPONSE_BURST * RESPONSE_GAP_MS;
    uint64_t full_at_ms = MAX(budget->full_at_ms, now_ms) + RESPONSE_GAP_MS;
    budget->full_at_ms = MIN(full_at_ms, free_until_ms + max_ms);
    return budget->full_at_ms > free_until_ms ? budget->full_at_ms - free_until_ms : 0;
}
