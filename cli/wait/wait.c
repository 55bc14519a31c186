#include "cli/wait/wait.h"
#include "cli/output/human.h"
#include "cli/output/show.h"
#include "lib/base/clock.h"
#include <glib.h>
#include <string.h>

#define QUERY_MS 10000
#define TIMEOUT_DEFAULT_MS 30000

struct wait_options wait_options = {.timeout_ms = -1};

static bool is_to_run(enum wait_goal goal)
{
    return goal == WAIT_RUNNING || goal == WAIT_MOVED;
}

static bool awaits_data(const cJSON *child)
{
    return json_true(json_member(child, "binding"), "waits");
}

enum wait_verdict wait_judge(const cJSON *child, enum wait_goal goal)
{
    if (goal == WAIT_REMOVED) return child == NULL ? WAIT_REACHED : WAIT_ON;
    if (child == NULL) return WAIT_NEVER;
    bool stays_down = wait_stays_down(child);
    bool ended = json_is(child, "state", "completed") || json_is(child, "state", "failed");
    if (goal == WAIT_STOPPED) {
        if (json_is(child, "state", "stopped") || (stays_down && ended)) return WAIT_REACHED;
        return stays_down ? WAIT_ON : WAIT_NEVER;
    }
    /* A bound child is stopped while its data is copied, and a move only chooses its next node. */
    if (goal == WAIT_MOVED && stays_down && cJSON_IsObject(json_member(child, "binding")))
        return ended || json_is(child, "state", "stopped") ? WAIT_REACHED : WAIT_ON;
    if (goal == WAIT_RUNNING && !stays_down && cJSON_IsObject(json_member(child, "schedule")))
        return WAIT_REACHED;                          /* its schedule is what runs */
    if (json_number(child, "running_generation") > 0) /* it still runs an older spec */
        return json_is(child, "failure", "bad_artifact") ? WAIT_NEVER : WAIT_ON;
    if (goal == WAIT_MOVED && json_true(child, "move_waits")) return WAIT_ON;
    if (json_is(child, "state", "running") && !stays_down) {
        /* A child in hand-off is about to move. */
        return json_is(child, "handoff", "asked") ? WAIT_ON : WAIT_REACHED;
    }
    if (json_is(child, "state", "completed")) return WAIT_REACHED;
    /* In back-off without a node it has spent its restart_limit, or can start nowhere. */
    bool gives_up = goal != WAIT_MOVED && json_is(child, "state", "backoff") &&
                    json_string(child, "node") == NULL && json_string(child, "failure") != NULL;
    return json_is(child, "state", "failed") || gives_up || stays_down ? WAIT_NEVER : WAIT_ON;
}

struct wait wait_for(enum wait_goal goal, int64_t timeout_ms)
{
    int64_t now_ms = monotonic_ms();
    return (struct wait){.goal = goal,
                         .stable_ms = WAIT_STABLE_MS,
                         .deadline_ms = now_ms + timeout_ms,
                         .place_deadline_ms = now_ms + MIN(timeout_ms, WAIT_PLACE_MS)};
}

struct wait wait_for_option(enum wait_goal goal, int64_t timeout_ms)
{
    if (timeout_ms >= 0) return wait_for(goal, timeout_ms);
    struct wait wait = wait_for(goal, TIMEOUT_DEFAULT_MS);
    wait.extension_ms = TIMEOUT_DEFAULT_MS;
    return wait;
}

static bool conclude(struct api_response *response, enum exit_code exit_code, char *message)
{
    response->exit_code = exit_code;
    g_free(response->error);
    response->error = message;
    return exit_code == EXIT_DONE;
}

char *wait_describe(const char *name, const cJSON *json)
{
    const char *state = json_string(json, "state"), *reason = json_string(json, "reason");
    bool explained = reason != NULL && *reason != '\0';
    return g_strdup_printf("%s is %s%s%s", name, state == NULL ? "gone" : state,
                           explained ? ": " : "", explained ? reason : "");
}

bool wait_stays_down(const cJSON *child)
{
    return json_is(child, "desired", "stopped");
}

/* Explains why the child will not reach the goal, with advice if it was stopped. */
static char *describe_unreachable(const char *name, const cJSON *child, enum wait_goal goal)
{
    if (!is_to_run(goal) || !wait_stays_down(child) || json_is(child, "state", "failed"))
        return wait_describe(name, child);
    const char *how = json_is(child, "state", "stopped") ? "is stopped" : "is being stopped";
    return g_strdup_printf("%s %s; run 'brood start %s' to start it", name, how, name);
}

bool wait_is_unplaced(const cJSON *child)
{
    const char *reason = json_string(child, "reason");
    return (json_is(child, "state", "pending") && reason != NULL && *reason != '\0') ||
           awaits_data(child);
}

bool wait_for_change(struct api *api, const char *path, uint64_t index, int64_t limit_ms,
                     struct api_response *response)
{
    uint64_t wait_ms = (uint64_t)CLAMP(limit_ms - monotonic_ms(), 1, QUERY_MS);
    g_autofree char *query =
        index == 0 ? g_strdup(path)
                   : g_strdup_printf("%s?index=%" G_GUINT64_FORMAT "&wait_ms=%" G_GUINT64_FORMAT,
                                     path, index, wait_ms);
    struct api_request request = {.method = "GET",
                                  .path = query,
                                  .outlasts_outage = true,
                                  .wait_ms = index == 0 ? 0 : wait_ms};
    api_send(api, &request, response);
    return response->exit_code == EXIT_DONE || response->status == 404;
}

