#include "lib/model/json/yaml.h"
#include "lib/base/error.h"
#include "lib/model/json/json_tree.h"
#include <math.h>
#include <string.h>
#include <yaml.h>

#define DEPTH_MAX 32
#define ANCHORS_MAX 1000
#define ALIASES_MAX 50000
#define NODES_MAX 250000              /* nested aliases would otherwise grow exponentially */
#define BYTES_MAX (16u * 1024 * 1024) /* of all strings, for the same reason */

G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(yaml_parser_t, yaml_parser_delete)

struct reader {
    yaml_document_t *document;
    size_t size; /* of the stream; the bounds are on what aliases add to it */
    size_t nodes, bytes;
    int first_line; /* 0 if the source of values is not recorded */
    yaml_plain_function *plain;
    void *data;
    GError **error;
};

static cJSON *refuse(struct reader *reader, const yaml_node_t *node, const char *text)
{
    error_set(reader->error, ERROR_INVALID, "line %zu: %s", node->start_mark.line + 1, text);
    return NULL;
}

/* ---------------------------------------------------------------- scalars */

/* [-+]?[0-9]+ as a whole, or 0o17, 0x1f. */
static bool parse_integer(const char *text, double *value)
{
    int base = 10;
    const char *digits = text;
    if (strncmp(text, "0o", 2) == 0 || strncmp(text, "0x", 2) == 0) {
        base = text[1] == 'o' ? 8 : 16;
        digits += 2;
    } else if (*digits == '-' || *digits == '+') {
        digits += 1;
    }
    const char *allowed = "0123456789";
    if (base == 8) allowed = "01234567";
    else if (base == 16) allowed = "0123456789abcdefABCDEF";
    if (*digits == '\0' || strspn(digits, allowed) != strlen(digits)) return false;
    if (base != 10) *value = (double)g_ascii_strtoull(digits, NULL, (guint)base);
    else *value = g_ascii_strtod(text, NULL);
    return true;
}

/* [-+]? ( \. [0-9]+ | [0-9]+ ( \. [0-9]* )? ) ( [eE] [-+]? [0-9]+ )? */
static bool parse_fraction(const char *text, double *value)
{
    /* These characters leave strtod no other form, such as "inf" or a hexadecimal number. */
    if (text[strspn(text, "0123456789+-.eE")] != '\0') return false;
    char *end;
    *value = g_ascii_strtod(text, &end);
    return end != text && *end == '\0' && isfinite(*value);
}

static cJSON *scalar_from_plain(const char *text)
{
    static const char *const nulls[] = {"", "~", "null", "Null", "NULL", NULL};
    static const char *const trues[] = {"true", "True", "TRUE", NULL};
    static const char *const falses[] = {"false", "False", "FALSE", NULL};
    double value = 0;
    if (g_strv_contains(nulls, text)) return cJSON_CreateNull();
    if (g_strv_contains(trues, text)) return cJSON_CreateTrue();
    if (g_strv_contains(falses, text)) return cJSON_CreateFalse();
    if (parse_integer(text, &value) || parse_fraction(text, &value))
        return cJSON_CreateNumber(value);
    return cJSON_CreateString(text);
}

static cJSON *scalar_read(struct reader *reader, const yaml_node_t *node)
{
    const char *text = (const char *)node->data.scalar.value;
    if (strlen(text) != node->data.scalar.length)
        return refuse(reader, node, "a string contains a NUL byte");
    reader->bytes += node->data.scalar.length;
    if (node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) return cJSON_CreateString(text);
    return reader->plain != NULL ? reader->plain(text, reader->data) : scalar_from_plain(text);
}

/* ---------------------------------------------------------------- nodes */

static cJSON *node_read(struct reader *reader, int index, unsigned depth);

static cJSON *sequence_read(struct reader *reader, const yaml_node_t *node, unsigned depth)
{
    g_autoptr(cJSON) array = cJSON_CreateArray();
    for (yaml_node_item_t *item = node->data.sequence.items.start;
         item < node->data.sequence.items.top; item++) {
        cJSON *value = node_read(reader, *item, depth + 1);
        if (value == NULL) return NULL;
        cJSON_AddItemToArray(array, value);
    }
    return g_steal_pointer(&array);
}

