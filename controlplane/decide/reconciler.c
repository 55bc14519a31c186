#include "controlplane/decide/reconciler.h"
#include "controlplane/decide/commands.h"
#include "controlplane/decide/scheduler.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/child/worker_demand.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/runs.h"
#include <string.h>

/* Up to this many unplaced children are retried whenever room may have appeared. If there are more,
 * they are retried once a second. */
#define RETRIED_AT_ONCE 64
#define RETRIED_FOR_WORKER 1024 /* the same if a worker has given way: requests wait for those */
#define RETRY_MS 1000
#define ROUND_ITEMS_MAX 500 /* every server applies a command in one turn */
#define LISTED_MAX                                                                                 \
    4096 /* children that one scan, retry or due time adds to the work list at once */

struct due {
    uint64_t at_ms;
    char *name;
};

struct reconciler {
    GHashTable *listed;   /* names on the work list */
    GQueue list;          /* the same, oldest first; keys of `listed` */
    GTree *due;           /* struct due → itself: children that wait for a time */
    GHashTable *due_of;   /* name → its struct due */
    GHashTable *unplaced; /* records that fit nowhere; retried when room may have appeared */
    GTree *sidecars;      /* those of them that have a target; retried when that changes */
    bool freed;           /* such a retry was deferred */
    uint64_t retried_ms;  /* the last delayed retry */
    GHashTable *reasons;  /* name → Brood__Assign__Item *: why it fits nowhere, not yet proposed */
    GHashTable *lost;     /* node → when it was declared lost (uint64_t *), for one lease */
    uint64_t outage_until_ms; /* one lease after most nodes were last missing */
    bool unplaced_listed;     /* all of `unplaced` have been listed since the last round */
    char *scan_after; /* where the scan of all children continues; NULL: none is in progress */
    bool scan_again;  /* another scan follows that one */
    struct brake brake;
    bool all_ready; /* every node with a lease was ready at the last tick, and none has changed */
};

static int compare_due(const void *a, const void *b, void *data)
{
    const struct due *left = a, *right = b;
    (void)data;
    if (left->at_ms != right->at_ms) return left->at_ms < right->at_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

static void due_free(void *data)
{
    struct due *due = data;
    g_free(due->name);
    g_free(due);
}

static guint hash_name(const void *child)
{
    return g_str_hash(((const struct child_record *)child)->name);
}

static gboolean has_same_name(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return strcmp(left->name, right->name) == 0;
}

struct reconciler *reconciler_new(void)
{
    struct reconciler *reconciler = g_new0(struct reconciler, 1);
    reconciler->listed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    reconciler->due = g_tree_new_full(compare_due, NULL, due_free, NULL);
    reconciler->due_of = g_hash_table_new(g_str_hash, g_str_equal);
    reconciler->unplaced =
        g_hash_table_new_full(hash_name, has_same_name, (GDestroyNotify)child_unref, NULL);
    reconciler->sidecars = sidecars_new();
    reconciler->reasons = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, message_free);
    reconciler->lost = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    g_queue_init(&reconciler->list);
    return reconciler;
}

void reconciler_free(struct reconciler *reconciler)
{
    if (reconciler == NULL) return;
    g_queue_clear(&reconciler->list);
    g_hash_table_unref(reconciler->listed);
    g_hash_table_unref(reconciler->due_of);
    g_tree_unref(reconciler->due);
    g_tree_unref(reconciler->sidecars);
    g_hash_table_unref(reconciler->unplaced);
    g_hash_table_unref(reconciler->reasons);
    g_hash_table_unref(reconciler->lost);
    g_free(reconciler->scan_after);
    g_free(reconciler);
}

/* ------------------------------------------------------------ the work list */

static void list_child(struct reconciler *reconciler, const char *name)
{
    if (g_hash_table_contains(reconciler->listed, name)) return;
    char *key = g_strdup(name);
    g_hash_table_add(reconciler->listed, key);
    g_queue_push_tail(&reconciler->list, key);
}

static void forget_due(struct reconciler *reconciler, const char *name)
{
    struct due *due = g_hash_table_lookup(reconciler->due_of, name);
    if (due == NULL) return;
    g_hash_table_remove(reconciler->due_of, name);
    g_tree_remove(reconciler->due, due);
}

