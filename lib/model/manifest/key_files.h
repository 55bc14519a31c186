/* key_files.h — names the files of one life of a key. A key that is deleted and created again has
 * the same worker name, but a new create_index. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_KEY_FILES_H
#define BROOD_MODEL_MANIFEST_KEY_FILES_H

#include <stdbool.h>
#include <stdint.h>

/* In an agent's data directory: the inventory of the declared directories that belong to one key.
 * Each entry is a symbolic link to the path, and is named NAME@INDEX+HASH. */
#define KEY_DIRECTORIES "key-directories"

/* Parses NAME@INDEX, which cannot be the name of a child. Returns the worker's name, for g_free,
 * and sets `*key_index`. Returns NULL if the text has another form. */
char *key_files_parse(const char *text, uint64_t *key_index);
/* Whether the text names files on a node: it is a child's name, or NAME@INDEX. */
bool files_name_is_valid(const char *text);

#endif
