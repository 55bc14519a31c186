/* shared_string.h — immutable, reference-counted strings, and a cache that finds equal ones. Pure.
 *
 * Any thread may drop a reference. NULL is a valid string everywhere, and "" takes no memory.
 * (GRefString has a header of 32 bytes, and interns under one lock for the whole process.) */
#ifndef BROOD_BASE_SHARED_STRING_H
#define BROOD_BASE_SHARED_STRING_H

/* Replaces the shared string `*string` by a copy of `value`, which is any string. */
void shared_string_set(const char **string, const char *value);
const char *shared_string_ref(const char *string);
void shared_string_unref(const char *string);

/* Holds references to a bounded number of recent strings. One thread at a time. */
struct string_cache;
struct string_cache *string_cache_new(void);
void string_cache_free(struct string_cache *cache);
/* A reference to a shared string that equals `value`, which is any string. */
const char *string_cache_get(struct string_cache *cache, const char *value);
/* Exchanges the shared string `*string` for the cache's, unless it has other users already. */
void string_cache_share(struct string_cache *cache, const char **string);

#endif
