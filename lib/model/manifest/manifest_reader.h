/* manifest_reader.h — converts a manifest or spec from the form that people write to the wire form
 * that json_decode and manifest_from_json read. Pure; any thread.
 *
 * The rules follow from the schema, so they apply to a new field too:
 *   - a field X_ms or X_bytes can be written as X with a unit;
 *   - where text is expected, a number or a boolean stands for its source text;
 *   - a field whose name begins with "x-" is ignored;
 *   - a schedule can be a cron expression, and the name of a signal needs no "SIG". */
#ifndef BROOD_MODEL_MANIFEST_MANIFEST_READER_H
#define BROOD_MODEL_MANIFEST_MANIFEST_READER_H

#include "lib/model/manifest/diagnostics.h"
#include <protobuf-c/protobuf-c.h>

/* The fields of one kind of object. Both lists end with NULL. */
struct reader_shape {
    const ProtobufCMessageDescriptor *messages[3];
    const char *others[7]; /* the fields that manifest_from_json reads itself */
};
extern const struct reader_shape reader_manifests, reader_manifest, reader_entry;

/* Converts `tree` in place, and adds unknown fields and values, and invalid units, to
 * `diagnostics`. If it is clear what was meant, the tree is corrected, so that the value is
 * validated too. All other errors are left for the decoder. The wire form is not changed. */
void reader_convert(cJSON *tree, const struct reader_shape *shape, GArray *diagnostics);

/* Removes the members of `object` whose names begin with "x-". */
void reader_drop_extensions(cJSON *object);

/* The length of a field's name without a final "_ms" or "_bytes". */
size_t reader_stem_size(const char *name);

#endif
