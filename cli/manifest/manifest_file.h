/* manifest_file.h — reads files and directories into manifests for POST /v1/apply. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_FILE_H
#define BROOD_CLI_MANIFEST_MANIFEST_FILE_H

#include <cjson/cJSON.h>
#include <glib.h>
#include <stdbool.h>

/* Adds a document to the array `manifests`, and takes ownership of it. A manifest is added as it
 * is; loose children are gathered in one manifest without settings. Lists of either, and services
 * and children as the API shows them, are accepted too. */
bool manifests_add(cJSON *manifests, cJSON *document, GError **error);

/* Reads a file ("-" is standard input), or a directory's .json, .yaml and .yml files in name order.
 * `files` maps each manifest and loose child (a borrowed cJSON) to its file's name (for g_free). An
 * empty file is refused: it must never act as an order to prune. */
bool manifests_read(cJSON *manifests, GHashTable *files, const char *path, GError **error);

/* Once all is read: manifests of the same supervisor become one, and a child without a manifest
 * goes into that of its supervisor, where there is one. They then share their settings.
 * Manifests with different values of `update` stay apart. False: they contradict each other. */
bool manifests_join(cJSON *manifests, GHashTable *files, GError **error);

/* Pure. Locates what a server refused: "shop.yaml: child 'web'" if `*field` (a JSON Pointer, or
 * NULL) points into a child, and `*field` then becomes relative to that child; otherwise the
 * manifest's files. Newly allocated. */
char *manifest_place(const cJSON *manifest, GHashTable *files, const char **field);

#endif
