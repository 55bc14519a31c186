/* state_document.h — a stored state and an alarm as the JSON document in an archive of a version:
 *
 *     {"state": {"visits": 3}, "alarm_at": "2026-01-31T12:00:00.000Z"}
 *
 * A member is absent if there is no such thing; `null` is a state like any other. The state stays
 * text throughout, so that its numbers keep their precision. Pure; any thread. */
#ifndef BROOD_MODEL_STATE_DOCUMENT_H
#define BROOD_MODEL_STATE_DOCUMENT_H

#include "lib/model/fault.h"
#include <stddef.h>
#include <stdint.h>

/* For g_free. `text` may be NULL, and `alarm_at_ms` 0. */
char *state_document_format(const char *text, uint64_t alarm_at_ms);
/* The reverse, for any bytes. `*text` is for g_free, and passes stored_state_check. Returns false
 * with a fault, and then sets nothing. */
bool state_document_parse(const char *document, size_t size, char **text, uint64_t *alarm_at_ms,
                          struct fault *fault);

#endif
