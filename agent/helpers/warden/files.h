/* files.h — what the warden keeps in the data directory: the lock, its pid, and where its
 * children's cgroups are (so that the next one finds them, wherever it is started from). */
#ifndef BROOD_AGENT_HELPERS_WARDEN_FILES_H
#define BROOD_AGENT_HELPERS_WARDEN_FILES_H

#include <stddef.h>
#include <sys/types.h>

enum files_opened { FILES_OPEN, FILES_LOCKED, FILES_FAILED };
/* Creates the directory if it is missing, locks it for the lifetime of this process, and writes the
 * pid file (NULL: warden.pid in the directory). Returns FILES_LOCKED if another warden uses the
 * directory. Failures are logged. */
enum files_opened files_open(const char *directory, const char *pid_file);
/* The default id of the directory: 12 hexadecimal digits and a NUL. */
void files_directory_id(char id[static 13]);
/* Ensures that the subdirectory `name` exists and that all users can enter it. False with errno. */
bool files_make_public_directory(const char *name);
/* A non-blocking stream socket that listens at `name` in the directory. -1 with errno. */
int files_listen(const char *name, mode_t mode);
/* Removes the pid file, but not the lock. */
void files_close(void);

/* The stored path of a cgroup base (`what`: "cgroup", "memory" …), or "". A copied data directory
 * gives "" too: the path belongs to the original, whose children may be running. */
void files_load_path(const char *what, char *path, size_t size);
/* "" removes it. */
bool files_store_path(const char *what, const char *path);

#endif