/* Keeps an earlier time that the child already has. */
static void set_due(struct reconciler *reconciler, const char *name, uint64_t at_ms)
{
    const struct due *earlier = g_hash_table_lookup(reconciler->due_of, name);
    if (earlier != NULL && earlier->at_ms <= at_ms) return;
    forget_due(reconciler, name);
    struct due *due = g_new(struct due, 1);
    due->at_ms = at_ms;
    due->name = g_strdup(name);
    g_tree_insert(reconciler->due, due, due);
    g_hash_table_insert(reconciler->due_of, due->name, due);
}

static bool wants_placement(const struct child_record *child)
{
    if (child->rare->suspended || child->rare->awaits_place) return false;
    return child->node == NULL && child_wants_to_run(child) && child->rare->turn != TURN(WAITS);
}

/* When an ended child's record expires, a worker is put to sleep, or the wait for that ends; 0:
 * never. */
static uint64_t forget_at_ms(const struct child_record *child)
{
    if (child_is_left_to_sleep(child)) return child->assigned->sleep_by_ms;
    if (child->is_worker) return worker_unwanted_at_ms(child);
    bool for_good = child->state == BROOD__CHILD_STATE__COMPLETED ||
                    (child->state == BROOD__CHILD_STATE__FAILED && spec_is_job(child->spec));
    if (child->spec->rare->retain_ms < 0 || child->rare->ended_at_ms == 0 || child->node != NULL ||
        !for_good || child->rare->failed_run != 0)
        return 0;
    if (child->inbox != NULL) return 0; /* some of its messages could not be returned */
    return child->rare->ended_at_ms + (uint64_t)child->spec->rare->retain_ms;
}

/* Lists those of the next LISTED_MAX children that need a decision. */
static void continue_scan(struct reconciler *reconciler, const struct state *state)
{
    g_autofree char *after = g_steal_pointer(&reconciler->scan_after);
    size_t visited = 0;
    EACH_CHILD (child, walk_children(state, after)) {
        if (wants_placement(child) || forget_at_ms(child) != 0) list_child(reconciler, child->name);
        visited += 1;
        if (visited < LISTED_MAX) continue;
        reconciler->scan_after = g_strdup(child->name);
        return;
    }
    if (reconciler->scan_again) reconciler->scan_after = g_strdup("");
    reconciler->scan_again = false;
}

/* A scan in progress is not restarted, or frequent requests would starve the last names. */
static void request_scan(struct reconciler *reconciler)
{
    if (reconciler->scan_after == NULL) reconciler->scan_after = g_strdup("");
    else if (reconciler->scan_after[0] != '\0') reconciler->scan_again = true;
}

void reconciler_rebuild(struct reconciler *reconciler, const struct state *state)
{
    g_queue_clear(&reconciler->list);
    g_hash_table_remove_all(reconciler->listed);
    g_tree_remove_all(reconciler->sidecars);
    g_hash_table_remove_all(reconciler->unplaced);
    g_hash_table_remove_all(reconciler->reasons);
    g_hash_table_remove_all(reconciler->due_of);
    g_tree_remove_all(reconciler->due);
    reconciler->all_ready = false;
    request_scan(reconciler);
    continue_scan(reconciler, state);
}

/* Workers come after other children, in the order in which they were woken. */
static int compare_wakes(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return compare_unsigned(left->rare->woken_index, right->rare->woken_index);
}

static void list_unplaced(struct reconciler *reconciler)
{
    if (reconciler->unplaced_listed) return;
    if (g_hash_table_size(reconciler->unplaced) > LISTED_MAX) {
        request_scan(reconciler);
        return;
    }
    reconciler->unplaced_listed = true;
    g_autoptr(GList) children = g_hash_table_get_keys(reconciler->unplaced);
    children = g_list_sort(children, compare_wakes);
    EACH_LINKED (const struct child_record, child, children)
        list_child(reconciler, child->name);
}

/* A child has given up memory, has left a node, or may have left a group that others keep apart
 * from. */
