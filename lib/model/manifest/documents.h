/* documents.h — gathers the documents of files, or of a request, into manifests. Pure; any thread.
 */
#ifndef BROOD_MODEL_MANIFEST_DOCUMENTS_H
#define BROOD_MODEL_MANIFEST_DOCUMENTS_H

#include "lib/model/manifest/manifest_reader.h"

/* Whether an object is meant as a single entry, a manifest, or a list of manifests. */
const struct reader_shape *document_shape(const cJSON *document);

/* Adds a document to the array `manifests`, and takes ownership of it. A manifest is added as it
 * is; loose children are gathered in one manifest without settings. Lists of either, and services
 * and children as the API shows them, are accepted too. */
bool manifests_add(cJSON *manifests, cJSON *document, GError **error);

/* After reader_convert: manifests of the same application become one, and a child without a
 * manifest goes into that of its application, where there is one. They then share their settings.
 * Manifests stay apart unless they have the same `update`, or both have none. Returns false if they
 * contradict each other. */
bool manifests_join(cJSON *manifests, GError **error);

/* Reads the body of a request, and returns it in wire form, for diagnostics_find and cJSON_Delete.
 * Returns NULL if it cannot be parsed. Errors are added to `diagnostics`. YAML means what it means
 * in a file, with the defaults of its variables; JSON has no variables. If `shape` is NULL, it
 * follows from the body, and several YAML documents become a list of manifests. */
cJSON *document_read(const char *text, size_t size, bool is_yaml, const struct reader_shape *shape,
                     GArray *diagnostics);

#endif
