/* compare.h — comparisons in the forms that trees, sorts and searches need. Pure. */
#ifndef BROOD_BASE_COMPARE_H
#define BROOD_BASE_COMPARE_H

#include <stdint.h>
#include <string.h>

/* As strcmp, for two numbers. */
static inline int compare_unsigned(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* For a GTree whose keys are strings. */
static inline int compare_keys(const void *a, const void *b, void *unused)
{
    (void)unused;
    return strcmp(a, b);
}

/* For qsort and g_ptr_array_sort over an array of strings. */
static inline int compare_strings(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* The same for an array of uint64_t. */
static inline int compare_uint64s(const void *a, const void *b)
{
    return compare_unsigned(*(const uint64_t *)a, *(const uint64_t *)b);
}

/* Whether `text` is one of the `count` strings. */
static inline bool strings_contain(char *const *strings, size_t count, const char *text)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(strings[i], text) == 0) return true;
    return false;
}

#endif