/* Returns `value`, which may be NULL. */
static cJSON *with_source(const struct reader *reader, const yaml_node_t *node, cJSON *value)
{
    const char *text = node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : "";
    if (value != NULL && reader->first_line > 0)
        json_set_source(value, reader->first_line + (int)node->start_mark.line, text, strlen(text));
    return value;
}

/* Returns whether `key` is new. The sender chooses the keys, so they are kept in a tree, whose cost
 * does not depend on them. */
static bool add_key(GTree *seen, const char *key)
{
    int count = g_tree_nnodes(seen);
    g_tree_insert(seen, (char *)key, NULL);
    return g_tree_nnodes(seen) > count;
}

/* Moves the members of `merged`, a map or a list of maps, whose keys are not `seen` yet. */
static bool merge(cJSON *object, cJSON *merged, GTree *seen)
{
    if (merged == NULL) return true;
    for (cJSON *map = cJSON_IsArray(merged) ? merged->child : merged; map; map = map->next) {
        if (!cJSON_IsObject(map)) return false;
        for (cJSON *item = map->child, *next; item != NULL; item = next) {
            next = item->next;
            /* Unlike cJSON_AddItemToObject, this keeps the key to which `seen` points. */
            if (add_key(seen, item->string))
                cJSON_AddItemToArray(object, cJSON_DetachItemViaPointer(map, item));
        }
    }
    return true;
}

static cJSON *mapping_read(struct reader *reader, const yaml_node_t *node, unsigned depth)
{
    g_autoptr(cJSON) object = cJSON_CreateObject(), merged = NULL;
    g_autoptr(GTree) seen = g_tree_new((GCompareFunc)g_strcmp0);
    for (yaml_node_pair_t *pair = node->data.mapping.pairs.start;
         pair < node->data.mapping.pairs.top; pair++) {
        const yaml_node_t *key = yaml_document_get_node(reader->document, pair->key);
        char *name = key->type == YAML_SCALAR_NODE ? (char *)key->data.scalar.value : NULL;
        if (name == NULL || strlen(name) != key->data.scalar.length)
            return refuse(reader, key, "a key must be a string without NUL bytes");
        if (!add_key(seen, name)) return refuse(reader, key, "duplicate key");
        cJSON *value = with_source(reader, key, node_read(reader, pair->value, depth + 1));
        if (value == NULL) return NULL;
        reader->bytes += strlen(name);
        if (strcmp(name, "<<") == 0 && key->data.scalar.style == YAML_PLAIN_SCALAR_STYLE)
            merged = value;
        else cJSON_AddItemToObject(object, name, value);
    }
    if (!merge(object, merged, seen))
        return refuse(reader, node, "a merge key (<<) requires a map or a list of maps");
    return g_steal_pointer(&object);
}

static cJSON *node_read(struct reader *reader, int index, unsigned depth)
{
    const yaml_node_t *node = yaml_document_get_node(reader->document, index);
    if (depth > DEPTH_MAX) return refuse(reader, node, "nested too deeply");
    /* libyaml gives an untagged node the default tag of its kind. */
    const char *plain_tag = YAML_MAP_TAG;
    if (node->type == YAML_SCALAR_NODE) plain_tag = YAML_STR_TAG;
    else if (node->type == YAML_SEQUENCE_NODE) plain_tag = YAML_SEQ_TAG;
    if (node->tag == NULL || strcmp((const char *)node->tag, plain_tag) != 0)
        return refuse(reader, node, "tags are not supported");
    reader->nodes++;
    if (reader->nodes > reader->size / 2 + NODES_MAX || reader->bytes > reader->size + BYTES_MAX)
        return refuse(reader, node, "the document is too large after expanding aliases");
    switch (node->type) {
    case YAML_SCALAR_NODE: return with_source(reader, node, scalar_read(reader, node));
    case YAML_SEQUENCE_NODE: return with_source(reader, node, sequence_read(reader, node, depth));
    case YAML_MAPPING_NODE: return with_source(reader, node, mapping_read(reader, node, depth));
    case YAML_NO_NODE: break;
    }
    return refuse(reader, node, "unsupported YAML node");
}

static bool is_empty(yaml_document_t *document)
{
    const yaml_node_t *root = yaml_document_get_root_node(document);
    return root->type == YAML_SCALAR_NODE && root->data.scalar.length == 0 &&
           root->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
}

