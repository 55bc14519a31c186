/* records.h — making, copying and comparing the state's records. Pure. */
#ifndef BROOD_RAFT_FSM_RECORDS_H
#define BROOD_RAFT_FSM_RECORDS_H

#include "raft_fsm/state.h"

/* From a canonical message, or from its packed bytes; NULL when they cannot be unpacked. */
struct spec *spec_new(const Brood__ChildSpec *message);
struct spec *spec_from_packed(const uint8_t *packed, size_t size);
bool spec_in_group(const struct spec *spec, const char *group);
bool spec_equal(const struct spec *a, const struct spec *b);

struct child_record *child_record_new(const char *name,
                                      struct spec *spec);          /* takes the spec's reference */
struct child_record *child_copy(const struct child_record *child); /* without the rendered caches */
/* Takes over what an agent said (state, pid, ports, last exit …); the record must not be stored
 * yet. */
void child_take_status(struct child_record *child, const Brood__ChildStatus *status);
/* The state that waits for its next process; NULL: none. Copies `text`. The record must not be
 * stored yet.  */
void child_set_handoff_state(struct child_record *child, const char *text, uint64_t index);
/* The record must not be stored yet. Of a node that has one already it is replaced. */
void child_add_overlap(struct child_record *child, const char *node, uint64_t epoch);
void child_end_overlap(struct child_record *child, const char *node);
struct handoff_state *handoff_state_ref(struct handoff_state *handoff); /* NULL is taken */
void handoff_state_unref(struct handoff_state *handoff);                /* NULL is taken */
/* Into a group that is not one of its spec's, and out of one that it has joined; the record must
 * not be stored yet. */
void child_join(struct child_record *child, const char *group);
void child_leave(struct child_record *child, const char *group);
/* The first thing that cannot be true of a record, or NULL. */
const char *child_check_invariants(const struct child_record *child);

struct node_record *node_new(const char *name);
struct node_record *node_copy(const struct node_record *node);
void node_take_registration(struct node_record *node, const Brood__AgentRegistration *registration);
void node_set_labels(struct node_record *node, Brood__StringEntry *const *labels, size_t count);

struct supervisor_record *supervisor_record_new(const Brood__SupervisorSpec *spec);
struct supervisor_record *supervisor_copy(const struct supervisor_record *supervisor);
/* Whether it restarts siblings together: one_for_all or rest_for_one. */
bool supervisor_is_ordered(const struct supervisor_record *supervisor);

/* Takes the message over. */
struct name_record *name_record_new(const char *name, Brood__NameSpec *spec);

/* NULL is taken everywhere, and is an empty window. */
struct restart_window *restart_window_ref(const struct restart_window *window);
void restart_window_unref(struct restart_window *window);
/* A new one with `added` more restarts at `now_ms`, of which the newest `keep` stay. What is
 * further from now than `width_ms` goes, also what lies ahead: then the clock was set back. */
struct restart_window *restart_window_add(const struct restart_window *window, uint32_t added,
                                          uint64_t now_ms, uint64_t width_ms, size_t keep);
/* Takes what a snapshot holds. */
struct restart_window *restart_window_new(const uint64_t *at_ms, size_t count);

/* Replaces a g_malloc'ed string; `value` NULL clears it. */
void string_set(char **string, const char *value);
/* Copies `values`; no values make it NULL. */
void strings_set(char ***strings, char *const *values, size_t count);

#endif
