/* fuzz_import.c — any bytes as a file of any format, and as the files that it names: nothing
 * crashes, the YAML says what the JSON says, and a server would accept it. */
#include "cli/import/import.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/json/yaml.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/manifest_reader.h"
#include "lib/model/spec/artifact.h"
#include "tests/fuzz/fuzz.h"
#include <glob.h>
#include <string.h>

#define MAIN "/x/a-b@c.in"

/* An input is the main file, a form feed, and the content of every other file. */
static GString *main_file, *other_file;

static enum file_kind kind_of(const char *path)
{
    if (strcmp(path, "/x") == 0) return FILE_DIRECTORY;
    return strcmp(path, "/x/down") == 0 ? FILE_MISSING : FILE_PRESENT;
}

static GString *read_file(const char *path, GError **error G_GNUC_UNUSED)
{
    bool is_main = strcmp(path, MAIN) == 0 || strcmp(path, "/x/run") == 0;
    const GString *file = is_main ? main_file : other_file;
    return g_string_new_len(file->str, (gssize)file->len);
}

static char **find_files(const char *directory, const char *pattern)
{
    char **paths = g_new0(char *, 2);
    paths[0] = g_build_filename(directory, pattern, NULL);
    return paths;
}

static char *read_link(const char *path G_GNUC_UNUSED)
{
    return NULL;
}

/* Adds the least that the command line would take from an image. */
static void resolve_image(cJSON *child)
{
    cJSON *image = json_member(child, "image");
    if (image == NULL) return;
    g_autofree char *sum = g_strnfill(SHA256_DIGITS, '0');
    cJSON_AddStringToObject(image, "blob", sum);
    cJSON_DeleteItemFromObjectCaseSensitive(image, "args");
    if (json_member(child, "command") == NULL) cJSON_AddStringToObject(child, "command", "true");
}

static void check_results(struct import *import)
{
    const char *yaml = import_yaml(import);
    g_autoptr(cJSON) documents = yaml_parse_source(yaml, strlen(yaml), 0, NULL);
    g_autoptr(cJSON) json = cJSON_Parse(import_json(import));
    g_assert(documents != NULL);
    g_autoptr(GArray) diagnostics = diagnostics_new();
    reader_convert(documents->child, &reader_manifest, diagnostics);
    g_assert(diagnostics->len == 0);
    reader_convert(json, &reader_manifest, diagnostics); /* for the short form of an image */
    g_assert(cJSON_Compare(documents->child, json, true));
    JSON_EACH (child, json_member(json, "children"))
        resolve_image(child);
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(json, &manifest, &fault)) g_error("%s: %s", fault.field, fault.detail);
    manifest_clear(&manifest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct import_machine machine = {.kind = kind_of,
                                                  .read = read_file,
                                                  .find = find_files,
                                                  .link = read_link,
                                                  .directory = "/",
                                                  .host = "host.example",
                                                  .processors = 2};
    if (size == 0) return 0;
    const char *text = (const char *)data, *end = text + size, *feed = memchr(text, '\f', size);
    g_autoptr(GString) first = main_file = g_string_new_len(text, (feed ?: end) - text);
    g_autoptr(GString) second = other_file =
        g_string_new_len(feed ? feed + 1 : end, feed ? end - feed - 1 : 0);
    struct import_options options = {.healthchecks = size % 3 == 0,
                                     .defaults = size % 5 == 0,
                                     .all = size % 7 == 0,
                                     .format = size % 23 == 0 ? (char *)"honcho" : NULL};
    if (*text == '*') options.format = (char *)"cron.d";
    struct import import = {.machine = &machine, .options = &options};
    import_begin(&import);
    if (g_str_has_prefix(second->str, "Id=")) import_running(&import, second->str);
    else import_path(&import, g_str_has_prefix(first->str, "#!") ? "/x" : MAIN);
    import_finish(&import);
    if (import.error == NULL && import.children->len > 0) check_results(&import);
    if (import.error == NULL) g_assert(g_utf8_validate(import_losses_text(&import), -1, NULL));
    import_end(&import);
    return 0;
}

/* The cases of tests/system/import, each with its .env. */
void fuzz_seed(GPtrArray *corpus)
{
    static const char *const more[] = {
        "*/5 1-3 * jan mon a b\\%c%d%\nMAILTO='a'\nCRON_TZ=UTC\n@daily a b &\n@reboot a b\n",
        "[Service]\nExecStart=/a\n\f[Timer]\nUnit=a-b@.service\nOnUnitActiveSec=1h\n"
        "OnCalendar=Mon..Fri,Sun *-1/2-* 1..5/2,7:0:0 UTC\nOnCalendar=daily\nPersistent=1\n",
        "#!/bin/sh\nexec chpst -u a -e ./env a\n\f15\n",
        "[Service]\nExecStart=@/a b 'c d'\n\fId=a.service\nFragmentPath=" MAIN "\n"
        "DropInPaths=\"/a b\" /c\nEnvironment=\"A=\\$b %\"\nEnvironmentFiles=/e "
        "(ignore_errors=yes)\n"
        "ExecStart={ path=/a ; argv[]=b c d ; ignore_errors=no }\nRestartUSec=1min 2s\n"};
    for (size_t i = 0; i < G_N_ELEMENTS(more); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(more[i], strlen(more[i])));
    g_autofree char *pattern =
        g_strconcat(g_getenv("srcdir") ?: ".", "/tests/system/import/cases/*/", NULL);
    glob_t cases;
    if (glob(pattern, 0, NULL, &cases) != 0) g_error("nothing matches %s", pattern);
    for (char **folder = cases.gl_pathv; *folder != NULL; folder++) {
        g_autofree char *input_path = g_strconcat(*folder, "input", NULL), *input = NULL;
        g_autofree char *env_path = g_strconcat(*folder, ".env", NULL), *env = NULL;
        if (!g_file_get_contents(input_path, &input, NULL, NULL)) continue;
        g_file_get_contents(env_path, &env, NULL, NULL);
        char *seed = g_strconcat(input, "\f", env, NULL);
        g_ptr_array_add(corpus, g_bytes_new_take(seed, strlen(seed)));
    }
    globfree(&cases);
}
