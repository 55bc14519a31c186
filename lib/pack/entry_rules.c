#include "lib/pack/entry_rules.h"
#include "lib/base/error.h"
#include "lib/base/size_text.h"
#include "lib/model/limits.h"
#include <string.h>

#define MIB (UINT64_C(1) << 20)

bool entry_fail_count(GError **error)
{
    return error_set(error, ERROR_TOO_LARGE, "there are more than %d files and directories",
                     LIMIT_FILES_ENTRIES);
}

static bool fail_size(uint64_t max_bytes, GError **error)
{
    struct size_text limit = size_text(max_bytes);
    if (max_bytes % MIB != 0)
        g_snprintf(limit.text, sizeof limit.text, "%" PRIu64 " bytes", max_bytes);
    return error_set(error, ERROR_TOO_LARGE, "the files are larger than %s%s", limit.text,
                     max_bytes < LIMIT_FILES_BYTES ? " (limits.disk)" : "");
}

void entry_totals_count(struct entry_totals *totals, const struct entry *entry, uint64_t size_bytes,
                        int sign)
{
    uint64_t factor = (uint64_t)(int64_t)sign; /* unsigned arithmetic wraps around */
    size_t target_size = entry->target != NULL ? strlen(entry->target) : 0;
    totals->count += factor;
    totals->size_bytes += factor * size_bytes;
    totals->length_bytes += factor * entry->size;
    totals->names_bytes += factor * (strlen(entry->path) + target_size);
}

bool entry_totals_check(const struct entry_totals *totals, uint64_t max_bytes, GError **error)
{
    max_bytes = MIN(max_bytes, LIMIT_FILES_BYTES);
    if (totals->size_bytes > max_bytes) return fail_size(max_bytes, error);
    if (totals->count > LIMIT_FILES_ENTRIES) return entry_fail_count(error);
    if (totals->length_bytes > LIMIT_FILES_LENGTH_BYTES)
        return error_set(error, ERROR_TOO_LARGE, "with their holes, the files are longer than %s",
                         size_text(LIMIT_FILES_LENGTH_BYTES).text);
    if (totals->names_bytes > ENTRY_NAMES_BYTES)
        return error_set(error, ERROR_TOO_LARGE, "the paths of the files add up to more than %s",
                         size_text(ENTRY_NAMES_BYTES).text);
    return true;
}

bool entry_totals_add(struct entry_totals *totals, const struct entry *entry, uint64_t size_bytes,
                      uint64_t max_bytes, GError **error)
{
    if (!entry_check(entry, error)) return false;
    entry_totals_count(totals, entry, size_bytes, 1);
    return entry_totals_check(totals, max_bytes, error);
}

/* ---------------------------------------------------------------- the tree */

void entry_tree_init(struct entry_tree *tree, uint64_t max_bytes)
{
    *tree = (struct entry_tree){
        .max_bytes = max_bytes,
        .types = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
    };
}

void entry_tree_clear(struct entry_tree *tree)
{
    g_clear_pointer(&tree->types, g_hash_table_unref);
}

enum entry_type entry_tree_type(const struct entry_tree *tree, const char *path)
{
    return GPOINTER_TO_UINT(g_hash_table_lookup(tree->types, path));
}

static bool has_parent(const struct entry_tree *tree, const char *path)
{
    const char *slash = strrchr(path, '/');
    if (slash == NULL) return true;
    g_autofree char *parent = g_strndup(path, (size_t)(slash - path));
    return entry_tree_type(tree, parent) == ENTRY_DIRECTORY;
}

bool entry_tree_add(struct entry_tree *tree, const struct entry *entry, uint64_t size_bytes,
                    GError **error)
{
    if (!entry_totals_add(&tree->totals, entry, size_bytes, tree->max_bytes, error)) return false;
    const char *wrong = NULL;
    if (entry->type == ENTRY_REMOVED) wrong = "is removed from nothing";
    else if (entry_tree_type(tree, entry->path) != ENTRY_END) wrong = "occurs twice";
    else if (!has_parent(tree, entry->path)) wrong = "is below something that is not a directory";
    else if (entry->type == ENTRY_HARD_LINK && entry_tree_type(tree, entry->target) != ENTRY_FILE)
        wrong = "is a hard link, but not to an earlier regular file";
    if (wrong != NULL)
        return error_set(error, ERROR_INVALID, "'%s' %s", printable(entry->path).text, wrong);
    g_hash_table_insert(tree->types, g_strdup(entry->path), GUINT_TO_POINTER(entry->type));
    return true;
}
