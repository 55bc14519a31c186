/* scratch.h — directories that a test takes for a while. */
#ifndef BROOD_TESTS_LIB_SCRATCH_H
#define BROOD_TESTS_LIB_SCRATCH_H

/* Removes the directory with all that is in it. */
void remove_tree(const char *path);

#endif
