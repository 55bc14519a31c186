/* Manifests from files and folders. */
#include "cli/manifest/manifest_file.h"
#include "cli/manifest/manifest_search.h"
#include "lib/base/files/folder.h"
#include "lib/model/manifest/documents.h"
#include "tests/unit/cli/suites.h"
#include <glib/gstdio.h>
#include <string.h>

static char *folder;

static void make_folder(void)
{
    folder = g_dir_make_tmp("brood-test-XXXXXX", NULL);
    ck_assert_ptr_nonnull(folder);
}

static void remove_folder(void)
{
    ck_assert(folder_remove(folder, NULL));
    g_free(folder);
}

static void write_file(const char *name, const char *text)
{
    g_autofree char *path = g_build_filename(folder, name, NULL);
    ck_assert(g_file_set_contents(path, text, -1, NULL));
}

static void expect_manifests(const char *name, const char *json)
{
    g_autofree char *path = name == NULL ? g_strdup(folder) : g_build_filename(folder, name, NULL);
    g_autoptr(GError) error = NULL;
    g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(g_free);
    cJSON *manifests = cJSON_CreateArray();
    g_autoptr(GPtrArray) ignored = g_ptr_array_new_with_free_func(g_free);
    struct manifest_sources sources = {.paths = (char *[]){path, NULL}};
    g_autoptr(GPtrArray) paths = manifest_search(&sources, ignored, &error);
    bool good = paths != NULL;
    for (guint i = 0; good && i < paths->len; i++)
        good = manifests_read(manifests, files, paths->pdata[i], &error);
    good = good && manifests_join(manifests, &error);
    char *text = good ? cJSON_PrintUnformatted(manifests) : g_strdup(error->message);
    if (good) ck_assert_str_eq(text, json);
    else ck_assert_msg(strstr(text, json) != NULL, "%s", text);
    g_free(text);
    cJSON_Delete(manifests);
}

START_TEST(a_file_may_contain_a_child_a_list_or_a_manifest)
{
    write_file("one.json", "{\"name\":\"a\",\"command\":[\"x\"]}");
    expect_manifests("one.json", "[{\"children\":[{\"name\":\"a\",\"command\":[\"x\"]}]}]");
    write_file("list.yaml", "- name: a\n- name: b\n");
    expect_manifests("list.yaml", "[{\"children\":[{\"name\":\"a\"},{\"name\":\"b\"}]}]");
    write_file("whole.yml", "application: shop\nchildren:\n  - name: a\n");
    expect_manifests("whole.yml", "[{\"application\":\"shop\",\"children\":[{\"name\":\"a\"}]}]");
}
END_TEST

START_TEST(a_folder_is_read_in_the_order_of_its_names)
{
    write_file("b.yaml", "name: b\n---\nname: c\n");
    write_file("a.json", "[{\"name\":\"a\"}]");
    write_file("d.json", "{\"children\":[{\"name\":\"d\"}]}");
    write_file("e.json", "{\"application\":\"shop\",\"children\":[]}");
    write_file("notes.txt", "not a manifest");
    write_file(".hidden.json", "nor this");
    expect_manifests(NULL, "[{\"children\":[{\"name\":\"a\"},{\"name\":\"b\"},{\"name\":\"c\"},"
                           "{\"name\":\"d\"}]},{\"application\":\"shop\",\"children\":[]}]");
}
END_TEST

START_TEST(a_child_joins_the_manifest_of_its_supervisor)
{
    write_file("a.json", "[{\"name\":\"a\",\"application\":\"shop\"}]");
    write_file("b.json", "{\"application\":\"shop\",\"children\":[{\"name\":\"b\"}]}");
    expect_manifests(NULL, "[{\"application\":\"shop\",\"children\":[{\"name\":\"b\"},"
                           "{\"name\":\"a\",\"application\":\"shop\"}]}]");
    write_file("c.json", "{\"name\":\"c\",\"application\":\"other\"}");
    expect_manifests(NULL, "[{\"children\":[{\"name\":\"c\",\"application\":\"other\"}]},"
                           "{\"application\":\"shop\",\"children\":[{\"name\":\"b\"},"
                           "{\"name\":\"a\",\"application\":\"shop\"}]}]");
}
END_TEST