static bool may_free_a_place(const struct event *event)
{
    if (event->frees_place) return true;
    if (event->previous_node == NULL) return false;
    return event->node == NULL || strcmp(event->type, "group_left") == 0 ||
           strcmp(event->type, "updated") == 0;
}

void reconciler_observe(struct reconciler *reconciler, const struct event *event)
{
    if (event->topic == BROOD__EVENT__TOPIC__CHILD) {
        /* A child with a node is handled by its agent. One without may need placement, or may have
         * ended. A worker may have to be put to sleep in either case. */
        if (event->node == NULL || event->of_worker ||
            g_hash_table_contains(reconciler->due_of, event->name))
            list_child(reconciler, event->name);
        EACH_CHILD (child, walk_sidecars(reconciler->sidecars, event->name))
            list_child(reconciler, child->name);
        guint waiting = g_hash_table_size(reconciler->unplaced);
        if (waiting == 0 || !may_free_a_place(event)) return;
        if (waiting <= (event->of_worker ? RETRIED_FOR_WORKER : RETRIED_AT_ONCE))
            list_unplaced(reconciler);
        else reconciler->freed = true;
    } else if (event->topic == BROOD__EVENT__TOPIC__NODE ||
               event->topic == BROOD__EVENT__TOPIC__CLUSTER) {
        reconciler->all_ready = false;
        list_unplaced(reconciler);
    } else if (event->frees_place) {
        list_unplaced(reconciler);
    }
}

void reconciler_requeue(struct reconciler *reconciler, const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_ASSIGN)
        for (size_t i = 0; i < command->assign->n_items; i++)
            list_child(reconciler, command->assign->items[i]->name);
    else if (command->kind_case == BROOD__COMMAND__KIND_FORGET)
        for (size_t i = 0; i < command->forget->n_items; i++)
            list_child(reconciler, command->forget->items[i]->name);
}

/* --------------------------------------------------------------- decisions */

struct round {
    struct reconciler *reconciler;
    const struct state *state;
    uint64_t at_ms;
    struct scheduler *scheduler; /* made when the first child wants a place */
    GPtrArray *assign, *forget;
};

/* The brake holds back the child of a lost node, until that node has returned. */
static bool is_held_back(const struct round *round, const struct child_record *child)
{
    bool lost = child->failure == BROOD__CHILD_STATUS__FAILURE__FENCED ||
                child->failure == BROOD__CHILD_STATUS__FAILURE__LOST;
    if (!lost || round->reconciler->brake.until_ms == 0) return false;
    const struct node_record *node =
        child->previous_node != NULL ? state_node(round->state, child->previous_node) : NULL;
    return node == NULL || node_is_gone(node) || node->state == BROOD__NODE_STATE__NODE_SILENT;
}

/* False, with a reason, if the child has to wait whether or not a node fits. */
static bool may_place(const struct round *round, const struct child_record *child, char *reason,
                      size_t reason_size)
{
    if (is_held_back(round, child)) {
        g_strlcpy(reason,
                  "more than half of the nodes are lost; children are not moved until the nodes "
                  "return or one minute has passed",
                  reason_size);
        return false;
    }
    return state_may_place(round->state, child, reason, reason_size);
}

static void decide_placement(struct round *round, const struct child_record *child)
{
    char reason[LIMIT_TEXT_BYTES];
    bool waits = child->state == BROOD__CHILD_STATE__BACKOFF;
    if (waits && child->rare->not_before_ms > round->at_ms) {
        set_due(round->reconciler, child->name, child->rare->not_before_ms);
        return;
    }
    bool allowed = may_place(round, child, reason, sizeof reason);
    if (allowed && round->scheduler == NULL) {
        round->scheduler = scheduler_new(round->state);
        scheduler_expect(round->scheduler, 1 + round->reconciler->list.length);
    }
    const struct node_record *node =
        allowed ? scheduler_choose(round->scheduler, child, reason, sizeof reason) : NULL;
    if (node == NULL) {
        g_hash_table_add(round->reconciler->unplaced, child_ref(child));
        if (child->spec->rare->follows != NULL)
            g_tree_insert(round->reconciler->sidecars, (void *)child, NULL);
        if (child->state == BROOD__CHILD_STATE__PENDING && strcmp(child->reason, reason) == 0)
            return;
    }
    Brood__Assign__Item *item = message_new(&brood__assign__item__descriptor);
    item->name = g_strdup(child->name);
    item->generation = child->generation;
    item->decided_at = child->modify_index;
    if (node != NULL) {
        item->node = g_strdup(node->name);
        MESSAGE_SET(item, session, node->session);
        g_ptr_array_add(round->assign, item);
    } else {
        item->reason = g_strdup(reason);
        MESSAGE_SET(item, no_node_fits, allowed);
        g_hash_table_replace(round->reconciler->reasons, item->name, item);
    }
}

