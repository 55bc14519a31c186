/* server_file.h — follows the file of BROOD_ADDR_FILE, which has the URL of one server on each
 * line. Loop thread only. */
#ifndef BROOD_CLI_SERVER_FILE_H
#define BROOD_CLI_SERVER_FILE_H

#include "lib/client/endpoints.h"
#include <glib.h>
#include <uv.h>

/* Returns the file's URLs separated by commas, for g_free, or NULL with an error. */
char *server_file_read(const char *path, GError **error);

struct server_file;
/* Updates `endpoints`, which it borrows, within a second of each change while the loop runs. If
 * the file cannot be read, the last addresses remain. It does not keep the loop alive. */
struct server_file *server_file_open(uv_loop_t *loop, const char *path,
                                     struct endpoints *endpoints);
/* The loop's next turn frees it. Accepts NULL. */
void server_file_close(struct server_file *file);

#endif
