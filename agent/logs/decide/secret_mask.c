#include "agent/logs/decide/secret_mask.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include <string.h>

#define MARK "***"
#define CUT "…"
/* Each line costs a search of all output. A value whose lines do not fit is searched as a whole. */
#define LINES_MAX 256

struct secret_mask {
    GPtrArray *patterns; /* strings */
    GString *held;
    size_t held_secret; /* leading bytes of `held` whose MARK was already output */
};

static void add_pattern(GPtrArray *patterns, char *text)
{
    if (strlen(g_strstrip(text)) >= LIMIT_MASKED_MIN) g_ptr_array_add(patterns, g_strdup(text));
}

struct secret_mask *secret_mask_new(const Brood__ChildSpec *spec)
{
    if (spec == NULL || spec->n_secrets == 0) return NULL;
    struct secret_mask *mask = g_new0(struct secret_mask, 1);
    mask->patterns = g_ptr_array_new_with_free_func(g_free);
    mask->held = g_string_new(NULL);
    for (size_t i = 0; i < spec->n_secrets; i++) {
        if (!secret_is_plain(spec->secrets[i]->value)) continue;
        g_autofree char *value = secret_text(spec->secrets[i]->value);
        g_auto(GStrv) lines = g_strsplit_set(value, "\n\r\t", -1);
        bool fit = mask->patterns->len + g_strv_length(lines) <= LINES_MAX;
        for (char **line = lines; fit && *line != NULL; line++)
            add_pattern(mask->patterns, *line);
        if (!fit) add_pattern(mask->patterns, value);
    }
    return mask;
}

void secret_mask_free(struct secret_mask *mask)
{
    if (mask == NULL) return;
    g_ptr_array_unref(mask->patterns);
    g_string_free(mask->held, TRUE);
    g_free(mask);
}

/* Returns the length of the longest prefix of `pattern` that is a suffix of [start, end). */
static size_t begun_before(const char *start, const char *end, const char *pattern)
{
    size_t size = strnlen(pattern, (size_t)(end - start));
    while (size > 0 && (*(end - size) != *pattern || memcmp(end - size, pattern, size) != 0))
        size--;
    return size;
}

/* Flags the bytes of each occurrence. Returns the size of the unfinished one at the end, or 0. */
static size_t search(const GString *text, const char *pattern, bool *is_secret)
{
    size_t size = strlen(pattern);
    const char *at = text->str, *end = at + text->len;
    for (const char *found; (found = memmem(at, (size_t)(end - at), pattern, size)) != NULL;) {
        memset(is_secret + (found - text->str), true, size);
        at = found + size;
    }
    return begun_before(at, end, pattern);
}

/* Flags the beginning of a secret where brood has shortened a line. */
static void search_cuts(const GString *text, const GPtrArray *patterns, bool *is_secret)
{
    const char *at = text->str, *end = at + text->len;
    for (const char *cut; (cut = memmem(at, (size_t)(end - at), CUT, strlen(CUT))) != NULL;) {
        for (guint i = 0; cut - at >= LIMIT_MASKED_MIN && i < patterns->len; i++) {
            size_t begun = begun_before(at, cut, patterns->pdata[i]);
            if (begun >= LIMIT_MASKED_MIN)
                memset(is_secret + (cut - text->str) - begun, true, begun);
        }
        at = cut + strlen(CUT);
    }
}

GString *secret_mask_pass(struct secret_mask *mask, const char *bytes, size_t size, bool ends)
{
    g_autoptr(GString) text = g_string_append_len(mask->held, bytes, (gssize)size);
    /* Flags first, because secrets may overlap or contain each other. */
    g_autofree bool *is_secret = g_new0(bool, text->len + 1);
    memset(is_secret, true, mask->held_secret);
    size_t begun = 0;
    for (guint i = 0; i < mask->patterns->len; i++) {
        size_t unfinished = search(text, mask->patterns->pdata[i], is_secret);
        begun = MAX(begun, unfinished);
    }
    search_cuts(text, mask->patterns, is_secret);
    if (ends && begun >= LIMIT_MASKED_MIN) memset(is_secret + text->len - begun, true, begun);

    size_t decided = ends ? text->len : text->len - begun;
    GString *shown = g_string_sized_new(decided);
    bool marked = mask->held_secret > 0;
    for (size_t i = 0; i < decided; marked = is_secret[i++])
        if (!is_secret[i]) g_string_append_c(shown, text->str[i]);
        else if (!marked) g_string_append(shown, MARK);
    mask->held = g_string_new_len(text->str + decided, (gssize)(text->len - decided));
    mask->held_secret = 0;
    while (marked && is_secret[decided + mask->held_secret])
        mask->held_secret++;
    return shown;
}

void secret_mask_text(const Brood__ChildSpec *spec, char *text)
{
    struct secret_mask *mask = secret_mask_new(spec);
    if (mask == NULL) return;
    g_autoptr(GString) shown = secret_mask_pass(mask, text, strlen(text), true);
    g_strlcpy(text, shown->str, strlen(text) + 1);
    secret_mask_free(mask);
}
