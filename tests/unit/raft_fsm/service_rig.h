/* service_rig.h — what the tests of services add to rollout_rig.h. */
#ifndef BROOD_TESTS_UNIT_RAFT_FSM_SERVICE_RIG_H
#define BROOD_TESTS_UNIT_RAFT_FSM_SERVICE_RIG_H

#include "tests/unit/raft_fsm/rollout_rig.h"

#define MUCH_LATER_MS UINT64_C(4000000000000)
#define REFUSED(command, code) ck_assert_int_eq(ask(command), FAULT_##code)
#define WEB(request) service_request("{'name':'web','kind':" request "}")
#define CHILD(name, kind) child_request(name, BROOD__CHILD_REQUEST__KIND__##kind, NULL)
#define NODE(name, kind) node_change(name, BROOD__NODE_CHANGE__KIND__##kind)

/* Everything starts and stops as it should, until the rollout has ended or is paused. */
void settle(void);
/* Applies the command, and expects its rollout to succeed. */
void deploy(Brood__Command *command);
/* The manifest in which "web" has the program `number` and these further fields. */
Brood__Command *web_with(int number, const char *fields);
/* "web-0=2 web-1=1key": each child's program, and its secret KEY, or "(old)" for an earlier value.
 */
void expect_children(const char *expected);
/* Whether "web" is shown as mixed. */
bool is_mixed(void);
/* Creates a token with these rules, and returns its id, for g_free. */
char *token_with(const char *rules);

#endif
