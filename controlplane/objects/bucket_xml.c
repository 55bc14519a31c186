#include "controlplane/objects/bucket_xml.h"
#include "lib/base/error.h"
#include <string.h>

#define CODE_SIZE_MAX 64
#define PATH_SIZE_MAX 256 /* which bounds the nesting */

/* Finds the texts of the elements at one path, such as "/Error/Code". */
struct search {
    const char *wanted;
    GString *path, *text;
    GPtrArray *found;
};

static void on_start(GMarkupParseContext *context, const char *element, const char **names,
                     const char **values, void *data, GError **error)
{
    struct search *search = data;
    (void)context, (void)names, (void)values;
    g_string_append_printf(search->path, "/%s", element);
    g_string_truncate(search->text, 0);
    if (search->path->len > PATH_SIZE_MAX) error_set(error, ERROR_INVALID, "nested too deeply");
}

static void on_text(GMarkupParseContext *context, const char *text, gsize size, void *data,
                    GError **error)
{
    struct search *search = data;
    (void)context, (void)error;
    g_string_append_len(search->text, text, (gssize)size);
}

static void on_end(GMarkupParseContext *context, const char *element, void *data, GError **error)
{
    struct search *search = data;
    (void)context, (void)error;
    if (strcmp(search->path->str, search->wanted) == 0)
        g_ptr_array_add(search->found, g_strdup(search->text->str));
    g_string_truncate(search->path, search->path->len - strlen(element) - 1);
}

/* NULL if the document is malformed. */
static GPtrArray *find_texts(const char *text, size_t size, const char *wanted)
{
    static const GMarkupParser parser = {
        .start_element = on_start, .end_element = on_end, .text = on_text};
    if (size == 0 || !g_utf8_validate_len(text, size, NULL)) return NULL;
    g_autoptr(GString) path = g_string_new(NULL);
    g_autoptr(GString) content = g_string_new(NULL);
    g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func(g_free);
    struct search search = {wanted, path, content, found};
    g_autoptr(GMarkupParseContext) context =
        g_markup_parse_context_new(&parser, G_MARKUP_TREAT_CDATA_AS_TEXT, &search, NULL);
    if (!g_markup_parse_context_parse(context, text, (gssize)size, NULL)) return NULL;
    if (!g_markup_parse_context_end_parse(context, NULL)) return NULL;
    return g_steal_pointer(&found);
}

GPtrArray *bucket_xml_read_listing(const char *text, size_t size, char **token, GError **error)
{
    g_autoptr(GPtrArray) flags = find_texts(text, size, "/ListBucketResult/IsTruncated");
    g_autoptr(GPtrArray) keys = find_texts(text, size, "/ListBucketResult/Contents/Key");
    const char *flag = flags != NULL && flags->len == 1 ? flags->pdata[0] : "";
    if (keys != NULL && strcmp(flag, "false") == 0) return g_steal_pointer(&keys);
    g_autoptr(GPtrArray) tokens = find_texts(text, size, "/ListBucketResult/NextContinuationToken");
    if (keys != NULL && strcmp(flag, "true") == 0 && keys->len > 0 && tokens->len == 1) {
        *token = g_ptr_array_steal_index(tokens, 0);
        return g_steal_pointer(&keys);
    }
    error_set(error, ERROR_INVALID, "the response is not a valid listing");
    return NULL;
}

char *bucket_xml_read_error(const char *text, size_t size)
{
    g_autoptr(GPtrArray) codes = find_texts(text, size, "/Error/Code");
    if (codes == NULL || codes->len != 1) return NULL;
    const char *code = codes->pdata[0];
    size_t valid = strspn(code, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS);
    return valid > 0 && valid <= CODE_SIZE_MAX && code[valid] == '\0' ? g_strdup(code) : NULL;
}
