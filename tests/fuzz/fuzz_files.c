/* fuzz_files.c — any bytes as a decompressed difference of saved files, as a record of an
 * index, and as the document of an archive. What is accepted stays inside the directory. */
#include "agent/saves/file_index_internal.h"
#include "lib/base/each.h"
#include "lib/model/json/json.h"
#include "lib/model/state_document.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/entry_search.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

static void expect_inside(const char *path)
{
    g_autofree char *enclosed = g_strconcat("/", path, "/", NULL);
    g_assert(strstr(enclosed, "//") == NULL && strstr(enclosed, "/../") == NULL);
}

static bool read_file(struct byte_source *source, struct entry_tree *tree,
                      const struct entry *entry, GError **error)
{
    g_autoptr(GArray) runs = g_array_new(false, false, sizeof(struct run));
    if (!runs_read(source, entry, runs, NULL)) return false;
    if (entry->type != ENTRY_REMOVED &&
        !entry_tree_add(tree, entry, runs_content_bytes(runs), error))
        return false;
    g_assert(tree->totals.size_bytes <= tree->max_bytes);
    if (entry->type == ENTRY_HARD_LINK) expect_inside(entry->target);
    uint64_t end = 0;
    EACH_ELEMENT (const struct run, run, runs) {
        g_assert(run->offset == end && end % ENTRY_BLOCK_BYTES == 0 && run->size > 0);
        end += run->size;
        uint8_t block[ENTRY_BLOCK_BYTES];
        for (uint64_t done = 0; run->kind == RUN_NEW && done < run->size; done += sizeof block)
            if (!byte_source_read(source, block, (size_t)MIN(sizeof block, run->size - done), NULL))
                return false;
    }
    g_assert(end == entry->size);
    return true;
}

static void read_stream(const uint8_t *data, size_t size)
{
    struct byte_range range = {data, size};
    struct byte_source source = {.read = byte_range_read, .data = &range};
    if (!entry_stream_read_start(&source, NULL)) return;
    struct entry_tree tree;
    struct entry entry = {0};
    g_autoptr(GError) error = NULL;
    entry_tree_init(&tree, 1 << 20);
    while (entry_read(&source, &entry, &error) && entry.type != ENTRY_END) {
        expect_inside(entry.path);
        if (!read_file(&source, &tree, &entry, &error)) break;
    }
    g_assert(error == NULL || g_utf8_validate(error->message, -1, NULL));
    entry_clear(&entry);
    entry_tree_clear(&tree);
}

struct rewindable {
    struct byte_range rest; /* first, for byte_range_read */
    struct byte_range whole;
};

static bool rewind_range(void *data, GError **)
{
    struct rewindable *range = data;
    range->rest = range->whole;
    return true;
}

static void search_stream(const uint8_t *data, size_t size, const char *path)
{
    struct rewindable range = {{data, size}, {data, size}};
    struct entry_search search = {.source = {.read = byte_range_read, .data = &range},
                                  .rewind = rewind_range};
    g_autoptr(GTree) page = entry_search_list(&search, path, NULL, 2, NULL);
    g_assert(page == NULL || g_tree_nnodes(page) <= 2);
    if (entry_search_find(&search, path, NULL) && search.entry.type == ENTRY_FILE) {
        uint8_t block[ENTRY_BLOCK_BYTES];
        uint64_t total = 0;
        ssize_t count = 1;
        while (count > 0 && total < 1 << 20) { /* holes can be terabytes long */
            count = entry_search_read(&search, block, sizeof block, NULL);
            total += (uint64_t)MAX(count, 0);
        }
        g_assert(count == 0 ? total == search.entry.size : total <= search.entry.size);
    }
    entry_search_clear(&search);
}

static void read_index(const uint8_t *data, size_t size)
{
    struct file_index *index = file_index_new();
    /* The second time, the record changes the entries of the first. */
    if (file_index_decode(index, data, size, NULL))
        g_assert(file_index_decode(index, data, size, NULL));
    g_assert(file_index_count(index) == (uint64_t)g_tree_nnodes(index->files));
    file_index_free(index);
}

/* What is accepted survives a download and another upload. */
static void read_document(const uint8_t *data, size_t size)
{
    g_autofree char *text = NULL, *second_text = NULL;
    uint64_t alarm_at_ms, second_alarm_at_ms;
    struct fault fault;
    if (!state_document_parse((const char *)data, size, &text, &alarm_at_ms, &fault)) return;
    g_assert(text == NULL || json_check(text, strlen(text), NULL));
    g_autofree char *again = state_document_format(text, alarm_at_ms);
    g_assert(state_document_parse(again, strlen(again), &second_text, &second_alarm_at_ms, &fault));
    g_assert(g_strcmp0(text, second_text) == 0 && alarm_at_ms == second_alarm_at_ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const paths[] = {"", "d", "d/..f", "h"}; /* of the seed */
    read_stream(data, size);
    for (size_t i = 0; i < G_N_ELEMENTS(paths); i++)
        search_stream(data, size, paths[i]);
    read_index(data, size);
    read_document(data, size);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const struct entry entries[] = {
        {.type = ENTRY_DIRECTORY, .path = "d", .mode = 0755},
        {.type = ENTRY_FILE, .path = "d/..f", .size = 2 * ENTRY_BLOCK_BYTES + 3},
        {.type = ENTRY_HARD_LINK, .path = "h", .target = "d/..f"},
        {.type = ENTRY_SYMBOLIC_LINK, .path = "l", .target = "/etc"},
        {.type = ENTRY_FIFO, .path = "p"},
        {.type = ENTRY_REMOVED, .path = "r"},
    };
    static const char *const documents[] = {
        "{}", "{\"state\": null, \"alarm_at\": null}", "[{\"state\": 1}, {\"state\": 2}]",
        ("{\"state\": {\"state\": [1e999, \"\\u0000 \\\"\"]},\n "
         "\"alarm_at\": \"9999-12-31T23:59:59.999Z\"}")};
    for (size_t i = 0; i < G_N_ELEMENTS(documents); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(documents[i], strlen(documents[i])));
    GByteArray *stream = g_byte_array_new();
    struct byte_sink sink = {.write = byte_array_write, .data = stream};
    struct file_index *index = file_index_new();
    g_autoptr(GPtrArray) changes = g_ptr_array_new();
    index->seed = 1;
    index->unstored = g_byte_array_new();
    entry_stream_write_start(&sink);
    EACH_IN (const struct entry, entry, entries, G_N_ELEMENTS(entries)) {
        struct indexed_file *file = indexed_file_new(entry);
        g_ptr_array_add(changes, file);
        entry_write(&sink, entry);
        if (entry->type != ENTRY_FILE) continue;
        GArray *runs = file->runs;
        g_array_append_vals(file->blocks, &(struct block){2, 77}, 1);
        runs_extend(runs, RUN_OLD, ENTRY_BLOCK_BYTES);
        runs_extend(runs, RUN_HOLE, 2 * ENTRY_BLOCK_BYTES);
        runs_extend(runs, RUN_NEW, entry->size);
        runs_write(&sink, runs);
        byte_sink_write(&sink, "new", 3);
    }
    entry_write(&sink, &(struct entry){.type = ENTRY_END});
    byte_sink_flush(&sink, NULL);
    g_ptr_array_add(corpus, g_byte_array_free_to_bytes(stream));
    file_index_commit(index, changes, false, 1);
    const guint frame_bytes = 16;
    g_ptr_array_add(corpus, g_bytes_new(index->unstored->data + frame_bytes,
                                        index->unstored->len - frame_bytes));
    file_index_free(index);
}
