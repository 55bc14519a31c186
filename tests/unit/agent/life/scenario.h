/* scenario.h — a manager in the hands of a test: events as short calls, effects as text.
 *
 *     struct scenario *s = scenario_new();
 *     want_up(s, "web epoch=5 restart=permanent"), expect(s, "start web 5.1; report web starting");
 *
 * Words of an assignment: the name, then epoch= (1) index= (grows) release= restart= initial=
 * factor= max_wait= reset= max= within= stable= shutdown= partition= success= stop_within=
 * signal= signal_index= reload_index= incarnation= ordered= streak= ends= delay= port=LABEL
 * ready=notify|exec health=notify|none handoff=MS offer=INDEX cause=idle|stop idle= busy=PORT
 * watched= state= state_index= time_limit=. Effects are joined by "; "; writing of records is left
 * out unless `show_saves` is set. */
#ifndef BROOD_TESTS_UNIT_AGENT_DECIDE_SCENARIO_H
#define BROOD_TESTS_UNIT_AGENT_DECIDE_SCENARIO_H

#include "agent/life/decide/manager.h"

#define SCENARIO_WALL_MS UINT64_C(1700000000000) /* the time of day at now = 0 */

struct scenario {
    struct manager *manager;
    GArray *effects;
    GString *text;
    uint64_t now_ms;
    uint64_t index;
    bool show_saves;
};

/* With a lease that outlasts the test, and a warden that has nothing. */
struct scenario *scenario_new(void);
/* Before the warden has spoken, and without a lease. */
struct scenario *scenario_before_list(void);
void scenario_free(struct scenario *s);

/* From the words above; for brood__assignment__free_unpacked. */
Brood__Assignment *assignment_of(const char *words, uint64_t index);

void at(struct scenario *s, uint64_t now_ms);
/* False: the manager refused it. */
bool step(struct scenario *s, const struct manager_event *event);

bool want_up(struct scenario *s, const char *words);
bool want_down(struct scenario *s, const char *words);
bool disown(struct scenario *s, const char *name, uint64_t epoch);
bool acknowledged(struct scenario *s, const char *name, uint64_t epoch);
/* About the newest process that the effects have started under that name. */
bool started(struct scenario *s, const char *name, int32_t pid);
bool not_started(struct scenario *s, const char *name, const char *why, bool retry);
bool main_ended(struct scenario *s, const char *name, int code);
/* … and `others` of it live on, until `emptied`. */
bool left_others(struct scenario *s, const char *name, int code, const char *others);
bool emptied(struct scenario *s, const char *name, const struct child_exit *exit);
bool needs_longer(struct scenario *s, const char *name, int64_t more_ms); /* to stop */
bool exited(struct scenario *s, const char *name, int code); /* and nothing of it is left */
bool killed(struct scenario *s, const char *name, int signal);
bool fenced(struct scenario *s, const char *name);
bool unkillable(struct scenario *s, const char *name); /* it was killed, and lives on */
bool ready(struct scenario *s, const char *name);
bool unhealthy(struct scenario *s, const char *name, const char *why);
bool sends_status(struct scenario *s, const char *name, const char *text);
void timer(struct scenario *s);
void lease_until(struct scenario *s, uint64_t end_ms);
void no_lease(struct scenario *s);
void leave(struct scenario *s, int64_t limit_ms);
void listed(struct scenario *s);
/* The warden lists a process; `words`: "executed", "stopping", "ended". */
bool alive(struct scenario *s, const char *name, uint64_t epoch, uint32_t incarnation,
           const char *words);

/* What has happened since the last expect; also "wake at 520" is checked by expect_wake. */
void expect(struct scenario *s, const char *effects);
void expect_nothing(struct scenario *s);
void expect_wake(struct scenario *s, uint64_t at_ms);
void expect_reason(struct scenario *s, const char *name, const char *reason);
const Brood__ChildStatus *status_of(struct scenario *s, const char *name);
/* The records as they would stand on disk, taken over by a new manager. */
void agent_restarts(struct scenario *s, bool same_boot);

#endif
