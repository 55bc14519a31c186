#include "cli/manifest/manifest_images.h"
#include "cli/command.h"
#include "cli/image/image_defaults.h"
#include "cli/image/image_source.h"
#include "cli/manifest/manifest_file.h"
#include "cli/output/table.h"
#include "cli/pages.h"
#include "lib/base/each.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/constraint.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/utsname.h>

static bool is_set(const cJSON *object, const char *key)
{
    const cJSON *value = json_member(object, key);
    return value != NULL && !cJSON_IsNull(value);
}

static bool is_unresolved(const cJSON *image)
{
    return cJSON_IsObject(image) && !is_set(image, "blob");
}

/* ---------------------------------------------------------------- without the images */

static bool is_word_list(const cJSON *list)
{
    JSON_EACH (word, list)
        if (json_source_text(word) == NULL) return false;
    return cJSON_IsArray(list);
}

static bool check_child(const cJSON *child, const struct json_path *at, struct fault *fault)
{
    const cJSON *image = json_member(child, "image"), *args = json_member(image, "args");
    if (!is_unresolved(image)) return true;
    struct json_path inside = json_path_key(at, "image");
    const char *reference = json_string_or_empty(image, "reference");
    if (*reference == '\0')
        return json_path_refuse_key(&inside, "reference", fault,
                                    "'image' requires a name in a registry, or a path");
    if (g_regex_match_simple("^(\\w+://)?(?!oci:|dir:|\\w+-archive:)[^./][^/@]*:[^/]*@[^/]+/",
                             reference, G_REGEX_RAW, 0))
        return json_path_refuse_key(&inside, "reference", fault,
                                    "a reference must not contain a password; use 'skopeo login'");
    if (is_set(image, "digest"))
        return json_path_refuse_key(&inside, "digest", fault,
                                    "to require a digest, write it in the reference: NAME@DIGEST");
    if (is_set(image, "args") && !is_word_list(args))
        return json_path_refuse_key(&inside, "args", fault, "'args' must be a list of strings");
    if (is_set(image, "args") && is_set(child, "command"))
        return json_path_refuse_key(&inside, "args", fault,
                                    "'image.args' and 'command' cannot be used together");
    const cJSON *command = json_member(child, "command");
    const char *first = cJSON_GetStringValue(cJSON_GetArrayItem(command, 0) ?: command);
    if (first != NULL && *first == '-')
        return json_path_refuse_key(at, "command", fault,
                                    "'command' also replaces the image's entry point; to pass it "
                                    "arguments, write 'image: {reference: ..., args: [...]}'");
    return true;
}

void manifest_check_images(const cJSON *manifest, GArray *diagnostics)
{
    struct json_path children = json_path_start("/children");
    size_t position = 0;
    JSON_EACH (child, json_member(manifest, "children")) {
        struct json_path at = json_path_index(&children, position++);
        struct fault fault;
        if (!check_child(child, &at, &fault)) diagnostics_add(diagnostics, manifest, &fault);
    }
}

void manifest_fake_images(cJSON *manifest)
{
    g_autofree char *sum = g_strnfill(SHA256_DIGITS, '0');
    JSON_EACH (child, json_member(manifest, "children")) {
        cJSON *image = json_member(child, "image");
        if (!is_unresolved(image)) continue;
        json_put(image, "blob", cJSON_CreateString(sum));
        cJSON_DeleteItemFromObjectCaseSensitive(image, "args");
        if (!is_set(child, "command")) json_put(child, "command", cJSON_Parse("[\"/bin/true\"]"));
    }
}

/* ---------------------------------------------------------------- architectures */

struct resolver {
    const GPtrArray *files;
    struct api *api;
    struct local_blobs *blobs;
    GStrv architectures; /* NULL until they are needed */
    GHashTable *images;  /* request → struct flat_image, so that a tag means one image */
};

static void add_architecture(void *item, cJSON *json, void *architectures)
{
    message_free(item);
    const char *name = json_string(json_member(json, "labels"), LABEL_ARCH);
    if (name == NULL || json_is(json, "state", "left")) return;
    if (!g_ptr_array_find_with_equal_func(architectures, name, g_str_equal, NULL))
        g_ptr_array_add(architectures, g_strdup(name));
}

