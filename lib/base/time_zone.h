/* time_zone.h — loads zones from this machine's time zone database. Any thread. */
#ifndef BROOD_BASE_TIME_ZONE_H
#define BROOD_BASE_TIME_ZONE_H

#include <glib.h>
#include <string.h>

/* Returns whether `name` has the form of a name in the database, such as "UTC" or "Europe/Berlin".
 * Pure: it does not tell whether the zone exists, so the state machine may call it. */
static inline bool time_zone_name_is_valid(const char *name)
{
    size_t length = strspn(name, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "/_+-");
    return g_ascii_isupper(name[0]) && name[length] == '\0' && length <= 64;
}

/* Returns the zone with this name, such as "Europe/Berlin", or NULL with `error` set if the
 * database does not have it. "UTC", "" and NULL mean UTC, which needs no database. Paths, offsets
 * and POSIX rules are refused. Reads a file. The caller releases the zone with g_time_zone_unref;
 * while a reference exists, GLib returns the same data for the same name. */
GTimeZone *time_zone_load(const char *name, GError **error);

#endif
