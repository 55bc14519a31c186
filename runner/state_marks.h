/* state_marks.h — recognises a child's state directories from one start to the next (docs/data.md).
 *
 * A directory gets a random mark in an extended attribute. A marker file would not do, because
 * initdb and others refuse a directory that is not empty. Where the file system has no such
 * attributes, the mark is the directory's inode number and birth time. Any of this may block. */
#ifndef BROOD_RUNNER_STATE_MARKS_H
#define BROOD_RUNNER_STATE_MARKS_H

#include "runner/exec_context.h"

/* NULL if the child is not bound, or if its state directories match the marks of the order.
 * Otherwise a reason that says what to do, for g_free. Changes nothing. */
char *state_marks_find_missing(const struct exec_context *context);
/* Marks the state directories, which have been made, and adds their marks to the report. */
bool state_marks_take(const struct exec_context *context, Brood__RunnerReport *report,
                      struct start_failure *failure);
/* Notes in the report's marks which directories have files now. One that has become empty counts as
 * such only with `may_be_emptied`: the program has ended in good order, so that was its doing. */
void state_marks_refresh(const struct exec_context *context, Brood__RunnerReport *report,
                         bool may_be_emptied);

#endif