static int compare_texts(const void *first, const void *second)
{
    return strcmp(*(char *const *)first, *(char *const *)second);
}

/* They are in alphabetical order, which a drain or one more node does not change. A token may not
 * be allowed to list nodes. Then any image is accepted here, and the servers decide. */
static int find_architectures(struct resolver *resolver)
{
    g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func(g_free);
    g_auto(api_response) response = {0};
    struct pages_query query = {.path = "/v1/nodes", .type = &brood__node__descriptor};
    if (resolver->api != NULL &&
        pages_each(resolver->api, &query, add_architecture, found, &response) == 0 &&
        response.status != 403)
        return api_fail(&response);
    g_ptr_array_sort(found, compare_texts);
    struct utsname machine;
    if (found->len == 0) {
        if (uname(&machine) == 0) g_ptr_array_add(found, g_strdup(label_arch_of(machine.machine)));
        g_ptr_array_add(found, g_strdup("*"));
    }
    g_ptr_array_add(found, NULL);
    resolver->architectures = (GStrv)g_ptr_array_free(g_steal_pointer(&found), false);
    return EXIT_DONE;
}

/* ---------------------------------------------------------------- resolving */

/* The result is borrowed. */
static const struct flat_image *get_image(struct resolver *resolver, const cJSON *image,
                                          const char *file, GError **error)
{
    const char *architecture = json_string(image, "architecture");
    char *chosen[] = {(char *)architecture, NULL};
    g_autofree char *directory = g_path_get_dirname(file);
    struct image_request request = {json_string(image, "reference"), directory,
                                    architecture != NULL ? chosen : resolver->architectures};
    g_autofree char *key = g_strjoin("\n", request.reference, directory, architecture, NULL);
    struct flat_image *flat = g_hash_table_lookup(resolver->images, key);
    if (flat != NULL) return flat;
    flat = image_source_get(&request, error);
    if (flat == NULL) return NULL;
    g_hash_table_insert(resolver->images, g_steal_pointer(&key), flat);
    local_blobs_add_file(resolver->blobs, summed_file_sum(flat->archive), request.reference,
                         fcntl(summed_file_descriptor(flat->archive), F_DUPFD_CLOEXEC, 0));
    return flat;
}

static bool complete_spec(cJSON *child, const struct flat_image *flat, GError **error)
{
    cJSON *image = json_member(child, "image");
    json_put(image, "blob", cJSON_CreateString(summed_file_sum(flat->archive)));
    static const char *const keys[] = {"digest", "architecture"};
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++)
        json_put(image, keys[i],
                 cJSON_CreateString(json_string_or_empty(flat->description, keys[i])));
    g_autoptr(GPtrArray) warnings = g_ptr_array_new_with_free_func(g_free);
    if (!image_defaults_apply(child, flat->description, warnings, error)) return false;
    EACH_POINTER (const char, warning, warnings) {
        g_autofree char *safe = text_for_terminal(warning);
        fprintf(stderr, "warning: %s: %s\n", json_string_or_empty(child, "name"), safe);
    }
    return true;
}

static int resolve_image(struct resolver *resolver, cJSON *child)
{
    const cJSON *image = json_member(child, "image");
    if (resolver->architectures == NULL) {
        int exit_code = find_architectures(resolver);
        if (exit_code != EXIT_DONE) return exit_code;
    }
    int line = json_line(image);
    const char *file = manifest_file_at(resolver->files, &line) ?: "";
    g_autoptr(GError) error = NULL;
    const struct flat_image *flat = get_image(resolver, image, file, &error);
    if (flat != NULL && complete_spec(child, flat, &error)) return EXIT_DONE;
    g_autofree char *reason = text_for_terminal(error->message);
    return command_fail(EXIT_FAILED, "%s:%d: child '%s': cannot use the image '%s': %s", file, line,
                        json_string_or_empty(child, "name"), json_string(image, "reference"),
                        reason);
}

/* ---------------------------------------------------------------- what is deployed
 *
 * The servers get a complete spec, so they cannot tell what its author has written. */

