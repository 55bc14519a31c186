/* json_parse.c — text → cJSON tree, strictly. cJSON accepts control characters in strings, any byte
 * below a space as white space, numbers such as 01, invalid UTF-8, duplicate keys and trailing
 * data. So the text is scanned before cJSON parses it, and the tree is checked afterwards. */
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <math.h>

#define NUMBER_SIZE_MAX 60 /* cJSON reads a number in a buffer of 64 bytes */

struct scan {
    const char *text;
    size_t size, position;
    bool opaque; /* for json_check: the limits of cJSON do not apply */
    struct fault *fault;
};

/* Reports the line and column, because invalid JSON has no JSON Pointers. */
G_GNUC_NO_INLINE static bool refuse_at(const char *text, size_t position, struct fault *fault,
                                       const char *what)
{
    size_t line = 1, column = 1;
    for (size_t i = 0; i < position; i++) {
        if (text[i] == '\n') {
            line++;
            column = 1;
        } else {
            column++;
        }
    }
    return fault_set(fault, FAULT_INVALID, "", "invalid JSON: %s (line %zu, column %zu)", what,
                     line, column);
}

static bool scan_refuse(const struct scan *scan, const char *what)
{
    return refuse_at(scan->text, scan->position, scan->fault, what);
}

static char scan_peek(const struct scan *scan)
{
    return scan->position < scan->size ? scan->text[scan->position] : '\0';
}

static bool scan_escape(struct scan *scan)
{
    scan->position++;
    char kind = scan_peek(scan);
    if (scan->position == scan->size) return true; /* the string is unterminated */
    if (kind == '\0' || strchr("\"\\/bfnrtu", kind) == NULL)
        return scan_refuse(scan, "syntax error in an escape sequence");
    const char *digits = scan->text + ++scan->position;
    if (kind != 'u') return true;
    for (int i = 0; i < 4; i++, scan->position++)
        if (!g_ascii_isxdigit(scan_peek(scan)))
            return scan_refuse(scan, "syntax error in an escape sequence");
    if (!scan->opaque && memcmp(digits, "0000", 4) == 0)
        return refuse_at(scan->text, scan->position - 5, scan->fault,
                         "U+0000 is not allowed in a string");
    return true;
}

static bool scan_string(struct scan *scan)
{
    scan->position++;
    for (;;) {
        size_t at = scan->position;
        while (at < scan->size && json_is_plain((unsigned char)scan->text[at]))
            at++;
        scan->position = at;
        if (at == scan->size) break;
        unsigned char c = (unsigned char)scan->text[at];
        if (c == '"') {
            scan->position++;
            return true;
        } else if (c == '\\') {
            if (!scan_escape(scan)) return false;
        } else if (c < 0x20) {
            return scan_refuse(scan, "a control character in a string must be escaped");
        } else {
            const char *first = scan->text + at;
            gunichar character = g_utf8_get_char_validated(first, (gssize)(scan->size - at));
            if ((gint32)character < 0) return scan_refuse(scan, "invalid UTF-8");
            scan->position += (size_t)(g_utf8_next_char(first) - first);
        }
    }
    return scan_refuse(scan, "unterminated string");
}

static size_t scan_digits(struct scan *scan)
{
    size_t start = scan->position;
    while (g_ascii_isdigit(scan_peek(scan)))
        scan->position++;
    return scan->position - start;
}

static bool scan_number(struct scan *scan)
{
    size_t start = scan->position;
    if (scan_peek(scan) == '-') scan->position++;
    bool zero = scan_peek(scan) == '0';
    size_t digits = scan_digits(scan);
    if (digits == 0) return scan_refuse(scan, "expected a digit");
    if (zero && digits > 1) return scan_refuse(scan, "a number cannot begin with 0");
    if (scan_peek(scan) == '.') {
        scan->position++;
        if (scan_digits(scan) == 0) return scan_refuse(scan, "expected a digit");
    }
    if (scan_peek(scan) == 'e' || scan_peek(scan) == 'E') {
        scan->position++;
        if (scan_peek(scan) == '+' || scan_peek(scan) == '-') scan->position++;
        if (scan_digits(scan) == 0) return scan_refuse(scan, "expected a digit");
    }
    if (!scan->opaque && scan->position - start > NUMBER_SIZE_MAX)
        return scan_refuse(scan, "a number is too long");
    return true;
}

/* The sender chooses the keys, so this uses a tree, whose cost does not depend on them. */
static bool check_keys(const cJSON *object, const struct json_path *path, struct fault *fault)
{
    g_autoptr(GTree) seen = g_tree_new((GCompareFunc)g_strcmp0);
    int count = 0;
    JSON_EACH (item, object) {
        g_tree_insert(seen, item->string, NULL);
        if (g_tree_nnodes(seen) != ++count)
            return json_path_refuse_key(path, item->string, fault, "duplicate key '%s'",
                                        item->string);
    }
    return true;
}

