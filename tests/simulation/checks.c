#include "tests/simulation/checks.h"
#include "controlplane/decide/scheduler.h"
#include "lib/base/message.h"
#include "lib/model/restart_policy.h"
#include "raft_fsm/fsm.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/state_internal.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/fake_copy_jobs.h"
#include "tests/simulation/file_checks.h"
#include "tests/simulation/key_checks.h"
#include "tests/simulation/lease_checks.h"
#include "tests/simulation/node.h"
#include "tests/simulation/process_behaviour.h"
#include "tests/simulation/rollout_checks.h"
#include "tests/simulation/rollouts.h"
#include "tests/simulation/scheduled_jobs.h"
#include "tests/simulation/server.h"
#include "tests/simulation/state_checks.h"
#include "tests/simulation/traders.h"
#include "tests/simulation/version_checks.h"
#include "tests/simulation/workload.h"
#include <raft.h>
#include <string.h>

#define DIGEST_EVERY 100 /* indexes */

/* The history of one name. */
struct history {
    uint64_t epoch; /* of the newest start */
    uint32_t incarnation;
    unsigned node, starts;
    uint64_t shared_epoch; /* the last that passed check_shared_writer */
    /* Of a bound child: where its program was last executed (0: nowhere yet), and in which epoch.
     */
    unsigned data_node;
    uint64_t data_epoch;
    unsigned rebinds; /* that were requested, and have not been used */
};

static struct {
    struct checks_options options;
    GPtrArray *live;       /* struct task * */
    GHashTable *histories; /* name → struct history */
    GHashTable *entries;   /* index → digest of the entry that was applied there */
    GHashTable *digests;   /* index → digest of the state */
    GHashTable *events;    /* struct event *, referenced → its digest */
    GHashTable *done;      /* digest of proposer and sequence → index at which it took effect */
    uint64_t applied;      /* the highest index that any server has had */
    uint64_t acknowledged; /* the highest index acknowledged to an operator */
    unsigned exempt[NODES_MAX + 1];
    uint64_t exempt_overlaps;
    moment recovered_at; /* the last time; 0: never */
    uint64_t era_id;     /* of that recovery */
} checks;

void checks_open(const struct checks_options *options)
{
    memset(&checks, 0, sizeof checks);
    checks.options = *options;
    rollout_checks_open();
    lease_checks_open(options->lease_ms);
    state_checks_open();
    inbox_checks_open();
    key_checks_open();
    file_checks_open();
    version_checks_open();
    scheduled_jobs_open();
    checks.live = g_ptr_array_new();
    checks.histories = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    checks.entries = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
    checks.digests = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
    checks.events = g_hash_table_new_full(NULL, NULL, (GDestroyNotify)event_unref, NULL);
    checks.done = g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, g_free);
}

void checks_close(void)
{
    g_ptr_array_unref(checks.live);
    g_hash_table_unref(checks.histories);
    g_hash_table_unref(checks.entries);
    g_hash_table_unref(checks.digests);
    g_hash_table_unref(checks.events);
    g_hash_table_unref(checks.done);
    rollout_checks_close();
    lease_checks_close();
    state_checks_close();
    inbox_checks_close();
    key_checks_close();
    file_checks_close();
    version_checks_close();
    scheduled_jobs_close();
}

static uint64_t digest_add(uint64_t digest, uint64_t word)
{
    digest = (digest ^ word) * 0x9e3779b97f4a7c15u;
    return digest ^ (digest >> 32);
}

static uint64_t digest_of(const uint8_t *bytes, size_t size)
{
    uint64_t digest = digest_add(1, size), word;
    for (; size >= sizeof word; size -= sizeof word, bytes += sizeof word) {
        memcpy(&word, bytes, sizeof word);
        digest = digest_add(digest, word);
    }
    while (size > 0)
        digest = digest_add(digest, bytes[--size]);
    return digest;
}

/* ---- at most one */

void checks_exempt(unsigned node, bool exempt)
{
    checks.exempt[node] += exempt ? 1u : -1u;
    for (guint i = 0; checks.exempt[node] == 0 && i < checks.live->len; i++) {
        const struct task *task = checks.live->pdata[i];
        for (guint j = 0; j < checks.live->len; j++) {
            const struct task *other = checks.live->pdata[j];
            if (task->node != node || other->node == node) continue;
            if (process_may_overlap(task->name)) continue;
            if (strcmp(task->name, other->name) == 0 && checks.exempt[other->node] == 0) {
                world_fail("%s lives on n%u and n%u, long after the clocks ran again", task->name,
                           task->node, other->node);
            }
        }
    }
}

