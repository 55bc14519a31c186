#include "controlplane/objects/bucket.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/bucket_xml.h"
#include "controlplane/objects/object_batch.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/random.h"
#include "raft_fsm/store/object_settings.h"
#include <string.h>

#define PAGE_KEYS 1000
#define ATTEMPTS 3 /* S3 expects its clients to repeat a request after a status of 500 or 503 */
#define RETRY_PAUSE_US 100000
#define ANCHOR_KEY "anchor"

struct bucket {
    struct object_http *http;
    struct object_signer signer;
    char *url;    /* as it was configured */
    char *root;   /* the URL without its prefix */
    char *prefix; /* of all keys, with a final slash */
};

struct bucket *bucket_new(struct object_http *http, const Brood__Bucket *settings,
                          const struct secret_keys *keys, const char *cluster_id, GError **error)
{
    char *secret = object_secret_open(settings->secret_access_key, keys, error);
    if (secret == NULL) return NULL;
    g_auto(GStrv) parts = g_strsplit(settings->url, "/", 5); /* SCHEME, "", HOST, BUCKET, PREFIX */
    struct bucket *bucket = g_new(struct bucket, 1);
    *bucket = (struct bucket){
        .http = http,
        .signer = {g_strdup(settings->region), g_strdup(settings->access_key_id), secret},
        .url = g_strdup(settings->url),
        .root = g_strconcat(parts[0], "//", parts[2], "/", parts[3], NULL),
        .prefix = g_build_path("/", parts[4] != NULL ? parts[4] : "", cluster_id, "/", NULL)};
    return bucket;
}

void bucket_free(struct bucket *bucket)
{
    if (bucket == NULL) return;
    g_free(bucket->signer.region);
    g_free(bucket->signer.access_key_id);
    g_free(bucket->signer.secret_access_key);
    g_free(bucket->url);
    g_free(bucket->root);
    g_free(bucket->prefix);
    g_free(bucket);
}

/* ------------------------------------------------------------------ requests */

static bool check_response(const struct object_call *call, GError **error)
{
    if (call->status / 100 == 2) return true;
    if (call->status == 416 && call->first_bytes > 0) return true; /* a range of an empty object */
    g_autofree char *code = bucket_xml_read_error(call->text->str, call->text->len);
    if (code == NULL) return error_set(error, ERROR_AGAIN, "HTTP status %ld", call->status);
    bool is_missing = call->status == 404 && strcmp(code, "NoSuchKey") == 0;
    return error_set(error, is_missing ? ERROR_NOT_FOUND : ERROR_AGAIN, "%s (HTTP status %ld)",
                     code, call->status);
}

/* Returns the body of a successful response, unless that went to call.into; or NULL. */
static GString *send_call(const struct bucket *bucket, struct object_call call, const char *verb,
                          GError **error)
{
    call.signer = &bucket->signer;
    for (unsigned attempt = 1;; attempt++) {
        bool is_done = object_http_perform(bucket->http, &call, error);
        g_autoptr(GString) text = call.text;
        if (call.status >= 500 && attempt < ATTEMPTS) {
            g_usleep(attempt * RETRY_PAUSE_US);
            continue;
        }
        if (is_done) is_done = check_response(&call, error);
        if (is_done) return g_steal_pointer(&text);
        g_prefix_error(error, "cannot %s the bucket %s: ", verb, bucket->url);
        return NULL;
    }
}

/* No character of a name or of a valid prefix needs percent-encoding. */
static char *url_of(const struct bucket *bucket, const char *key)
{
    return g_strconcat(bucket->root, "/", bucket->prefix, key, NULL);
}

static bool put_key(const struct bucket *bucket, const char *key, const struct object_file *file,
                    GError **error)
{
    g_autofree char *url = url_of(bucket, key);
    const struct object_call call = {.method = "PUT", .url = url, .body = file};
    g_autoptr(GString) text = send_call(bucket, call, "write to", error);
    return text != NULL;
}

static GString *get_key(const struct bucket *bucket, const char *key, uint64_t first_bytes,
                        struct object_file *into, GError **error)
{
    g_autofree char *url = url_of(bucket, key);
    const struct object_call call = {
        .method = "GET", .url = url, .into = into, .first_bytes = first_bytes};
    return send_call(bucket, call, "read from", error);
}

static bool delete_key(const struct bucket *bucket, const char *key, GError **error)
{
    g_autofree char *url = url_of(bucket, key);
    g_autoptr(GError) failure = NULL;
    const struct object_call call = {.method = "DELETE", .url = url};
    g_autoptr(GString) text = send_call(bucket, call, "delete from", &failure);
    if (text != NULL || error_is(failure, ERROR_NOT_FOUND)) return true;
    g_propagate_error(error, g_steal_pointer(&failure));
    return false;
}

/* Lists a page of the whole keys that begin with `prefix`. `*token` is NULL at first and after the
 * last page. libcurl 7.88 signs the query as it is, so it has to be in the canonical form. */
static GPtrArray *list_keys(const struct bucket *bucket, const char *prefix, char **token,
                            GError **error)
{
    g_autoptr(GString) url = g_string_append_c(g_string_new(bucket->root), '?');
    if (*token != NULL) {
        g_string_append_uri_escaped(g_string_append(url, "continuation-token="), *token, NULL,
                                    FALSE);
        g_string_append_c(url, '&');
        g_clear_pointer(token, g_free);
    }
    g_string_append_printf(url, "list-type=2&max-keys=%d&prefix=", PAGE_KEYS);
    g_string_append_uri_escaped(url, prefix, NULL, FALSE);
    const struct object_call call = {.method = "GET", .url = url->str};
    g_autoptr(GString) text = send_call(bucket, call, "list", error);
    if (text == NULL) return NULL;
    GPtrArray *keys = bucket_xml_read_listing(text->str, text->len, token, error);
    if (keys == NULL) g_prefix_error(error, "cannot list the bucket %s: ", bucket->url);
    return keys;
}

