#include "tests/simulation/coverage.h"
#include <inttypes.h>

uint64_t coverage[COVERED_COUNT];

static const char *const names[COVERED_COUNT] = {
    [COVERED_PARTITION] = "partition",
    [COVERED_ONE_WAY] = "one-way cut",
    [COVERED_NODES_CUT] = "cut between nodes",
    [COVERED_OUTAGE] = "all servers killed",
    [COVERED_LOSSY_NETWORK] = "lossy network",
    [COVERED_MESSAGE_LOST] = "message lost",
    [COVERED_MESSAGE_TWICE] = "message twice",
    [COVERED_SERVER_KILLED] = "server killed",
    [COVERED_SERVER_STOPPED] = "server stopped",
    [COVERED_SERVER_DISK] = "server's disk failed",
    [COVERED_AGENT_KILLED] = "agent killed",
    [COVERED_AGENT_STOPPED] = "agent stopped",
    [COVERED_AGENT_HANGING] = "agent's main loop hangs",
    [COVERED_WARDEN_STOPPED] = "warden stopped",
    [COVERED_WARDEN_KILLED] = "warden killed",
    [COVERED_UNIT_KILLED] = "warden and agent killed",
    [COVERED_NODE_REBOOTED] = "node rebooted",
    [COVERED_NODE_SUSPENDED] = "node suspended",
    [COVERED_AGENT_LEFT] = "agent left",
    [COVERED_AGENT_DISK] = "agent's disk failed",
    [COVERED_CLOCK_RATE] = "clock rate changed",
    [COVERED_CLOCK_STEP] = "time of day stepped",
    [COVERED_ELECTION] = "leader elected",
    [COVERED_LEADER_READ] = "consistent read at the leader",
    [COVERED_FOLLOWER_READ] = "consistent read at a follower",
    [COVERED_SNAPSHOT] = "snapshot taken",
    [COVERED_SNAPSHOT_INSTALLED] = "snapshot installed",
    [COVERED_NODE_LOST] = "node lost",
    [COVERED_NODE_RETURNED] = "lost node returned",
    [COVERED_FENCED_GRACEFULLY] = "fenced: asked to end",
    [COVERED_FENCED_BY_KILL] = "fenced: killed",
    [COVERED_GUARDIAN_KILLED] = "fenced: by the guardian",
    [COVERED_GUARDIAN_REPLACED] = "halted warden killed",
    [COVERED_HANGING_REPLACED] = "hanging agent replaced",
    [COVERED_ADOPTED] = "adopted",
    [COVERED_KILLED_AS_FOREIGN] = "killed as another's",
    [COVERED_MOVED] = "moved to another node",
    [COVERED_BACK_AT_DATA] = "placed with its data again",
    [COVERED_REBOUND] = "rebound to another node",
    [COVERED_HANDOFF_EXPORTED] = "state handed over",
    [COVERED_HANDOFF_DELIVERED] = "state read by the next",
    [COVERED_OVERLAP] = "two of one with overlap",
    [COVERED_CONFLICT] = "the older of two answered",
    [COVERED_STARTED] = "started",
    [COVERED_RESTARTED] = "restarted by its agent",
    [COVERED_KILLED_AFTER_SIGTERM] = "killed as it would not stop",
    [COVERED_GRANDCHILD_OUTLIVED] = "outlived by a grandchild",
    [COVERED_LIMIT_REACHED] = "restart budget spent",
    [COVERED_START_REFUSED] = "start refused by the warden",
    [COVERED_NO_PROGRAM] = "program does not exist",
    [COVERED_PLAN_BEGUN] = "siblings to be restarted",
    [COVERED_PLAN_DONE] = "siblings run in order",
    [COVERED_STOPPED_ALL] = "supervisor stopped all",
    [COVERED_GAVE_UP] = "child given up",
    [COVERED_REPLACED] = "replica stopped for a release",
    [COVERED_STOP_FOR_ROLLBACK] = "  for a rollback",
    [COVERED_STOP_FOR_RESTART] = "  for a rolling restart",
    [COVERED_STOP_FOR_SECRETS] = "  for a new secret",
    [COVERED_STOP_FOR_COUNT] = "  for a lower count",
    [COVERED_STOP_FOR_MOVE] = "  for a drain or a move",
    [COVERED_STOP_WITHOUT_BUDGET] = "  regardless of the budget",
    [COVERED_STOP_PER_NODE] = "  of a per-node service",
    [COVERED_STOP_BESIDE_STRANDED] = "  beside a stranded one",
    [COVERED_MOVE_WAITED] = "move waited for a peer",
    [COVERED_SURGE_SERVED] = "surge replica served",
    [COVERED_ROLLOUT_WAITED] = "rollout waited for a peer",
    [COVERED_ROLLED_OUT] = "rollout succeeded",
    [COVERED_ROLLED_BACK] = "rollout taken back",
    [COVERED_SUPERSEDED] = "rollout superseded",
    [COVERED_PROMOTED] = "canaries promoted",
    [COVERED_ENDED_TAKEN_BACK] = "ended rollout taken back",
    [COVERED_LAST_ROLLBACK] = "rollback after the faults",
    [COVERED_OPERATOR_ACKNOWLEDGED] = "command acknowledged",
    [COVERED_OPERATOR_UNKNOWN] = "command's outcome unknown",
    [COVERED_OPERATOR_REPEATED] = "command repeated",
    [COVERED_RENEWAL_REFUSED] = "renewal refused",
    [COVERED_WITNESS_VOUCHED] = "witness vouched",
    [COVERED_WITNESS_DECLINED] = "witness declined",
    [COVERED_WITNESS_REJECTED] = "response with another key",
    [COVERED_LEASE_VOUCHED] = "lease extended by witnesses",
    [COVERED_OUTAGE_PROTECTED] = "  where no fence is allowed",
    [COVERED_VOUCHED_BY_TWO_SETS] = "  during a witness change",
    [COVERED_VOUCHED_AFTER_RESTART] = "  after a restart of the agent",
    [COVERED_OUTAGE_TOO_LONG] = "  up to max_outage_ms",
    [COVERED_WITNESS_CHANGE] = "witnesses changed",
    [COVERED_LEASE_SHORTENED] = "lease shortened",
    [COVERED_MAINTENANCE] = "grant during maintenance",
    [COVERED_CONFIRMED_DEAD] = "node confirmed dead",
    [COVERED_STARTED_WITHOUT_LEASE] = "restarted without a lease",
    [COVERED_DUE_TIME_RAN] = "due time executed",
    [COVERED_DUE_TIME_MISSED] = "due time missed",
};

const char *coverage_name(enum covered what)
{
    return names[what];
}

unsigned coverage_print(FILE *file, const uint64_t counts[static COVERED_COUNT])
{
    unsigned zero = 0;
    for (unsigned i = 0; i < COVERED_COUNT; i++) {
        fprintf(file, "  %-30s %10" PRIu64 "%s\n", names[i], counts[i],
                counts[i] == 0 ? "   NEVER" : "");
        zero += counts[i] == 0;
    }
    return zero;
}
