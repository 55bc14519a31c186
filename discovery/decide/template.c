#include "discovery/decide/template.h"
#include "lib/base/error.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"

#define SAFE_MARKS "._-:/@+=,[]" /* like letters and digits, safe in any configuration file */

/* {{#members}} is within the body of {{#services}}. All other sections are at the top level. */
enum section_kind { SECTION_NAME, SECTION_GROUP, SECTION_SERVICES, SECTION_MEMBERS, SECTION_TOP };
static const char *const section_words[] = {"name", "group", "services", "members"};
#define DEPTH_MAX 2

/* The parts of a section, in the order in which they are written. */
enum part { PART_BODY, PART_SEPARATOR, PART_ELSE, PART_COUNT };

struct section {
    enum section_kind kind;
    char *name;                /* of a name or group */
    GArray *parts[PART_COUNT]; /* struct piece; NULL: absent. Only the body has more than text */
};

struct piece {
    enum { TEXT, FIELD, SECTION } kind;
    char *text;     /* the literal text, or the field's name */
    char *fallback; /* FIELD: for a member without it; NULL: none */
    struct section *section;
};

struct text_template {
    struct section *top;
};

static void section_free(struct section *section)
{
    if (section == NULL) return;
    for (size_t i = 0; i < PART_COUNT; i++)
        g_clear_pointer(&section->parts[i], g_array_unref);
    g_free(section->name);
    g_free(section);
}

static void clear_piece(void *data)
{
    struct piece *piece = data;
    g_free(piece->text);
    g_free(piece->fallback);
    section_free(piece->section);
}

static void add_part(struct section *section, enum part part)
{
    section->parts[part] = g_array_new(FALSE, FALSE, sizeof(struct piece));
    g_array_set_clear_func(section->parts[part], clear_piece);
}

static struct section *section_new(enum section_kind kind, const char *name)
{
    struct section *section = g_new(struct section, 1);
    *section = (struct section){kind, .name = g_strdup(name)};
    add_part(section, PART_BODY);
    return section;
}

/* ---------------------------------------------------------------- parsing */

struct open_section {
    struct section *section;
    enum part part;  /* that is being read */
    const char *tag; /* where it began */
};

struct parser {
    const char *start, *at;
    struct open_section open[1 + DEPTH_MAX]; /* the first is the top level */
    unsigned depth;
    GError **error;
};

static bool refuse(const struct parser *parser, const char *place, const char *why)
{
    unsigned line = 1;
    for (const char *at = parser->start; at < place; at++)
        line += *at == '\n';
    return error_set(parser->error, ERROR_INVALID, "line %u: %s", line, why);
}

static void add_piece(struct parser *parser, struct piece piece)
{
    const struct open_section *open = &parser->open[parser->depth];
    g_array_append_val(open->section->parts[open->part], piece);
}

static void add_text(struct parser *parser, const char *end)
{
    add_piece(parser,
              (struct piece){TEXT, .text = g_strndup(parser->at, (size_t)(end - parser->at))});
}

/* These return what is wrong with the tag, or NULL. */
static const char *read_open(struct parser *parser, char *tag)
{
    const struct open_section *open = &parser->open[parser->depth];
    char *name = tag + strcspn(tag, " ");
    if (*name != '\0') *name++ = '\0';
    g_strstrip(name);
    enum section_kind kind = SECTION_NAME;
    while (kind < SECTION_TOP && strcmp(tag, section_words[kind]) != 0)
        kind++;
    bool is_named = kind == SECTION_NAME || kind == SECTION_GROUP;
    if (kind == SECTION_TOP || (is_named ? !name_is_valid(name) : *name != '\0'))
        return "a section must begin with {{#group NAME}}, {{#name NAME}}, {{#services}} or "
               "{{#members}}";
    if (kind != SECTION_MEMBERS && parser->depth > 0)
        return "only {{#members}} can be nested in another section";
    if (kind == SECTION_MEMBERS &&
        (open->section->kind != SECTION_SERVICES || open->part != PART_BODY))
        return "{{#members}} must be inside {{#services}}, before its {{separator}} and {{else}}";
    struct section *section = section_new(kind, is_named ? name : NULL);
    add_piece(parser, (struct piece){SECTION, .section = section});
    parser->open[++parser->depth] = (struct open_section){section, PART_BODY, parser->at};
    return NULL;
}

static const char *read_close(struct parser *parser, const char *word)
{
    if (parser->depth == 0 ||
        strcmp(word, section_words[parser->open[parser->depth].section->kind]) != 0)
        return "the closing tag does not match an open section";
    parser->depth--;
    return NULL;
}

static const char *read_part(struct parser *parser, enum part part)
{
    struct open_section *open = &parser->open[parser->depth];
    if (parser->depth == 0 || open->part >= part)
        return "{{separator}} and {{else}} must be inside a section; each can appear only once, "
               "and they must be in this order";
    open->part = part;
    add_part(open->section, part);
    return NULL;
}