bool checks_is_exempt(unsigned node)
{
    return checks.exempt[node] > 0;
}

static void check_alone(const struct task *task)
{
    for (guint i = 0; i < checks.live->len; i++) {
        const struct task *other = checks.live->pdata[i];
        if (strcmp(task->name, other->name) != 0) continue;
        if (task->epoch != other->epoch && process_may_overlap(task->name)) {
            coverage_count(COVERED_OVERLAP);
            continue;
        }
        if (task->epoch == other->epoch && task->incarnation == other->incarnation) continue;
        if (checks.exempt[task->node] > 0 || checks.exempt[other->node] > 0) {
            checks.exempt_overlaps++;
            continue;
        }
        world_fail("two of %s live: epoch %" G_GUINT64_FORMAT
                   " incarnation %u on n%u, and epoch %" G_GUINT64_FORMAT " incarnation %u on n%u",
                   task->name, other->epoch, other->incarnation, other->node, task->epoch,
                   task->incarnation, task->node);
    }
}

static struct history *history_of(const char *name)
{
    struct history *history = g_hash_table_lookup(checks.histories, name);
    if (history == NULL) {
        history = g_new0(struct history, 1);
        g_hash_table_insert(checks.histories, g_strdup(name), history);
    }
    return history;
}

static void check_fence_grows(const struct task *task)
{
    struct history *history = history_of(task->name);
    if (history->starts > 0) {
        bool grows = task->epoch > history->epoch ||
                     (task->epoch == history->epoch && task->incarnation > history->incarnation);
        /* The older of two overlapping epochs restarts on its node, with its older token. A
         * recovery may even make it current again: docs/guides/recovery.md. */
        if (process_may_overlap(task->name) && task->epoch < history->epoch &&
            task->incarnation > 1) {
            history->starts++;
            return;
        }
        if (!grows) {
            world_fail("the fence of %s does not grow: %" G_GUINT64_FORMAT
                       "/%u on n%u after %" G_GUINT64_FORMAT "/%u",
                       task->name, task->epoch, task->incarnation, task->node, history->epoch,
                       history->incarnation);
        }
        if (task->epoch == history->epoch) coverage_count(COVERED_RESTARTED);
        if (task->node != history->node) coverage_count(COVERED_MOVED);
    }
    history->starts++;
    history->epoch = task->epoch;
    history->incarnation = task->incarnation;
    history->node = task->node;
}

void checks_began(const struct task *task)
{
    if (task->main) {
        trace("n%u: process of %s %" G_GUINT64_FORMAT "/%u", task->node, task->name, task->epoch,
              task->incarnation);
        coverage_count(COVERED_STARTED);
        const struct agent_node *node = node_get(task->node);
        if (machine_boot_us(&node->machine) / 1000 >= kernel_lease_end_ms(node->kernel))
            coverage_count(COVERED_STARTED_WITHOUT_LEASE);
        if (!lease_checks_is_exempt(task->node)) check_fence_grows(task);
    }
    check_alone(task);
    g_ptr_array_add(checks.live, (void *)(uintptr_t)task);
}

/* ---- leases */

void checks_lease_ended(unsigned node, bool fence_suspended)
{
    for (guint i = 0; i < checks.live->len; i++) {
        const struct task *task = checks.live->pdata[i];
        if (task->node == node && history_of(task->name)->shared_epoch == task->epoch)
            coverage_count(COVERED_SHARED_WRITER_HELD);
        if (task->node != node || !task->fence || checks.exempt[node] > 0) continue;
        if (fence_suspended && task->fence == WARDEN_FENCE_UNLESS_SUSPENDED) {
            coverage_count(COVERED_FENCE_SUSPENDED);
            continue;
        }
        world_fail("%s %" G_GUINT64_FORMAT "/%u on n%u lives beyond its lease", task->name,
                   task->epoch, task->incarnation, node);
    }
}

/* ---- what ends has a reason */

static const struct state *newest_state(void)
{
    const struct state *newest = NULL;
    for (unsigned i = 1; i <= servers_count(); i++) {
        const struct state *state = server_state(server_get(i));
        if (state == NULL) continue;
        if (newest == NULL || state_index(state) > state_index(newest)) newest = state;
    }
    return newest;
}

