/* reports.h — which statuses the control plane has not seen yet, in batches.
 * Pure. Of each name only the newest status is kept, and the last one before it that says why a
 * check failed; one batch is under way at a time. */
#ifndef BROOD_AGENT_DECIDE_REPORTS_H
#define BROOD_AGENT_DECIDE_REPORTS_H

#include "model/brood.pb-c.h"
#include <stdbool.h>
#include <stddef.h>

struct reports;
struct reports *reports_new(void);
void reports_free(struct reports *reports);

/* Copies `status`; it replaces an older one of the same name that still waits, unless that one says
 * why a check failed: then it comes after it. */
void reports_put(struct reports *reports, const Brood__ChildStatus *status);
/* Is there anything to send, and nothing under way? */
bool reports_ready(const struct reports *reports);
/* Nothing waits and nothing is under way. */
bool reports_idle(const struct reports *reports);

/* Returns the statuses that have waited longest, at most LIMIT_REPORT_CHILDREN: they are under way
 * until one of the next two is called. The statuses are borrowed until then; the array until the
 * next change. Nothing may be under way. */
Brood__ChildStatus *const *reports_begin_batch(struct reports *reports, size_t *count);
/* They have arrived: `ended` is called for each one that has ended (status borrowed). */
void reports_arrived(struct reports *reports,
                     void (*ended)(const Brood__ChildStatus *status, void *data), void *data);
/* They have not, or may not have: they wait again, but for those that newer ones replace. */
void reports_failed(struct reports *reports);
/* Forgets everything: a new registration reports it all again. */
void reports_clear(struct reports *reports);

/* The pid that people are shown: the program's, whereas `status->pid` may be that of its runner. */
int32_t reports_shown_pid(const Brood__ChildStatus *status);

#endif
