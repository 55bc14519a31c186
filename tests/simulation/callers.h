/* callers.h — simulated clients of durable counters: one child, and the workers of an on-demand
 * service. They add and read through any server, and repeat each call with its Idempotency-Key
 * until it succeeds. Meanwhile an operator moves the child and releases the service.
 *
 * In a crowded world the service has more keys than max_running, and its workers sleep only when
 * they give way. The operator then also changes their parameters.
 *
 * A call reaches the agent's real server_link.c, at the node and epoch that the server knows. */
#ifndef BROOD_SIMULATION_CALLERS_H
#define BROOD_SIMULATION_CALLERS_H

#include "lib/httpd/link_frame.h"
#include "tests/simulation/node.h"
#include "tests/simulation/state_checks.h"

/* Called when a world begins and when it ends. */
void callers_open(void);
void callers_close(void);
/* Creates the counters, and begins new operations until that moment. */
void callers_begin(moment until, bool is_crowded);
/* Simulated agents do not learn the servers' date. This is that of the clock furthest behind. */
uint64_t earliest_date_ms(void);
void set_all_clocks(uint64_t date_ms);
/* Sets only those that are behind that date. */
void advance_clocks(uint64_t date_ms);
/* Simulated agents do not learn the servers' date. So one whose clock has fallen behind lets a
 * worker sleep with an alarm, or the repeat of a failed message, that is overdue for the leader,
 * which wakes it after a back-off. There must be a leader. */
bool is_postponed_by_clock_skew(const char *name);

/* Whether the child of this name is one of the counters. */
bool callers_use(const char *name);
/* The name of a counter, from 0 on; NULL after the last. Borrowed until the world ends. */
const char *callers_counter(unsigned index);
/* The attempt whose number is the body of a call. Borrowed until the world ends. */
struct counter_attempt *callers_attempt(uint64_t number);
/* The node's agent has sent the result of a call. */
void callers_take_result(const struct agent_node *node, const struct link_frame *result);
/* After the last fault: deploys what a recovery has lost, repairs a broken release, and restarts
 * workers whose failed hand-offs keep others from a place. */
void callers_assist(const struct state *state);
/* After the last fault: describes a call or an alarm that is outstanding (for g_free), or NULL. */
char *callers_unsettled(void);

/* In fake_link.c: passes a frame to the node's agent. Call it in that agent's loop. */
void fake_link_receive(const struct agent_node *node, const struct link_frame *frame);

#endif
