/* folder.h — removes a folder with all that is in it. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_FOLDER_H
#define BROOD_BASE_FILES_FOLDER_H

#include <glib.h>
#include <stdbool.h>

/* Follows no link, but goes by paths: it is not for a folder that another user may be changing.
 * True also if it was not there. */
bool folder_remove(const char *path, GError **error);

#endif
