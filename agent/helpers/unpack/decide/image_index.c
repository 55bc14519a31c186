#include "agent/helpers/unpack/decide/image_index.h"
#include "lib/base/error.h"
#include "lib/base/hex.h"
#include "lib/pack/entry_stream.h"
#include <string.h>

#define ALGORITHM "sha256:"
#define DIGITS 64
#define BLOBS "blobs/sha256/"
#define DOCUMENTS_MAX 4096
#define NESTING_MAX 8
#define LAYERS_MAX 1024
#define LISTED_MAX 20

struct choice {
    cJSON *image;  /* as image_index_select returns it, or NULL */
    unsigned rank; /* of its platform; lower is better, and G_MAXUINT without an image */
};

struct search {
    const struct image_query *query;
    unsigned document_count;
    struct choice best;   /* of the earlier items of index.json or manifest.json */
    struct choice listed; /* of the current item */
    GString *platforms;   /* of the images that do not fit */
};

/* ---------------------------------------------------------------- documents */

static bool is_digits(const char *text)
{
    return strspn(text, HEX_DIGITS) == DIGITS;
}

static bool check_digest(const char *digest, GError **error)
{
    if (g_str_has_prefix(digest, ALGORITHM) && strlen(digest) == strlen(ALGORITHM) + DIGITS &&
        is_digits(digest + strlen(ALGORITHM)))
        return true;
    return error_set(error, ERROR_INVALID, "'%s' is not a SHA-256 digest", printable(digest).text);
}

/* The digest that a path such as blobs/sha256/DIGITS or DIGITS.json states, for g_free; or NULL. */
static char *digest_in_path(const char *path)
{
    g_autofree char *name = g_path_get_basename(path);
    const char *digits = g_str_has_prefix(name, ALGORITHM) ? name + strlen(ALGORITHM) : name;
    return is_digits(digits) ? g_strdup_printf(ALGORITHM "%.*s", DIGITS, digits) : NULL;
}

/* For g_free. */
static char *blob_path(const cJSON *descriptor, GError **error)
{
    const char *digest = json_string_or_empty(descriptor, "digest");
    if (!check_digest(digest, error)) return NULL;
    return g_strconcat(BLOBS, digest + strlen(ALGORITHM), NULL);
}

/* Sets `*digest`, for g_free, unless `digest` is NULL. */
static cJSON *read_document(struct search *search, const char *path, char **digest, GError **error)
{
    if (search->document_count == DOCUMENTS_MAX) {
        error_set(error, ERROR_TOO_LARGE, "it has more than %d manifests", DOCUMENTS_MAX / 2);
        return NULL;
    }
    search->document_count++;
    g_autoptr(GBytes) bytes = search->query->read(path, search->query->data, error);
    if (bytes == NULL) return NULL;
    g_autofree char *sum = g_compute_checksum_for_bytes(G_CHECKSUM_SHA256, bytes);
    g_autofree char *stated = digest_in_path(path);
    if (stated != NULL && strcmp(stated + strlen(ALGORITHM), sum) != 0) {
        error_set(error, ERROR_INVALID, "%s is damaged: it does not match its digest",
                  printable(path).text);
        return NULL;
    }
    if (digest != NULL) *digest = g_strconcat(ALGORITHM, sum, NULL);
    cJSON *document = cJSON_ParseWithLength(g_bytes_get_data(bytes, NULL), g_bytes_get_size(bytes));
    if (document == NULL)
        error_set(error, ERROR_INVALID, "%s is not valid JSON", printable(path).text);
    return document;
}

/* ---------------------------------------------------------------- platforms */

/* G_MAXUINT if no node can run it. Of several variants, the most widely supported one is best. */
static unsigned rank_of(const struct search *search, const cJSON *platform)
{
    static const char *const usual_variants[] = {"", "v1", "v7", "v8", NULL};
    if (!json_is(platform, "os", "linux")) return G_MAXUINT;
    bool is_usual = g_strv_contains(usual_variants, json_string_or_empty(platform, "variant"));
    char *const *wanted = search->query->architectures;
    for (unsigned i = 0; wanted[i] != NULL; i++)
        if (strcmp(wanted[i], "*") == 0 || json_is(platform, "architecture", wanted[i]))
            return 2 * i + !is_usual;
    return G_MAXUINT;
}

static void list_once(GString *list, const char *item)
{
    g_autofree char *quoted = g_strdup_printf("'%s'", printable(item).text);
    if (strstr(list->str, quoted) != NULL || g_str_has_suffix(list->str, "...")) return;
    if (list->len > 0) g_string_append(list, ", ");
    g_string_append(list, list->len < LISTED_MAX * 40 ? quoted : "...");
}

static void note_unfit(struct search *search, const cJSON *platform)
{
    /* Attestations and signatures are stored like images. */
    if (strcmp(json_string_or(platform, "os", "unknown"), "unknown") == 0) return;
    g_autofree char *text = g_strconcat(json_string(platform, "os"), "/",
                                        json_string_or_empty(platform, "architecture"), NULL);
    list_once(search->platforms, text);
}

