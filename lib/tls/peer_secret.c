#include "lib/tls/peer_secret.h"
#include "lib/base/error.h"
#include "lib/base/files/small_file.h"
#include <string.h>

static bool is_private(const char *path, GError **error)
{
    if (!small_file_is_public(path)) return true;
    return error_set(error, ERROR_INVALID,
                     "'%s' is accessible to all users: restrict it with 'chmod o-rwx'", path);
}

GPtrArray *peer_secrets_parse(const char *text, size_t size, GError **error)
{
    g_autoptr(GPtrArray) secrets = g_ptr_array_new_with_free_func((GDestroyNotify)g_bytes_unref);
    const char *end = text + size;
    bool fits = size <= PEER_SECRET_MAX;
    for (const char *line = text, *next; fits && line < end; line = next) {
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        const char *last = newline != NULL ? newline : end;
        next = newline != NULL ? newline + 1 : end;
        while (last > line && g_ascii_isspace(last[-1]))
            last--;
        if (last == line) continue;
        fits = last - line >= PEER_SECRET_MIN;
        g_ptr_array_add(secrets, g_bytes_new(line, (gsize)(last - line)));
    }
    if (fits && secrets->len > 0) return g_steal_pointer(&secrets);
    error_set(error, ERROR_INVALID,
              "each line must be a secret of at least %d bytes, and the file must not exceed %d "
              "bytes (try: openssl rand -hex 32)",
              PEER_SECRET_MIN, PEER_SECRET_MAX);
    return NULL;
}

static bool are_same(const GPtrArray *one, const GPtrArray *other)
{
    bool same = one->len == other->len;
    for (guint i = 0; same && i < one->len; i++)
        same = g_bytes_equal(one->pdata[i], other->pdata[i]);
    return same;
}

GPtrArray *peer_secrets_read(const char *path, GPtrArray *former, GError **error)
{
    g_autofree char *text = NULL;
    gsize size = 0;
    if (!is_private(path, error) || !g_file_get_contents(path, &text, &size, error)) return NULL;
    g_autoptr(GPtrArray) secrets = peer_secrets_parse(text, size, error);
    bool ends_line = size > 0 && text[size - 1] == '\n';
    explicit_bzero(text, size);
    if (secrets != NULL) {
        if (former != NULL && are_same(secrets, former)) return g_ptr_array_ref(former);
        if (former == NULL || ends_line) return g_steal_pointer(&secrets);
        error_set(error, ERROR_INVALID,
                  "the last line has no newline, so the file may be incomplete");
    }
    g_prefix_error(error, "invalid cluster secret file '%s': ", path);
    return NULL;
}
