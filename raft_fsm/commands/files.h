/* files.h — what a server tells an agent about saves and copies, without changing the state. See
 * store/child_files.h for the terms. Pure; the state's lock guards it.
 *
 * CommitSaves is never refused with a fault because a copy is outdated. That outcome is in the
 * `saves` of its apply_result. MergeLinks is refused if the contents at its ends are gone. */
#ifndef BROOD_RAFT_FSM_COMMANDS_FILES_H
#define BROOD_RAFT_FSM_COMMANDS_FILES_H

#include "raft_fsm/store/state.h"

#define SAVE_RESULT(result) BROOD__SAVE_RESPONSE__RESULT__##result
#define VERDICT(verdict) BROOD__FILES_COPY__VERDICT__##verdict

/* Returns NULL if the save of `node` would be committed now, and otherwise the response that
 * refuses it, for message_free. */
Brood__SaveResponse *files_check_save(const struct state *state, const char *node,
                                      const Brood__CommitSave *save);
/* A response with the result DEFERRED, for message_free. */
Brood__SaveResponse *files_defer_save(const char *reason);

/* The response about a copy that `node` has reported in a sweep, for message_free. A server that
 * lags may return KEEP or CURRENT for too long, but never STALE or ERASE too early. */
Brood__FilesCopy *files_judge_copy(const struct state *state, const char *node,
                                   const Brood__FilesCopy *copy);
/* Whether ReviewFiles with that copy would change the state. */
bool files_copy_has_news(const struct state *state, const char *node, const Brood__FilesCopy *copy);
/* Sets `*review` to the command that a sweep of `node` requires, for message_free; or to NULL.
 * Returns false with a fault if the agent must repeat the sweep later. */
bool files_review_sweep(const struct state *state, const char *node, const Brood__Sweep *sweep,
                        Brood__ReviewFiles **review, struct fault *fault);
/* Whether ReviewFiles with `lost` would change the state, by marking a version as lost. */
bool files_loss_is_news(const struct state *state, const Brood__MissingObjects *lost);

#endif
