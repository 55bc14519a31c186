/* schedule.h — the schedules of imported jobs. Results live until import_end. */
#ifndef BROOD_IMPORT_SCHEDULE_H
#define BROOD_IMPORT_SCHEDULE_H

#include "cli/import/reader.h"
#include "lib/model/schedule/cron.h"

/* Makes the child a job with this cron expression, which cron_parse must accept. If `zone` is NULL,
 * the local time zone of the tree at `root` applies ("" for this machine). */
void draft_set_cron(struct draft *child, const char *expression, const char *zone, const char *root,
                    const char *why);

/* A value of systemd's OnCalendar=; see systemd.time(7). */
struct calendar_event {
    struct cron cron;
    uint64_t seconds; /* bit N is set if it is due at second N of a matching minute */
    const char *zone; /* NULL: local time */
};
/* Returns NULL on success, and otherwise why no cron expression has these days and minutes. */
const char *calendar_event_parse(struct import *import, const char *text,
                                 struct calendar_event *event);
/* Adds the due times of `other` to `event`. Returns false, and changes nothing, if one expression
 * cannot hold both. */
bool calendar_event_merge(struct calendar_event *event, const struct calendar_event *other);
/* Returns the interval in seconds if the event recurs evenly within every minute; otherwise 0. */
unsigned calendar_event_interval(const struct calendar_event *event);

#endif
