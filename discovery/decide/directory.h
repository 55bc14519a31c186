/* directory.h — an index of the list of all names (GET /v1/names), from which DNS answers while the
 * servers are unavailable. Pure. */
#ifndef BROOD_DISCOVERY_DECIDE_DIRECTORY_H
#define BROOD_DISCOVERY_DECIDE_DIRECTORY_H

#include "discovery/decide/members.h"

struct directory;
/* `names` holds Brood__Name, sorted by name, and is borrowed until directory_free. */
struct directory *directory_new(const GPtrArray *names);
void directory_free(struct directory *directory);
/* Looks up a name or a group. The result borrows from the directory. */
struct members directory_find(const struct directory *directory, enum members_of kind,
                              const char *name);

#endif
