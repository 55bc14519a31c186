/* unit_triggers.c — the timer, path and socket units that start a service. Timers become its
 * schedule (systemd.timer(5)); the others are reported. */
#include "cli/import/schedule.h"
#include "cli/import/unit.h"

#define BOOT_KEYS "OnActiveSec OnBootSec OnStartupSec"
#define INTERVAL_KEYS "OnUnitActiveSec OnUnitInactiveSec"
#define SWITCH_KEYS "WakeSystem OnClockChange OnTimezoneChange RefuseManual*" /* off by default */
#define CATCH_UP_MS (366 * 86400000.0) /* the longest that brood allows; systemd has no limit */

/* For the lines of a timer that nothing below reads. */
static const struct loss_rule rules[] = {
    {"X-* Description Documentation SourcePath DefaultDependencies AccuracySec FixedRandomDelay "
     "RemainAfterElapse Unit",
     LOSS_NONE, NULL},
    {"After Before Wants Requires PartOf BindsTo Conflicts RefuseManual*", LOSS_NOTE,
     "the schedule does not depend on other units"},
    {"Condition* Assert*", LOSS_LOST,
     "brood does not check this condition; check it in the command, or select nodes with "
     "placement.require"},
    {"*", LOSS_LOST, "brood's schedules do not support this setting"},
};

/* ----------------------------------------------------- finding the triggers */

/* Reads the trigger at `path`, or its template. Its losses are those of `child`. */
static struct unit *read_trigger(struct draft *child, const char *path)
{
    struct import *import = child->import;
    struct unit *trigger = unit_new_trigger(child, path);
    const char *file = unit_file_or_template(import, path);
    unit_parse(trigger, file, file_optional(import, "/", file));
    if (trigger->first != NULL) unit_parse_drop_ins(trigger); /* an empty unit is masked */
    return trigger;
}

const char *unit_started_by(struct import *import, const char *path)
{
    /* Every service checks every trigger, so the result is cached. */
    if (json_member(import->triggers, path) == NULL) {
        struct draft *unreported = import_allocate(import, sizeof *unreported);
        *unreported = (struct draft){
            .import = import, .name = path_name(path), .path = path, .left_out = true};
        struct unit *trigger = read_trigger(unreported, path);
        bool is_socket = strcmp(trigger->type, "socket") == 0;
        const char *name = unit_text(trigger, is_socket ? "Service" : "Unit").text;
        if (name == NULL && is_socket && unit_flag(trigger, "Accept"))
            name = text_format(import, "%s@.service", trigger->prefix);
        if (name == NULL)
            name = text_format(import, "%s.service", unit_expand(trigger, NULL, "%N"));
        map_set(import->triggers, path, trigger->first == NULL ? "" : name);
    }
    return json_string(import->triggers, path);
}

/* Maps the name of each trigger in the directories of `service` to its path. A template counts with
 * the instances that are enabled, and with the instance of `service`. */
static cJSON *find_triggers(struct unit *service)
{
    static const char *const patterns[] = {"*.timer", "*.path", "*.socket", "*.wants/*@*.timer"};
    struct import *import = service->import;
    const cJSON *directories = unit_directories(import, path_directory(import, service->path));
    cJSON *paths = map_new(import);
    JSON_EACH (directory, directories) {
        for (size_t i = 0; i < G_N_ELEMENTS(patterns); i++) {
            JSON_EACH (path, file_find(import, directory->valuestring, patterns[i])) {
                const char *name = path_name(path->valuestring), *at = strstr(name, "@.");
                if (at != NULL && service->instance == NULL) continue;
                if (at != NULL)
                    name = text_format(import, "%.*s@%s%s", (int)(at - name), name,
                                       service->instance, at + 1);
                if (json_member(paths, name) != NULL) continue;
                const char *file = strchr(name, '@') == NULL ? path->valuestring
                                                             : unit_find(import, directories, name);
                if (file != NULL) map_set(paths, name, file);
            }
        }
    }
    return paths;
}

/* A trigger that is not enabled does not count if something else starts the service at boot. */
static bool is_unused(struct unit *service, const char *trigger)
{
    struct import *import = service->import;
    const char *directory = path_directory(import, service->path);
    if (json_member(import->enabled, directory) == NULL)
        list_extend(cJSON_AddArrayToObject(import->enabled, directory),
                    unit_find_enabled(import, directory));
    const cJSON *enabled = json_member(import->enabled, directory);
    return list_has(enabled, service->name) && !list_has(enabled, trigger);
}

