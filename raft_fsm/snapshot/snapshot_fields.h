/* snapshot_fields.h — the plain fields that a record and its message have under the same name. Each
 * list serves for saving and for restoring, with COPY_FIELD or SET_FIELD as its argument `COPY`. It
 * expands to several statements. Private to raft_fsm/snapshot/. */
#ifndef BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_FIELDS_H
#define BROOD_RAFT_FSM_SNAPSHOT_SNAPSHOT_FIELDS_H

#include "lib/base/message.h"

#define COPY_FIELD(to, from, field) (to)->field = (from)->field
/* For an optional field of a new message, which is omitted if it has its default. */
#define SET_FIELD(to, from, field)                                                                 \
    if ((to)->field != (from)->field) MESSAGE_SET(to, field, (from)->field)

/* struct state and SnapshotHeader */
#define HEADER_FIELDS(COPY, to, from)                                                              \
    COPY(to, from, index);                                                                         \
    COPY(to, from, stamp_ms);                                                                      \
    COPY(to, from, steady_ms);                                                                     \
    COPY(to, from, latest_date_ms);                                                                \
    COPY(to, from, latest_steady_ms);                                                              \
    COPY(to, from, forgotten_index);                                                               \
    COPY(to, from, last_key_number);                                                               \
    COPY(to, from, lease_ms);                                                                      \
    COPY(to, from, kill_budget_ms);                                                                \
    COPY(to, from, max_outage_ms);                                                                 \
    COPY(to, from, retention_ms);                                                                  \
    COPY(to, from, node_retention_ms);                                                             \
    COPY(to, from, backup_at);                                                                     \
    COPY(to, from, backup_steady_ms);                                                              \
    COPY(to, from, maintenance_ms);                                                                \
    COPY(to, from, maintenance_until);                                                             \
    COPY(to, from, rebalance);                                                                     \
    COPY(to, from, rebalance_index);                                                               \
    COPY(to, from, purge_index);                                                                   \
    COPY(to, from, outage_ms);                                                                     \
    COPY(to, from, children_index);                                                                \
    COPY(to, from, cluster_index);                                                                 \
    COPY(to, from, downloads_index);                                                               \
    COPY(to, from, specs_index)

/* struct era and SnapshotEra */
#define ERA_FIELDS(COPY, to, from)                                                                 \
    COPY(to, from, number);                                                                        \
    COPY(to, from, id);                                                                            \
    COPY(to, from, taken_over);                                                                    \
    COPY(to, from, index);                                                                         \
    COPY(to, from, copied_index);                                                                  \
    COPY(to, from, settling);                                                                      \
    COPY(to, from, settled_index);                                                                 \
    COPY(to, from, is_copy);                                                                       \
    COPY(to, from, tokens_confirmed);                                                              \
    COPY(to, from, nodes_confirmed);                                                               \
    COPY(to, from, files_index);                                                                   \
    COPY(to, from, files_era_id);                                                                  \
    COPY(to, from, store_reviewed);                                                                \
    COPY(to, from, files_known_index)

/* struct node_record and SnapshotNode */
#define NODE_FIELDS(COPY, to, from)                                                                \
    COPY(to, from, state);                                                                         \
    COPY(to, from, eligible);                                                                      \
    COPY(to, from, draining);                                                                      \
    COPY(to, from, drain_until_ms);                                                                \
    COPY(to, from, drain_deadline_at);                                                             \
    COPY(to, from, certified_at);                                                                  \
    COPY(to, from, leaving);                                                                       \
    COPY(to, from, awaits_surge);                                                                  \
    COPY(to, from, claims_ignored);                                                                \
    COPY(to, from, files_report);                                                                  \
    COPY(to, from, condition);                                                                     \
    COPY(to, from, losses);                                                                        \
    COPY(to, from, lost_at_ms);                                                                    \
    COPY(to, from, session);                                                                       \
    COPY(to, from, registered_ms);                                                                 \
    COPY(to, from, departed_ms);                                                                   \
    COPY(to, from, create_index);                                                                  \
    COPY(to, from, modify_index)

/* struct child_record and SnapshotChild */
#define CHILD_FIELDS(COPY, to, from)                                                               \
    COPY(to, from, generation);                                                                    \
    COPY(to, from, desired);                                                                       \
    COPY(to, from, removing);                                                                      \
    COPY(to, from, state);                                                                         \
    COPY(to, from, create_index);                                                                  \
    COPY(to, from, modify_index);                                                                  \
    COPY(to, from, epoch);                                                                         \
    COPY(to, from, assigned_generation);                                                           \
    COPY(to, from, want_down);                                                                     \
    COPY(to, from, held);                                                                          \
    COPY(to, from, ordered);                                                                       \
    COPY(to, from, no_node_fits);                                                                  \
    COPY(to, from, since_ms);                                                                      \
    COPY(to, from, place);                                                                         \
    COPY(to, from, memory_bytes);                                                                  \
    COPY(to, from, release);                                                                       \
    COPY(to, from, spec_ms);                                                                       \
    COPY(to, from, paced);                                                                         \
    COPY(to, from, wanted_index);                                                                  \
    COPY(to, from, restarts);                                                                      \
    COPY(to, from, started_steady_ms);                                                             \
    COPY(to, from, secrets_digest);                                                                \
    COPY(to, from, copy_epoch);                                                                    \
    COPY(to, from, has_run)

#endif
