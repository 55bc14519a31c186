#include "controlplane/decide/membership.h"
#include "lib/base/each.h"
#include "raft_fsm/store/machines.h"
#include <glib.h>

static const struct membership_peer *find_peer(const struct membership_view *view, uint64_t id)
{
    for (size_t i = 0; i < view->peer_count; i++)
        if (view->peers[i].id == id) return &view->peers[i];
    return NULL;
}

static const struct membership_server *find_server(const struct membership_view *view, uint64_t id)
{
    for (size_t i = 0; i < view->server_count; i++)
        if (view->servers[i].id == id) return &view->servers[i];
    return NULL;
}

static struct server_label label_of(const struct membership_view *view, uint64_t id)
{
    const struct membership_server *server = find_server(view, id);
    return server_label(id, server != NULL ? server->machine : NULL);
}

static bool is_leaving(const struct membership_view *view, uint64_t id)
{
    const struct membership_server *server = find_server(view, id);
    return server != NULL && server->leaving;
}

/* Counts the voters except `without`, and in `live` those that respond. */
static unsigned count_voters(const struct membership_view *view, uint64_t without, unsigned *live)
{
    unsigned voters = 0;
    *live = 0;
    EACH_IN (const struct membership_peer, peer, view->peers, view->peer_count) {
        if (peer->role != MEMBERSHIP_VOTER || peer->id == without) continue;
        voters++;
        if (peer->reachable || peer->id == view->self) *live += 1;
    }
    return voters;
}

static bool is_voter(const struct membership_view *view, uint64_t id)
{
    const struct membership_peer *peer = find_peer(view, id);
    return peer != NULL && peer->role == MEMBERSHIP_VOTER;
}

/* Whether the remaining voters have a live majority. */
static bool keeps_quorum(const struct membership_view *view, uint64_t id)
{
    unsigned live, voters = count_voters(view, id, &live);
    return !is_voter(view, id) || (voters > 0 && live > voters / 2);
}

uint64_t membership_awaited_voter(const struct membership_view *view, uint64_t id, uint64_t since)
{
    unsigned voters = 0, confirmed = 0;
    uint64_t awaited = 0;
    EACH_IN (const struct membership_peer, peer, view->peers, view->peer_count) {
        if (peer->role != MEMBERSHIP_VOTER || peer->id == id) continue;
        voters++;
        if (peer->id == view->self || (peer->reachable && peer->behind <= since)) confirmed++;
        else if (awaited == 0 || peer->reachable) awaited = peer->id;
    }
    return !is_voter(view, id) || confirmed > voters / 2 ? 0 : awaited;
}

/* A voter that does not respond and is to stay; 0: none. */
static uint64_t find_silent_voter(const struct membership_view *view)
{
    EACH_IN (const struct membership_peer, peer, view->peers, view->peer_count) {
        if (peer->role == MEMBERSHIP_VOTER && !peer->reachable && peer->id != view->self &&
            !is_leaving(view, peer->id)) {
            return peer->id;
        }
    }
    return 0;
}

/* ---- the next step */

static struct membership_step step(enum membership_action action, uint64_t id)
{
    return (struct membership_step){.action = action, .id = id};
}

static bool can_lead(const struct membership_view *view, const struct membership_peer *peer)
{
    return peer->role == MEMBERSHIP_VOTER && peer->reachable && peer->id != view->self &&
           !is_leaving(view, peer->id);
}

/* Accepts a NULL `other`. A transfer blocks writes until its target has the whole log. */
static bool is_better(const struct membership_peer *peer, const struct membership_peer *other)
{
    if (other == NULL) return true;
    bool are_close = MAX(peer->behind, other->behind) <= MEMBERSHIP_CLOSE;
    if (are_close && peer->health != other->health) return peer->health < other->health;
    return peer->behind < other->behind;
}

uint64_t membership_successor(const struct membership_view *view)
{
    const struct membership_peer *successor = NULL;
    EACH_IN (const struct membership_peer, peer, view->peers, view->peer_count)
        if (can_lead(view, peer) && is_better(peer, successor)) successor = peer;
    return successor == NULL ? 0 : successor->id;
}

/* Each attempt interrupts the leases, so constant ones would prevent all failovers. An impairment
 * may return with the leadership, if the leader's load is what exhausts descriptors or threads. */
static bool is_yield_paused(const struct membership_view *view)
{
    if (view->yielded_ms == 0 || view->now_ms >= view->yielded_ms + MEMBERSHIP_YIELD_PAUSE_MS)
        return false;
    return view->yield_failed ||
           (view->health == SERVER_IMPAIRED && view->health_changed_ms > view->yielded_ms);
}

/* Older reports do not count, because a cause that the servers share, or the one for which the
 * previous leader has yielded, may be missing from them. */
static struct membership_step next_yield(const struct membership_view *view)
{
    const struct membership_peer *successor = NULL;
    EACH_IN (const struct membership_peer, peer, view->peers, view->peer_count) {
        bool is_healthier = peer->health < view->health &&
                            peer->polled_ms > MAX(view->health_changed_ms, view->elected_ms);
        if (is_healthier && can_lead(view, peer) && peer->behind <= MEMBERSHIP_CLOSE &&
            is_better(peer, successor))
            successor = peer;
    }
    if (successor == NULL || is_yield_paused(view)) return step(MEMBERSHIP_NOTHING, 0);
    return step(MEMBERSHIP_YIELD, successor->id);
}