static const char *read_field(struct parser *parser, char *tag)
{
    static const char *const plain[] = {"name", "service", "key", "node", "address", "host", NULL};
    const struct open_section *open = &parser->open[parser->depth];
    char *fallback = strchr(tag, '|');
    if (fallback != NULL) *fallback++ = '\0';
    if (!g_strv_contains(plain, g_strstrip(tag)) && !g_str_has_prefix(tag, "ports.") &&
        !g_str_has_prefix(tag, "local_ports.") && !g_str_has_prefix(tag, "meta."))
        return "unknown field; the fields are name, service, key, node, address, host, "
               "ports.LABEL, "
               "local_ports.LABEL and meta.KEY";
    if (parser->depth == 0 || open->part != PART_BODY)
        return "a field must be inside a section, before its {{separator}} and {{else}}";
    if (open->section->kind == SECTION_SERVICES && strcmp(tag, "service") != 0)
        return "only {{service}} can be used directly in {{#services}}; put other fields inside "
               "{{#members}}";
    add_piece(parser,
              (struct piece){FIELD, g_strdup(tag),
                             .fallback = fallback != NULL ? g_strdup(g_strstrip(fallback)) : NULL});
    return NULL;
}

static const char *read_structure(struct parser *parser, char *tag)
{
    if (tag[0] == '#') return read_open(parser, tag + 1);
    if (tag[0] == '/') return read_close(parser, tag + 1);
    return read_part(parser, strcmp(tag, "else") == 0 ? PART_ELSE : PART_SEPARATOR);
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
    if (end == NULL) return refuse(parser, begin, "missing '}}'; write '{{{{' for a literal '{{'");
    g_autofree char *tag = g_strndup(begin + 2, (size_t)(end - begin - 2));
    g_strstrip(tag);
    bool is_field =
        tag[0] != '#' && tag[0] != '/' && strcmp(tag, "else") != 0 && strcmp(tag, "separator") != 0;
    end += 2;
    if (!is_field) widen_to_line(parser, &begin, &end);
    add_text(parser, begin);
    parser->at = begin;
    const char *wrong;
    if (is_field) wrong = read_field(parser, tag);
    else wrong = read_structure(parser, tag);
    parser->at = end;
    if (wrong == NULL) return true;
    return refuse(parser, begin, wrong);
}

static bool parse(struct parser *parser, size_t size)
{
    const char *end = parser->start + strlen(parser->start);
    if (size > LIMIT_TEMPLATE_BYTES)
        return refuse(parser, end, "the template exceeds the limit of 1 MiB");
    if (end != parser->start + size) return refuse(parser, end, "the template contains a NUL byte");
    for (const char *begin; (begin = strstr(parser->at, "{{")) != NULL;)
        if (!parse_tag(parser, begin)) return false;
    add_text(parser, end);
    if (parser->depth == 0) return true;
    return refuse(parser, parser->open[parser->depth].tag, "the section is not closed");
}

struct text_template *template_new(const char *text, size_t size, GError **error)
{
    g_autofree char *copy = g_strndup(size > 0 ? text : "", MIN(size, LIMIT_TEMPLATE_BYTES));
    struct text_template *parsed = g_new(struct text_template, 1);
    parsed->top = section_new(SECTION_TOP, NULL);
    struct parser parser = {copy, copy, .open = {{.section = parsed->top}}, .error = error};
    if (parse(&parser, size)) return parsed;
    template_free(parsed);
    return NULL;
}

void template_free(struct text_template *parsed)
{
    if (parsed == NULL) return;
    section_free(parsed->top);
    g_free(parsed);
}

/* ---------------------------------------------------------------- rendering */

/* Returns the value for g_free, or NULL if it is missing or empty. */
static char *value_of(const Brood__Name *member, const char *field)
{
    if (strcmp(field, "name") == 0) return g_strdup(member->name);
    if (strcmp(field, "service") == 0) return g_strdup(member->service);
    if (strcmp(field, "key") == 0) return g_strdup(member->key);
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
    if (g_str_has_prefix(field, "local_ports.")) {
        for (size_t i = 0; i < member->n_local_ports; i++)
            if (strcmp(member->local_ports[i]->key, key) == 0)
                return g_strdup_printf("%u", member->local_ports[i]->value);
        return NULL;
    }
    for (size_t i = 0; i < member->n_meta; i++)
        if (strcmp(member->meta[i]->key, key) == 0 && member->meta[i]->value[0] != '\0')
            return g_strdup(member->meta[i]->value);
    return NULL;
}

/* Prevents the author of a spec from injecting directives into a file that root reads. */
static bool is_word(const char *value)
{
    for (const char *at = value; *at != '\0'; at++)
        if (!g_ascii_isalnum(*at) && strchr(SAFE_MARKS, *at) == NULL) return false;
    return *value != '\0';
}

struct renderer {
    const struct members_source *source;
    GString *text, *notes;
    GHashTable *looked_up; /* "KIND NAME" */
    bool waits, denied, too_many;
};

