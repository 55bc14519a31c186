/* fuzz_cron.c — any bytes as a cron expression. One that is accepted survives formatting, and its
 * due times around a change of the clock equal those found by watching the clock minute by minute.
 */
#include "lib/base/time_zone.h"
#include "lib/model/schedule/cron.h"
#include "tests/fuzz/fuzz.h"

static const struct change {
    const char *zone;
    int64_t at_s;
} changes[] = {
    {"Europe/Berlin", 1806195600},       {"Europe/Berlin", 1824944400},
    {"Australia/Lord_Howe", 1806764400}, {"Australia/Lord_Howe", 1822491000},
    {"America/Santiago", 1806807600},    {"America/Santiago", 1820116800},
    {"Pacific/Apia", 1325239200},
};

static bool matches(const struct cron *cron, int64_t local_s)
{
    struct tm shown;
    gmtime_r(&(time_t){(time_t)local_s}, &shown);
    const int values[] = {shown.tm_min, shown.tm_hour, shown.tm_mday, shown.tm_mon + 1,
                          shown.tm_wday};
    for (int i = 0; i < CRON_FIELDS; i++)
        if (!(cron->values[i] >> values[i] & 1)) return false;
    return true;
}

static int64_t local_time_s(GTimeZone *zone, int64_t at_s)
{
    int interval = g_time_zone_find_interval(zone, G_TIME_TYPE_UNIVERSAL, at_s);
    return at_s + g_time_zone_get_offset(zone, interval);
}

static void check_due_times(const struct cron *cron, GTimeZone *zone, int64_t change_s)
{
    int64_t start_s = change_s - 2 * 3600, end_s = change_s + 2 * 3600;
    g_assert(local_time_s(zone, change_s) != local_time_s(zone, change_s - 1) + 1);
    int64_t latest_s = local_time_s(zone, start_s); /* the latest time that the clock has shown */
    uint64_t next_ms = cron_next_ms(cron, zone, (uint64_t)start_s * 1000);
    for (int64_t at_s = start_s + 60; at_s < end_s; at_s += 60) {
        int64_t local_s = local_time_s(zone, at_s);
        bool is_due = cron->follows_real_time && matches(cron, local_s);
        while (!cron->follows_real_time && latest_s < local_s)
            is_due |= matches(cron, latest_s += 60);
        g_assert(is_due == (next_ms == (uint64_t)at_s * 1000));
        if (is_due) next_ms = cron_next_ms(cron, zone, next_ms);
    }
    g_assert(next_ms >= (uint64_t)end_s * 1000);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static GTimeZone *zones[G_N_ELEMENTS(changes)];
    g_autofree char *text = size > 0 ? g_strndup((const char *)data, size) : g_strdup("");
    struct cron cron, again;
    struct fault fault;
    if (!cron_parse(text, &cron, "", &fault)) {
        g_assert(fault.code == FAULT_INVALID && g_str_is_ascii(fault.detail));
        return 0;
    }
    g_autofree char *formatted = cron_format(&cron);
    g_assert(cron_parse(formatted, &again, "", NULL));
    g_assert(memcmp(cron.values, again.values, sizeof cron.values) == 0);
    g_assert(cron.follows_real_time == again.follows_real_time);
    for (size_t i = 0; i < G_N_ELEMENTS(changes); i++) {
        if (zones[i] == NULL) zones[i] = time_zone_load(changes[i].zone, NULL);
        g_assert(zones[i] != NULL);
        check_due_times(&cron, zones[i], changes[i].at_s);
    }
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "* * * * *",          "30 2 * * *",       "*/15 */2 * * fri-sun", "0,30 0-3,23 * * 0-7/2",
        "10-40/7 1 1-31 * *", "0 0 29 feb,Oct *", "59 22-2 L * 5#2",      "@daily",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}
