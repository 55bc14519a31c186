#include "http/api/erasure.h"
#include "controlplane/objects/object_store.h"
#include "http/agents/agent_facts.h"
#include "http/api/servers.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/outcome.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"

#define WARNINGS_MAX 20

/* `place` has not confirmed the purge. Nothing is gained by waiting for one that is down. */
static void record_missing(Brood__Verdict *verdict, const char *place, bool is_up)
{
    if (is_up && verdict->outcome != OUTCOME(PENDING)) {
        verdict->outcome = OUTCOME(PENDING);
        g_free(verdict->detail);
        verdict->detail = g_strdup_printf(
            "%s has not confirmed yet that the saved files are erased; it continues by itself",
            place);
    } else if (!is_up && verdict->n_warnings < WARNINGS_MAX) {
        MESSAGE_APPEND(verdict, warnings,
                       g_strdup_printf("%s is not running or cannot be reached; any copy of the "
                                       "files that it has is erased only when it returns",
                                       place));
    }
}

static void evaluate_servers(struct http_thread *thread, const struct state *state, uint64_t index,
                             Brood__Verdict *verdict)
{
    struct server_peer peers[PEERS_MAX];
    size_t count = server_status_peers(thread->plane->status, peers, PEERS_MAX);
    if (object_store_erased_index(thread->server->objects, false) < index)
        record_missing(verdict, "the leader", true);
    EACH_IN (const struct server_peer, peer, peers, count) {
        if (peer->id == thread->status.id) continue;
        struct peer_report *report =
            peer_reports_get(thread->plane->peer_reports, peer->id, clock_boot_ms());
        if (report == NULL || report->erased_index < index)
            record_missing(verdict, state_server_label(state, peer->id).text, !peer->is_down);
        g_clear_pointer(&report, peer_report_unref);
    }
}

static void evaluate_nodes(struct http_thread *thread, const struct state *state, uint64_t index,
                           Brood__Verdict *verdict)
{
    EACH_NODE (node, state, NULL) {
        if (agent_facts_get(thread->server->agent_facts, node->name).erased_index >= index)
            continue;
        g_autofree char *place = g_strdup_printf("the node '%s'", node->name);
        record_missing(verdict, place, node->state == BROOD__NODE_STATE__NODE_READY);
    }
}

void erasure_evaluate(struct http_thread *thread, const struct state *state, uint64_t since,
                      Brood__Verdict *verdict)
{
    uint64_t index = MIN(since, state_purge_index(state));
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    if (index == 0 || settings == NULL || !outcome_is_reached(verdict->outcome)) return;
    bool has_bucket = settings->bucket != NULL;
    if (!state_knows_all_versions(state) || (has_bucket && !state_owns_bucket(state)))
        MESSAGE_APPEND(verdict, warnings,
                       g_strdup("the cluster was recovered, and does not erase files from before "
                                "that until the recovery is complete"));
    if (settings->previous != NULL)
        MESSAGE_APPEND(verdict, warnings, g_strdup("the previous bucket is not emptied"));
    if (has_bucket && object_store_erased_index(thread->server->objects, true) < index)
        record_missing(verdict, "the bucket", !settings->is_failing);
    evaluate_servers(thread, state, index, verdict);
    evaluate_nodes(thread, state, index, verdict);
}
