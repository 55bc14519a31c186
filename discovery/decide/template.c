#include "discovery/decide/template.h"
#include "base/error.h"
#include "model/limits.h"
#include "model/spec/spec.h"

#define SAFE_MARKS "._-:/@+=,[]" /* with letters and digits, one word in any configuration file */

struct piece {
    enum piece_kind { TEXT, FIELD, OPEN, ELSE, CLOSE } kind;
    char *text;         /* itself, the field, or the name after OPEN */
    char *fallback;     /* FIELD: for a member without it; NULL: none */
    enum members_of of; /* OPEN */
};

/* Sections do not nest: OPEN, TEXT and FIELD, perhaps ELSE and TEXT, CLOSE. */
struct text_template {
    GArray *pieces;
};

static const char *const section_words[] = {
    [MEMBERS_OF_NAME] = "name", [MEMBERS_OF_GROUP] = "group"};

/* ---------------------------------------------------------------- parsing */

struct parser {
    GArray *pieces;
    const char *start, *at;
    enum piece_kind after; /* the last of OPEN, ELSE and CLOSE */
    enum members_of of;
    const char *opened; /* the tag of that section */
    unsigned sections;
    GError **error;
};

static bool refuse(const struct parser *parser, const char *place, const char *why)
{
    unsigned line = 1;
    for (const char *at = parser->start; at < place; at++)
        line += *at == '\n';
    return error_set(parser->error, ERROR_INVALID, "line %u: %s", line, why);
}

static void clear_piece(void *data)
{
    struct piece *piece = data;
    g_free(piece->text);
    g_free(piece->fallback);
}

static void add_text(struct parser *parser, const char *end)
{
    struct piece piece = {TEXT, .text = g_strndup(parser->at, (size_t)(end - parser->at))};
    g_array_append_val(parser->pieces, piece);
}

/* These return what is wrong with the tag, or NULL. */
static const char *read_open(struct parser *parser, char *tag, struct piece *piece)
{
    char *name = tag + strcspn(tag, " ");
    if (*name != '\0') *name++ = '\0';
    if (parser->after != CLOSE) return "a section cannot begin within another";
    if (++parser->sections > LIMIT_WATCHES)
        return "more than " G_STRINGIFY(LIMIT_WATCHES) " sections";
    parser->of = strcmp(tag, "name") == 0 ? MEMBERS_OF_NAME : MEMBERS_OF_GROUP;
    if (strcmp(tag, section_words[parser->of]) != 0 || !name_is_valid(g_strstrip(name)))
        return "a section begins with {{#group NAME}} or {{#name NAME}}";
    *piece = (struct piece){OPEN, g_strdup(name), .of = parser->of};
    return NULL;
}

static const char *read_field(const struct parser *parser, char *tag, struct piece *piece)
{
    static const char *const plain[] = {"name", "node", "address", "host", NULL};
    char *fallback = strchr(tag, '|');
    if (fallback != NULL) *fallback++ = '\0';
    if (!g_strv_contains(plain, g_strstrip(tag)) && !g_str_has_prefix(tag, "ports.") &&
        !g_str_has_prefix(tag, "meta."))
        return "the fields are name, node, address, host, ports.LABEL and meta.KEY";
    if (parser->after != OPEN) return "a field belongs into a section, before its {{else}}";
    *piece = (struct piece){FIELD, .text = g_strdup(tag)};
    if (fallback != NULL) piece->fallback = g_strdup(g_strstrip(fallback));
    return NULL;
}

static const char *read_tag(struct parser *parser, char *tag, struct piece *piece)
{
    if (tag[0] == '#') return read_open(parser, tag + 1, piece);
    if (tag[0] == '/') {
        piece->kind = CLOSE;
        bool fits = parser->after != CLOSE && strcmp(tag + 1, section_words[parser->of]) == 0;
        return fits ? NULL : "this ends no section that has begun";
    }
    if (strcmp(tag, "else") != 0) return read_field(parser, tag, piece);
    piece->kind = ELSE;
    return parser->after == OPEN ? NULL : "{{else}} belongs into a section, once";
}

/* A section's tag that has a line to itself leaves no empty line. */
static void widen_to_line(const struct parser *parser, const char **begin, const char **end)
{
    const char *left = *begin, *right = *end + strspn(*end, " \t\r");
    while (left > parser->at && (left[-1] == ' ' || left[-1] == '\t'))
        left--;
    if ((left > parser->start && left[-1] != '\n') || *right != '\n') return;
    *begin = left;
    *end = right + 1;
}

static bool parse_tag(struct parser *parser, const char *begin)
{
    if (strncmp(begin, "{{{{", 4) == 0) {
        add_text(parser, begin + 2);
        parser->at = begin + 4;
        return true;
    }
    const char *end = strstr(begin, "}}");
    if (end == NULL) return refuse(parser, begin, "'}}' is missing; '{{{{' is a literal '{{'");
    g_autofree char *tag = g_strndup(begin + 2, (size_t)(end - begin - 2));
    struct piece piece = {.text = NULL};
    const char *wrong = read_tag(parser, g_strstrip(tag), &piece);
    if (wrong != NULL) return refuse(parser, begin, wrong);
    end += 2;
    if (piece.kind == OPEN) parser->opened = begin;
    if (piece.kind != FIELD) {
        parser->after = piece.kind;
        widen_to_line(parser, &begin, &end);
    }
    add_text(parser, begin);
    g_array_append_val(parser->pieces, piece);
    parser->at = end;
    return true;
}