static void decide_forget(struct round *round, const struct child_record *child, uint64_t at_ms)
{
    /* The end of a step causes no event for its child. */
    if (child->is_worker && !child_is_left_to_sleep(child) &&
        worker_is_kept_by_rollout(round->state, child))
        at_ms = MAX(at_ms, round->at_ms + RETRY_MS);
    if (at_ms > round->at_ms) {
        set_due(round->reconciler, child->name, at_ms);
        return;
    }
    Brood__Forget__Item *item = message_new(&brood__forget__item__descriptor);
    item->name = g_strdup(child->name);
    item->modify_index = child->modify_index;
    g_ptr_array_add(round->forget, item);
}

static void forget_unplaced(struct reconciler *reconciler, const char *name)
{
    const struct child_record *child =
        g_hash_table_lookup(reconciler->unplaced, &(struct child_record){.name = (char *)name});
    if (child == NULL) return;
    if (child->spec->rare->follows != NULL) g_tree_remove(reconciler->sidecars, child);
    g_hash_table_remove(reconciler->unplaced, child);
}

static void decide(struct round *round, const char *name)
{
    const struct child_record *child = state_child(round->state, name);
    forget_unplaced(round->reconciler, name);
    g_hash_table_remove(round->reconciler->reasons, name);
    forget_due(round->reconciler, name);
    if (child == NULL) return;
    if (wants_placement(child)) decide_placement(round, child);
    if (forget_at_ms(child) != 0) decide_forget(round, child, forget_at_ms(child));
}

/* Moves the items, if there are any, into a command. */
static void add_assign(GPtrArray *items, GPtrArray *commands)
{
    if (items->len == 0) return;
    Brood__Assign *assign = commands_add(commands, BROOD__COMMAND__KIND_ASSIGN)->assign;
    assign->n_items = items->len;
    assign->items = (Brood__Assign__Item **)g_ptr_array_steal(items, NULL);
}

/* Moves the items, if there are any, into a command. */
static void add_forget(GPtrArray *items, GPtrArray *commands)
{
    if (items->len == 0) return;
    Brood__Forget *forget = commands_add(commands, BROOD__COMMAND__KIND_FORGET)->forget;
    forget->n_items = items->len;
    forget->items = (Brood__Forget__Item **)g_ptr_array_steal(items, NULL);
}

void reconciler_flush_reasons(struct reconciler *reconciler, GPtrArray *commands)
{
    g_autoptr(GPtrArray) items = g_ptr_array_new();
    GHashTableIter iterator;
    void *item;
    g_hash_table_iter_init(&iterator, reconciler->reasons);
    while (items->len < ROUND_ITEMS_MAX && g_hash_table_iter_next(&iterator, NULL, &item)) {
        g_hash_table_iter_steal(&iterator);
        g_ptr_array_add(items, item);
    }
    if (g_hash_table_size(reconciler->reasons) == 0)
        g_hash_table_remove_all(reconciler->reasons); /* which shrinks it */
    add_assign(items, commands);
}

bool reconciler_has_many_reasons(const struct reconciler *reconciler)
{
    return g_hash_table_size(reconciler->reasons) >= ROUND_ITEMS_MAX;
}

static void list_what_is_due(struct reconciler *reconciler, uint64_t at_ms)
{
    for (size_t i = 0; i < LISTED_MAX; i++) {
        GTreeNode *first = g_tree_node_first(reconciler->due);
        struct due *due = first != NULL ? g_tree_node_key(first) : NULL;
        if (due == NULL || due->at_ms > at_ms) return;
        list_child(reconciler, due->name);
        forget_due(reconciler, due->name);
    }
}

