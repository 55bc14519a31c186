/* service_directory.h — the directories of runit, daemontools, s6 and s6-rc. Paths are absolute,
 * and results live until import_end. */
#ifndef BROOD_IMPORT_SERVICE_DIRECTORY_H
#define BROOD_IMPORT_SERVICE_DIRECTORY_H

#include "cli/import/reader.h"

/* Whether the directory is a bundle of s6-rc: only a name for a list of services. */
bool service_is_bundle(struct import *import, const char *path);
/* The names of the services that s6-rc starts before this one, with bundles resolved. */
cJSON *service_dependencies(struct import *import, const char *path);
/* The names of the services in `tree` that are started at boot. Returns NULL if that is unknown. */
cJSON *service_find_enabled(struct import *import, const char *tree);

#endif