/* A fenced process leaves dirty pages, which reach shared storage after its successor's writes. One
 * that is not fenced stays alive, and check_alone then forbids a successor. */
static void check_shared_writer(const struct task *task, const struct child_record *child)
{
    if (child->node == NULL || child->epoch != task->epoch || child->want_down) return;
    if (!child_assigned_spec(child)->has_shared) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child_assigned_spec(child));
    if (spec->partition != BROOD__PARTITION_POLICY__AUTO) return;
    if (task->fence) world_fail("%s writes to shared storage, and would be fenced", task->name);
    history_of(task->name)->shared_epoch = task->epoch;
}

/* An older copy of the state may not know where a child has run, so a recovery ends this check. */
void checks_executed(const struct task *task)
{
    const struct state *state = newest_state();
    const struct child_record *child = state != NULL ? state_child(state, task->name) : NULL;
    copies_executed(state, task);
    if (child == NULL || checks.recovered_at != 0) return;
    check_shared_writer(task, child);
    if (!child->spec->bound) return;
    struct history *history = history_of(task->name);
    if (task->epoch <= history->data_epoch) return;
    if (history->data_node == task->node) {
        coverage_count(COVERED_BACK_AT_DATA);
    } else if (history->data_node != 0 && history->rebinds > 0) {
        coverage_count(COVERED_REBOUND);
        history->rebinds--;
    } else if (history->data_node != 0) {
        world_fail("%s is bound to its data on n%u, and runs on n%u without a rebind", task->name,
                   history->data_node, task->node);
    }
    history->data_node = task->node;
    history->data_epoch = task->epoch;
}

void checks_will_end(const struct task *task)
{
    ((struct task *)(uintptr_t)task)->ended = true;
}

/* The servers learn only afterwards that an agent has accepted an offer, or begun a sleep. */
static bool is_stopped_by_agent(const struct task *task, const struct child_record *child)
{
    if (!child->is_worker && !child_stop_is_offered(child)) return false;
    GBytes *bytes = g_tree_lookup(node_get(task->node)->disk.records, task->name);
    if (bytes == NULL) return false;
    message_autofree Brood__AgentRecord *record =
        brood__agent_record__unpack(NULL, g_bytes_get_size(bytes), g_bytes_get_data(bytes, NULL));
    const Brood__HandoffResponse *result = record->status->handoff;
    return result != NULL && !result->cancelled;
}

void checks_ended(const struct task *task)
{
    copies_ended(task);
    g_ptr_array_remove(checks.live, (void *)(uintptr_t)task);
    if (!checks.options.gentle || !task->main || task->ended || !task->executed) return;
    const struct state *state = newest_state();
    /* The only server that applied the latest entry has just died: the reason may be in there. */
    if (state == NULL || state_index(state) < checks.applied) return;
    const struct child_record *child = state_child(state, task->name);
    if (child != NULL && child->epoch == task->epoch && child->node != NULL && !child->want_down &&
        !is_stopped_by_agent(task, child)) {
        world_fail("%s %" G_GUINT64_FORMAT "/%u on n%u was ended, though only agents and servers "
                   "failed for a short time",
                   task->name, task->epoch, task->incarnation, task->node);
    }
}

void checks_warden_died(unsigned node)
{
    (void)node;
}

bool checks_is_running(const char *name, uint64_t *epoch, unsigned *node)
{
    for (guint i = 0; i < checks.live->len; i++) {
        const struct task *task = checks.live->pdata[i];
        if (strcmp(task->name, name) != 0) continue;
        *epoch = task->epoch;
        *node = task->node;
        return true;
    }
    return false;
}

unsigned checks_starts(const char *name)
{
    const struct history *history = g_hash_table_lookup(checks.histories, name);
    return history != NULL ? history->starts : 0;
}

/* ---- one history, alike on all servers; nothing acknowledged is lost, nothing done twice */

void checks_acknowledged(uint64_t index)
{
    checks.acknowledged = MAX(checks.acknowledged, index);
}

uint64_t checks_readable(void)
{
    return checks.recovered_at != 0 ? 0 : checks.applied;
}

void checks_forget_history(moment copied_at, uint64_t era_id, uint64_t era_index)
{
    file_checks_forget_history();
    /* A copy that has missed a recovery may begin below that one's era: docs/guides/recovery.md. */
    if (copied_at < checks.recovered_at) checks.acknowledged = MIN(checks.acknowledged, era_index);
    checks.recovered_at = world_now();
    checks.era_id = era_id;
    state_checks_recovered();
    g_hash_table_remove_all(checks.entries);
    g_hash_table_remove_all(checks.digests);
}

