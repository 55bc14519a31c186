/* download_file.h — the file into which a command downloads. Main thread only. */
#ifndef BROOD_CLI_DOWNLOAD_FILE_H
#define BROOD_CLI_DOWNLOAD_FILE_H

#include "lib/base/files/new_file.h"

/* As new_file_open, but refuses to replace anything except a regular file, and removes the partial
 * file at SIGINT or SIGTERM. Once for each process. NULL: an error was printed, and `*exit_code` is
 * set. */
struct new_file *download_file_open(const char *path, int *exit_code);

#endif
