/* schedule.c — sets a job's cron expression and time zone. */
#include "cli/import/schedule.h"

/* Returns NULL if the tree does not name its zone. */
static const char *zone_of_tree(struct import *import, const char *root)
{
    const char *link =
        text_keep(import, import->machine->link(text_format(import, "%s/etc/localtime", root)));
    const char **parts = text_match(import, link, "zoneinfo/(?:posix/)?(.+)");
    if (parts == NULL) {
        const char *file = file_optional(import, "/", text_format(import, "%s/etc/timezone", root));
        parts = text_match(import, file, "^(\\S+)");
    }
    return parts == NULL ? NULL : parts[1];
}

void draft_set_cron(struct draft *child, const char *expression, const char *zone, const char *root,
                    const char *why)
{
    struct import *import = child->import;
    if (zone != NULL && *zone == '\0') zone = NULL;
    const char *zone_why = zone == NULL ? "the local time zone" : why;
    if (zone == NULL) zone = zone_of_tree(import, root);
    if (zone == NULL) zone = zone_of_tree(import, "");
    if (zone == NULL && file_exists(import, "/", "/etc/localtime"))
        draft_lose(child, LOSS_LOST, "/etc/localtime",
                   "cannot determine the local time zone, so UTC is used; set schedule.time_zone");
    child->is_job = true;
    draft_set_text(child, "schedule.cron", expression, why);
    if (zone == NULL || text_among(zone, "UTC Etc/UTC")) return;
    draft_set_text(child, "schedule.time_zone", zone, zone_why);
    if (import->machine->kind(path_from(import, "/usr/share/zoneinfo", zone)) != FILE_PRESENT)
        draft_lose(child, LOSS_LOST, "time zone",
                   "'%.64s' is not in /usr/share/zoneinfo; check schedule.time_zone", zone);
}