static bool parse(struct parser *parser, size_t size)
{
    const char *end = parser->start + strlen(parser->start);
    if (size > LIMIT_TEMPLATE_BYTES) return refuse(parser, end, "a template has at most 1 MiB");
    if (end != parser->start + size) return refuse(parser, end, "a zero byte: this is not text");
    for (const char *begin; (begin = strstr(parser->at, "{{")) != NULL;)
        if (!parse_tag(parser, begin)) return false;
    add_text(parser, end);
    return parser->after == CLOSE || refuse(parser, parser->opened, "this section never ends");
}

struct text_template *template_new(const char *text, size_t size, GError **error)
{
    g_autofree char *copy = g_strndup(size > 0 ? text : "", MIN(size, LIMIT_TEMPLATE_BYTES));
    struct text_template *parsed = g_new(struct text_template, 1);
    parsed->pieces = g_array_new(FALSE, FALSE, sizeof(struct piece));
    g_array_set_clear_func(parsed->pieces, clear_piece);
    struct parser parser = {parsed->pieces, copy, copy, .after = CLOSE, .error = error};
    if (parse(&parser, size)) return parsed;
    template_free(parsed);
    return NULL;
}

void template_free(struct text_template *parsed)
{
    if (parsed == NULL) return;
    g_array_unref(parsed->pieces);
    g_free(parsed);
}

/* ---------------------------------------------------------------- rendering */

/* For g_free; NULL: it has none. */
static char *value_of(const Brood__Name *member, const char *field)
{
    if (strcmp(field, "name") == 0) return g_strdup(member->name);
    if (strcmp(field, "node") == 0) return g_strdup(member->node);
    if (strcmp(field, "address") == 0) return g_strdup(member->address);
    if (strcmp(field, "host") == 0) {
        bool bare = strchr(member->address, ':') != NULL && member->address[0] != '[';
        return bare ? g_strdup_printf("[%s]", member->address) : g_strdup(member->address);
    }
    const char *key = strchr(field, '.') + 1;
    if (g_str_has_prefix(field, "ports.")) {
        unsigned port = member_port(member, key);
        return port != 0 ? g_strdup_printf("%u", port) : NULL;
    }
    for (size_t i = 0; i < member->n_meta; i++)
        if (strcmp(member->meta[i]->key, key) == 0) return g_strdup(member->meta[i]->value);
    return NULL;
}

/* Whoever may write one spec must not write directives into a file that root reads. */
static bool is_word(const char *value)
{
    for (const char *at = value; *at != '\0'; at++)
        if (!g_ascii_isalnum(*at) && strchr(SAFE_MARKS, *at) == NULL) return false;
    return *value != '\0';
}

static bool render_member(const struct piece *piece, const Brood__Name *member, GString *text,
                          GString *notes)
{
    size_t before = text->len;
    for (; piece->kind == TEXT || piece->kind == FIELD; piece++) {
        g_autofree char *value = piece->kind == FIELD ? value_of(member, piece->text) : NULL;
        const char *own = piece->kind == TEXT ? piece->text : piece->fallback;
        if (value != NULL ? !is_word(value) : own == NULL) {
            g_string_append_printf(
                notes, "'%s' is left out: its %s is %s\n", member->name, piece->text,
                value == NULL ? "missing" : "not one word of letters, digits and " SAFE_MARKS);
            g_string_truncate(text, before);
            return false;
        }
        g_string_append(text, value != NULL ? value : own);
    }
    return true;
}

enum template_outcome template_render(const struct text_template *parsed,
                                      const struct members_source *source, GString *text,
                                      GString *notes)
{
    bool copies = true, any = false, waits = false, denied = false;
    for (guint i = 0; i < parsed->pieces->len; i++) {
        const struct piece *piece = &g_array_index(parsed->pieces, struct piece, i);
        if (piece->kind == TEXT && copies) g_string_append(text, piece->text);
        if (piece->kind == ELSE) copies = !any;
        if (piece->kind == CLOSE) copies = true;
        if (piece->kind != OPEN) continue;
        /* It goes on after one that is unknown, so that all are fetched at once. */
        struct members members = source->find(piece->of, piece->text, source->data);
        waits |= members.outcome == MEMBERS_UNKNOWN;
        denied |= members.outcome == MEMBERS_DENIED;
        copies = any = false;
        for (size_t k = 0; k < members.count; k++)
            any |= render_member(piece + 1, members.ready[k], text, notes);
    }
    return denied ? TEMPLATE_DENIED : waits ? TEMPLATE_WAITS : TEMPLATE_RENDERED;
}
