/* scenario.h — scenario files: a description, followed by timed events and assertions.
 *
 *     # agent_restarts.txt — an agent that dies and comes back takes its children over.
 *     servers 3; nodes 3; lease 10s
 *     at 3s  put web
 *     at 6s  web runs on n1
 *     at 8s  fault kill-agent n1 for 100ms
 *     at 20s web runs on n1; web starts 1
 *
 * Events:
 *   supervisor NAME [JSON members], put NAME [JSON members]
 *   start | stop | restart | delete NAME, crash NAME, move | rebind NAME [NODE]
 *   drain | uncordon | confirm-dead | remove-node NODE
 *   set lease | max-outage | maintenance | node-retention TIME
 *   fault KIND TARGET [other N] for TIME, clock MACHINE PPM
 *
 * Assertions:
 *   NAME runs [on NODE | elsewhere], NAME lives (whatever the servers know), NAME stands
 *   NAME starts N, NAME restarts N, node NODE is STATE, witnesses are NODE,NODE...
 *   leader is noted | same | another | absent
 *
 * `within TIME` before an assertion allows that much time for it to become true. A target may be
 * @NAME (the node where NAME runs), @leader or @follower. `breaks TEXT` in the first line means
 * that the scenario is expected to violate a guarantee, with TEXT in the failure message. */
#ifndef BROOD_SIMULATION_SCENARIO_H
#define BROOD_SIMULATION_SCENARIO_H

/* Runs one file, and prints its name and any failure. Returns whether it passed. */
bool scenario_run(const char *path, const char *scratch, bool shown);

#endif