enum wait_own wait_own_time(const cJSON *child, uint64_t *first_fencing_token)
{
    uint64_t fencing_token = (uint64_t)json_number(child, "fence");
    if (json_is(child, "state", "starting") && json_number(child, "pid") > 0 &&
        !awaits_data(child)) {
        if (*first_fencing_token == 0) *first_fencing_token = fencing_token;
        return *first_fencing_token == fencing_token ? WAIT_OWN_START : WAIT_OWN_NONE;
    }
    bool stops = json_is(child, "state", "stopping") && !json_true(child, "unkillable");
    return stops && *first_fencing_token == 0 ? WAIT_OWN_STOP : WAIT_OWN_NONE;
}

static bool give_up(const char *name, struct api_response *response)
{
    g_autofree char *state = wait_describe(name, response->json);
    enum exit_code exit_code = wait_is_unplaced(response->json) ? EXIT_NOT_PLACED : EXIT_TIMED_OUT;
    return conclude(response, exit_code, g_strdup_printf("timed out: %s", state));
}

bool wait_has_readiness(const cJSON *child)
{
    const cJSON *spec = json_member(child, "spec");
    const cJSON *ready = json_member(spec, "ready");
    return !json_is(ready, "type", "exec") || json_number(ready, "stable_ms") > 0;
}

/* For how long it has run by the clock of its node. */
static int64_t age_ms(const cJSON *child)
{
    const char *started = json_string(child, "started_at");
    int64_t started_ms = 0;
    if (started == NULL || !human_parse_time(started, &started_ms)) return 0;
    return MAX((int64_t)clock_wall_ms() - started_ms, 0);
}

/* How much longer a running child must run to count as stable. If it already ran at the first poll,
 * its age counts, so that waiting for several in turn does not add up. */
static int64_t until_stable_ms(const cJSON *child, struct wait *wait, bool first)
{
    if (!is_to_run(wait->goal) || !json_is(child, "state", "running") || wait_has_readiness(child))
        return 0;
    uint64_t fencing_token = (uint64_t)json_number(child, "fence");
    int64_t now_ms = monotonic_ms();
    if (wait->seen.fencing_token != fencing_token)
        wait->seen = (struct wait_seen){fencing_token, now_ms - (first ? age_ms(child) : 0)};
    return MAX(wait->seen.since_ms + wait->stable_ms - now_ms, 0);
}

/* Whether the child was changed, or deleted and created again, since our write. */
static bool is_another(const cJSON *child, const struct wait *wait)
{
    return wait->index != 0 && child != NULL &&
           ((uint64_t)json_number(child, "generation") != wait->generation ||
            (uint64_t)json_number(child, "create_index") > wait->index);
}

static bool fail_unreachable(const char *name, const cJSON *child, const struct wait *wait,
                             struct api_response *response)
{
    if (child == NULL) return false; /* the server's own message */
    bool failed = json_is(child, "failure", "bad_artifact") || json_is(child, "state", "failed") ||
                  json_is(child, "state", "backoff");
    return conclude(response, failed ? EXIT_FAILED : EXIT_CONFLICT,
                    describe_unreachable(name, child, wait->goal));
}

bool wait_child(struct api *api, const char *name, struct wait *wait, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/children/", name, "");
    uint64_t index = 0;
    bool first = true;
    int64_t deadline_ms = wait->deadline_ms, more_ms = 0;
    enum wait_own own = WAIT_OWN_NONE;
    for (;;) {
        int64_t limit_ms = own != WAIT_OWN_NONE ? INT64_MAX : deadline_ms;
        if (index != 0 && wait_is_unplaced(response->json))
            limit_ms = MIN(wait->place_deadline_ms, deadline_ms);
        if (more_ms > 0) limit_ms = MIN(limit_ms, monotonic_ms() + more_ms);
        if (!wait_for_change(api, path, index, limit_ms, response)) return false;
        index = response->index;
        const cJSON *child = response->status == 404 ? NULL : response->json;
        if (is_another(child, wait)) {
            return conclude(
                response, EXIT_CONFLICT,
                g_strdup_printf("another request changed %s before it had started", name));
        }
        switch (wait_judge(child, wait->goal)) {
        case WAIT_REACHED:
            more_ms = until_stable_ms(child, wait, first);
            if (more_ms == 0) {
                wait->deadline_ms = MAX(wait->deadline_ms, monotonic_ms() + wait->extension_ms);
                return conclude(response, EXIT_DONE, NULL);
            }
            break;
        case WAIT_NEVER: return fail_unreachable(name, child, wait, response);
        case WAIT_ON: more_ms = 0; break;
        }
        first = false;
        int64_t now_ms = monotonic_ms();
        own = wait->extension_ms > 0 ? wait_own_time(child, &wait->first_fencing_token)
                                     : WAIT_OWN_NONE;
        if (own == WAIT_OWN_STOP) deadline_ms = MAX(deadline_ms, now_ms + wait->extension_ms);
        if (own == WAIT_OWN_NONE && now_ms >= deadline_ms) return give_up(name, response);
        if (wait_is_unplaced(child) && now_ms >= wait->place_deadline_ms)
            return give_up(name, response);
    }
}
