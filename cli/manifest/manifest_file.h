/* manifest_file.h — reads files into manifests for POST /v1/apply. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_FILE_H
#define BROOD_CLI_MANIFEST_MANIFEST_FILE_H

#include <cjson/cJSON.h>
#include <glib.h>

/* Each file has its own range of line numbers, so json_line also identifies a value's file. */
struct manifest_file {
    int first_line, last_line;
    char name[];
};

/* Reads a file ("-" is standard input) with manifests_add. Appends a struct manifest_file (for
 * g_free) to `files`. An empty file is refused: it must never act as an order to prune. */
bool manifests_read(cJSON *manifests, GPtrArray *files, const char *path, GError **error);

/* Whether `path` ends in .json, .yaml or .yml. */
bool manifest_file_has_extension(const char *path);

/* Resolves `path`, which is written in the manifest `file`, against that file's directory. For
 * g_free. */
char *manifest_file_resolve(const char *file, const char *path);

/* The directory that `child`, a spec in `file`, names as its `source`, as an absolute path for
 * g_free. NULL unless the spec has a name, and the directory exists. */
char *manifest_file_source(const char *file, const cJSON *child);

/* Returns the borrowed name of the file that has `*line`, a result of json_line, and makes the line
 * relative to that file. Returns NULL for line 0. */
const char *manifest_file_at(const GPtrArray *files, int *line);

#endif
