/* secret_mask.h — replaces a child's secrets by "***" in the child's output. Pure.
 * It finds each line of a value that has LIMIT_MASKED_MIN bytes or more, and the beginning of such
 * a line where a text was cut. It catches accidents; a child that encodes its secret gets past it.
 */
#ifndef BROOD_AGENT_LOGS_DECIDE_SECRET_MASK_H
#define BROOD_AGENT_LOGS_DECIDE_SECRET_MASK_H

#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>

struct secret_mask;
/* For one stream; it copies the values. NULL if there is nothing to mask, or `spec` is NULL. */
struct secret_mask *secret_mask_new(const Brood__ChildSpec *spec);
/* Accepts NULL. */
void secret_mask_free(struct secret_mask *mask);
/* Consumes the stream's next bytes and returns the text that may be shown now; the caller frees it.
 * Bytes that may begin a secret are held back until more arrive or the stream `ends`. */
GString *secret_mask_pass(struct secret_mask *mask, const char *bytes, size_t size, bool ends);

/* Masks `text` in place; it never grows. The text may be truncated at its end and before each "…".
 */
void secret_mask_text(const Brood__ChildSpec *spec, char *text);

#endif