/* All keys without their prefix, each on a line, for g_free; or NULL. Some servers list by time,
 * and start again if the last key of a page is deleted, so a key may come twice. */
static char *list_all(const struct bucket *bucket, GError **error)
{
    g_autoptr(GHashTable) seen = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GString) lines = g_string_new(NULL);
    g_autofree char *token = NULL;
    for (;;) {
        guint known = g_hash_table_size(seen);
        g_autoptr(GPtrArray) keys = list_keys(bucket, bucket->prefix, &token, error);
        if (keys == NULL) return NULL;
        EACH_POINTER (const char, key, keys) {
            bool is_new = g_hash_table_add(seen, g_strdup(key));
            if (is_new && g_str_has_prefix(key, bucket->prefix) && strchr(key, '\n') == NULL)
                g_string_append_printf(lines, "%s\n", key + strlen(bucket->prefix));
        }
        if (token == NULL) return g_string_free(g_steal_pointer(&lines), FALSE);
        if (g_hash_table_size(seen) == known) break;
    }
    error_set(error, ERROR_INVALID, "cannot list the bucket %s: it repeats a page", bucket->url);
    return NULL;
}

/* ------------------------------------------------------------------ objects */

bool bucket_put(const struct bucket *bucket, const struct object_name *name,
                const struct object_file *file, GError **error)
{
    if (file->size <= BUCKET_OBJECT_BYTES_MAX)
        return put_key(bucket, object_text_of(name).text, file, error);
    return error_set(error, ERROR_TOO_LARGE,
                     "the compressed files exceed 5 GiB, which is the limit for a bucket; delete "
                     "files, or list them in saves.exclude");
}

bool bucket_get(const struct bucket *bucket, const struct object_name *name, uint64_t first_bytes,
                struct object_file *into, GError **error)
{
    g_autoptr(GString) text = get_key(bucket, object_text_of(name).text, first_bytes, into, error);
    return text != NULL;
}

static void delete_object(const struct object_name *name, void *bucket, GError **error)
{
    delete_key(bucket, object_text_of(name).text, error);
}

bool bucket_delete(const struct bucket *bucket, const GArray *names, GError **error)
{
    return object_batch_run(names, delete_object, (void *)bucket, error);
}

/* The cursor is the rest of a listing that is already complete, so deletions cannot disturb it.
 * Pages are cut from its end, so that nothing is copied. */
bool bucket_list(const struct bucket *bucket, char **cursor, GArray *names, GError **error)
{
    if (*cursor == NULL) *cursor = list_all(bucket, error);
    if (*cursor == NULL) return false;
    char *end = strchr(*cursor, '\0');
    for (unsigned count = 0; count < PAGE_KEYS && end > *cursor; count++) {
        end[-1] = '\0';
        char *previous = memrchr(*cursor, '\n', (size_t)(end - 1 - *cursor));
        end = previous != NULL ? previous + 1 : *cursor;
        struct object_name name;
        if (object_name_parse(end, &name)) g_array_append_val(names, name);
        *end = '\0';
    }
    if (end == *cursor) g_clear_pointer(cursor, g_free);
    return true;
}

/* ------------------------------------------------------------------ probes */

/* Writes an object whose content is its key. */
static bool put_probe(const struct bucket *bucket, const char *key, GError **error)
{
    g_autoptr(object_file_scope) file = object_file_new_in_memory(error);
    return file != NULL && object_file_append(file, key, strlen(key), error) &&
           put_key(bucket, key, file, error);
}

/* The anchor is never deleted. Some servers remove an empty prefix in the background, and can lose
 * an object that is written meanwhile. */
static bool ensure_anchor(const struct bucket *bucket, GError **error)
{
    g_autoptr(GError) failure = NULL;
    g_autoptr(GString) content = get_key(bucket, ANCHOR_KEY, 0, NULL, &failure);
    if (error_is(failure, ERROR_NOT_FOUND)) return put_probe(bucket, ANCHOR_KEY, error);
    if (content == NULL) g_propagate_error(error, g_steal_pointer(&failure));
    return content != NULL;
}

static bool find_probe(const struct bucket *bucket, const char *key, GError **error)
{
    g_autoptr(GString) content = get_key(bucket, key, 0, NULL, error);
    if (content == NULL) return false;
    if (strcmp(content->str, key) != 0)
        return error_set(error, ERROR_INVALID, "the bucket %s does not return what was written",
                         bucket->url);
    g_autofree char *token = NULL;
    g_autofree char *whole = g_strconcat(bucket->prefix, key, NULL);
    g_autoptr(GPtrArray) keys = list_keys(bucket, whole, &token, error);
    if (keys == NULL) return false;
    if (keys->len == 1 && strcmp(keys->pdata[0], whole) == 0) return true;
    return error_set(error, ERROR_INVALID, "the bucket %s does not list what was written",
                     bucket->url);
}

bool bucket_test(const struct bucket *bucket, GError **error)
{
    g_autofree char *id = random_id_new(error);
    if (id == NULL) return false;
    g_autofree char *key = g_strconcat("probe-", id, NULL);
    /* Otherwise a bucket that refuses deletions would fill with probes. */
    if (!delete_key(bucket, key, error) || !put_probe(bucket, key, error)) return false;
    if (ensure_anchor(bucket, error) && find_probe(bucket, key, error))
        return delete_key(bucket, key, error);
    delete_key(bucket, key, NULL);
    return false;
}
