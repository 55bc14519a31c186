/* compare.h — strcmp in the forms that trees and sorts ask for. Pure. */
#ifndef BROOD_BASE_COMPARE_H
#define BROOD_BASE_COMPARE_H

#include <string.h>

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

#endif