bool checks_precedes_era(const struct state *state)
{
    return state_era(state).id < checks.era_id;
}

static void check_entry(uint64_t index, const uint8_t *bytes, size_t size)
{
    uint64_t digest = digest_of(bytes, size);
    const uint64_t *known = g_hash_table_lookup(checks.entries, &index);
    if (known == NULL) {
        g_hash_table_insert(checks.entries, g_memdup2(&index, sizeof index),
                            g_memdup2(&digest, sizeof digest));
    } else if (*known != digest) {
        world_fail("at index %" G_GUINT64_FORMAT " two servers applied different commands", index);
    }
}

static void check_memory(const struct state *state)
{
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        if (state_node_memory(state, at.node).assigned > at.node->registration->memory_bytes)
            world_fail("the memory limits on %s add up to more than it has", at.node->name);
}

/* All replicas of a simulated service declare the same path, except workers. */
static void check_state_directories(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (!child->spec->has_state || child->spec->service == NULL || child->node == NULL ||
            child->is_worker || child->epoch != state_index(state))
            continue;
        coverage_count(COVERED_STATE_DIRECTORY);
        EACH_CHILD (peer, walk_replicas(state, child->spec->service, NULL))
            if (peer != child && g_strcmp0(peer->node, child->node) == 0)
                world_fail("%s shares its state directory with %s", child->name, peer->name);
    }
}

/* Neither the agent nor the servers delay the reported child for longer than its backoff.max. */
static void check_restart_delay(const struct state *state, const Brood__ChildStatus *status)
{
    const struct child_record *child = state_child(state, status->name);
    if (child == NULL || child->epoch != status->epoch ||
        child->state != BROOD__CHILD_STATE__BACKOFF)
        return;
    if (child->rare->turn != TURN(NONE)) return; /* the delay may be a sibling's */
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    uint64_t at_ms =
        child->node != NULL ? child->rare->restart_steady_ms : child->rare->not_before_ms;
    if (at_ms > state_steady_ms(state) + (uint64_t)restart_backoff(spec)->max_ms)
        world_fail("%s waits for longer than its backoff.max", child->name);
}

static void check_state(const struct state *state, const uint8_t *bytes, size_t size,
                        const struct apply_result *result)
{
    struct entry_header header;
    if (!entry_read_header(bytes, size, &header) || result->fault.code != FAULT_NONE) return;
    Brood__Command *command =
        brood__command__unpack(NULL, (size_t)header.size, bytes + ENTRY_HEADER_SIZE);
    lease_checks_applied(state, command, result);
    version_checks_applied(state, command, result);
    state_checks_applied(state, command, result);
    inbox_checks_applied(state, command, result);
    key_checks_applied(state, command);
    file_checks_applied(state, command, result);
    state_checks_follow_trials(state);
    rollout_checks_applied(state, command);
    scheduled_jobs_applied(state, command);
    if (command->kind_case == BROOD__COMMAND__KIND_ASSIGN ||
        command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST) {
        check_memory(state);
        check_state_directories(state);
    }
    if (command->kind_case == BROOD__COMMAND__KIND_REGISTER_NODE && result->registered != NULL) {
        if (result->registered->n_kill > 0) coverage_count(COVERED_KILLED_AS_FOREIGN);
    } else if (command->kind_case == BROOD__COMMAND__KIND_CHILD_REQUEST) {
        if (command->child_request->rebind) history_of(command->child_request->name)->rebinds++;
    } else if (command->kind_case == BROOD__COMMAND__KIND_REPORT) {
        for (size_t i = 0; i < command->report->report->n_children; i++) {
            check_restart_delay(state, command->report->report->children[i]);
            if (command->report->report->children[i]->limit_reached)
                coverage_count(COVERED_LIMIT_REACHED);
            if (command->report->report->children[i]->conflict != NULL)
                coverage_count(COVERED_CONFLICT);
        }
    }
    brood__command__free_unpacked(command, NULL);
}

static bool is_rest_for_one(const struct state *state, const char *application)
{
    const struct supervisor_record *supervisor = state_supervisor(state, application);
    return supervisor != NULL &&
           supervisor->spec->strategy == BROOD__APPLICATION_SETTINGS__STRATEGY__REST_FOR_ONE;
}

