/* state_marks.h — recognises a child's state directories and its BROOD_DATA_DIR from one start to
 * the next, by their marks (docs/guides/data.md). Any of this may block. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_STATE_MARKS_H
#define BROOD_AGENT_HELPERS_RUNNER_STATE_MARKS_H

#include "agent/helpers/runner/exec_context.h"

/* Whether an earlier start of this child has used a state directory with this path. */
bool state_marks_include(const struct exec_context *context, const Brood__Directory *directory);
/* NULL if the storage of all shared directories is mounted. Otherwise a reason, for g_free. This
 * needs no mark, so it also protects the first start. Changes nothing. */
char *state_marks_find_unmounted(const struct exec_context *context);
/* NULL if the shared directories, and all those of a bound child, match the marks of the request.
 * Otherwise a reason that says what to do, for g_free. Changes nothing. */
char *state_marks_find_missing(const struct exec_context *context);
/* Marks the directories, which have been made, and adds their marks to the report, followed by the
 * request's marks of paths that the spec no longer has. May set the report's storage_warning. */
bool state_marks_take(const struct exec_context *context, Brood__RunnerReport *report,
                      struct start_failure *failure);
/* Records in the report's marks which directories contain files now. A directory that has become
 * empty is recorded as empty only with `may_be_emptied`, which means that the program exited
 * cleanly and so emptied it on purpose. */
void state_marks_refresh(const struct exec_context *context, Brood__RunnerReport *report,
                         bool may_be_emptied);

#endif
