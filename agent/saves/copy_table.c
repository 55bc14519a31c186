/* copy_table.c — the node's copies in memory, and the orders in which they are kept. */
#include "agent/saves/saves_internal.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include <string.h>

struct copy *copy_add(struct saves *saves, const char *name, Brood__CopyRecord *record)
{
    g_assert(!g_hash_table_contains(saves->copies, name));
    struct copy *copy = g_new(struct copy, 1);
    *copy = (struct copy){
        .saves = saves, .name = g_strdup(name), .due_ms = COPY_NOT_DUE, .queue_link.data = copy};
    g_hash_table_insert(saves->copies, copy->name, copy);
    copy_set_record(copy, record);
    return copy;
}

void copy_free(void *data)
{
    struct copy *copy = data;
    if (copy->start != NULL) g_free(copy->start->error);
    g_free(copy->start);
    copy_memory_clear(&copy->memory);
    message_free(copy->record);
    message_free(copy->newest);
    g_free(copy->set_aside);
    g_free(copy->name);
    g_free(copy);
}

void copy_remove(struct copy *copy)
{
    g_assert(copy->phase == COPY_IDLE && copy->record == NULL && copy->start == NULL);
    g_assert(copy->waiters == NULL && copy->served == NULL);
    copy_set_due(copy, COPY_NOT_DUE);
    g_hash_table_remove(copy->saves->copies, copy->name);
}

bool copy_is_unsaved(const struct copy *copy)
{
    const Brood__CopyRecord *record = copy->record;
    if (record == NULL || record->is_local || record->copy->set_aside) return false;
    return record->state == COPY_STATE(IN_USE) || record->state == COPY_STATE(FLUSHED);
}

bool copy_is_in_use(const struct copy *copy)
{
    return copy_is_unsaved(copy) && copy->record->state == COPY_STATE(IN_USE) &&
           copy_is_trusted(copy->record, copy->saves->node->boot_id);
}

void copy_cache(struct copy *copy)
{
    bool is_saved = copy->record != NULL && copy->record->state == COPY_STATE(SAVED);
    if (!is_saved || copy->cache_link.data != NULL) return;
    copy->cache_link.data = copy;
    g_queue_push_tail_link(&copy->saves->cached, &copy->cache_link);
}

void copy_uncache(struct copy *copy)
{
    if (copy->cache_link.data == NULL) return;
    g_queue_unlink(&copy->saves->cached, &copy->cache_link);
    copy->cache_link.data = NULL;
}

void copy_set_record(struct copy *copy, Brood__CopyRecord *record)
{
    struct saves *saves = copy->saves;
    if (copy_is_in_use(copy)) saves->in_use--;
    message_free(copy->record);
    copy->record = record;
    if (copy_is_in_use(copy)) saves->in_use++;
    copy_uncache(copy);
    copy_cache(copy);
}

bool copy_is_over(const struct copy *copy)
{
    const Brood__ChildStatus *status = manager_status(copy->saves->options.manager, copy->name);
    return status == NULL || status->epoch != copy->record->copy->epoch || status->ended;
}

/* A fenced copy that is not trusted stays in use until the sweep has decided about it. */
bool copy_awaits_final_save(const struct copy *copy)
{
    if (!copy_is_unsaved(copy) || copy->record->state != COPY_STATE(IN_USE)) return false;
    return copy_is_in_use(copy) || !copy->is_fenced;
}

int copy_compare_due(const void *a, const void *b)
{
    const struct copy *one = a, *other = b;
    if (one->due_ms != other->due_ms) return one->due_ms < other->due_ms ? -1 : 1;
    return strcmp(one->name, other->name);
}

void saves_set_timer(struct saves *saves)
{
    if (saves->stage == SAVES_LOADED || saves->stage == SAVES_CLOSED) return;
    GTreeNode *first = g_tree_node_first(saves->due);
    const struct copy *copy = first != NULL ? g_tree_node_key(first) : NULL;
    uint64_t due_ms = copy != NULL ? copy->due_ms : COPY_NOT_DUE;
    due_ms = MIN(due_ms, saves->queue_review_ms);
    if (saves->refused != NULL) due_ms = 0;
    due_ms = MAX(due_ms, saves->next_turn_ms);
    if (due_ms != saves->timer.due_ms) deadline_set(&saves->timer, due_ms);
}

void copy_set_due(struct copy *copy, uint64_t due_ms)
{
    struct saves *saves = copy->saves;
    if (due_ms == copy->due_ms) return;
    if (copy->due_ms != COPY_NOT_DUE) g_tree_remove(saves->due, copy);
    copy->due_ms = due_ms;
    if (due_ms != COPY_NOT_DUE) g_tree_insert(saves->due, copy, copy);
    saves_set_timer(saves);
}

void copy_wake(struct copy *copy)
{
    if (copy->phase == COPY_IDLE) copy_set_due(copy, MIN(copy->due_ms, clock_boot_ms()));
}

struct copy *copy_find(const struct saves *saves, const char *name)
{
    return g_hash_table_lookup(saves->copies, name);
}

struct copy *copy_find_used(const struct saves *saves, const char *name, uint64_t epoch)
{
    struct copy *copy = copy_find(saves, name);
    const Brood__CopyRecord *record = copy != NULL ? copy->record : NULL;
    bool is_used = record != NULL && record->copy->epoch == epoch && !record->is_local &&
                   record->state != COPY_STATE(RESTORING);
    return is_used ? copy : NULL;
}

void copy_save_soon(struct copy *copy)
{
    if (copy->failures.count == 0 || copy->failures.is_reported) copy_wake(copy);
}

bool saves_hold_end(struct saves *saves, const Brood__ChildStatus *status)
{
    struct copy *copy = status->ended ? copy_find(saves, status->name) : NULL;
    if (copy == NULL) return false;
    bool is_used = copy_find_used(saves, status->name, status->epoch) != NULL;
    bool owes_save = is_used && (copy_awaits_final_save(copy) ||
                                 (copy->needs_doubt && saves->stage == SAVES_WORKING));
    /* A start that was cancelled may still be making the copy its own. */
    bool holds = copy->phase == COPY_PREPARING || owes_save;
    if (holds && !copy->holds_end) copy_save_soon(copy);
    copy->holds_end = holds;
    return holds;
}

void save_waiters_finish(GSList *waiters, const char *error)
{
    waiters = g_slist_reverse(waiters);
    for (const GSList *link = waiters; link != NULL; link = link->next) {
        const struct save_waiter *waiter = link->data;
        waiter->done(error, waiter->data);
    }
    g_slist_free_full(waiters, g_free);
}