/* Under rest_for_one, a child that is already starting continues only if it comes before the one
 * whose exit has begun the restart. The event's reason begins with that name, in quotes. */
static void check_only_earlier_continue(const struct state *state, const struct event *event)
{
    if (!is_rest_for_one(state, event->name)) return;
    g_auto(GStrv) parts = g_strsplit(event->reason, "'", 3);
    const struct child_record *cause = state_child(state, parts[1]);
    if (cause == NULL) return;
    EACH_CHILD (child, walk_supervised(state, event->name))
        if (child->rare->turn == TURN(STARTS) && child->node != NULL &&
            child_compare_order(child, cause) > 0)
            world_fail("%s has terminated, and %s, which follows it, continues to start",
                       cause->name, child->name);
}

/* Every child that a sibling restart is about to start must have ended first. */
static void check_all_stopped(const struct state *state, const char *application)
{
    for (guint i = 0; i < checks.live->len; i++) {
        const struct task *task = checks.live->pdata[i];
        const struct child_record *child = state_child(state, task->name);
        if (child == NULL || strcmp(child->spec->application, application) != 0) continue;
        if (child->rare->turn == TURN(NONE) || checks.exempt[task->node] > 0) continue;
        bool is_older = task->epoch != child->epoch || child->node == NULL;
        if (is_older && process_may_overlap(task->name)) continue;
        /* A stray from before a recovery: its name is held back, which check_alone verifies. */
        if (is_older && !state_may_place(state, child, NULL, 0)) continue;
        if (child->rare->turn == TURN(STARTS) && is_rest_for_one(state, application)) continue;
        world_fail("'%s' starts its children again, and %s still lives on n%u", application,
                   task->name, task->node);
    }
}

static void follow_events(const struct state *state)
{
    const struct events *events = state_events(state);
    for (uint64_t at = events_end_position(events); at > events_first_position(events); at--) {
        const struct event *event = events_at(events, at - 1);
        if (event->index < state_index(state)) return;
        if (event->topic == BROOD__EVENT__TOPIC__CHILD) {
            bool failed = event->state == BROOD__CHILD_STATE__FAILED && event->reason != NULL;
            if (failed && strstr(event->reason, "max_restarts")) coverage_count(COVERED_GAVE_UP);
        } else if (event->topic == BROOD__EVENT__TOPIC__NODE) {
            if (strcmp(event->type, "condition") == 0) coverage_count(COVERED_NODE_CONDITION);
            if (strcmp(event->type, "removed") == 0) coverage_count(COVERED_NODE_REMOVED);
        } else if (event->topic == BROOD__EVENT__TOPIC__APPLICATION) {
            if (strcmp(event->type, "restarting") == 0) {
                coverage_count(COVERED_PLAN_BEGUN);
                check_only_earlier_continue(state, event);
            }
            if (strcmp(event->type, "started") == 0) coverage_count(COVERED_PLAN_DONE);
            if (strcmp(event->type, "limit") == 0) coverage_count(COVERED_STOPPED_ALL);
            if (strcmp(event->type, "starting") == 0) check_all_stopped(state, event->name);
        }
    }
}

static void check_once(const struct state *state, const uint8_t *bytes, size_t size,
                       const struct apply_result *result)
{
    struct entry_header header;
    if (!entry_read_header(bytes, size, &header) || result->fault.code != FAULT_NONE) return;
    uint64_t key = digest_add(digest_add(1, header.proposer), header.sequence);
    const uint64_t *before = g_hash_table_lookup(checks.done, &key);
    if (before == NULL) {
        check_state(state, bytes, size, result);
        follow_events(state);
        g_hash_table_insert(checks.done, g_memdup2(&key, sizeof key),
                            g_memdup2(&result->index, sizeof result->index));
    } else if (*before != result->index) {
        world_fail("one command was done at index %" G_GUINT64_FORMAT " and at %" G_GUINT64_FORMAT,
                   *before, result->index);
    }
}

/* Events are most of a snapshot, and immutable: each is packed only once. */
static uint64_t digest_of_event(const struct event *event)
{
    void *digest = g_hash_table_lookup(checks.events, event);
    if (digest == NULL) {
        Brood__Event message;
        uint8_t room[512];
        ProtobufCBufferSimple packed = PROTOBUF_C_BUFFER_SIMPLE_INIT(room);
        event_to_message(event, &message);
        brood__event__pack_to_buffer(&message, &packed.base);
        digest = GSIZE_TO_POINTER(digest_of(packed.data, packed.len) | 1);
        g_hash_table_insert(checks.events, event_ref(event), digest);
        PROTOBUF_C_BUFFER_SIMPLE_CLEAR(&packed);
    }
    return GPOINTER_TO_SIZE(digest);
}