/* ------------------------------------------------------------------ timers */

/* The combined settings of all timers of a service. */
struct timing {
    struct unit *service;
    struct calendar_event event;
    const struct unit_line *calendar, *interval, *boot; /* the first valid line of each kind */
    bool is_persistent, defers;
};

static const char *describe(struct import *import, const struct unit_line *line)
{
    return text_format(import, "%s=%s (%s)", line->key, line->value, line->place);
}

static void add_calendar(struct timing *timing, struct unit *timer, const struct unit_line *line)
{
    const char *text = unit_expand(timer, line, line->value);
    if (text == NULL) return;
    struct calendar_event event;
    const char *obstacle = calendar_event_parse(timer->import, text, &event);
    if (obstacle == NULL && timing->calendar == NULL) {
        timing->calendar = line;
        timing->event = event;
    } else if (obstacle == NULL) {
        if (calendar_event_merge(&timing->event, &event)) return;
        obstacle = "one cron expression cannot cover both this time and the times listed before it";
    }
    if (obstacle != NULL)
        draft_lose(
            timer->child, LOSS_LOST, line->key,
            "'%.80s' (%s) is not imported: %s; set the schedule manually, or add a second job",
            text, line->place, obstacle);
}

static void add_timer(struct timing *timing, struct unit *timer)
{
    static const char keys[] = "OnCalendar " INTERVAL_KEYS " " BOOT_KEYS;
    struct draft *child = timer->child;
    for (const struct unit_line *line = unit_list(timer, keys); line != NULL;
         line = unit_next(timer, line, keys)) {
        if (text_among(line->key, "OnCalendar")) add_calendar(timing, timer, line);
        else if (!isfinite(unit_ms(line->value))) unit_ignore(timer, line);
        else if (text_among(line->key, BOOT_KEYS)) timing->boot = timing->boot ?: line;
        else if (timing->interval == NULL) timing->interval = line;
        else draft_lose(child, LOSS_LOST, line->key, "only the first interval is imported");
    }
    timing->is_persistent |= unit_flag(timer, "Persistent");
    timing->defers |= unit_flag(timer, "DeferReactivation");
    if (unit_number(timer, "RandomizedDelaySec", unit_ms, 0).number > 0)
        draft_lose(child, LOSS_LOST, "RandomizedDelaySec",
                   "brood does not add a random delay; to spread load, choose another time");
    for (const struct unit_line *line = timer->first; line != NULL; line = line->next) {
        bool is_off = text_among(line->key, SWITCH_KEYS) && unit_boolean(line->value) == 0;
        if (!line->used && !is_off && !text_among(line->section, "[Install]"))
            draft_lose_by_rule(child, rules, line->key);
    }
}

static void convert_calendar(const struct timing *timing)
{
    struct import *import = timing->service->import;
    struct draft *child = timing->service->child;
    const char *why = describe(import, timing->calendar);
    unsigned interval_s = calendar_event_interval(&timing->event);
    if (interval_s > 0) {
        draft_set_number(child, "schedule.every_ms", interval_s * 1000, why);
    } else {
        draft_set_cron(child, text_keep(import, cron_format(&timing->event.cron)),
                       timing->event.zone, timing->service->root, why);
        if (timing->event.seconds != 1)
            draft_lose(child, LOSS_LOST, "OnCalendar",
                       "a cron expression cannot specify seconds, so the job runs at the start of "
                       "the minute");
    }
    if (timing->is_persistent)
        draft_set_number(child, "schedule.missed_deadline_ms", CATCH_UP_MS, "Persistent=");
    else draft_set_text(child, "schedule.missed", "skip", "systemd's default for Persistent=");
    if (timing->interval != NULL)
        draft_lose(child, LOSS_LOST, timing->interval->key,
                   "this interval is not imported, because the job follows OnCalendar= instead");
    if (timing->boot != NULL)
        draft_lose(child, LOSS_LOST, timing->boot->key, "brood does not run the job after a boot");
}

