#include "agent/session/decide/reports.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <string.h>

/* A queued status. Packing reduces it to a quarter of its size, which also limits the heap
 * fragmentation between the children that are started meanwhile. */
struct waiting {
    char *name; /* stored after `packed` */
    size_t size;
    bool shows_failed_check;
    uint8_t packed[];
};

struct reports {
    GQueue queue;         /* struct waiting, owned; the one that has waited longest first */
    GHashTable *by_name;  /* name → the link in `queue` of its newest status */
    GHashTable *failures; /* name → the link of an earlier status with a failed check */
    GPtrArray *under_way; /* Brood__ChildStatus, owned */
};

struct reports *reports_new(void)
{
    struct reports *reports = g_new0(struct reports, 1);
    reports->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    reports->failures = g_hash_table_new(g_str_hash, g_str_equal);
    reports->under_way = g_ptr_array_new_with_free_func(message_free);
    return reports;
}

void reports_free(struct reports *reports)
{
    if (reports == NULL) return;
    reports_clear(reports);
    g_hash_table_destroy(reports->by_name);
    g_hash_table_destroy(reports->failures);
    g_ptr_array_free(reports->under_way, TRUE);
    g_free(reports);
}

/* Later statuses still show a crash, in last_exit, but not a failed check. */
static bool shows_failed_check(const Brood__ChildStatus *status)
{
    return !status->ended && (status->failure == BROOD__CHILD_STATUS__FAILURE__HEALTH ||
                              status->failure == BROOD__CHILD_STATUS__FAILURE__HOOK ||
                              status->failure == BROOD__CHILD_STATUS__FAILURE__START_TIMEOUT);
}

/* For g_free. */
static struct waiting *waiting_new(const Brood__ChildStatus *status)
{
    size_t size = brood__child_status__get_packed_size(status);
    struct waiting *waiting = g_malloc(sizeof *waiting + size + strlen(status->name) + 1);
    waiting->size = brood__child_status__pack(status, waiting->packed);
    waiting->name = memcpy(waiting->packed + size, status->name, strlen(status->name) + 1);
    waiting->shows_failed_check = shows_failed_check(status);
    return waiting;
}

/* Only the newest failed check is kept. */
static void keep_failure(struct reports *reports, GList *link)
{
    const struct waiting *status = link->data;
    GList *older = g_hash_table_lookup(reports->failures, status->name);
    g_hash_table_replace(reports->failures, status->name, link);
    if (older == NULL) return;
    g_free(older->data);
    g_queue_delete_link(&reports->queue, older);
}

void reports_put(struct reports *reports, const Brood__ChildStatus *status)
{
    g_assert(status->name != NULL);
    struct waiting *copy = waiting_new(status);
    GList *link = g_hash_table_lookup(reports->by_name, status->name);
    if (link != NULL && ((struct waiting *)link->data)->shows_failed_check) {
        g_hash_table_remove(reports->by_name, status->name);
        keep_failure(reports, link);
        link = NULL;
    }
    if (link == NULL) {
        g_queue_push_tail(&reports->queue, copy);
        g_hash_table_insert(reports->by_name, copy->name, reports->queue.tail);
        return;
    }
    struct waiting *older = link->data;
    link->data = copy;
    g_hash_table_replace(reports->by_name, copy->name, link); /* the key points into the status */
    g_free(older);
}

bool reports_ready(const struct reports *reports)
{
    return reports->under_way->len == 0 && reports->queue.length > 0;
}

bool reports_remain(const struct reports *reports)
{
    return reports->queue.length > 0;
}

bool reports_idle(const struct reports *reports)
{
    return reports->under_way->len == 0 && reports->queue.length == 0;
}

Brood__ChildStatus *const *reports_begin_batch(struct reports *reports, size_t *count)
{
    g_assert(reports->under_way->len == 0);
    size_t room = LIMIT_REPORT_BYTES;
    while (reports->under_way->len < LIMIT_REPORT_CHILDREN && reports->queue.length > 0) {
        GList *link = reports->queue.head;
        const struct waiting *status = link->data;
        size_t size = status->size;
        if (size > room && reports->under_way->len > 0) break;
        room -= MIN(size, room);
        bool newest = g_hash_table_lookup(reports->by_name, status->name) == link;
        g_hash_table_remove(newest ? reports->by_name : reports->failures, status->name);
        g_ptr_array_add(reports->under_way,
                        brood__child_status__unpack(NULL, size, status->packed));
        g_free(g_queue_pop_head(&reports->queue));
    }
    *count = reports->under_way->len;
    return (Brood__ChildStatus *const *)reports->under_way->pdata;
}

void reports_arrived(struct reports *reports,
                     void (*ended)(const Brood__ChildStatus *status, void *data), void *data)
{
    /* `ended` may queue a new status, so the batch must be finished first. */
    g_autoptr(GPtrArray) batch = reports->under_way;
    reports->under_way = g_ptr_array_new_with_free_func(message_free);
    EACH_POINTER (const Brood__ChildStatus, status, batch) {
        bool reported = status->conflict != NULL && status->conflict->index != 0;
        if (status->ended || reported) ended(status, data);
    }
}

void reports_failed(struct reports *reports)
{
    GPtrArray *batch = reports->under_way;
    for (guint i = batch->len; i > 0; i--) { /* from the back, so that the order stays */
        Brood__ChildStatus *status = g_ptr_array_index(batch, i - 1);
        bool newer = g_hash_table_contains(reports->by_name, status->name);
        if (newer && (!shows_failed_check(status) ||
                      g_hash_table_contains(reports->failures, status->name))) {
            continue;
        }
        struct waiting *waiting = waiting_new(status);
        g_queue_push_head(&reports->queue, waiting);
        g_hash_table_insert(newer ? reports->failures : reports->by_name, waiting->name,
                            reports->queue.head);
    }
    g_ptr_array_set_size(batch, 0);
}

void reports_clear(struct reports *reports)
{
    g_hash_table_remove_all(reports->by_name);
    g_hash_table_remove_all(reports->failures);
    g_queue_clear_full(&reports->queue, g_free);
    g_ptr_array_set_size(reports->under_way, 0);
}

int32_t reports_shown_pid(const Brood__ChildStatus *status)
{
    bool has_program = status->has_pid && status->runner != NULL && status->runner->main_pid > 0;
    return has_program ? status->runner->main_pid : status->pid;
}