/* Checks what only the tree shows; its depth has been bounded by the scan. */
static bool walk(const cJSON *item, const struct json_path *path, struct fault *fault)
{
    if (cJSON_IsNumber(item) && !isfinite(item->valuedouble))
        return json_path_refuse(path, fault, "the number is too large");
    if (item->child == NULL) return true;
    bool is_object = cJSON_IsObject(item);
    if (is_object && !check_keys(item, path, fault)) return false;
    size_t index = 0;
    for (const cJSON *child = item->child; child != NULL; child = child->next, index++) {
        if (child->child == NULL && !cJSON_IsNumber(child)) continue;
        struct json_path step =
            is_object ? json_path_key(path, child->string) : json_path_index(path, index);
        if (!walk(child, &step, fault)) return false;
    }
    return true;
}

/* The position of the first byte from `position` on that is not white space, or `size`. */
static size_t skip_white_space(const char *text, size_t position, size_t size)
{
    if (position < size && text[position] > ' ') return position;
    while (position < size && (text[position] == ' ' || text[position] == '\t' ||
                               text[position] == '\r' || text[position] == '\n')) {
        position++;
    }
    return position;
}

/* Skips white space, and then `c` if it is next. */
static bool scan_take(struct scan *scan, char c)
{
    scan->position = skip_white_space(scan->text, scan->position, scan->size);
    if (scan_peek(scan) != c) return false;
    scan->position++;
    return true;
}

static bool scan_literal(struct scan *scan, const char *word)
{
    for (; *word != '\0'; word++) {
        if (scan_peek(scan) != *word) return scan_refuse(scan, "expected a value");
        scan->position++;
    }
    return true;
}

static bool scan_scalar(struct scan *scan)
{
    char c = scan_peek(scan);
    if (c == '"') return scan_string(scan);
    if (c == '-' || g_ascii_isdigit(c)) return scan_number(scan);
    if (c == 't') return scan_literal(scan, "true");
    if (c == 'f') return scan_literal(scan, "false");
    return scan_literal(scan, "null");
}

static bool scan_key(struct scan *scan)
{
    scan->position = skip_white_space(scan->text, scan->position, scan->size);
    if (scan_peek(scan) != '"') return scan_refuse(scan, "expected a key");
    if (!scan_string(scan)) return false;
    if (!scan_take(scan, ':')) return scan_refuse(scan, "expected ':'");
    return true;
}

/* `closers` is a stack for the brackets that are due. */
static bool scan_nested(struct scan *scan, char *closers, size_t depth_max)
{
    size_t depth = 0;
    for (;;) {
        if (depth > 0 && closers[depth - 1] == '}') {
            if (!scan_key(scan)) return false;
        }
        scan->position = skip_white_space(scan->text, scan->position, scan->size);
        char first = scan_peek(scan);
        if (first == '{' || first == '[') {
            char closer = first == '{' ? '}' : ']';
            scan->position++;
            if (depth == depth_max) return scan_refuse(scan, "nested too deeply");
            bool is_empty = scan_take(scan, closer);
            if (!is_empty) {
                closers[depth++] = closer;
                continue;
            }
        } else if (!scan_scalar(scan)) {
            return false;
        }
        while (depth > 0 && !scan_take(scan, ',')) {
            if (!scan_take(scan, closers[depth - 1]))
                return scan_refuse(scan, "expected ',' or a closing bracket");
            depth--;
        }
        if (depth == 0) return true;
    }
}

/* Every state passes through here. With a local copy and no calls, the position stays in a
 * register. */
__attribute__((flatten)) static bool scan_value(struct scan *scan, char *closers, size_t depth_max)
{
    struct scan local = *scan;
    bool is_valid = scan_nested(&local, closers, depth_max);
    scan->position = local.position;
    return is_valid;
}

static bool scan_document(const char *text, size_t size, bool opaque, struct fault *fault)
{
    struct scan scan = {.text = text, .size = size, .opaque = opaque, .fault = fault};
    size_t depth_max = opaque ? size : LIMIT_JSON_DEPTH;
    g_autofree char *closers = g_malloc(depth_max + 1);
    if (!scan_value(&scan, closers, depth_max)) return false;
    scan.position = skip_white_space(text, scan.position, size);
    if (scan.position != size) return scan_refuse(&scan, "unexpected data after the document");
    return true;
}

bool json_check(const char *text, size_t size, struct fault *fault)
{
    return scan_document(text, size, true, fault);
}

