/* pages.h — fetches all pages of an API list. */
#ifndef BROOD_CLI_PAGES_H
#define BROOD_CLI_PAGES_H

#include "cli/api.h"

/* Borrows one page, and may change its items. */
typedef void pages_visitor(cJSON *page, void *data);
/* GETs `path` ("/v1/…", or with "?filter=…") and every further page, and passes each to `visit`.
 * Only one page is in memory at a time. With `index` > 0 the first page waits until the list has
 * changed after that, at most `wait_ms`. Afterwards `response` is the error, or the last page with
 * the index of the first. */
bool pages_each(struct api *api, const char *path, uint64_t index, uint64_t wait_ms,
                pages_visitor *visit, void *data, struct api_response *response);
/* Merges all pages: `response` becomes {"items":[…],"next_cursor":null} with the items of all. */
bool pages_get(struct api *api, const char *path, struct api_response *response);
/* The same for a list under `key`, with only the items that `keep` accepts (NULL: all). */
bool pages_get_under(struct api *api, const char *path, const char *key,
                     bool (*keep)(const cJSON *item), struct api_response *response);
/* The items of a list; NULL when it is none. */
const cJSON *pages_items(const struct api_response *response);

#endif