static void convert_interval(const struct timing *timing)
{
    struct draft *child = timing->service->child;
    const struct unit_line *line = timing->interval;
    draft_set_number(child, "schedule.every_ms", unit_ms(line->value),
                     describe(child->import, line));
    if (text_among(line->key, "OnUnitInactiveSec"))
        draft_lose(child, LOSS_LOST, line->key,
                   "brood measures the interval from start to start, not from the end of a run");
    draft_lose(child, LOSS_NOTE, (timing->boot ?: line)->key,
               "brood counts the intervals from a fixed time (1970-01-01), not from boot");
}

/* `timers` are the names of those that were added to `timing`. */
static void convert_timing(const struct timing *timing, const char *timers)
{
    struct draft *child = timing->service->child;
    if (timing->calendar == NULL && timing->interval == NULL) {
        draft_lose(child, LOSS_LOST, timers,
                   "the job has no schedule, and runs once when the manifest is applied");
        return;
    }
    if (timing->calendar != NULL) convert_calendar(timing);
    else convert_interval(timing);
    if (!timing->defers &&
        (timing->calendar || text_among(timing->interval->key, "OnUnitActiveSec")))
        draft_set_text(child, "schedule.overlap", "queue",
                       "systemd starts an overdue run when the previous run ends");
    draft_lose(child, LOSS_NOTE, timers,
               "brood now runs the job on the timer's schedule; disable the timer");
    if (unit_list(timing->service, "WantedBy") != NULL)
        draft_lose(child, LOSS_NOTE, "WantedBy",
                   "the job runs only at its scheduled times, not after a boot");
}

/* ------------------------------------------------------------ the service */

/* A service that a trigger starts must not be kept running, whatever its Type= is. */
static void make_job(struct draft *child)
{
    child->is_job = true;
    if (!json_is(child->spec, "restart", "transient")) return;
    draft_set_text(child, "restart", "temporary", "a timer or path unit starts the service");
    if (json_member(child->spec, "retries") != NULL) return;
    draft_withdraw_loss(child, "StartLimitBurst");
    draft_set_number(child, "retries", 4,
                     "Restart= is set, and systemd allows 5 starts by default");
    draft_lose(child, LOSS_NOTE, "Restart", "a failed run is retried 4 times; see 'retries'");
}

void unit_convert_triggers(struct unit *service)
{
    struct import *import = service->import;
    struct draft *child = service->child;
    const char *template = text_format(import, "%s@.service", service->prefix);
    bool is_daemon = json_is(child->spec, "restart", "permanent");
    /* Such as cups.service, whose path unit only starts it on demand as well. */
    bool starts_at_boot = !child->is_job && unit_list(service, "WantedBy") != NULL;
    struct timing timing = {.service = service};
    cJSON *timers = list_new(import);
    JSON_EACH (path, find_triggers(service)) {
        const char *name = path->string, *target = unit_started_by(import, path->valuestring);
        if (strcmp(target, service->name) != 0 && strcmp(target, template) != 0) continue;
        if (g_str_has_suffix(name, ".socket")) {
            /* A unit that can be enabled by itself may do without its socket. */
            draft_lose(child, unit_list(service, "WantedBy") != NULL ? LOSS_NOTE : LOSS_LOST,
                       "Sockets", "%s: %s", name, UNIT_NO_SOCKET);
        } else if (is_unused(service, name)) {
            draft_lose(child, LOSS_NOTE, name, "not imported, because the unit is not enabled");
        } else if (is_daemon) {
            draft_lose(child, LOSS_LOST, name,
                       "this unit is ignored, because Restart= makes the service a daemon; brood "
                       "starts the daemon when the manifest is applied");
        } else if (g_str_has_suffix(name, ".path") && starts_at_boot) {
            draft_lose(
                child, LOSS_LOST, name,
                "brood does not watch paths; the daemon starts when the manifest is applied");
        } else if (g_str_has_suffix(name, ".path")) {
            draft_lose(child, LOSS_LOST, name,
                       "brood does not watch paths; give the job a schedule, or make the path unit "
                       "call 'brood run'");
            make_job(child);
        } else {
            add_timer(&timing, read_trigger(child, path->valuestring));
            list_append(timers, name);
            make_job(child);
        }
    }
    if (timers->child != NULL) convert_timing(&timing, list_join(import, timers, ", "));
}