void reconciler_step(struct reconciler *reconciler, const struct state *state, uint64_t at_ms,
                     bool (*is_time_up)(void *data), void *data, GPtrArray *commands)
{
    list_what_is_due(reconciler, at_ms);
    reconciler->unplaced_listed = false;
    if (reconciler->scan_after != NULL && reconciler->list.length < LISTED_MAX)
        continue_scan(reconciler, state);
    if (g_queue_is_empty(&reconciler->list)) return;
    g_autoptr(GPtrArray) assign = g_ptr_array_new(), forget = g_ptr_array_new();
    struct round round = {.reconciler = reconciler,
                          .state = state,
                          .at_ms = at_ms,
                          .assign = assign,
                          .forget = forget};
    do {
        const char *name = g_queue_pop_head(&reconciler->list);
        decide(&round, name);
        g_hash_table_remove(reconciler->listed, name); /* frees the name */
    } while (!g_queue_is_empty(&reconciler->list) && assign->len + forget->len < ROUND_ITEMS_MAX &&
             (is_time_up == NULL || !is_time_up(data)));
    scheduler_free(round.scheduler);
    add_assign(assign, commands);
    add_forget(forget, commands);
}

void reconciler_continue_deletion(const struct state *state, GPtrArray *commands)
{
    const struct supervisor_record *supervisor = supervisor_to_empty(state);
    if (supervisor == NULL) return;
    Brood__DeleteSupervisor *deletion =
        commands_add(commands, BROOD__COMMAND__KIND_DELETE_SUPERVISOR)->delete_supervisor;
    deletion->name = g_strdup(supervisor->name);
    MESSAGE_SET(deletion, force, true);
    /* A new supervisor may have taken the name by the time that this is applied. */
    deletion->condition = message_new(&brood__condition__descriptor);
    MESSAGE_SET(deletion->condition, modify_index, supervisor->modify_index);
}

/* ------------------------------------------------------------------- nodes */

struct watch {
    struct reconciler *reconciler;
    const struct state *state;
    const struct leases *leases;
    uint64_t now_ms;
    bool held;
    struct brake_count count;
    GPtrArray *commands;
};

/* The node, when it counts as alive and this is its session's lease. */
static const struct node_record *find_alive(const struct watch *watch, const char *name,
                                            uint64_t session)
{
    const struct node_record *node = state_node(watch->state, name);
    bool alive = node != NULL && node->session == session && !node_is_gone(node);
    return alive ? node : NULL;
}

static void count_lease(const char *name, uint64_t session, enum lease_state lease, void *data)
{
    struct watch *watch = data;
    if (find_alive(watch, name, session) == NULL) return;
    watch->count.nodes += 1;
    watch->count.missing += lease != LEASE_RUNS;
    watch->count.over += lease == LEASE_OVER;
}

/* Those that were lost within the last lease, and have not come back. */
static void count_lost(struct watch *watch, uint64_t lease_ms)
{
    GHashTableIter iterator;
    void *name, *at_ms;
    g_hash_table_iter_init(&iterator, watch->reconciler->lost);
    while (g_hash_table_iter_next(&iterator, &name, &at_ms)) {
        const struct node_record *node = state_node(watch->state, name);
        bool is_recent = *(uint64_t *)at_ms + lease_ms > watch->now_ms;
        if (!is_recent || node == NULL || node->state == BROOD__NODE_STATE__NODE_LEFT) {
            g_hash_table_iter_remove(&iterator);
        } else if (node->state == BROOD__NODE_STATE__NODE_LOST) {
            watch->count.nodes += 1;
            watch->count.missing += 1;
        }
    }
}

