/* batch_format.h — several HTTP requests, or their responses, in one body. Pure.
 *
 * An item is a sequence of zero-terminated strings: the method or status, the target, the body, the
 * name and value of each header, and an empty string. The bodies are text, so nothing is escaped.
 */
#ifndef BROOD_HTTP_CORE_BATCH_FORMAT_H
#define BROOD_HTTP_CORE_BATCH_FORMAT_H

#include <glib.h>

#define BATCH_PATH "/v1/cluster/forwarded"
#define BATCH_CONTENT_TYPE "application/octet-stream"
#define BATCH_ITEMS_MAX 64
#define BATCH_HEADERS_MAX 24

/* All strings are borrowed. */
struct batch_item {
    const char *start;  /* a request's method, or a response's status */
    const char *target; /* "" in a response */
    const char *body;
    struct batch_header {
        const char *name, *value;
    } headers[BATCH_HEADERS_MAX];
    size_t header_count;
};

/* The item must have room. `name` is not empty. */
void batch_item_add_header(struct batch_item *item, const char *name, const char *value);
/* The value of the first header with this name in any case, or NULL. */
const char *batch_item_header(const struct batch_item *item, const char *name);

void batch_encode_item(GString *output, const struct batch_item *item);
/* Returns an array of struct batch_item that point into `bytes`, for g_array_unref. Returns NULL if
 * the input is malformed or exceeds a limit. */
GArray *batch_decode(const char *bytes, size_t size);

#endif
