/* state_patch.h — a new state, expressed as pieces of the previous one and the text between them,
 * so that a write costs what has changed (docs/design/workers.md#patches). Pure; any thread.
 *
 * The search for pieces is that of rsync and of the delta format of Fossil: index the old text in
 * blocks, look each position of the new text up, and extend the matches. */
#ifndef BROOD_MODEL_STATE_PATCH_H
#define BROOD_MODEL_STATE_PATCH_H

#include "lib/model/json/json_text.h"
#include "lib/model/schema/agent.pb-c.h"

/* Returns a patch that turns `base` into `text`, without its base_index, for message_free. Returns
 * NULL if it would gain too little. Both texts are UTF-8, of at most LIMIT_STATE_BYTES. */
Brood__StatePatch *state_patch_make(struct json_text base, struct json_text text);

/* Returns the new text, for g_free, or NULL unless the patch yields one line of UTF-8 that has 1 to
 * LIMIT_STATE_BYTES bytes. `base` must be such a line; the patch may be hostile. */
char *state_patch_apply(struct json_text base, const Brood__StatePatch *patch);

#endif