START_TEST(an_update_policy_stays_with_the_entries_of_its_manifest)
{
    const char *with = "{\"application\":\"shop\",\"update\":{\"canary\":1},\"children\":[]}";
    const char *without = "{\"application\":\"shop\",\"children\":[{\"name\":\"db\"}]}";
    const char *first = _i == 0 ? with : without, *second = _i == 0 ? without : with;
    write_file("a.json", first);
    write_file("b.json", second);
    g_autofree char *both = g_strdup_printf("[%s,%s]", first, second);
    expect_manifests(NULL, both);
}
END_TEST

START_TEST(manifests_of_the_same_supervisor_are_merged)
{
    write_file("a.json",
               "{\"application\":\"shop\",\"max_children\":2,\"children\":[{\"name\":\"a\"}]}");
    write_file("b.json", "{\"application\":\"other\",\"prune\":true,\"children\":[]}");
    write_file("c.json",
               "{\"application\":\"shop\",\"prune\":true,\"children\":[{\"name\":\"c\"}]}");
    expect_manifests(NULL,
                     "[{\"application\":\"shop\",\"max_children\":2,\"children\":[{\"name\":\"a\"},"
                     "{\"name\":\"c\"}],\"prune\":true},"
                     "{\"application\":\"other\",\"prune\":true,\"children\":[]}]");
    write_file("d.json", "{\"application\":\"shop\",\"max_children\":3,\"children\":[]}");
    expect_manifests(
        NULL, "two manifests of application 'shop' have different values for 'max_children'");
}
END_TEST

START_TEST(unreadable_manifests_are_refused_with_their_file)
{
    expect_manifests(NULL, "contains no .json");
    write_file("a.json", "{\"name\": }");
    expect_manifests("a.json", "a.json: ");
    write_file("b.yaml", "name: a\nname: b\n");
    expect_manifests("b.yaml", "b.yaml: line 2: duplicate key");
    write_file("c.json", "[1]");
    expect_manifests("c.json", "every list item must be an object");
    write_file("d.json", "\"text\"");
    expect_manifests("d.json", "must be an object or a list");
    expect_manifests("missing.json", "missing.json");
}
END_TEST

START_TEST(a_file_that_holds_nothing_is_refused_in_every_format)
{
    static const char *const nothing[][2] = {
        {"a.yaml", ""},           {"b.yaml", "# nothing yet\n"},
        {"c.yaml", "---\n---\n"}, {"d.yaml", "[]\n"},
        {"e.json", "[]"},         {"f.json", "{\"children\": []}"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(nothing); i++) {
        write_file(nothing[i][0], nothing[i][1]);
        expect_manifests(nothing[i][0], "contains no manifest or child");
    }
    write_file("g.json", "");
    expect_manifests("g.json", "g.json: ");
}
END_TEST

Suite *manifest_file_suite(void)
{
    Suite *suite = suite_create("manifest_file");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, make_folder, remove_folder);
    tcase_add_test(all, a_file_may_contain_a_child_a_list_or_a_manifest);
    tcase_add_test(all, a_folder_is_read_in_the_order_of_its_names);
    tcase_add_test(all, a_child_joins_the_manifest_of_its_supervisor);
    tcase_add_loop_test(all, an_update_policy_stays_with_the_entries_of_its_manifest, 0, 2);
    tcase_add_test(all, manifests_of_the_same_supervisor_are_merged);
    tcase_add_test(all, unreadable_manifests_are_refused_with_their_file);
    tcase_add_test(all, a_file_that_holds_nothing_is_refused_in_every_format);
    suite_add_tcase(suite, all);
    return suite;
}