/* Scans the tokens first, so that no time is spent on loading a document beyond the limits. After
 * loading, `!!str 010` looks like `010`, which matters to a reader with a function for plain
 * scalars. */
static bool check_tokens(const char *text, const struct reader *reader)
{
    g_auto(yaml_parser_t) parser = {0};
    yaml_token_t token;
    const char *wrong = NULL;
    int depth = 0, anchors = 0, aliases = 0;
    if (!yaml_parser_initialize(&parser)) g_error("cannot start the YAML parser: out of memory");
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, reader->size);
    while (wrong == NULL) {
        if (!yaml_parser_scan(&parser, &token)) break;
        yaml_token_type_t type = token.type;
        if (type == YAML_NO_TOKEN) break;
        switch (type) {
        case YAML_FLOW_SEQUENCE_START_TOKEN:
        case YAML_FLOW_MAPPING_START_TOKEN:
        case YAML_BLOCK_SEQUENCE_START_TOKEN:
        case YAML_BLOCK_MAPPING_START_TOKEN: depth++; break;
        case YAML_FLOW_SEQUENCE_END_TOKEN:
        case YAML_FLOW_MAPPING_END_TOKEN:
        case YAML_BLOCK_END_TOKEN: depth = MAX(depth - 1, 0); break;
        case YAML_ANCHOR_TOKEN: anchors++; break;
        case YAML_ALIAS_TOKEN: aliases++; break;
        default: break;
        }
        if (depth > DEPTH_MAX) wrong = "nested too deeply";
        if (anchors > ANCHORS_MAX) wrong = "more than " G_STRINGIFY(ANCHORS_MAX) " anchors";
        if (aliases > ALIASES_MAX) wrong = "more than " G_STRINGIFY(ALIASES_MAX) " aliases";
        if (type == YAML_TAG_DIRECTIVE_TOKEN || (type == YAML_TAG_TOKEN && reader->plain != NULL))
            wrong = "tags are not supported";
        if (wrong != NULL)
            error_set(reader->error, ERROR_INVALID, "line %zu: %s", token.start_mark.line + 1,
                      wrong);
        yaml_token_delete(&token);
    }
    return wrong == NULL;
}

/* libyaml describes an error in terms of its grammar. Returns what to change, or "". Messages never
 * quote the text, because it may contain secrets. */
static const char *syntax_advice(const yaml_parser_t *parser, const char *text, size_t size)
{
    if (parser->error == YAML_READER_ERROR) return "";
    if (memchr(text, '\n', size) == NULL)
        return "; the text has no line breaks (with curl, use --data-binary instead of -d)";
    return "; indent with spaces, and quote values that contain ': ' or one of *@%{}[]";
}

static cJSON *parse(const char *text, size_t size, struct reader reader)
{
    reader.size = size;
    if (!check_tokens(text, &reader)) return NULL;
    g_auto(yaml_parser_t) parser = {0};
    if (!yaml_parser_initialize(&parser)) g_error("cannot start the YAML parser: out of memory");
    yaml_parser_set_input_string(&parser, (const unsigned char *)text, size);
    g_autoptr(cJSON) documents = cJSON_CreateArray();
    for (yaml_document_t document; yaml_parser_load(&parser, &document);) {
        reader.document = &document;
        bool is_end = yaml_document_get_root_node(&document) == NULL;
        bool good = true;
        if (!is_end && !is_empty(&document))
            good = cJSON_AddItemToArray(documents, node_read(&reader, 1, 0));
        yaml_document_delete(&document);
        if (!good) return NULL;
        if (is_end) return g_steal_pointer(&documents);
    }
    const char *advice = syntax_advice(&parser, text, size);
    error_set(reader.error, ERROR_INVALID, "line %zu: %s (column %zu)%s",
              parser.problem_mark.line + 1,
              parser.problem == NULL ? "invalid YAML" : parser.problem,
              parser.problem_mark.column + 1, advice);
    return NULL;
}

cJSON *yaml_parse_source(const char *text, size_t size, int first_line, GError **error)
{
    return parse(text, size, (struct reader){.first_line = first_line, .error = error});
}

cJSON *yaml_parse_foreign(const char *text, yaml_plain_function *plain, void *data, GError **error)
{
    struct reader reader = {.plain = plain, .data = data, .error = error};
    return parse(text, strlen(text), reader);
}
