#include "raft_fsm/child/budget.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"

/* The replicas of one service, or the members of one group. */
struct peers {
    size_t serving, missed, stranded;
    char awaited[LIMIT_CHILD_NAME_SIZE + 1]; /* a missing peer, or else a stranded one */
    size_t excused;                          /* peers that only a bound child misses */
    char first_excused[LIMIT_CHILD_NAME_SIZE + 1];
};

void budget_open(struct budget *budget, const struct state *state, absence_evaluate evaluate,
                 void *data)
{
    *budget = (struct budget){state, evaluate, data,
                              g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free)};
}

void budget_close(struct budget *budget)
{
    g_hash_table_unref(budget->sets);
}

static bool is_surplus(const struct state *state, const struct child_record *child)
{
    const struct workload *service = state_service_of(state, child);
    return service != NULL && !child->rare->surge && replica_is_surplus(state, service, child);
}

static void add_missed(struct peers *peers, const char *name)
{
    if (peers->missed++ == 0) g_strlcpy(peers->awaited, name, sizeof peers->awaited);
}

/* A move takes its place in the budget when its surge replica starts, which limits their number.
 * A rollout does not wait for that, because it may bring the fix for a failing surge replica. */
static bool delays_other_moves(const struct budget *budget, const struct child_record *peer)
{
    if (!peer->rare->surge || peer->removing || child_serves(peer) || budget->evaluate != NULL)
        return false;
    const struct child_record *original = surge_counterpart(budget->state, peer);
    return original != NULL && child_serves(original) && child_move_surges(original);
}

static enum absence absence_of(const struct budget *budget, const struct child_record *peer,
                               bool is_service)
{
    if (delays_other_moves(budget, peer)) return ABSENCE_COUNTS;
    if (peer->rare->surge || is_surplus(budget->state, peer)) return ABSENCE_IGNORED;
    /* Nobody knows yet whether a reloading peer will go on serving. */
    if (child_serves(peer)) return child_is_reloading(peer) ? ABSENCE_COUNTS : ABSENCE_IGNORED;
    if (child_is_unavailable(peer))
        return budget->evaluate != NULL ? budget->evaluate(peer, budget->data) : ABSENCE_COUNTS;
    /* A quorum also misses a member that was stopped on purpose. */
    return is_service && !spec_is_job(peer->spec) && !peer->removing ? ABSENCE_EXCUSED
                                                                     : ABSENCE_IGNORED;
}

static struct peers *peers_of(struct budget *budget, const char *name, bool is_service)
{
    g_autofree char *key = g_strconcat(is_service ? "service:" : "group:", name, NULL);
    struct peers *peers = g_hash_table_lookup(budget->sets, key);
    if (peers != NULL) return peers;
    peers = g_new0(struct peers, 1);
    enum peer_kind kind = is_service ? PEERS_OF_SERVICE : PEERS_OF_GROUP;
    peers->serving = state_peers_up(budget->state, kind, name);
    EACH_CHILD (peer, walk_peers_not_up(budget->state, kind, name)) {
        peers->serving += child_serves(peer);
        enum absence absence = absence_of(budget, peer, is_service);
        /* A missing member may already have a new spec that is not bound. */
        bool may_be_member = is_service || peer->spec->bound;
        if (absence == ABSENCE_COUNTS || absence == ABSENCE_UNPLACED) {
            add_missed(peers, peer->name);
        } else if (absence != ABSENCE_IGNORED && may_be_member) {
            if (peers->excused == 0)
                g_strlcpy(peers->first_excused, peer->name, sizeof peers->first_excused);
            peers->excused += 1;
        }
        if (absence == ABSENCE_STRANDED && peers->stranded == 0 && peers->missed == 0)
            g_strlcpy(peers->awaited, peer->name, sizeof peers->awaited);
        if (absence == ABSENCE_STRANDED || absence == ABSENCE_UNPLACED) peers->stranded += 1;
    }
    g_hash_table_insert(budget->sets, g_steal_pointer(&key), peers);
    return peers;
}

