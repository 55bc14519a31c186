/* checks_rig.h — a child 'web', which is this very process, with its checks on a real loop, and a
 * server at its port. Set up again for each test. */
#ifndef BROOD_TESTS_UNIT_AGENT_CHECKS_RIG_H
#define BROOD_TESTS_UNIT_AGENT_CHECKS_RIG_H

#include "agent/checks/checks.h"
#include "tests/lib/timeout.h"
#include <stdint.h>

extern uv_loop_t loop;
extern struct child_checks *checks;
extern char *directory;
extern Brood__ChildSpec spec;
extern Brood__Ready readiness;
extern Brood__Health health;
extern Brood__Assignment assignment;
extern Brood__ChildStatus status;
extern Brood__PortEntry port;
extern struct manager_watched watched;
extern unsigned ready_count, unhealthy_count, text_count; /* what was told of it */
extern char last[512];                                    /* the reason, or the text */

void checks_rig_set_up(void);
void checks_rig_tear_down(void);
void run_for(uint64_t duration_ms);
/* Until `counter` has a value of at least `wanted`. */
void run_until(const unsigned *counter, unsigned wanted, const char *what);
void expect_last(const char *part);

extern const char *response;      /* of the server; NULL: it hangs */
extern const char *expected_host; /* NULL: localhost, with the port */
extern unsigned requests;
void serve(const char *text);
/* False: this machine has no such address. */
bool serve_at(const char *host, const char *text);
void stop_serving(void);

void await(Brood__Ready__Type type);
void watch_health(Brood__Health__Type type, int64_t timeout_ms);

#endif
