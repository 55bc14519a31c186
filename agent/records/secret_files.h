/* secret_files.h — the values of the children's secrets, in one file of mode 0600 for each child.
 * They are kept apart from the records, whose file only grows, so that they leave the node with
 * their child. Blocks; one thread at a time. */
#ifndef BROOD_AGENT_RECORDS_SECRET_FILES_H
#define BROOD_AGENT_RECORDS_SECRET_FILES_H

#include "agent/records/record_file.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/schema/agent.pb-c.h"

struct secret_files;
/* Removes the files of children that are not in `records`. Borrows `keys`; NULL: no sealing. */
struct secret_files *secret_files_open(const char *data_dir, const struct secret_keys *keys,
                                       struct record_file *records);
/* Accepts NULL. */
void secret_files_close(struct secret_files *files);

/* Moves the values from `assignment` into its child's file. */
bool secret_files_put(struct secret_files *files, Brood__Assignment *assignment, GError **error);
/* Restores the values, if the file belongs to that epoch and can be decrypted. Otherwise they stay
 * missing until a server sends the assignment again. */
void secret_files_get(const struct secret_files *files, Brood__Assignment *assignment);
/* No system call for a child without a file. */
bool secret_files_remove(struct secret_files *files, const char *name, GError **error);

/* Returns the name of a child with a value that `keys` cannot decrypt, for g_free, or NULL. Only
 * reads. */
char *secret_files_find_unreadable(const char *data_dir, const struct secret_keys *keys);

#endif
