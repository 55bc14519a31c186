/* pages.h — fetches all pages of an API list and merges them. */
#ifndef BROOD_CLI_PAGES_H
#define BROOD_CLI_PAGES_H

#include "cli/api.h"

/* GETs `path` ("/v1/…", or with "?filter=…") and every further page. `response->json` is then
 * {"items":[…],"next_cursor":null} with the items of all, `response->body` its text, and
 * `response->index` the first page's. With `index` > 0 the first page waits until it has changed
 * after that, at most `wait_ms`. */
bool pages_get(struct api *api, const char *path, uint64_t index, uint64_t wait_ms,
               struct api_response *response);
/* The same for a list under `key`, without blocking. */
bool pages_get_under(struct api *api, const char *path, const char *key,
                     struct api_response *response);
/* The items of a list; NULL when it is none. */
const cJSON *pages_items(const struct api_response *response);
/* Removes the items for which `keep` is false, from both the JSON and the body. */
void pages_filter(struct api_response *response, bool (*keep)(const cJSON *item));

#endif
