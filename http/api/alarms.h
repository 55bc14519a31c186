/* alarms.h — what an operator should look at now, as far as this server knows: GET /v1/cluster
 * lists it, /metrics counts it, and GET /v1/problems includes it. */
#ifndef BROOD_HTTP_API_ALARMS_H
#define BROOD_HTTP_API_ALARMS_H

#include "raft_fsm/store/state.h"

struct http_thread;
/* `alarm` is valid only during the call, but its code is a literal, listed in api.proto. */
typedef void alarm_function(const Brood__Alarm *alarm, void *data);
/* Calls `each` for every alarm. With the read lock held, after http_thread_status. */
void alarms_each(struct http_thread *thread, const struct state *state, alarm_function *each,
                 void *data);
/* On the leader, the same for the alarms that the servers it reaches have reported about
 * themselves. Their codes are not literals. Needs no lock. */
void alarms_each_of_followers(struct http_thread *thread, alarm_function *each, void *data);
/* The same as alarms_each for warnings: nothing has failed, but the cluster is less protected than
 * an operator may expect. `tolerance` comes from cluster_leases_tolerance. Tokens are named only if
 * `viewer` may list them (NULL: all are). */
void warnings_each(struct http_thread *thread, const struct state *state,
                   const Brood__Token *viewer, const Brood__Tolerance *tolerance,
                   alarm_function *each, void *data);
/* What an operator should do about an alarm; static. NULL for an unknown code. */
const char *alarm_advice(const char *code);

#endif
