/* A container image: its documents, its settings, and the entries of its layers. */
#include "agent/helpers/unpack/decide/image_index.h"
#include "agent/helpers/unpack/decide/image_tree.h"
#include "cli/image/image_defaults.h"
#include "lib/base/error.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

/* The input is a configuration, a manifest, an index or a manifest.json, and then an entry on each
 * line. In a document, @0 to @2 stand for the digests of earlier ones. */
#define DOCUMENTS 4

struct layout {
    char *texts[DOCUMENTS], *sums[DOCUMENTS];
};

static GBytes *read_document(const char *path, void *data, GError **error)
{
    const struct layout *layout = data;
    for (size_t i = 0; i < DOCUMENTS; i++) {
        const char *text = layout->texts[i];
        const char *name = i < DOCUMENTS - 1 ? layout->sums[i]
                           : *text == '['    ? "manifest.json"
                                             : "index.json";
        if (g_str_has_suffix(path, name)) return g_bytes_new(text, strlen(text));
    }
    error_set(error, ERROR_NOT_FOUND, "it is missing");
    return NULL;
}

static void select_image(char **lines)
{
    struct layout layout;
    for (size_t i = 0; i < DOCUMENTS; i++) {
        GString *text = g_string_new(lines[i]);
        for (size_t j = 0; j < i; j++)
            g_string_replace(text, (char[]){'@', (char)('0' + j), '\0'}, layout.sums[j], 0);
        layout.sums[i] = g_compute_checksum_for_string(G_CHECKSUM_SHA256, text->str, -1);
        layout.texts[i] = g_string_free(text, false);
    }
    g_auto(GStrv) architectures = g_strsplit("amd64 *", " ", -1);
    struct image_query query = {strlen(lines[0]) % 2 ? "" : "v1", architectures, read_document,
                                &layout};
    g_autoptr(GError) error = NULL;
    g_autoptr(cJSON) image = image_index_select(&query, &error);
    g_assert((image == NULL) == (error != NULL));
    JSON_EACH (layer, json_member(image, "layers"))
        g_assert(json_string(layer, "path") != NULL && strlen(json_string(layer, "diff_id")) == 71);
    g_autoptr(cJSON) child = cJSON_Parse("{\"image\": {}, \"expose\": true}");
    g_autoptr(GPtrArray) warnings = g_ptr_array_new_with_free_func(g_free);
    image_defaults_apply(child, json_member(image, "config"), warnings, NULL);
    for (size_t i = 0; i < DOCUMENTS; i++) {
        g_free(layout.texts[i]);
        g_free(layout.sums[i]);
    }
}

/* A line is a letter for the type, a path, and a target after a space. Any other ends the layer. */
static bool add_line(struct image_tree *tree, char *line)
{
    static const char letters[] = "fdshp";
    const char *letter = *line != '\0' ? strchr(letters, *line) : NULL;
    if (letter == NULL) return image_tree_end_layer(tree, NULL);
    struct entry entry = {.type = (enum entry_type)(ENTRY_FILE + (letter - letters)),
                          .mode = *line == 's' ? 0777 : 0755,
                          .target = line + 1};
    entry.path = strsep(&entry.target, " ");
    return image_tree_add(tree, &entry, 0, NULL);
}

/* Each path is new and its parent is a directory, so unpacking never follows a link. */
static bool check_entry(const struct entry *entry, G_GNUC_UNUSED uint64_t position, void *types,
                        G_GNUC_UNUSED GError **error)
{
    g_assert(entry_check(entry, NULL));
    g_autofree char *parent = g_path_get_dirname(entry->path);
    g_assert(strcmp(parent, ".") == 0 ||
             GPOINTER_TO_INT(g_hash_table_lookup(types, parent)) == ENTRY_DIRECTORY);
    if (entry->type == ENTRY_HARD_LINK) {
        int type = GPOINTER_TO_INT(g_hash_table_lookup(types, entry->target));
        g_assert(type == ENTRY_FILE || type == ENTRY_SYMBOLIC_LINK);
    }
    bool is_new = g_hash_table_insert(types, g_strdup(entry->path), GINT_TO_POINTER(entry->type));
    g_assert(is_new);
    return true;
}

static void flatten(char **lines)
{
    struct image_tree *tree = image_tree_new();
    while (*lines != NULL && add_line(tree, *lines))
        lines++;
    g_autoptr(GHashTable) types = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    if (*lines == NULL && image_tree_end_layer(tree, NULL) &&
        image_tree_supply_directory(tree, "/lib/work", NULL))
        image_tree_walk(tree, check_entry, types, NULL);
    image_tree_free(tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup((const char *)data, size);
    g_auto(GStrv) lines = g_strsplit(text ?: "", "\n", -1);
    if (g_strv_length(lines) < DOCUMENTS) return 0;
    select_image(lines);
    flatten(lines + DOCUMENTS);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const listings[] = {
        "{'manifests':[{'digest':'sha256:@2','annotations':{'io.containerd.image.name':'a:v1'}}]}",
        "[{'Config':'@0','RepoTags':['a:v1'],'Layers':['1/layer.tar']}]"};
    for (size_t i = 0; i < G_N_ELEMENTS(listings); i++) {
        char *text = g_strconcat(
            "{'os':'linux','architecture':'amd64','rootfs':{'diff_ids':['sha256:"
            "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef']},'config':{"
            "'Cmd':['a'],'Env':['PORT=1'],'Volumes':{'/v':{}},'ExposedPorts':{'80/tcp':{}},"
            "'StopSignal':'RTMAX-1','WorkingDir':'w'}}\n"
            "{'config':{'digest':'sha256:@0'},'layers':[{'digest':'sha256:@0'}]}\n"
            "{'manifests':[{'digest':'sha256:@1','platform':{'os':'linux'}}]}\n",
            listings[i],
            "\ndusr/lib\nfusr/lib/a\nslib usr/lib\nhb lib/a\nsup ../..\nsc /lib\nhe c\npdev\n\n"
            "flib/.wh.a\nfup/c/x\nfusr/.wh..wh..opq\n\ndlib\nflib/.wh..wh..opq\nf.wh.b\nhusr e",
            NULL);
        g_strdelimit(text, "'", '"');
        g_ptr_array_add(corpus, g_bytes_new_take(text, strlen(text)));
    }
}