static void watch_lease(const char *name, uint64_t session, enum lease_state lease, void *data)
{
    const struct watch *watch = data;
    const struct node_record *node = find_alive(watch, name, session);
    Brood__NodeChange__Kind kind;
    if (node == NULL) return;
    if (node->state != BROOD__NODE_STATE__NODE_READY) watch->reconciler->all_ready = false;
    enum node_reports reports = leases_node_reports(watch->leases, name, watch->now_ms);
    char *reason = NULL;
    if (lease == LEASE_OVER && !watch->held) {
        kind = BROOD__NODE_CHANGE__KIND__LOST;
        uint64_t *lost_ms = g_new(uint64_t, 1);
        *lost_ms = watch->now_ms;
        g_hash_table_insert(watch->reconciler->lost, g_strdup(name), lost_ms);
    } else if ((lease != LEASE_RUNS || reports == NODE_REPORTS_STALE) &&
               node->state == BROOD__NODE_STATE__NODE_READY) {
        kind = BROOD__NODE_CHANGE__KIND__SILENT;
        const struct agent_stall *stall = leases_stall(watch->leases, name, session);
        if (agent_stall_hangs(stall)) reason = agent_stall_describe(stall);
    } else if (lease == LEASE_RUNS && node->state == BROOD__NODE_STATE__NODE_SILENT &&
               reports == NODE_REPORTS_CURRENT && !state_node_is_awaited(watch->state, node)) {
        kind = BROOD__NODE_CHANGE__KIND__HEARD;
    } else {
        return;
    }
    if (reason == NULL) reason = g_strdup(leases_describe_lag(watch->leases, name));
    Brood__NodeChange *change = commands_add_node_change(watch->commands, node, kind, reason);
    if (kind == BROOD__NODE_CHANGE__KIND__LOST &&
        watch->now_ms < watch->reconciler->outage_until_ms)
        MESSAGE_SET(change, widespread, true);
}

void reconciler_watch_nodes(struct reconciler *reconciler, const struct state *state,
                            struct leases *leases, uint64_t now_ms, GPtrArray *commands)
{
    struct watch watch = {.reconciler = reconciler,
                          .state = state,
                          .leases = leases,
                          .now_ms = now_ms,
                          .commands = commands};
    bool waits = reconciler->freed || reconciler->brake.until_ms != 0 ||
                 g_hash_table_size(reconciler->lost) > 0;
    leases_tick(leases, now_ms);
    if (!waits && reconciler->all_ready && leases_all_run(leases, now_ms)) return;
    reconciler->all_ready = true;
    leases_each(leases, now_ms, count_lease, &watch);
    uint64_t lease_ms = (uint64_t)state_settings(state).lease_ms;
    count_lost(&watch, lease_ms);
    if (2 * watch.count.missing > watch.count.nodes)
        reconciler->outage_until_ms = now_ms + lease_ms;
    bool was_held = reconciler->brake.until_ms != 0;
    watch.held = brake_tick(&reconciler->brake, now_ms, &watch.count);
    leases_each(leases, now_ms, watch_lease, &watch);
    bool retry = reconciler->freed && now_ms >= reconciler->retried_ms + RETRY_MS;
    if (retry) {
        reconciler->freed = false;
        reconciler->retried_ms = now_ms;
    }
    if (retry || (was_held && !watch.held)) list_unplaced(reconciler);
}

/* ---------------------------------------------------------------- queries */

uint64_t reconciler_held_until_ms(const struct reconciler *reconciler)
{
    return reconciler->brake.until_ms;
}

bool reconciler_has_work(const struct reconciler *reconciler)
{
    return reconciler->list.length > 0 || reconciler->scan_after != NULL;
}

uint64_t reconciler_deadline_ms(const struct reconciler *reconciler)
{
    GTreeNode *first = g_tree_node_first(reconciler->due);
    return first != NULL ? ((const struct due *)g_tree_node_key(first))->at_ms : UINT64_MAX;
}

GPtrArray *reconciler_work(const struct reconciler *reconciler)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    for (const GList *at = reconciler->list.head; at != NULL; at = at->next)
        g_ptr_array_add(names, g_strdup(at->data));
    EACH_TREE_KEY (const struct due, due, reconciler->due) {
        if (!g_hash_table_contains(reconciler->listed, due->name))
            g_ptr_array_add(names, g_strdup(due->name));
    }
    g_ptr_array_sort(names, compare_strings);
    return names;
}
