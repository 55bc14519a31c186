/* spec_schedule.c — validates the schedule of a spec. Whether its time zone exists depends on the
 * machine, so the server that receives the spec checks that. */
#include "lib/base/time_zone.h"
#include "lib/model/limits.h"
#include "lib/model/schedule/cron.h"
#include "lib/model/spec/spec_helpers.h"

static bool check_cron(const Brood__Schedule *schedule, const struct json_path *at,
                       struct fault *fault)
{
    struct json_path path = json_path_key(at, "cron");
    char field[LIMIT_TEXT_BYTES];
    struct cron cron;
    json_path_format(&path, field, sizeof field);
    if (!cron_parse(schedule->cron, &cron, field, fault)) return false;
    if (!time_zone_name_is_valid(schedule->time_zone))
        return json_path_refuse_key(at, "time_zone", fault,
                                    "invalid time zone '%.64s': use a name such as 'Europe/Berlin'",
                                    schedule->time_zone);
    return true;
}

static bool check_interval(const Brood__Schedule *schedule, const struct json_path *at,
                           struct fault *fault)
{
    if (strcmp(schedule->time_zone, "UTC") != 0)
        return json_path_refuse_key(at, "time_zone", fault,
                                    "'time_zone' and 'every_ms' cannot be used together");
    return true;
}

bool check_schedule(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    const Brood__Schedule *schedule = spec->schedule;
    struct json_path path = json_path_key(at, "schedule");
    if (schedule == NULL) return true;
    if (spec->has_restart && spec->restart != BROOD__RESTART_POLICY__TEMPORARY)
        return json_path_refuse_key(at, "restart", fault,
                                    "'restart' must be 'temporary' for a job with a schedule; use "
                                    "'retries' to repeat a run that fails");
    if (spec->has_retain_ms)
        return json_path_refuse_key(at, "retain_ms", fault,
                                    "'retain_ms' and 'schedule' cannot be used together: a "
                                    "scheduled job is kept until it is removed");
    if ((schedule->cron != NULL) == (schedule->has_every_ms != 0))
        return json_path_refuse(&path, fault,
                                "a schedule requires exactly one of 'cron' and 'every_ms'");
    if (schedule->cron != NULL) return check_cron(schedule, &path, fault);
    return check_interval(schedule, &path, fault);
}
