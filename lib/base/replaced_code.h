/* replaced_code.h — finds out whether a process still runs a program or library that an upgrade has
 * replaced. */
#ifndef BROOD_BASE_REPLACED_CODE_H
#define BROOD_BASE_REPLACED_CODE_H

#include <sys/types.h>

#define REPLACED_PATH_SIZE 256

/* Writes the path of the first such file, shortened and made printable, and returns true. Writes ""
 * if there is none, or if the process cannot be examined. Scripts are not found, because they are
 * not mapped. Any thread, but it can block indefinitely on a dead file server. */
bool replaced_code_find(pid_t pid, char path[static REPLACED_PATH_SIZE]);

#endif