/* ---------------------------------------------------------------- images */

/* `listed` is a descriptor, or a path in the manifest.json of `docker save`. */
static bool add_layer(cJSON *layers, const cJSON *listed, const cJSON *diff_id, GError **error)
{
    if (!check_digest(cJSON_GetStringValue(diff_id) ?: "", error)) return false;
    g_autofree char *path =
        cJSON_IsString(listed) ? g_strdup(listed->valuestring) : blob_path(listed, error);
    if (path == NULL) return false;
    cJSON *layer = cJSON_CreateObject();
    cJSON_AddItemToArray(layers, layer);
    cJSON_AddStringToObject(layer, "path", path);
    cJSON_AddStringToObject(layer, "diff_id", diff_id->valuestring);
    g_autofree char *digest = g_str_has_prefix(path, BLOBS) ? digest_in_path(path) : NULL;
    if (digest != NULL) cJSON_AddStringToObject(layer, "digest", digest);
    return true;
}

static bool add_layers(cJSON *image, const cJSON *listed, const cJSON *configuration,
                       GError **error)
{
    const cJSON *diff_ids = json_member_at(configuration, "rootfs.diff_ids");
    int count = cJSON_GetArraySize(listed);
    if (count > LAYERS_MAX)
        return error_set(error, ERROR_TOO_LARGE, "it has more than %d layers", LAYERS_MAX);
    if (count != cJSON_GetArraySize(diff_ids))
        return error_set(error, ERROR_INVALID,
                         "its manifest lists %d layers, but its configuration lists %d", count,
                         cJSON_GetArraySize(diff_ids));
    cJSON *layers = cJSON_AddArrayToObject(image, "layers");
    for (int i = 0; i < count; i++)
        if (!add_layer(layers, cJSON_GetArrayItem(listed, i), cJSON_GetArrayItem(diff_ids, i),
                       error))
            return false;
    return true;
}

struct candidate {
    const cJSON *layers, *platform;          /* the latter may be NULL */
    const char *configuration_path, *digest; /* likewise */
};

static bool consider(struct search *search, const struct candidate *candidate, GError **error)
{
    g_autofree char *id = NULL;
    g_autoptr(cJSON) configuration =
        read_document(search, candidate->configuration_path, &id, error);
    if (configuration == NULL) return false;
    unsigned rank = rank_of(search, configuration);
    if (rank == G_MAXUINT) note_unfit(search, configuration);
    /* Often only the index states the variant. */
    if (candidate->platform != NULL) rank = MAX(rank, rank_of(search, candidate->platform));
    /* Within one index the first match counts, as the specification says. */
    if (rank >= search->listed.rank) return true;
    cJSON *image = cJSON_CreateObject();
    cJSON_Delete(search->listed.image);
    search->listed = (struct choice){image, rank};
    cJSON_AddStringToObject(image, "digest", candidate->digest ?: id);
    cJSON_AddStringToObject(image, "id", id);
    cJSON_AddStringToObject(image, "architecture",
                            json_string_or_empty(configuration, "architecture"));
    json_put(image, "config",
             cJSON_Duplicate(json_member(configuration, "config"), true) ?: cJSON_CreateObject());
    return add_layers(image, candidate->layers, configuration, error);
}

/* Considers a manifest, or everything in an index. */
static bool descend(struct search *search, const cJSON *descriptor, unsigned depth, GError **error)
{
    if (depth > NESTING_MAX)
        return error_set(error, ERROR_INVALID, "its indexes are nested too deeply");
    const cJSON *platform = json_member(descriptor, "platform");
    if (platform != NULL && rank_of(search, platform) == G_MAXUINT) {
        note_unfit(search, platform);
        return true;
    }
    g_autofree char *path = blob_path(descriptor, error);
    if (path == NULL) return false;
    g_autoptr(cJSON) document = read_document(search, path, NULL, error);
    if (document == NULL) return false;
    JSON_EACH (inner, json_member(document, "manifests")) {
        g_autoptr(GError) cause = NULL;
        /* Docker saves the whole index, but only the platforms that it has pulled. */
        if (descend(search, inner, depth + 1, &cause) || error_is(cause, ERROR_NOT_FOUND)) continue;
        g_propagate_error(error, g_steal_pointer(&cause));
        return false;
    }
    const cJSON *configuration = json_member(document, "config");
    if (configuration == NULL) return true;
    g_autofree char *configuration_path = blob_path(configuration, error);
    if (configuration_path == NULL) return false;
    struct candidate candidate = {json_member(document, "layers"), platform, configuration_path,
                                  json_string(descriptor, "digest")};
    return consider(search, &candidate, error);
}

static bool follow_listing(struct search *search, const cJSON *listing, GError **error)
{
    const char *path = json_string(listing, "Config");
    if (path == NULL) return descend(search, listing, 0, error);
    struct candidate candidate = {json_member(listing, "Layers"), NULL, path, NULL};
    return consider(search, &candidate, error);
}

/* ---------------------------------------------------------------- names */