/* A surplus replica is not needed afterwards, but it may be serving in place of a missing one.
 * `leaving` of the peers that serve would stop. */
static bool can_spare(const struct peers *peers, uint32_t max_unavailable, bool surplus,
                      size_t leaving)
{
    if (peers->missed + !surplus > max_unavailable) return false;
    bool must_serve_on = peers->stranded > 0 || (surplus && peers->missed > 0);
    return !must_serve_on || peers->serving > leaving;
}

/* The surge replica of a surplus one is removed with it, so it cannot serve in its place. */
static bool takes_surge_along(const struct state *state, const struct child_record *surplus)
{
    const struct child_record *surge = surge_counterpart(state, surplus);
    return surge != NULL && child_serves(surge);
}

static const char *ask(struct budget *budget, const struct child_record *child,
                       uint32_t max_unavailable, bool takes)
{
    if (max_unavailable == 0 || child->is_worker) return NULL;
    g_autoptr(GPtrArray) groups = child_groups(child), sets = g_ptr_array_new();
    if (child->spec->service != NULL)
        g_ptr_array_add(sets, peers_of(budget, child->spec->service, true));
    for (guint i = 0; i < groups->len; i++)
        g_ptr_array_add(sets, peers_of(budget, groups->pdata[i], false));
    /* Lowering a count implies that the groups may have fewer members. */
    bool surplus = is_surplus(budget->state, child);
    size_t leaving = surplus && takes_surge_along(budget->state, child) ? 2 : 1;
    for (guint i = 0; i < (surplus ? 1 : sets->len); i++) {
        const struct peers *peers = sets->pdata[i];
        if (!can_spare(peers, max_unavailable, surplus, leaving)) return peers->awaited;
        bool is_last = surplus && peers->excused > 0 && peers->serving <= 1;
        if (child_assigned_spec(child)->bound &&
            (is_last || peers->missed + peers->excused >= max_unavailable))
            return peers->excused > 0 ? peers->first_excused : peers->awaited;
    }
    for (guint i = 0; takes && i < sets->len; i++) {
        struct peers *peers = sets->pdata[i];
        peers->serving -= MIN(leaving, peers->serving);
        if (!surplus) add_missed(peers, child->name);
    }
    return NULL;
}

const char *budget_take(struct budget *budget, const struct child_record *child,
                        uint32_t max_unavailable)
{
    return child_serves(child) ? ask(budget, child, max_unavailable, true) : NULL;
}

const char *budget_peek(struct budget *budget, const struct child_record *child,
                        uint32_t max_unavailable)
{
    return child_serves(child) ? ask(budget, child, max_unavailable, false) : NULL;
}

bool budget_is_spent(struct budget *budget, const char *service, uint32_t max_unavailable)
{
    return max_unavailable > 0 &&
           !can_spare(peers_of(budget, service, true), max_unavailable, false, 1);
}

uint32_t budget_limit(const struct state *state, const struct child_record *child)
{
    const struct workload *service = state_service_of(state, child);
    if (service == NULL || child->is_worker) return 0;
    return service->wanted->rule->update != NULL ? service->wanted->rule->update->max_parallel : 1;
}

static enum absence count_others(const struct child_record *peer, void *child)
{
    return peer == child ? ABSENCE_IGNORED : ABSENCE_COUNTS;
}

bool budget_check_member(const struct state *state, const struct child_record *child,
                         struct fault *fault)
{
    /* A member that is cut off from the servers may still be part of a quorum. */
    bool may_serve =
        child_serves(child) || (child->state == BROOD__CHILD_STATE__UNKNOWN && !child->want_down);
    if (!child_is_member(child) || !may_serve) return true;
    BUDGET_SCOPE(budget, state, count_others, (void *)child);
    const char *peer = ask(&budget, child, budget_limit(state, child), false);
    if (peer == NULL) return true;
    fault_set(
        fault, FAULT_CONFLICT, "/force",
        "stopping '%s' would exceed the availability budget of '%s', because '%s' is not ready",
        child->name, child->spec->service, peer);
    return fault_advise(fault, ADVICE_FORCE, NULL, NULL);
}
