#include "controlplane/objects/bucket.h"
#include "controlplane/object_secrets.h"
#include "controlplane/objects/bucket_xml.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/memory_file.h"
#include "lib/base/random.h"
#include <errno.h>
#include <string.h>
#include <unistd.h>

#define PAGE_KEYS 1000
#define ATTEMPTS 3 /* S3 expects its clients to repeat a request after a status of 500 or 503 */
#define RETRY_PAUSE_US 100000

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

/* Lists the whole keys that begin with `prefix` and follow `after` (NULL: all). libcurl 7.88 signs
 * the query as it is, so it has to be in the canonical form. */
static GPtrArray *list_keys(const struct bucket *bucket, const char *prefix, const char *after,
                            bool *is_truncated, GError **error)
{
    g_autoptr(GString) url = g_string_new(bucket->root);
    g_string_append_printf(url, "?list-type=2&max-keys=%d&prefix=", PAGE_KEYS);
    g_string_append_uri_escaped(url, prefix, NULL, FALSE);
    if (after != NULL) {
        g_string_append(url, "&start-after=");
        g_string_append_uri_escaped(url, after, NULL, FALSE);
    }
    const struct object_call call = {.method = "GET", .url = url->str};
    g_autoptr(GString) text = send_call(bucket, call, "list", error);
    if (text == NULL) return NULL;
    GPtrArray *keys = bucket_xml_read_listing(text->str, text->len, is_truncated, error);
    if (keys == NULL) g_prefix_error(error, "cannot list the bucket %s: ", bucket->url);
    return keys;
}

/* ------------------------------------------------------------------ objects */

bool bucket_put(const struct bucket *bucket, const struct object_name *name,
                const struct object_file *file, GError **error)
{
    if (file->size <= BUCKET_OBJECT_BYTES_MAX)
        return put_key(bucket, object_text_of(name).text, file, error);
    return error_set(error, ERROR_TOO_LARGE,
                     "the compressed files exceed 5 GiB, which is the limit for a bucket");
}

bool bucket_get(const struct bucket *bucket, const struct object_name *name, uint64_t first_bytes,
                struct object_file *into, GError **error)
{
    g_autoptr(GString) text = get_key(bucket, object_text_of(name).text, first_bytes, into, error);
    return text != NULL;
}

bool bucket_delete(const struct bucket *bucket, const struct object_name *name, GError **error)
{
    return delete_key(bucket, object_text_of(name).text, error);
}

bool bucket_list(const struct bucket *bucket, char **cursor, GArray *names, GError **error)
{
    bool is_truncated = false;
    g_autoptr(GPtrArray) keys = list_keys(bucket, bucket->prefix, *cursor, &is_truncated, error);
    if (keys == NULL) return false;
    const char *last = is_truncated ? keys->pdata[keys->len - 1] : NULL;
    if (is_truncated && g_strcmp0(last, *cursor) <= 0)
        return error_set(error, ERROR_INVALID, "cannot list the bucket %s: it repeats a page",
                         bucket->url);
    EACH_POINTER (const char, key, keys) {
        struct object_name name;
        if (!g_str_has_prefix(key, bucket->prefix)) continue;
        if (object_name_parse(key + strlen(bucket->prefix), &name)) g_array_append_val(names, name);
    }
    g_free(*cursor);
    *cursor = g_strdup(last);
    return true;
}

/* ------------------------------------------------------------------ probes */

/* Writes an object whose content is its new key. Returns that, for g_free; or NULL. */
static char *put_probe(const struct bucket *bucket, GError **error)
{
    g_autofree char *id = random_id_new(error);
    if (id == NULL) return NULL;
    g_autofree char *key = g_strconcat("probe-", id, NULL);
    const struct object_file file = {.descriptor = memory_file_open("probe", key, strlen(key)),
                                     .size = strlen(key)};
    if (file.descriptor < 0) {
        error_set(error, ERROR_FAILED, "cannot create a file in memory: %s", g_strerror(errno));
        return NULL;
    }
    bool is_stored = put_key(bucket, key, &file, error);
    close(file.descriptor);
    return is_stored ? g_steal_pointer(&key) : NULL;
}

static bool find_probe(const struct bucket *bucket, const char *key, GError **error)
{
    g_autoptr(GString) content = get_key(bucket, key, 0, NULL, error);
    if (content == NULL) return false;
    if (strcmp(content->str, key) != 0)
        return error_set(error, ERROR_INVALID, "the bucket %s does not return what was written",
                         bucket->url);
    bool is_truncated = false;
    g_autofree char *whole = g_strconcat(bucket->prefix, key, NULL);
    g_autoptr(GPtrArray) keys = list_keys(bucket, whole, NULL, &is_truncated, error);
    if (keys == NULL) return false;
    if (keys->len == 1 && strcmp(keys->pdata[0], whole) == 0) return true;
    return error_set(error, ERROR_INVALID, "the bucket %s does not list what was written",
                     bucket->url);
}

bool bucket_test(const struct bucket *bucket, GError **error)
{
    g_autofree char *key = put_probe(bucket, error);
    if (key == NULL) return false;
    if (find_probe(bucket, key, error)) return delete_key(bucket, key, error);
    delete_key(bucket, key, NULL);
    return false;
}
