/* save_slots.h — bounds the saves that a node has between their capture and their commit. Each size
 * has slots of its own, so that a save never waits for a much larger one. Any thread. */
#ifndef BROOD_AGENT_SAVES_SAVE_SLOTS_H
#define BROOD_AGENT_SAVES_SAVE_SLOTS_H

#include <stdatomic.h>
#include <stdint.h>

/* Of the changes, not of the directory. Small saves are sent together. */
enum save_size { SAVE_NONE, SAVE_SMALL, SAVE_LONG_READ, SAVE_MEDIUM, SAVE_LARGE, SAVE_SIZES };
/* A capture that reads much for a small change is a SAVE_LONG_READ until it ends, because few
 * children can be frozen at once. It thus waits for no upload of a larger one. */
enum save_size save_size_of(uint64_t changed_bytes, uint64_t read_bytes);

/* Zero it. */
struct save_slots {
    atomic_uint taken[SAVE_SIZES];
};
/* Exchanges the slot `*held` for one of `size`. Returns false if none is free. SAVE_NONE always is.
 */
bool save_slots_exchange(struct save_slots *slots, enum save_size *held, enum save_size size);

#endif
