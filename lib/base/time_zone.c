#include "lib/base/time_zone.h"
#include "lib/base/error.h"

GTimeZone *time_zone_load(const char *name, GError **error)
{
    if (name == NULL || name[0] == '\0' || strcmp(name, "UTC") == 0) return g_time_zone_new_utc();
    /* GLib would read a name such as "UTC+2" as a POSIX rule, which means two hours WEST of UTC. */
    g_autofree char *path =
        g_build_filename(g_getenv("TZDIR") ?: "/usr/share/zoneinfo", name, NULL);
    g_autofree char *data = NULL;
    if (time_zone_name_is_valid(name)) g_file_get_contents(path, &data, NULL, NULL);
    GTimeZone *zone = NULL;
    if (data != NULL && g_str_has_prefix(data, "TZif")) zone = g_time_zone_new_identifier(name);
    if (zone == NULL)
        error_set(error, ERROR_NOT_FOUND,
                  "time zone '%s' not found in the time zone database (tzdata); use a name such as "
                  "Europe/Berlin or UTC",
                  name);
    return zone;
}
