/* problem.h — problem documents (RFC 9457) and the layout of JSON text. Pure. */
#ifndef BROOD_HTTP_SERVE_PROBLEM_H
#define BROOD_HTTP_SERVE_PROBLEM_H

#include "model/fault.h"
#include <stddef.h>

/* The document of a fault as JSON text. `member` (NULL: none) names one more member, whose value is
 * the JSON text `value`. The caller frees it with g_free. */
char *problem_render(const struct fault *fault, const char *request_id, const char *member,
                     const char *value, size_t *size);

/* The same JSON with a line for each member and element, indented by two. `text` is JSON that we
 * made. */
char *json_lay_out(const char *text, size_t size, size_t *laid_out_size);

#endif
