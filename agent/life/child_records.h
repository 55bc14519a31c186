/* child_records.h — writes the manager's record of each child to the store, and retries those that
 * could not be written yet, as on a full disk. Loop thread only. */
#ifndef BROOD_AGENT_LIFE_CHILD_RECORDS_H
#define BROOD_AGENT_LIFE_CHILD_RECORDS_H

#include "agent/life/decide/manager.h"
#include "agent/records/store.h"
#include "agent/session/session.h"

/* Borrowed until child_records_close. */
struct child_records_options {
    uv_loop_t *loop;
    const struct manager *manager;
    struct store *store;
    struct session *session; /* is told whether records are stale, and reports after a retry */
    void *data;
    /* A retry has written the record of this status. */
    void (*written)(const Brood__ChildStatus *status, void *data);
};

struct child_records *child_records_open(struct child_records_options options);
/* Ends the retries. Accepts NULL. */
void child_records_close(struct child_records *records);
/* Call it after the loop has ended. Accepts NULL. */
void child_records_free(struct child_records *records);

/* Writes the child's record, if it has one. A failure is not retried. */
bool child_records_write(struct child_records *records, const char *name, GError **error);
/* Writes the records of `names` in their order, followed by some that are overdue. Returns how many
 * of `names` were written. */
size_t child_records_write_batch(struct child_records *records, const char *const *names,
                                 size_t count);
/* Writes the record, or schedules a retry. Returns whether the record on disk is now current, or at
 * least shows that the child has ended. */
bool child_records_write_or_retry(struct child_records *records, const char *name);
/* Leaves the record to the next batch or retry. */
void child_records_write_later(struct child_records *records, const char *name);
/* Like child_records_write_or_retry, but writes only a record that is overdue. */
bool child_records_flush(struct child_records *records, const char *name);
/* Removes the record, or schedules a retry. */
void child_records_forget(struct child_records *records, const char *name);

#endif
