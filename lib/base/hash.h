/* hash.h — FNV-1a with 64 bits (Fowler, Noll, Vo). Pure; libc alone.
 * Its values are stored on disks and decide placement, so they must be the same in every version,
 * which GLib does not promise of its hashes. It is no defence against an attacker. */
#ifndef BROOD_BASE_HASH_H
#define BROOD_BASE_HASH_H

#include <stdint.h>
#include <string.h>

#define HASH_INIT UINT64_C(0xcbf29ce484222325)

/* Continues from `hash`, which is HASH_INIT, or an earlier result. */
static inline uint64_t hash_bytes(uint64_t hash, const void *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        /* NOLINTNEXTLINE(*.UndefinedBinaryOperatorResult): it cannot follow bytes of a number */
        hash = (hash ^ ((const uint8_t *)bytes)[i]) * UINT64_C(0x100000001b3);
    return hash;
}

/* Hashes `text` without its terminating NUL. */
static inline uint64_t hash_string(uint64_t hash, const char *text)
{
    return hash_bytes(hash, text, strlen(text));
}

/* For rendezvous hashing. The finaliser of splitmix64 makes the last bytes count as much as the
 * first. */
static inline uint64_t hash_pair(const char *first, const char *second)
{
    uint64_t hash = hash_string(hash_string(HASH_INIT, first), second);
    hash = (hash ^ (hash >> 30)) * 0xbf58476d1ce4e5b9u;
    hash = (hash ^ (hash >> 27)) * 0x94d049bb133111ebu;
    return hash ^ (hash >> 31);
}

#endif