static struct membership_step next_removal(const struct membership_view *view)
{
    for (size_t i = 0; i < view->server_count; i++) {
        uint64_t id = view->servers[i].id;
        if (!view->servers[i].leaving) continue;
        if (find_peer(view, id) == NULL) return step(MEMBERSHIP_FORGET, id);
        if (!keeps_quorum(view, id)) continue;
        if (id != view->self) return step(MEMBERSHIP_REMOVE, id);
        uint64_t successor = membership_successor(view);
        if (successor != 0) return step(MEMBERSHIP_HAND_OVER, successor);
    }
    return step(MEMBERSHIP_NOTHING, 0);
}

/* An unreachable server is not promoted: libraft would wait for it and block other changes. No
 * server is promoted while a voter is unreachable, since one more failure could then cost the
 * quorum; the dead voter must be removed first. */
static struct membership_step next_addition(const struct membership_view *view,
                                            const struct membership_server *server)
{
    const struct membership_peer *peer = find_peer(view, server->id);
    if (server->awaited || server->leaving) return step(MEMBERSHIP_NOTHING, 0);
    if (peer == NULL && server->replaces != 0 && find_peer(view, server->replaces) != NULL)
        return step(MEMBERSHIP_NOTHING, 0); /* two members cannot have one address */
    if (peer == NULL) return step(MEMBERSHIP_ADD, server->id);
    if (peer->role == MEMBERSHIP_SPARE) return step(MEMBERSHIP_CATCH_UP, server->id);
    if (peer->role == MEMBERSHIP_STANDBY && peer->reachable && peer->behind <= MEMBERSHIP_CLOSE &&
        find_silent_voter(view) == 0) {
        return step(MEMBERSHIP_PROMOTE, server->id);
    }
    return step(MEMBERSHIP_NOTHING, 0);
}

struct membership_step membership_next(const struct membership_view *view)
{
    struct membership_step found = next_yield(view);
    if (found.action == MEMBERSHIP_NOTHING) found = next_removal(view);
    for (size_t i = 0; i < view->server_count && found.action == MEMBERSHIP_NOTHING; i++)
        found = next_addition(view, &view->servers[i]);
    return found;
}

/* ---- what may be requested */

/* One change at a time: fails if another server is joining or leaving. A joining server waits for
 * the removal of a silent voter, so it must not block that removal. */
static bool is_quiet(const struct membership_view *view, uint64_t but, bool removes_silent,
                     struct fault *fault)
{
    EACH_IN (const struct membership_server, server, view->servers, view->server_count) {
        if (server->id == but) continue;
        /* A removal that would break the quorum may wait forever. It must not block the remedy:
         * removing a dead server, or adding one. */
        if (server->leaving && !keeps_quorum(view, server->id)) continue;
        if (server->leaving) {
            fault_set(fault, FAULT_CONFLICT, "",
                      "%s is being removed; only one membership change can be in progress",
                      label_of(view, server->id).text);
        } else if (!server->awaited && !is_voter(view, server->id) && !removes_silent) {
            const struct membership_peer *peer = find_peer(view, server->id);
            bool silent = peer != NULL && peer->role == MEMBERSHIP_STANDBY && !peer->reachable;
            fault_set(fault, FAULT_CONFLICT, "",
                      silent
                          ? "%s is being added but does not respond; start it or remove it before "
                            "another membership change"
                          : "%s is being added; only one membership change can be in progress",
                      label_of(view, server->id).text);
        } else {
            continue;
        }
        fault->retryable = true;
        return false;
    }
    return true;
}

static bool is_silent_voter(const struct membership_view *view, uint64_t id)
{
    const struct membership_peer *peer = find_peer(view, id);
    return peer != NULL && peer->role == MEMBERSHIP_VOTER && !peer->reachable && id != view->self;
}

bool membership_may_add(const struct membership_view *view, uint64_t id, struct fault *fault)
{
    const struct membership_server *there = find_server(view, id);
    uint64_t silent = find_silent_voter(view);
    if (there != NULL && !there->awaited) return true; /* a retry */
    if (!is_quiet(view, id, false, fault)) return false;
    if (silent == 0) return true;
    fault_set(fault, FAULT_CONFLICT, "",
              "%s does not respond; start it or remove it before adding another server",
              label_of(view, silent).text);
    fault->retryable = true;
    return false;
}

bool membership_may_remove(const struct membership_view *view, uint64_t id, struct fault *fault)
{
    const struct membership_peer *peer = find_peer(view, id);
    unsigned live, voters = count_voters(view, id, &live);
    if (find_server(view, id) == NULL || is_leaving(view, id)) return true;
    if (!is_quiet(view, id, is_silent_voter(view, id), fault)) return false;
    if (peer == NULL || peer->role != MEMBERSHIP_VOTER || keeps_quorum(view, id)) return true;
    if (voters == 0) {
        return fault_set(fault, FAULT_CONFLICT, "", "%s is the only voter and cannot be removed",
                         label_of(view, id).text);
    }
    return fault_set(fault, FAULT_CONFLICT, "",
                     "removing %s would lose the quorum: only %u of %u remaining voters would be "
                     "reachable (%u required)",
                     label_of(view, id).text, live, voters, voters / 2 + 1);
}

/* The replaced server is effectively dead, so this checks whether it may be removed. */
bool membership_may_replace(const struct membership_view *view, uint64_t id, uint64_t replaces,
                            struct fault *fault)
{
    const struct membership_server *there = find_server(view, id);
    if (replaces == 0 || find_server(view, replaces) == NULL)
        return membership_may_add(view, id, fault);
    if (there != NULL && !there->awaited) return true;
    if (replaces == view->self) {
        return fault_set(fault, FAULT_CONFLICT, "/replaces",
                         "%s is the leader and cannot be replaced", label_of(view, replaces).text);
    }
    if (membership_may_remove(view, replaces, fault)) return true;
    fault->retryable = true; /* others may respond later */
    return false;
}
