#include "agent/helpers/unpack/flatten.h"
#include "agent/helpers/unpack/confine.h"
#include "agent/helpers/unpack/decide/image_index.h"
#include "agent/helpers/unpack/image_layer.h"
#include "agent/helpers/unpack/tar_entries.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/size_text.h"
#include "lib/pack/unpack_rules.h"
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define SPOOL_FILENO 3
/* A release waits for the compression. Level 3 would take half as long again, to save a tenth. */
#define COMPRESSION_LEVEL 1

/* ---------------------------------------------------------------- the tree */

static bool apply_layers(struct image_files *files, const cJSON *layers, struct image_tree *tree,
                         GError **error)
{
    uint64_t room = LIMIT_UNPACK_BYTES;
    JSON_EACH (layer, layers) {
        struct extent stored;
        if (!image_files_find(files, json_string(layer, "path"), &stored, error)) return false;
        if (!budget_take(&room, stored.size, error)) return false;
    }
    uint64_t budget = unpack_bytes_max(LIMIT_UNPACK_BYTES - room);
    unsigned number = 1;
    JSON_EACH (layer, layers) {
        if (!image_layer_apply(files, layer, tree, &budget, error)) {
            g_prefix_error(error, "layer %u: ", number);
            return false;
        }
        number++;
    }
    return true;
}

/* Builders leave these to the container runtime, but here the root is read-only. A node adds its
 * own mount points. */
static bool supply_directories(struct image_tree *tree, const cJSON *config, GError **error)
{
    JSON_EACH (volume, json_member(config, "Volumes"))
        if (!image_tree_supply_directory(tree, volume->string ?: "", error)) return false;
    return image_tree_supply_directory(tree, json_string_or_empty(config, "WorkingDir"), error);
}

struct volume_search {
    GHashTable *empty; /* the volumes in which no file has been seen */
    cJSON *filled;
};

/* Hidden files, such as .keep or the .profile of a home directory, are not a program. */
static bool note_volumes(const struct entry *entry, uint64_t, void *data, GError **)
{
    struct volume_search *search = data;
    if (entry->type == ENTRY_DIRECTORY || g_hash_table_size(search->empty) == 0) return true;
    g_autofree char *path = g_strconcat("/", entry->path, NULL);
    for (char *slash; (slash = strrchr(path, '/')) != NULL && slash[1] != '.';) {
        *slash = '\0';
        if (g_hash_table_remove(search->empty, path))
            cJSON_AddItemToArray(search->filled, cJSON_CreateString(path));
    }
    return true;
}

static bool print_filled_volumes(const struct image_tree *tree, const cJSON *config, GError **error)
{
    g_autoptr(GHashTable) empty = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    JSON_EACH (volume, json_member(config, "Volumes"))
        g_hash_table_add(empty, g_canonicalize_filename(volume->string ?: "", "/"));
    g_autoptr(cJSON) filled = cJSON_CreateArray();
    if (!image_tree_walk(tree, note_volumes, &(struct volume_search){empty, filled}, error))
        return false;
    g_autofree char *text = cJSON_PrintUnformatted(filled);
    return dprintf(STDOUT_FILENO, "%s\n", text) >= 0 || fail_errno(error, "write to", "stdout");
}

/* ---------------------------------------------------------------- the archive */

struct output {
    struct archive *writer;
    uint64_t charged_bytes; /* as a node counts them */
};

/* A node also counts the slashes around the path. */
static uint64_t charge_for(const char *path)
{
    uint64_t slash_count = 2;
    for (; *path != '\0'; path++)
        slash_count += *path == '/';
    return slash_count * UNPACK_NAME_BYTES;
}

static bool write_entry(const struct entry *entry, uint64_t position, void *data, GError **error)
{
    static uint8_t buffer[ENTRY_CHUNK_BYTES];
    struct output *output = data;
    output->charged_bytes += charge_for(entry->path) + entry->size;
    if (entry->type == ENTRY_DIRECTORY) output->charged_bytes += UNPACK_NAME_BYTES;
    if (entry->type == ENTRY_HARD_LINK) output->charged_bytes += charge_for(entry->target);
    if (!tar_writer_add_plain(output->writer, entry, error)) return false;
    for (struct extent content = {SPOOL_FILENO, position, entry->size}; content.size > 0;) {
        size_t size = (size_t)MIN(content.size, sizeof buffer);
        if (!extent_read(&content, buffer, size, error)) return false;
        if (!tar_writer_write(output->writer, buffer, size, error)) return false;
    }
    return true;
}

static bool write_archive(const struct image_tree *tree, GError **error)
{
    struct output output = {.writer = tar_writer_open(STDOUT_FILENO, COMPRESSION_LEVEL, error)};
    if (output.writer == NULL) return false;
    if (!image_tree_walk(tree, write_entry, &output, error)) return false;
    if (!tar_writer_close(output.writer, error)) return false;
    uint64_t size = (uint64_t)archive_filter_bytes(output.writer, -1);
    if (size > LIMIT_ARTIFACT_BYTES)
        return error_set(error, ERROR_TOO_LARGE, "it has more than %s after compression",
                         size_text(LIMIT_ARTIFACT_BYTES).text);
    return budget_take(&(uint64_t){unpack_bytes_max(size)}, output.charged_bytes, error);
}

/* ---------------------------------------------------------------- the mode */

static bool flatten(char **arguments, GError **error)
{
    static struct image_files files;
    if (!image_files_open(&files, arguments[0], SPOOL_FILENO, error)) return false;
    confine_to_descriptors(files.last_descriptor);
    if (!image_files_list(&files, error)) return false;
    struct image_query query = {arguments[1], arguments + 2, image_files_read, &files};
    cJSON *image = image_index_select(&query, error);
    if (image == NULL) return false;
    if (dprintf(STDOUT_FILENO, "%s\n", cJSON_PrintUnformatted(image)) < 0)
        return fail_errno(error, "write to", "stdout");
    if (read(STDIN_FILENO, &(char){0}, 1) != 1) return true;

    struct image_tree *tree = image_tree_new();
    if (!apply_layers(&files, json_member(image, "layers"), tree, error)) return false;
    if (!supply_directories(tree, json_member(image, "config"), error)) return false;
    if (!print_filled_volumes(tree, json_member(image, "config"), error)) return false;
    return write_archive(tree, error);
}

/* Uses _exit, because exit handlers may need files that are no longer accessible. */
void flatten_run(char **arguments)
{
    GError *error = NULL;
    if (flatten(arguments, &error)) _exit(0);
    fprintf(stderr, "%s\n", error->message);
    _exit(1);
}
