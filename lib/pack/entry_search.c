#include "lib/pack/entry_search.h"
#include "lib/base/error.h"
#include <string.h>

void entry_search_clear(struct entry_search *search)
{
    entry_clear(&search->entry);
    g_clear_pointer(&search->runs, g_array_unref);
}

/* ---------------------------------------------------------------- one pass */

static bool begin_pass(struct entry_search *search, GError **error)
{
    if (search->runs == NULL) search->runs = g_array_new(false, false, sizeof(struct run));
    else if (!search->rewind(search->source.data, error)) return false;
    search->source.start = search->source.end = 0;
    search->unread_bytes = 0;
    return entry_stream_read_start(&search->source, error);
}

static bool next_entry(struct entry_search *search, struct entry *entry, GError **error)
{
    uint8_t skipped[BYTE_STREAM_BUFFER_BYTES];
    while (search->unread_bytes > 0) {
        size_t size = (size_t)MIN(sizeof skipped, search->unread_bytes);
        if (!byte_source_read(&search->source, skipped, size, error)) return false;
        search->unread_bytes -= size;
    }
    if (!entry_read(&search->source, entry, error)) return false;
    if (entry->type == ENTRY_END) return byte_source_expect_end(&search->source, error);
    if (!runs_read(&search->source, entry, search->runs, error)) return false;
    search->unread_bytes = runs_content_bytes(search->runs);
    return true;
}

/* ---------------------------------------------------------------- one path */

static bool pass_to(struct entry_search *search, const char *path, GError **error)
{
    if (!begin_pass(search, error)) return false;
    do {
        if (!next_entry(search, &search->entry, error)) return false;
    } while (search->entry.type != ENTRY_END && !g_str_equal(search->entry.path, path));
    return true;
}

bool entry_search_find(struct entry_search *search, const char *path, GError **error)
{
    search->run = 0;
    search->offset = 0;
    if (!pass_to(search, path, error)) return false;
    if (search->entry.type != ENTRY_HARD_LINK) return true;
    g_autofree char *target = g_steal_pointer(&search->entry.target);
    if (!pass_to(search, target, error)) return false;
    if (search->entry.type == ENTRY_FILE) return true;
    return error_set(error, ERROR_INVALID, "'%s' is a hard link, but not to a regular file",
                     printable(path).text);
}

ssize_t entry_search_read(struct entry_search *search, void *bytes, size_t size, GError **error)
{
    if (search->run == search->runs->len) return 0;
    const struct run *run = &g_array_index(search->runs, struct run, search->run);
    size = (size_t)MIN(size, run->offset + run->size - search->offset);
    if (run->kind != RUN_NEW) memset(bytes, 0, size);
    else if (!byte_source_read(&search->source, bytes, size, error)) return -1;
    search->offset += size;
    if (search->offset == run->offset + run->size) search->run++;
    return (ssize_t)size;
}

/* ---------------------------------------------------------------- one directory */

static void entry_free(void *entry)
{
    entry_clear(entry);
    g_free(entry);
}

static int compare_names(const void *first, const void *second, void *)
{
    return strcmp(first, second);
}

/* The last component of `path`, if the others are `directory`; or NULL. */
static const char *name_in(const char *directory, const char *path)
{
    const char *slash = strrchr(path, '/');
    if (slash == NULL) return *directory == '\0' ? path : NULL;
    size_t size = (size_t)(slash - path);
    return strncmp(path, directory, size) == 0 && directory[size] == '\0' ? slash + 1 : NULL;
}

static void keep_among_first(GTree *page, const char *name, const struct entry *entry,
                             size_t count_max)
{
    struct entry copy = entry_copy(entry);
    g_tree_insert(page, g_strdup(name), g_memdup2(&copy, sizeof copy));
    if ((size_t)g_tree_nnodes(page) > count_max)
        g_tree_remove(page, g_tree_node_key(g_tree_node_last(page)));
}

/* A hard link comes after its file, so this takes a second pass. */
static bool resolve_hard_links(struct entry_search *search, GTree *page, GError **error)
{
    g_autoptr(GHashTable) links = /* a file's path → its links in the page */
        g_hash_table_new_full(g_str_hash, g_str_equal, NULL, (GDestroyNotify)g_ptr_array_unref);
    for (GTreeNode *node = g_tree_node_first(page); node != NULL; node = g_tree_node_next(node)) {
        struct entry *link = g_tree_node_value(node);
        if (link->type != ENTRY_HARD_LINK) continue;
        if (!g_hash_table_contains(links, link->target))
            g_hash_table_insert(links, link->target, g_ptr_array_new());
        g_ptr_array_add(g_hash_table_lookup(links, link->target), link);
    }
    if (g_hash_table_size(links) > 0 && !begin_pass(search, error)) return false;
    [[gnu::cleanup(entry_clear)]] struct entry file = {0};
    while (g_hash_table_size(links) > 0) {
        if (!next_entry(search, &file, error)) return false;
        if (file.type == ENTRY_END)
            return error_set(error, ERROR_INVALID, "a hard link has no file");
        const GPtrArray *found = g_hash_table_lookup(links, file.path);
        for (guint i = 0; found != NULL && i < found->len; i++) {
            struct entry *link = found->pdata[i];
            link->mode = file.mode;
            link->mtime_ns = file.mtime_ns;
            link->size = file.size;
        }
        g_hash_table_remove(links, file.path);
    }
    return true;
}

GTree *entry_search_list(struct entry_search *search, const char *directory, const char *after,
                         size_t count_max, GError **error)
{
    g_autoptr(GTree) page = g_tree_new_full(compare_names, NULL, g_free, entry_free);
    [[gnu::cleanup(entry_clear)]] struct entry entry = {0};
    entry_clear(&search->entry);
    if (*directory == '\0') search->entry.type = ENTRY_DIRECTORY;
    if (!begin_pass(search, error)) return NULL;
    for (;;) {
        if (!next_entry(search, &entry, error)) return NULL;
        if (entry.type == ENTRY_END) break;
        const char *name = name_in(directory, entry.path);
        if (name != NULL && (after == NULL || strcmp(name, after) > 0))
            keep_among_first(page, name, &entry, count_max);
        if (!g_str_equal(entry.path, directory)) continue;
        entry_clear(&search->entry);
        search->entry = entry_copy(&entry);
        if (entry.type == ENTRY_DIRECTORY) continue;
        const char *slash = strrchr(directory, '/');
        keep_among_first(page, slash != NULL ? slash + 1 : directory, &entry, count_max);
        break;
    }
    return resolve_hard_links(search, page, error) ? g_steal_pointer(&page) : NULL;
}
