/* The rules by which layers add up, and the limits of that. */
#include "agent/helpers/unpack/decide/image_tree.h"
#include "lib/model/limits.h"
#include "tests/unit/agent/suites.h"
#include <string.h>

/* A word is "directory/", "link->target", "link=>target" for a hard link, "device!", or
 * "file:CONTENT" with a number as the content, which may be omitted. */
static bool add_word(struct image_tree *tree, const char *word, GError **error)
{
    g_autofree char *path = g_strdup(word);
    char *mark = strpbrk(path, ":!") ?: strstr(path, "->") ?: strstr(path, "=>");
    struct entry entry = {.type = ENTRY_FILE, .path = path};
    uint64_t position = 0;
    if (mark == NULL) {
        if (g_str_has_suffix(path, "/")) entry.type = ENTRY_DIRECTORY;
    } else if (*mark == ':') {
        position = g_ascii_strtoull(mark + 1, NULL, 10);
    } else if (*mark == '!') {
        entry.type = ENTRY_FIFO;
    } else {
        entry.type = *mark == '-' ? ENTRY_SYMBOLIC_LINK : ENTRY_HARD_LINK;
        entry.target = mark + 2;
    }
    if (mark != NULL) *mark = '\0';
    return image_tree_add(tree, &entry, position, error);
}

static bool describe(const struct entry *entry, uint64_t position, void *text,
                     G_GNUC_UNUSED GError **error)
{
    g_string_append_printf(text, " %s", entry->path);
    if (entry->type == ENTRY_DIRECTORY) g_string_append_c(text, '/');
    if (entry->type == ENTRY_SYMBOLIC_LINK) g_string_append_printf(text, "->%s", entry->target);
    if (entry->type == ENTRY_HARD_LINK) g_string_append_printf(text, "=>%s", entry->target);
    if (entry->type == ENTRY_FILE && position != 0)
        g_string_append_printf(text, ":%u", (unsigned)position);
    return true;
}

/* "|" separates the layers. Returns the resulting words or the error, for g_free. */
static char *flatten(const char *layers)
{
    struct image_tree *tree = image_tree_new();
    g_autoptr(GError) error = NULL;
    g_autofree char *words = g_strconcat(layers, " |", NULL);
    char *rest = words;
    for (char *word; error == NULL && (word = strsep(&rest, " ")) != NULL;)
        if (strcmp(word, "|") == 0) image_tree_end_layer(tree, &error);
        else add_word(tree, word, &error);
    GString *text = g_string_new(NULL);
    if (error == NULL) image_tree_walk(tree, describe, text, &error);
    if (error != NULL) g_string_assign(text, error->message);
    image_tree_free(tree);
    return g_strchug(g_string_free(text, false));
}

static const char *const cases[][2] = {
    {"b a/y a/x", "a/ a/x a/y b"},
    {"a:1 | ./a:2 | /a:3 | ./ x/../a:4", "a:4"},
    {"a/b/c d | .wh.a", "d"},
    {"a:1 | a:2 .wh.a", "a:2"},
    {"a/old | a/new a/.wh..wh..opq", "a/ a/new"},
    {"a b | c .wh..wh..opq", "c"},
    {"a/b | a/.wh.. a/.wh... a/.wh. x/.wh.y .wh..wh.plnk/1", "a/ a/b"},
    {"a/old | a/", "a/ a/old"},
    {"a/old | a:1", "a:1"},
    {"usr/lib/x lib->usr/lib | lib/ lib/y", "lib/ lib/y usr/ usr/lib/ usr/lib/x"},
    {"usr/lib/x lib->usr/lib | lib/ lib/.wh..wh..opq", "lib/ usr/ usr/lib/ usr/lib/x"},
    {"usr/lib/x lib->usr/lib | lib/y lib/.wh.x", "lib->usr/lib usr/ usr/lib/ usr/lib/y"},
    {"a/l->/b | a/l/x", "a/ a/l->/b b/ b/x"},
    {"l->../../.. | l/x", "l->../../.. x"},
    {"z:1 a=>z", "a:1 z=>a"},
    {"a:1 b=>a c=>./a | a:2", "a:2 b:1 c=>b"},
    {"a:1 b=>a | .wh.a", "b:1"},
    {"d/a:1 | d=>d/a", "d:1"},
    {"a:1 | a! b=>a c", "c"},
    {"../a", "'../a' is outside the image"},
    {"a=>../b", "'../b' is outside the image"},
    {".", "the root is not a directory"},
    {"a->", "the target of 'a' must have 1 to 4095 bytes"},
    {"a=>b", "'a': the hard link's target 'b' is missing"},
    {"b/ a=>b", "'a': the hard link's target 'b' is a directory"},
    {"a a/b", "'a/b': it is below a file or a loop of symbolic links"},
    {"a->b b->a a/c", "'a/c': it is below a file or a loop of symbolic links"},
};

START_TEST(layers_add_up)
{
    g_autofree char *result = flatten(cases[_i][0]);
    ck_assert_str_eq(result, cases[_i][1]);
}

/* `format` gets each number below `count`. */
static void expect_refusal(const char *first, const char *format, int count, const char *reason)
{
    g_autoptr(GString) layers = g_string_new(first);
    for (int i = 0; i < count; i++) {
        g_string_append_printf(layers, " %s%d", format, i);
        if (*format == '=') g_string_append(layers, "=>a");
    }
    g_autofree char *result = flatten(layers->str);
    ck_assert_msg(strstr(result, reason) != NULL, "%.300s", result);
}

START_TEST(a_file_has_no_more_names_than_a_file_system_allows)
{
    expect_refusal("a", "=", 65000, "more than 65000 names");
}

START_TEST(a_tree_has_no_more_entries_than_a_node_accepts)
{
    expect_refusal("a", "", LIMIT_UNPACK_ENTRIES, "more than 500000 files");
}

START_TEST(long_chains_of_links_take_bounded_time)
{
    g_autofree char *slashes = g_strnfill(4000, '/');
    g_autoptr(GString) links = g_string_new("l39->/");
    for (int i = 0; i < 39; i++)
        g_string_append_printf(links, " l%d->%sl%d", i, slashes, i + 1);
    expect_refusal(links->str, "l0/", 10000, "too many paths lead through symbolic links");
}

Suite *suite_image_tree(void)
{
    Suite *suite = suite_create("image_tree");
    TCase *tests = tcase_create("image_tree");
    tcase_set_timeout(tests, 180);
    tcase_add_loop_test(tests, layers_add_up, 0, G_N_ELEMENTS(cases));
    tcase_add_test(tests, a_file_has_no_more_names_than_a_file_system_allows);
    tcase_add_test(tests, a_tree_has_no_more_entries_than_a_node_accepts);
    tcase_add_test(tests, long_chains_of_links_take_bounded_time);
    suite_add_tcase(suite, tests);
    return suite;
}