/* What the fields refer to. */
struct scope {
    const char *service;       /* NULL outside {{#services}} */
    const Brood__Name *member; /* NULL outside a section of members */
};

static struct members look_up(struct renderer *renderer, enum members_of kind, const char *name)
{
    g_hash_table_add(renderer->looked_up,
                     g_strdup_printf("%d %s", (int)kind, name != NULL ? name : ""));
    /* More watches would evict each other, so they would never all be known at once. */
    renderer->too_many |= g_hash_table_size(renderer->looked_up) > LIMIT_WATCHES;
    if (renderer->too_many) return (struct members){.outcome = MEMBERS_UNKNOWN};
    return renderer->source->find(kind, name, renderer->source->data);
}

static struct members find_items(struct renderer *renderer, const struct section *section,
                                 const char *service)
{
    if (section->kind == SECTION_SERVICES) return look_up(renderer, MEMBERS_OF_CLUSTER, NULL);
    if (section->kind == SECTION_MEMBERS) {
        /* A token may see a service without the right to its name. Groups are filtered instead. */
        struct members members = look_up(renderer, MEMBERS_OF_NAME, service);
        return members.outcome != MEMBERS_DENIED ? members
                                                 : look_up(renderer, MEMBERS_OF_GROUP, service);
    }
    guint before = g_hash_table_size(renderer->looked_up);
    struct members members =
        look_up(renderer, section->kind == SECTION_NAME ? MEMBERS_OF_NAME : MEMBERS_OF_GROUP,
                section->name);
    if (members.outcome == MEMBERS_ABSENT && g_hash_table_size(renderer->looked_up) > before)
        g_string_append_printf(renderer->notes, "%s '%s' not found\n", section_words[section->kind],
                               section->name);
    return members;
}

static bool render_field(struct renderer *renderer, const struct piece *field, struct scope scope)
{
    if (scope.service != NULL && strcmp(field->text, "service") == 0) {
        g_string_append(renderer->text, scope.service);
        return true;
    }
    g_assert(scope.member != NULL); /* read_field refuses the field elsewhere */
    g_autofree char *value = value_of(scope.member, field->text);
    if (value != NULL ? !is_word(value) : field->fallback == NULL) {
        g_string_append_printf(renderer->notes, "member '%s' is omitted: its %s is %s\n",
                               scope.member->name, field->text,
                               value == NULL
                                   ? "missing"
                                   : "not a single word that consists of letters, digits and the "
                                     "characters " SAFE_MARKS);
        return false;
    }
    g_string_append(renderer->text, value != NULL ? value : field->fallback);
    return true;
}

static bool render_section(struct renderer *renderer, const struct section *section,
                           const char *service);

/* Returns false if the member or service in `scope` has to be left out. `pieces` may be NULL. */
static bool render_part(struct renderer *renderer, const GArray *pieces, struct scope scope)
{
    for (guint i = 0; pieces != NULL && i < pieces->len; i++) {
        const struct piece *piece = &g_array_index(pieces, struct piece, i);
        if (piece->kind == TEXT) g_string_append(renderer->text, piece->text);
        if (piece->kind == FIELD && !render_field(renderer, piece, scope)) return false;
        if (piece->kind == SECTION && !render_section(renderer, piece->section, scope.service) &&
            piece->section->kind == SECTION_MEMBERS)
            return false;
    }
    return true;
}

/* Returns false if it has neither an item nor an {{else}}. */
static bool render_section(struct renderer *renderer, const struct section *section,
                           const char *service)
{
    /* Rendering goes on after items that are unknown, so that all are fetched at once. */
    struct members items = find_items(renderer, section, service);
    renderer->waits |= items.outcome == MEMBERS_UNKNOWN;
    renderer->denied |= items.outcome == MEMBERS_DENIED;
    bool any = false;
    for (size_t i = 0; i < items.count; i++) {
        struct scope scope = section->kind == SECTION_SERVICES
                                 ? (struct scope){.service = items.ready[i]->name}
                                 : (struct scope){service, items.ready[i]};
        size_t before = renderer->text->len;
        if (any) render_part(renderer, section->parts[PART_SEPARATOR], scope);
        if (render_part(renderer, section->parts[PART_BODY], scope)) any = true;
        else g_string_truncate(renderer->text, before);
    }
    if (!any) render_part(renderer, section->parts[PART_ELSE], (struct scope){.service = service});
    return any || section->parts[PART_ELSE] != NULL;
}

enum template_outcome template_render(const struct text_template *parsed,
                                      const struct members_source *source, GString *text,
                                      GString *notes)
{
    g_autoptr(GHashTable) looked_up = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    struct renderer renderer = {source, text, notes, .looked_up = looked_up};
    render_part(&renderer, parsed->top->parts[PART_BODY], (struct scope){.service = NULL});
    if (renderer.too_many) return TEMPLATE_TOO_MANY;
    if (renderer.denied) return TEMPLATE_DENIED;
    return renderer.waits ? TEMPLATE_WAITS : TEMPLATE_RENDERED;
}