/* Of all that a snapshot holds. */
static uint64_t digest_of_state(const struct state *state)
{
    const struct events *events = state->events;
    struct state eventless = *state;
    eventless.events = events_new(1);
    struct snapshot *snapshot = snapshot_take(&eventless);
    g_autoptr(GByteArray) bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    events_free(eventless.events);
    uint64_t digest = digest_add(digest_of(bytes->data, bytes->len), events_oldest_index(events));
    for (uint64_t at = events_first_position(events); at < events_end_position(events); at++)
        digest = digest_add(digest, digest_of_event(events_at(events, at)));
    return digest;
}

static void check_digest(const struct state *state)
{
    uint64_t index = state_index(state), digest = digest_of_state(state);
    const uint64_t *known = g_hash_table_lookup(checks.digests, &index);
    const char *broken = state_check_invariants(state);
    if (broken != NULL) world_fail("a state is not sound: %s", broken);
    if (known == NULL) {
        g_hash_table_insert(checks.digests, g_memdup2(&index, sizeof index),
                            g_memdup2(&digest, sizeof digest));
    } else if (*known != digest) {
        world_fail("at index %" G_GUINT64_FORMAT " the states of two servers differ", index);
    }
}

/* The product's functions, which are the same on all servers, and what they are applying. */
static struct {
    int (*apply)(struct raft_fsm *raft, const struct raft_buffer *entry, void **result);
    struct fsm_hooks hooks;
    const struct state *state;
    const struct raft_buffer *entry;
} watched;

static int on_apply(struct raft_fsm *raft, const struct raft_buffer *entry, void **result)
{
    watched.state = fsm_state(raft->data);
    watched.entry = entry;
    rollout_checks_before(watched.state);
    int status = watched.apply(raft, entry, result);
    if (status != 0) world_fail("an entry cannot be applied: %s", raft_strerror(status));
    return status;
}

static void on_applied(void *data, const struct entry_header *header, struct apply_result *result)
{
    uint64_t index = state_index(watched.state);
    checks.applied = MAX(checks.applied, index);
    check_entry(index, watched.entry->base, watched.entry->len);
    check_once(watched.state, watched.entry->base, watched.entry->len, result);
    if (index % DIGEST_EVERY == 0) check_digest(watched.state);
    watched.hooks.applied(data, header, result);
}

/* The linker wraps the product's function with this one (see local.mk). */
struct fsm *__real_fsm_new(const struct fsm_hooks *hooks);
struct fsm *__wrap_fsm_new(const struct fsm_hooks *hooks);

struct fsm *__wrap_fsm_new(const struct fsm_hooks *hooks)
{
    struct fsm_hooks ours = watched.hooks = *hooks;
    ours.applied = on_applied;
    struct fsm *fsm = __real_fsm_new(&ours);
    watched.apply = fsm_raft(fsm)->apply;
    fsm_raft(fsm)->apply = on_apply;
    return fsm;
}

void checks_states(void)
{
    for (unsigned i = 1; i <= servers_count(); i++) {
        const struct state *state = server_state(server_get(i));
        if (state != NULL) check_digest(state);
    }
}

/* ---- nothing is forgotten */

struct settling {
    const struct state *state;
    char *why;
    bool waits;
};

/* A fresh scheduler shows whether the leader has missed a change of memory, target or claim. */
static bool waits_for_memory_or_target(const struct state *state, const struct child_record *child)
{
    const struct step *step = state_step(state, child->name);
    bool is_halted = step != NULL && step->change->rollout->head->halt == HALT(NODES_LOST);
    if (!child->no_node_fits ||
        (child_memory_demand(child) == 0 && child->spec->rare->follows == NULL &&
         !child->spec->has_state && !is_halted))
        return false;
    char reason[256];
    struct scheduler *scheduler = scheduler_new(state);
    bool waits = scheduler_choose(scheduler, child, reason, sizeof reason) == NULL;
    scheduler_free(scheduler);
    return waits;
}

