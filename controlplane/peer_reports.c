#include "controlplane/peer_reports.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"

#define AGREEMENT_MS 60000 /* more than a report is delayed */

struct peer_reports {
    GMutex lock;
    GHashTable *by_server; /* &report->server → struct peer_report */
};

static void clear_report(void *data)
{
    const struct peer_report *report = data;
    g_ptr_array_unref(report->problems);
}

uint64_t peer_report_round_trip_ms(const struct peer_report *report)
{
    const uint64_t *recent = report->round_trips_ms;
    return MIN(recent[0], MIN(recent[1], recent[2]));
}

void peer_report_unref(struct peer_report *report)
{
    g_atomic_rc_box_release_full(report, clear_report);
}

struct peer_reports *peer_reports_new(void)
{
    struct peer_reports *reports = g_new(struct peer_reports, 1);
    g_mutex_init(&reports->lock);
    reports->by_server =
        g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, (GDestroyNotify)peer_report_unref);
    return reports;
}

void peer_reports_free(struct peer_reports *reports)
{
    g_hash_table_unref(reports->by_server);
    g_mutex_clear(&reports->lock);
    g_free(reports);
}

void peer_reports_put(struct peer_reports *reports, const Brood__Cluster *view, uint64_t sent_ms,
                      uint64_t now_ms)
{
    struct peer_report *report = g_atomic_rc_box_new(struct peer_report);
    *report = (struct peer_report){.server = view->answered_by,
                                   .sent_ms = sent_ms,
                                   .received_ms = now_ms,
                                   .date_ms = view->answered_at,
                                   .certificate_version = view->certificate_version,
                                   .erased_index = view->erased_index,
                                   .clock_skew_ms = clock_skew_ms(view->answered_at),
                                   .round_trips_ms = {now_ms - sent_ms},
                                   .problems = g_ptr_array_new_with_free_func(message_free)};
    EACH_REPEATED (const Brood__ClusterProblem, problem, view, problems)
        g_ptr_array_add(report->problems, message_copy(&problem->base));
    LOCK_SCOPE(&reports->lock);
    const struct peer_report *last = g_hash_table_lookup(reports->by_server, &report->server);
    for (size_t i = 1; last != NULL && i < G_N_ELEMENTS(last->round_trips_ms); i++)
        report->round_trips_ms[i] = last->round_trips_ms[i - 1];
    g_hash_table_replace(reports->by_server, &report->server, report);
}

struct peer_report *peer_reports_get(struct peer_reports *reports, uint64_t server, uint64_t now_ms)
{
    LOCK_SCOPE(&reports->lock);
    struct peer_report *report = g_hash_table_lookup(reports->by_server, &server);
    bool is_fresh = report != NULL && now_ms <= report->received_ms + PEER_REPORT_MAX_AGE_MS;
    return is_fresh ? g_atomic_rc_box_acquire(report) : NULL;
}

uint64_t peer_reports_date_ms(struct peer_reports *reports, uint64_t own_date_ms, uint64_t now_ms)
{
    g_autoptr(GArray) dates = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    g_array_append_val(dates, own_date_ms);
    LOCK_SCOPE(&reports->lock);
    EACH_HASH_VALUE (const struct peer_report, report, reports->by_server) {
        uint64_t age_ms = now_ms - MIN(now_ms, report->received_ms);
        uint64_t date_ms = report->date_ms + age_ms;
        if (age_ms <= PEER_REPORT_MAX_AGE_MS) g_array_append_val(dates, date_ms);
    }
    g_array_sort(dates, compare_uint64s);
    uint64_t lower_ms = g_array_index(dates, uint64_t, (dates->len - 1) / 2);
    uint64_t upper_ms = g_array_index(dates, uint64_t, dates->len / 2);
    if (own_date_ms + AGREEMENT_MS < lower_ms) return lower_ms;
    if (own_date_ms > upper_ms + AGREEMENT_MS) return upper_ms;
    return own_date_ms;
}