static bool scan_members(struct scan *scan, char *closers, const struct json_visitor *visitor)
{
    if (!scan_take(scan, '{')) return scan_refuse(scan, "expected an object");
    size_t object_at = scan->position - 1;
    for (bool has_more = !scan_take(scan, '}'); has_more;) {
        size_t key_at = skip_white_space(scan->text, scan->position, scan->size) + 1;
        if (!scan_key(scan)) return false;
        const char *quote = memrchr(scan->text + key_at, '"', scan->position - key_at);
        size_t value_at = skip_white_space(scan->text, scan->position, scan->size);
        if (!scan_value(scan, closers, scan->size)) return false;
        visitor->member(
            (struct json_text){scan->text + key_at, (size_t)(quote - scan->text) - key_at},
            (struct json_text){scan->text + value_at, scan->position - value_at}, visitor->data);
        has_more = scan_take(scan, ',');
        if (!has_more && !scan_take(scan, '}')) return scan_refuse(scan, "expected ',' or '}'");
    }
    return visitor->end((struct json_text){scan->text + object_at, scan->position - object_at},
                        visitor->data);
}

bool json_check_objects(const char *text, size_t size, const struct json_visitor *visitor,
                        struct fault *fault)
{
    struct scan scan = {.text = text, .size = size, .opaque = true, .fault = fault};
    g_autofree char *closers = g_malloc(size + 1);
    bool is_array = scan_take(&scan, '[');
    do {
        if (!scan_members(&scan, closers, visitor)) return false;
    } while (is_array && scan_take(&scan, ','));
    if (is_array && !scan_take(&scan, ']')) return scan_refuse(&scan, "expected ',' or ']'");
    scan.position = skip_white_space(text, scan.position, size);
    if (scan.position != size) return scan_refuse(&scan, "unexpected data after the document");
    return true;
}

cJSON *json_parse(const char *text, size_t size, struct fault *fault)
{
    if (skip_white_space(text, 0, size) == size) {
        fault_set(fault, FAULT_INVALID, "", "expected a JSON document, but the input is empty");
        return NULL;
    }
    if (!scan_document(text, size, false, fault)) return NULL;
    const char *end = text;
    g_autoptr(cJSON) tree = cJSON_ParseWithLengthOpts(text, size, &end, 0);
    if (tree == NULL) { /* the grammar allows an unpaired surrogate, but cJSON does not */
        refuse_at(text, (size_t)(end - text), fault, "syntax error in an escape sequence");
        return NULL;
    }
    struct json_path start = json_path_start("");
    if (!walk(tree, &start, fault)) return NULL;
    return g_steal_pointer(&tree);
}

static void skip_to_value(struct scan *scan, int *line)
{
    for (; strchr(" \t\r\n,:]}", scan_peek(scan)) != NULL; scan->position++)
        *line += scan_peek(scan) == '\n';
}

/* Walks the tree and its text, which is valid, side by side. */
static void record_source(struct scan *scan, cJSON *value, int *line)
{
    skip_to_value(scan, line);
    if (value->string != NULL) {
        scan_string(scan);
        skip_to_value(scan, line);
    }
    size_t start = scan->position;
    if (cJSON_IsObject(value) || cJSON_IsArray(value)) scan->position++;
    else scan_scalar(scan);
    json_set_source(value, *line, scan->text + start, scan->position - start);
    JSON_EACH (item, value)
        record_source(scan, item, line);
}

cJSON *json_parse_source(const char *text, size_t size, int first_line, struct fault *fault)
{
    cJSON *tree = json_parse(text, size, fault);
    if (tree != NULL) record_source(&(struct scan){.text = text, .size = size}, tree, &first_line);
    return tree;
}

static ProtobufCMessage *decode_text(const ProtobufCMessageDescriptor *type, const char *text,
                                     size_t size, bool tolerant, struct fault *fault)
{
    bool is_empty = skip_white_space(text, 0, size) == size;
    g_autoptr(cJSON) tree = NULL;
    if (is_empty) tree = cJSON_CreateObject();
    else tree = json_parse(text, size, fault);
    struct json_path start = {.key = "", .tolerant = tolerant};
    if (tree == NULL) return NULL;
    return json_decode_besides(type, tree, &start, NULL, fault);
}

ProtobufCMessage *json_decode_text(const ProtobufCMessageDescriptor *type, const char *text,
                                   size_t size, struct fault *fault)
{
    return decode_text(type, text, size, false, fault);
}

ProtobufCMessage *json_decode_tolerant(const ProtobufCMessageDescriptor *type, const char *text,
                                       size_t size, struct fault *fault)
{
    return decode_text(type, text, size, true, fault);
}
