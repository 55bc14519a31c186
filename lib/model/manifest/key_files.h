/* key_files.h — names the files of one life of a key. A key that is deleted and created again has
 * the same name, but a new create_index. Pure; any thread. */
#ifndef BROOD_MODEL_MANIFEST_KEY_FILES_H
#define BROOD_MODEL_MANIFEST_KEY_FILES_H

#include <stdint.h>

/* In an agent's data directory: the inventory of the declared directories that belong to one key.
 * Each entry is a symbolic link to the path, and is named FILE@INDEX+HASH, where FILE is the
 * worker's file name (file_name.h). */
#define KEY_DIRECTORIES "key-directories"

/* Parses SERVICE@INDEX/KEY, which cannot be the name of a child; the index precedes the key,
 * because a key may contain '@'. Returns the key's name, for g_free, and sets `*key_index`.
 * Returns NULL if the text has another form. Saved files that were set aside have such a name too,
 * which is NAME@INDEX for a child that is not a worker. */
char *key_files_parse(const char *text, uint64_t *key_index);
/* Whether the text names files on a node: it is a child's name, or SERVICE@INDEX/KEY. */
bool files_name_is_valid(const char *text);
/* Convert between such a text and the directory entry, FILE or FILE@INDEX. The results are for
 * g_free. The second returns NULL for an entry of another form. */
char *files_name_to_entry(const char *text);
char *files_name_of_entry(const char *entry);

#endif
