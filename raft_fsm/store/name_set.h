/* name_set.h — a sorted, copy-on-write set of names, at 8 to 16 bytes a name. Pure.
 *
 * The set keeps the pointers that it is given. A name lies inside what it names, which its user
 * finds from that address.
 *
 * Names are kept in small reference-counted chunks. A copy shares all chunks, and a write to a
 * shared chunk copies it first. So a copy costs one increment per chunk, and another thread can
 * read and free it while the original changes. A set must not be read while it is being changed. */
#ifndef BROOD_RAFT_FSM_STORE_NAME_SET_H
#define BROOD_RAFT_FSM_STORE_NAME_SET_H

#include <stddef.h>

struct name_set;
typedef void (*name_set_counter)(char *name);
/* With two NULLs, the names are borrowed. */
struct name_set *name_set_new(name_set_counter ref, name_set_counter unref);
/* A set of borrowed names in another order than that of strcmp. Every name that is passed to it
 * must be one that `order` accepts. */
typedef int (*name_set_order)(const char *a, const char *b);
struct name_set *name_set_new_ordered(name_set_order order);
/* Accepts NULL. */
void name_set_free(struct name_set *set);
struct name_set *name_set_copy(const struct name_set *set);

size_t name_set_count(const struct name_set *set);
/* The member that equals `name`, or NULL. */
const char *name_set_get(const struct name_set *set, const char *name);
/* Takes ownership of a reference, and replaces an equal name. */
void name_set_put(struct name_set *set, char *name);
/* The same, where `old` is the exact pointer that the set holds. This is faster because it compares
 * addresses: reading another name usually misses the processor's cache. */
void name_set_replace(struct name_set *set, char *old, char *name);
/* Does nothing if there is no such name. */
void name_set_remove(struct name_set *set, const char *name);

/* A position in a set, valid until the set changes. A cursor without a set is at its end. */
struct name_cursor {
    const struct name_set *set;
    unsigned chunk, item;
};
/* The position of the first name after `after` (NULL: the beginning). */
struct name_cursor name_set_after(const struct name_set *set, const char *after);
/* Returns the name at the cursor and advances it; NULL at the end. */
const char *name_cursor_next(struct name_cursor *cursor);
/* The position after the last name. */
struct name_cursor name_set_end(const struct name_set *set);
/* Moves the cursor back, and returns the name at it; NULL at the beginning. */
const char *name_cursor_previous(struct name_cursor *cursor);

#endif