static bool visit_child(const struct child_record *child, struct settling *settling)
{
    uint64_t epoch = 0;
    unsigned node = 0;
    bool lives = checks_is_running(child->name, &epoch, &node), room = false;
    const char *reason = child->reason != NULL ? child->reason : "";
    EACH_NODE (each, settling->state, NULL)
        room |= each->state == BROOD__NODE_STATE__NODE_READY && each->eligible;
    if (child->removing) {
        settling->why = g_strdup_printf("%s was deleted and is there still", child->name);
    } else if (child->desired == BROOD__DESIRED__DESIRED_STOPPED) {
        if (lives || child->node != NULL)
            settling->why = g_strdup_printf("%s was stopped and lives", child->name);
    } else if (child->rare->ended_at_ms != 0) {
        if (lives) settling->why = g_strdup_printf("%s has ended for good and lives", child->name);
        if (child->state == BROOD__CHILD_STATE__FAILED && reason[0] == '\0')
            settling->why = g_strdup_printf("%s has failed without a reason", child->name);
    } else if (child->state == BROOD__CHILD_STATE__RUNNING) {
        g_autofree char *name = g_strdup_printf("n%u", node);
        if (!lives || epoch != child->epoch || g_strcmp0(name, child->node) != 0) {
            settling->why = g_strdup_printf("%s is called running on %s and does not live there",
                                            child->name, child->node);
        } else if (sidecar_is_left_behind(settling->state, child) &&
                   child->assigned->misplaced == NULL) {
            settling->why = g_strdup_printf("%s has not followed its target", child->name);
        }
    } else if (waits_for_memory_or_target(settling->state, child)) {
        if (lives) settling->why = g_strdup_printf("%s is pending and lives", child->name);
    } else if (child->node != NULL || (room && child->state != BROOD__CHILD_STATE__PENDING) ||
               reason[0] == '\0' || room) {
        settling->why = g_strdup_printf("%s does not run: state %d, node %s, reason '%s'",
                                        child->name, child->state, child->node, reason);
        bool waits =
            child->state == BROOD__CHILD_STATE__BACKOFF || child->rare->turn == TURN(WAITS);
        settling->waits = child->node == NULL && waits;
    }
    if (settling->why == NULL && (child_stop_is_offered(child) || child_owes_handoff(child)))
        settling->why = g_strdup_printf("%s is asked for its state", child->name);
    return settling->why == NULL;
}

static char *find_orphans(const struct state *state)
{
    for (guint i = 0; i < checks.live->len; i++) {
        const struct task *task = checks.live->pdata[i];
        const struct child_record *child = state_child(state, task->name);
        g_autofree char *node = g_strdup_printf("n%u", task->node);
        if (child == NULL || child->epoch != task->epoch || g_strcmp0(child->node, node) != 0) {
            return g_strdup_printf("a process of %s %" G_GUINT64_FORMAT " lives on %s, which the "
                                   "servers do not know",
                                   task->name, task->epoch, node);
        }
    }
    return NULL;
}

char *checks_unsettled(bool *waits)
{
    *waits = false;
    const struct server *leader = servers_leader();
    if (leader == NULL) return g_strdup("there is no leader");
    struct settling settling = {.state = server_state(leader)};
    if (state_index(settling.state) < checks.acknowledged) {
        return g_strdup_printf("the leader has index %" G_GUINT64_FORMAT
                               ", though %" G_GUINT64_FORMAT " was acknowledged",
                               state_index(settling.state), checks.acknowledged);
    }
    for (unsigned i = 1; i <= servers_count(); i++) {
        const struct state *state = server_state(server_get(i));
        if (state == NULL || state_index(state) + 4 < state_index(settling.state))
            return g_strdup_printf("server %u is behind", i);
    }
    char *rolling = rollouts_unsettled(settling.state);
    *waits = rolling != NULL;
    if (rolling != NULL) return rolling;
    char *late = scheduled_jobs_unsettled();
    if (late != NULL) return late;
    EACH_CHILD (child, walk_children(settling.state, NULL))
        if (!visit_child(child, &settling)) break;
    *waits = settling.waits;
    if (settling.why == NULL) settling.why = callers_unsettled();
    if (settling.why == NULL) settling.why = key_checks_unsettled();
    if (settling.why == NULL) settling.why = traders_unsettled(settling.state, waits);
    if (settling.why == NULL && !workload_is_idle())
        settling.why = g_strdup("a request has no response yet");
    return settling.why != NULL ? settling.why : find_orphans(settling.state);
}
