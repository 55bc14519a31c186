/* records.h — creates, copies and edits the state's records. Pure. A record may be edited only
 * until it is stored: copy it, edit the copy, store the copy. */
#ifndef BROOD_RAFT_FSM_STORE_RECORDS_H
#define BROOD_RAFT_FSM_STORE_RECORDS_H

#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "raft_fsm/store/state.h"

/* From a canonical message, or from its packed bytes; NULL when they cannot be unpacked. */
struct spec *spec_new(const Brood__ChildSpec *message);
struct spec *spec_from_packed(const uint8_t *packed, size_t size);
bool spec_in_group(const struct spec *spec, const char *group);
bool spec_equal(const struct spec *a, const struct spec *b); /* either may be NULL */
/* Applies a function such as spec_needs_restart to the unpacked specs. */
typedef bool spec_change_test(const Brood__ChildSpec *from, const Brood__ChildSpec *to);
bool spec_test_change(const struct spec *from, const struct spec *to, spec_change_test *test);

struct child_record *child_record_new(const char *name, struct spec *spec); /* owns the reference */
struct child_record *child_copy(const struct child_record *child); /* without the rendered caches */
/* The same with another spec, to ask where that would fit. Takes ownership of `spec`. */
struct child_record *child_copy_with_spec(const struct child_record *child, struct spec *spec);
/* Finishes editing: the record replaces its own data with shared copies where possible. Invalidates
 * earlier pointers to its shared strings and to its `rare` and `assigned`. */
void child_compact(struct child_record *child, struct string_cache *strings);
/* Resets everything that lasts as long as an assignment. Its node becomes the previous node. */
void child_clear_assignment(struct child_record *child);
/* Replaces `assigned`, and takes ownership of the message. */
void child_set_assigned(struct child_record *child, Brood__ChildAssigned *assigned);
/* Replaces `rare`, and takes ownership of the message. */
void child_set_rare(struct child_record *child, Brood__ChildRare *rare);
/* Copies what an agent reported: state, pid, ports, last exit and so on. */
void child_copy_status(struct child_record *child, const Brood__ChildStatus *status);
/* Takes ownership of the reference, which may be NULL. */
void child_set_stored(struct child_record *child, struct stored_state *stored);
/* Sets a copy of `prefetch`; NULL ends it. */
void child_set_prefetch(struct child_record *child, const struct prefetch *prefetch);
/* A child has at most one overlap per node; a new one replaces it. */
void child_add_overlap(struct child_record *child, const char *node, uint64_t epoch);
void child_end_overlap(struct child_record *child, const char *node);
/* Joins or leaves a group at run time. The groups of the spec are not affected. */
void child_join(struct child_record *child, const char *group);
void child_leave(struct child_record *child, const char *group);
/* The first invariant that the record breaks, or NULL (invariants.c). */
const char *child_check_invariants(const struct child_record *child);

struct node_record *node_new(const char *name);
struct node_record *node_copy(const struct node_record *node);
void node_copy_registration(struct node_record *node, const Brood__AgentRegistration *registration);
void node_set_reason(struct node_record *node, const char *reason); /* clears claims_ignored */
bool node_has_server_label(const struct node_record *node);
/* Adds or removes LABEL_SERVER. The state does so whenever it stores the record. */
void node_set_server_label(struct node_record *node, bool is_server);
/* Replaces the labels with copies. The platform labels always come from the registration, and
 * LABEL_SERVER is left out. */
void node_set_labels(struct node_record *node, Brood__StringEntry *const *labels, size_t count);

struct supervisor_record *supervisor_record_new(const Brood__ApplicationSettings *spec);
struct supervisor_record *supervisor_copy(const struct supervisor_record *supervisor);
/* Whether it restarts siblings together: one_for_all or rest_for_one. */
bool supervisor_is_ordered(const struct supervisor_record *supervisor);
/* Does the child take part in that supervisor's sibling restarts? A surge replica never does. */
bool child_is_ordered_by(const struct child_record *child,
                         const struct supervisor_record *supervisor);

/* Takes ownership of the message. */
struct name_record *name_record_new(const char *name, Brood__NameSpec *spec);

/* Copies the bytes from `first` up to `end`, and returns `copy`. That leaves out the reference
 * count and the caches, which other threads may be changing. */
void *record_copy_part(void *copy, const void *record, size_t first, size_t end);
/* Adds 1 to the count (GPOINTER_TO_SIZE) of `key`, or subtracts it. Passes `key` to
 * g_hash_table_replace, and removes an entry whose count has become 0. */
void count_in(GHashTable *counts, void *key, bool one_more);
bool counts_equal(GHashTable *counts, GHashTable *others);
/* Replaces a repeated string field of a message with a copy of `values`, which may borrow from it.
 * An empty field is NULL, as in a new message. */
#define STRINGS_SET(message, field, values, count)                                                 \
    strings_set(&(message)->field, &(message)->n_##field, values, count)
#define STRINGS_CLEAR(message, field) STRINGS_SET(message, field, NULL, 0)
void strings_set(char ***strings, size_t *string_count, char *const *values, size_t count);
/* For g_strfreev; NULL if there are none. */
char **strings_copy(char *const *strings, size_t count);

#endif