/* Borrows the strings. */
static GPtrArray *names_of(const cJSON *listing)
{
    static const char *const keys[] = {"io.containerd.image.name",
                                       "org.opencontainers.image.ref.name"};
    GPtrArray *names = g_ptr_array_new();
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        const char *name = json_string(json_member(listing, "annotations"), keys[i]);
        if (name != NULL) g_ptr_array_add(names, (char *)name);
    }
    JSON_EACH (tag, json_member(listing, "RepoTags"))
        if (cJSON_IsString(tag)) g_ptr_array_add(names, tag->valuestring);
    return names;
}

enum match { MATCH_NONE, MATCH_END, MATCH_WHOLE };

/* Tools add a registry and the tag `latest` to the name that the user has given them. */
static enum match match_of(const cJSON *listing, const char *wanted)
{
    if (*wanted == '\0' || json_is(listing, "digest", wanted)) return MATCH_WHOLE;
    static const char *const forms[][2] = {{"/", ""}, {":", ""}, {"/", ":latest"}};
    g_autoptr(GPtrArray) names = names_of(listing);
    enum match match = MATCH_NONE;
    for (guint i = 0; i < names->len; i++) {
        if (strcmp(names->pdata[i], wanted) == 0) return MATCH_WHOLE;
        g_autofree char *name = g_strconcat("/", names->pdata[i], NULL);
        for (size_t j = 0; j < G_N_ELEMENTS(forms); j++) {
            g_autofree char *end = g_strconcat(forms[j][0], wanted, forms[j][1], NULL);
            if (g_str_has_suffix(name, end)) match = MATCH_END;
        }
    }
    return match;
}

static bool fail_choice(const cJSON *listings, const char *problem, GError **error)
{
    g_autoptr(GString) list = g_string_new(NULL);
    JSON_EACH (listing, listings) {
        g_autoptr(GPtrArray) names = names_of(listing);
        list_once(list, names->len > 0 ? names->pdata[0] : json_string_or(listing, "digest", ""));
    }
    return error_set(error, ERROR_INVALID, "%s; write PATH:NAME with one of %s", problem,
                     list->str);
}

/* ---------------------------------------------------------------- the choice */

/* Returns the array of index.json, or else of manifest.json. */
static cJSON *read_listings(struct search *search, GError **error)
{
    static const char *const paths[] = {"index.json", "manifest.json"};
    for (size_t i = 0; i < G_N_ELEMENTS(paths); i++) {
        g_autoptr(GError) cause = NULL;
        g_autoptr(cJSON) document = read_document(search, paths[i], NULL, &cause);
        if (document == NULL && !error_is(cause, ERROR_NOT_FOUND)) {
            g_propagate_error(error, g_steal_pointer(&cause));
            return NULL;
        }
        const cJSON *listings = json_member(document, "manifests") ?: document;
        if (cJSON_IsArray(listings) && listings->child != NULL)
            return cJSON_Duplicate(listings, true);
    }
    error_set(error, ERROR_INVALID,
              "it is neither an OCI layout nor an archive from 'docker save': no index.json or "
              "manifest.json lists an image");
    return NULL;
}

static bool choose(struct search *search, const cJSON *listings, GError **error)
{
    const struct image_query *query = search->query;
    enum match best = MATCH_NONE;
    JSON_EACH (listing, listings) {
        enum match match = match_of(listing, query->name);
        best = MAX(best, match);
    }
    if (best == MATCH_NONE) return fail_choice(listings, "it has no image of that name", error);
    bool is_ambiguous = false;
    JSON_EACH (listing, listings) {
        if (match_of(listing, query->name) != best) continue;
        if (!follow_listing(search, listing, error)) return false;
        if (search->listed.rank < search->best.rank) {
            struct choice worse = search->best;
            search->best = search->listed;
            search->listed = worse;
            is_ambiguous = false;
        } else if (search->listed.image != NULL && search->listed.rank == search->best.rank) {
            is_ambiguous |=
                !json_is(search->best.image, "id", json_string(search->listed.image, "id"));
        }
        cJSON_Delete(search->listed.image);
        search->listed = (struct choice){.rank = G_MAXUINT};
    }
    if (is_ambiguous) return fail_choice(listings, "it has several images", error);
    if (search->best.image != NULL) return true;
    g_autofree char *wanted = g_strjoinv(" or linux/", (char **)query->architectures);
    if (search->platforms->len == 0)
        return error_set(error, ERROR_INVALID, "it has no complete image for linux/%s", wanted);
    return error_set(error, ERROR_INVALID, "it is for %s, but an image for linux/%s is needed",
                     search->platforms->str, wanted);
}

cJSON *image_index_select(const struct image_query *query, GError **error)
{
    g_autoptr(GString) platforms = g_string_new(NULL);
    struct search search = {
        .query = query, .best.rank = G_MAXUINT, .listed.rank = G_MAXUINT, .platforms = platforms};
    g_autoptr(cJSON) listings = read_listings(&search, error);
    if (listings != NULL && choose(&search, listings, error)) return search.best.image;
    cJSON_Delete(search.best.image);
    cJSON_Delete(search.listed.image);
    return NULL;
}