/* Sets `*entry` to the workload's manifest entry, for cJSON_Delete, or leaves it NULL if there is
 * none that the token may read. */
static int get_deployed(struct api *api, const char *name, cJSON **entry)
{
    struct api_filter filters[] = {{"name", name}, {0}};
    g_autofree char *path = api_list_path("/v1/export", filters);
    g_auto(api_response) response = {0};
    if (!api_get(api, path, &response))
        return response.status == 403 || response.status == 404 ? EXIT_DONE : api_fail(&response);
    JSON_EACH (manifest, json_member(response.json, "manifests"))
        JSON_EACH (child, json_member(manifest, "children"))
            if (*entry == NULL && json_is(child, "name", name))
                *entry = cJSON_Duplicate(child, true);
    return EXIT_DONE;
}

static const char *data_path_of(const cJSON *child)
{
    return json_string_or(json_member(child, "image"), "data_path",
                          brood__image__data_path__default_value);
}

static bool keeps_files(const cJSON *child)
{
    if (is_set(child, "files")) return !json_is(child, "files", "disposable");
    return json_is(child, "count", "on_demand");
}

/* For a child whose `data_path` is a default. Its program would start as if it had no data. */
static int check_data_stays(const cJSON *child, const cJSON *deployed)
{
    if (!is_set(deployed, "image") || !keeps_files(deployed)) return EXIT_DONE;
    if (strcmp(data_path_of(child), data_path_of(deployed)) == 0) return EXIT_DONE;
    g_autofree char *before = text_for_terminal(data_path_of(deployed));
    g_autofree char *after = text_for_terminal(data_path_of(child));
    return command_fail(
        EXIT_CONFLICT,
        "child '%s': this image would move the data directory from %s to %s, where the "
        "program may not find its files; set 'image.data_path' to the path at which it expects "
        "them",
        json_string(child, "name"), before, after);
}

/* For a child whose image has a `blob`, as after `brood export`. */
static int check_reference_is_true(const cJSON *child, const cJSON *deployed)
{
    const cJSON *image = json_member(child, "image"), *old = json_member(deployed, "image");
    if (!json_is(old, "blob", json_string_or_empty(image, "blob")) || !is_set(old, "reference"))
        return EXIT_DONE;
    if (!is_set(image, "reference") || json_is(image, "reference", json_string(old, "reference")))
        return EXIT_DONE;
    return command_fail(
        EXIT_CONFLICT,
        "child '%s': 'image.reference' has changed, but 'image.blob' still selects the "
        "deployed files; remove 'image.blob' and 'image.digest' to use the reference",
        json_string(child, "name"));
}

static int resolve_child(struct resolver *resolver, cJSON *child)
{
    const cJSON *image = json_member(child, "image");
    if (!cJSON_IsObject(image)) return EXIT_DONE;
    bool has_blob = !is_unresolved(image), has_path = is_set(image, "data_path");
    int exit_code = has_blob ? EXIT_DONE : resolve_image(resolver, child);
    if (exit_code != EXIT_DONE || resolver->api == NULL) return exit_code;
    if (has_blob ? !is_set(image, "reference") : has_path) return EXIT_DONE;
    g_autoptr(cJSON) deployed = NULL;
    exit_code = get_deployed(resolver->api, json_string_or_empty(child, "name"), &deployed);
    if (exit_code != EXIT_DONE) return exit_code;
    return has_blob ? check_reference_is_true(child, deployed) : check_data_stays(child, deployed);
}

int manifests_resolve_images(cJSON *manifests, const GPtrArray *files, struct api *api,
                             struct local_blobs *blobs)
{
    g_autoptr(GHashTable) images =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)flat_image_free);
    struct resolver resolver = {.files = files, .api = api, .blobs = blobs, .images = images};
    int exit_code = EXIT_DONE;
    JSON_EACH (manifest, manifests)
        JSON_EACH (child, json_member(manifest, "children"))
            if (exit_code == EXIT_DONE) exit_code = resolve_child(&resolver, child);
    g_strfreev(resolver.architectures);
    return exit_code;
}
