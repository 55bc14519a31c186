/* manifest_file.h — reads files and directories into manifests for POST /v1/apply. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_FILE_H
#define BROOD_CLI_MANIFEST_MANIFEST_FILE_H

#include <cjson/cJSON.h>
#include <glib.h>
#include <stdbool.h>

/* Each file has its own range of line numbers, so json_line also identifies a value's file. */
struct manifest_file {
    int first_line, last_line;
    char name[];
};

/* Reads a file ("-" is standard input), or a directory's .json, .yaml and .yml files in name order,
 * with manifests_add. Appends a struct manifest_file (for g_free) to `files` for each. An empty
 * file is refused: it must never act as an order to prune. */
bool manifests_read(cJSON *manifests, GPtrArray *files, const char *path, GError **error);

/* Returns the borrowed name of the file that has `*line`, a result of json_line, and makes the line
 * relative to that file. Returns NULL for line 0. */
const char *manifest_file_at(const GPtrArray *files, int *line);

#endif
