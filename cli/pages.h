/* pages.h — fetches all pages of an API list. */
#ifndef BROOD_CLI_PAGES_H
#define BROOD_CLI_PAGES_H

#include "cli/api.h"

struct pages_query {
    const char *path;                       /* "/v1/…", with or without a query */
    const ProtobufCMessageDescriptor *type; /* of the items */
    const char *key;                        /* of the array in a page; NULL: "items" */
    /* Unless `index` is 0, the first page waits at most `wait_ms` for a change after it. */
    uint64_t index, wait_ms;
};

/* Takes ownership of the message `item`. `json` is the item as the server sent it, for -o json; it
 * is borrowed, and may be changed. */
typedef void pages_visitor(void *item, cJSON *json, void *data);
/* Gets every page, and passes each item to `visit`. Only one page is in memory at a time. Returns
 * the number of pages, or 0 after an error. Afterwards `response` is the error, or the last page
 * with the index of the first. */
size_t pages_each(struct api *api, const struct pages_query *query, pages_visitor *visit,
                  void *data, struct api_response *response);
/* Returns the items of all pages, in an array that owns them. After an error it returns NULL, and
 * `response` is for api_fail. */
GPtrArray *pages_get(struct api *api, const char *path, const ProtobufCMessageDescriptor *type,
                     struct api_response *response);

/* The same for the single page in `response`, whose request may have failed. */
GPtrArray *page_decode(struct api_response *response, const ProtobufCMessageDescriptor *type);

/* A page has no message in the schema, because its items can be of any type. These return its
 * borrowed members, or NULL. `key` is as above. */
cJSON *page_items(const cJSON *page, const char *key);
const char *page_cursor(const cJSON *page);

#endif
