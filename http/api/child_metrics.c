#include "http/api/child_metrics.h"

#include "raft_fsm/state.h"

/* So many children at most are written in one hold of the lock. */
#define WRITTEN_AT_ONCE 1000

struct child_metrics {
    GString *up, *restarts; /* all lines of a metric stand together */
    char *after;
    size_t written;
};

/* One that was stopped, or has done its work, is neither up nor down. */
static bool is_wanted(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child->removing &&
           child->state != BROOD__CHILD_STATE__COMPLETED;
}

static bool write_child(const struct child_record *child, void *data)
{
    struct child_metrics *metrics = data;
    const char *supervisor = child->spec->supervisor;

    if (is_wanted(child)) {
        g_string_append_printf(metrics->up, "brood_child_up{name=\"%s\",supervisor=\"%s\"} %d\n",
                               child->name, supervisor,
                               child->state == BROOD__CHILD_STATE__RUNNING);
    }
    g_string_append_printf(metrics->restarts,
                           "brood_child_restarts_total{name=\"%s\",supervisor=\"%s\"} %u\n",
                           child->name, supervisor, child_restarts(child));
    if (++metrics->written < WRITTEN_AT_ONCE) return true;
    g_free(metrics->after);
    metrics->after = g_strdup(child->name);
    return false;
}

void child_metrics_append(GString *out, struct request *request)
{
    struct child_metrics metrics = {.up = g_string_new(NULL), .restarts = g_string_new(NULL)};

    do {
        metrics.written = 0;
        state_each_child(request_read_lock(request), metrics.after, write_child, &metrics);
        request_read_unlock(request);
    } while (metrics.written == WRITTEN_AT_ONCE);
    g_string_append_printf(
        out,
        "# HELP brood_child_up 1 while a child that shall run is running, 0 while it is not.\n"
        "# TYPE brood_child_up gauge\n%s"
        "# HELP brood_child_restarts_total Starts of a child after an end that nobody asked for.\n"
        "# TYPE brood_child_restarts_total counter\n%s",
        metrics.up->str, metrics.restarts->str);
    g_string_free(metrics.up, TRUE);
    g_string_free(metrics.restarts, TRUE);
    g_free(metrics.after);
}
