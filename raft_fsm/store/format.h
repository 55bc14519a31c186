/* format.h — the version of the log's and the snapshots' content. It makes servers of two versions
 * compute the same state.
 *
 * A version that adds a command or a field, or changes the meaning of either, raises STATE_FORMAT.
 * It must not use the addition until state_settings().format has reached that number, because
 * during a rolling upgrade some servers still run the previous version. Each server reports to the
 * leader which format it understands (ServerReport). When all understand a newer one, an operator
 * enables it (`brood cluster upgrade`). Until then any server can be downgraded; afterwards an
 * older version can neither join nor continue. */
#ifndef BROOD_RAFT_FSM_STORE_FORMAT_H
#define BROOD_RAFT_FSM_STORE_FORMAT_H

#define STATE_FORMAT 1        /* the newest that this version understands */
#define STATE_FORMAT_OLDEST 1 /* a new cluster starts with this one */

#endif
