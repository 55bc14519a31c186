/* format.h — the version of the log's and the snapshots' content. It makes servers of two releases
 * compute the same state.
 *
 * A release that adds a command or a field, or changes the meaning of either, raises STATE_FORMAT.
 * It must not use the addition until state_settings().format has reached that number, because
 * during a rolling upgrade some servers still run the previous release. Each server reports to the
 * leader which format it understands (ServerRelease). When all understand a newer one, an operator
 * enables it (`brood cluster upgrade`). Until then any server can be downgraded; afterwards an
 * older release can neither join nor continue. */
#ifndef BROOD_RAFT_FSM_STORE_FORMAT_H
#define BROOD_RAFT_FSM_STORE_FORMAT_H

/* 1, 2: development builds before the first release. 3: brood 0.1. */
#define STATE_FORMAT 3 /* the newest that this release understands */
/* A new cluster starts with this format. Data directories and snapshots of an older one are
 * refused. */
#define STATE_FORMAT_OLDEST 3

#endif
