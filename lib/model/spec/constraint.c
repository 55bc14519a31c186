#include "lib/model/spec/constraint.h"
#include "lib/model/json/json_path.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <string.h>

static bool is_blank(char c)
{
    return c == ' ' || c == '\t';
}

static const char *skip_blanks(const char *text)
{
    return text + strspn(text, " \t");
}

static size_t label_size(const char *text)
{
    return strspn(text, G_CSET_a_2_z G_CSET_A_2_Z G_CSET_DIGITS "._-/");
}

/* Copies the label at the beginning of `text`; returns what follows it, or NULL when there is none
 * that fits. */
static const char *take_label(const char *text, struct constraint *constraint)
{
    size_t size = label_size(text);
    if (size == 0 || size >= sizeof constraint->label) return NULL;
    memcpy(constraint->label, text, size);
    constraint->label[size] = '\0';
    return skip_blanks(text + size);
}

/* Copies the value without surrounding blanks. Returns false if it is empty, too long or
 * malformed. */
static bool parse_value(const char *text, struct constraint *constraint)
{
    text = skip_blanks(text);
    size_t size = strlen(text);
    while (size > 0 && is_blank(text[size - 1]))
        size--;
    if (size == 0 || size >= sizeof constraint->value) return false;
    for (size_t i = 0; i < size; i++)
        if (g_ascii_iscntrl(text[i])) return false;
    /* "a === b" and "a => b" are typos, not the values "= b" and "> b". */
    if (strchr("=<>", text[0]) != NULL) return false;
    memcpy(constraint->value, text, size);
    constraint->value[size] = '\0';
    return true;
}

/* "in (a, b)": `text` begins after the "in". No item may be empty. */
static bool parse_list(const char *text, struct constraint *constraint)
{
    text = skip_blanks(text);
    if (*text != '(') return false;
    if (!parse_value(text + 1, constraint)) return false;
    size_t size = strlen(constraint->value);
    if (constraint->value[size - 1] != ')') return false;
    constraint->value[size - 1] = '\0';
    g_auto(GStrv) items = g_strsplit(constraint->value, ",", -1);
    for (char **item = items; *item != NULL; item++)
        if (*g_strstrip(*item) == '\0') return false;
    return items[0] != NULL;
}

static const struct operator_form {
    const char *text;
    enum constraint_kind kind;
} operators[] = {
    /* the longer ones first */
    {"==", CONSTRAINT_EQUAL},    {"!=", CONSTRAINT_NOT_EQUAL}, {"<=", CONSTRAINT_AT_MOST},
    {">=", CONSTRAINT_AT_LEAST}, {"<", CONSTRAINT_LESS},       {">", CONSTRAINT_MORE},
};

static bool parse_operator(const char *text, struct constraint *constraint)
{
    if (g_str_has_prefix(text, "in") && (is_blank(text[2]) || text[2] == '(')) {
        constraint->kind = CONSTRAINT_IN;
        return parse_list(text + 2, constraint);
    }
    for (size_t i = 0; i < G_N_ELEMENTS(operators); i++) {
        if (!g_str_has_prefix(text, operators[i].text)) continue;
        constraint->kind = operators[i].kind;
        return parse_value(text + strlen(operators[i].text), constraint);
    }
    return false;
}

bool constraint_parse(const char *text, struct constraint *constraint)
{
    struct constraint parsed = {.kind = CONSTRAINT_PRESENT};
    text = skip_blanks(text);
    if (*text == '!') {
        parsed.kind = CONSTRAINT_ABSENT;
        text = skip_blanks(text + 1);
    }
    text = take_label(text, &parsed);
    if (text == NULL) return false;
    if (*text != '\0') {
        if (parsed.kind == CONSTRAINT_ABSENT) return false;
        if (!parse_operator(text, &parsed)) return false;
    }
    *constraint = parsed;
    return true;
}

/* ------------------------------------------------------------------- order */

/* Returns the number of dots in dot-separated integers with an optional leading "-", or -1 for
 * other text. */
static int count_points(const char *text)
{
    int points = 0;
    if (*text == '-') text++;
    for (;; text++) {
        if (!g_ascii_isdigit(*text)) return -1;
        while (g_ascii_isdigit(*text))
            text++;
        if (*text == '\0') return points;
        if (*text != '.') return -1;
        points++;
    }
}

static size_t digits(const char *text)
{
    return strspn(text, "0123456789");
}

/* Compares two digit strings as integers of any size. */
static int compare_whole(const char *a, size_t a_size, const char *b, size_t b_size)
{
    for (; a_size > 1 && *a == '0'; a_size--)
        a++;
    for (; b_size > 1 && *b == '0'; b_size--)
        b++;
    if (a_size != b_size) return a_size < b_size ? -1 : 1;
    return memcmp(a, b, a_size);
}

/* Compares two digit strings as decimal fractions: 0.5 equals 0.50. */
static int compare_fraction(const char *a, const char *b)
{
    while (*a != '\0' || *b != '\0') {
        char left = *a != '\0' ? *a : '0';
        char right = *b != '\0' ? *b : '0';
        if (left != right) return left < right ? -1 : 1;
        if (*a != '\0') a++;
        if (*b != '\0') b++;
    }
    return 0;
}

/* Compares part by part; a missing part counts as 0. With `decimals`, the second part is a
 * fraction. */
static int compare_parts(const char *a, const char *b, bool decimals)
{
    for (bool first = true; *a != '\0' || *b != '\0'; first = false) {
        if (decimals && !first) return compare_fraction(a, b);
        size_t a_size = digits(a), b_size = digits(b);
        int order = compare_whole(a_size > 0 ? a : "0", MAX(a_size, 1), b_size > 0 ? b : "0",
                                  MAX(b_size, 1));
        if (order != 0) return order;
        a += a_size + (a[a_size] == '.');
        b += b_size + (b[b_size] == '.');
    }
    return 0;
}

/* "v6.1" is a version, regardless of its number of dots. */
static const char *skip_v(const char *text, bool *version)
{
    if (*text != 'v' || !g_ascii_isdigit(text[1])) return text;
    *version = true;
    return text + 1;
}

/* False if the values are not comparable. */
static bool compare_values(const char *a, const char *b, int *order)
{
    bool version = false;
    a = skip_v(a, &version);
    b = skip_v(b, &version);
    int a_points = count_points(a), b_points = count_points(b);
    if (a_points < 0 || b_points < 0) return false;
    bool decimals = !version && a_points <= 1 && b_points <= 1;
    bool a_negative = *a == '-', b_negative = *b == '-';
    int size = compare_parts(a + a_negative, b + b_negative, decimals);
    if (a_negative == b_negative) {
        *order = a_negative ? -size : size;
    } else { /* -0 is 0 */
        bool both_zero = strspn(a, "-0.") == strlen(a) && strspn(b, "-0.") == strlen(b);
        if (both_zero) *order = 0;
        else *order = a_negative ? -1 : 1;
    }
    return true;
}

static bool is_listed(const char *list, const char *value)
{
    g_auto(GStrv) items = g_strsplit(list, ",", -1);
    for (char **item = items; *item != NULL; item++)
        if (strcmp(g_strstrip(*item), value) == 0) return true;
    return false;
}

bool constraint_holds(const struct constraint *constraint, const char *node,
                      Brood__StringEntry *const *labels, size_t count)
{
    const char *value = strcmp(constraint->label, LABEL_NODE) == 0 ? node : NULL;
    for (size_t i = 0; i < count && value == NULL; i++)
        if (strcmp(labels[i]->key, constraint->label) == 0) value = labels[i]->value;
    int order = 0;
    bool ordered = value != NULL && compare_values(value, constraint->value, &order);
    switch (constraint->kind) {
    case CONSTRAINT_EQUAL: return value != NULL && strcmp(value, constraint->value) == 0;
    case CONSTRAINT_NOT_EQUAL: return value == NULL || strcmp(value, constraint->value) != 0;
    case CONSTRAINT_PRESENT: return value != NULL;
    case CONSTRAINT_ABSENT: return value == NULL;
    case CONSTRAINT_LESS: return ordered && order < 0;
    case CONSTRAINT_AT_MOST: return ordered && order <= 0;
    case CONSTRAINT_MORE: return ordered && order > 0;
    case CONSTRAINT_AT_LEAST: return ordered && order >= 0;
    case CONSTRAINT_IN: return value != NULL && is_listed(constraint->value, value);
    }
    g_assert_not_reached();
}

/* ------------------------------------------------------------------ labels */

bool label_is_valid(const char *key)
{
    size_t size = label_size(key);
    return key[size] == '\0' && size > 0 && size < sizeof((struct constraint *)NULL)->label;
}

bool label_is_automatic(const char *key)
{
    return strcmp(key, LABEL_ARCH) == 0 || strcmp(key, LABEL_OS) == 0 ||
           strcmp(key, LABEL_SERVER) == 0;
}

const char *label_arch_of(const char *machine)
{
    static const struct {
        const char *prefix, *arch;
    } names[] = {
        {"x86_64", "amd64"}, {"aarch64", "arm64"},       {"i686", "386"},
        {"armv", "arm"},     {"loongarch64", "loong64"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
        if (g_str_has_prefix(machine, names[i].prefix)) return names[i].arch;
    return machine;
}

bool labels_check(const char *node, Brood__StringEntry *const *labels, size_t count,
                  struct fault *fault)
{
    struct json_path start = json_path_start("/labels");
    size_t chosen = 0;
    for (size_t i = 0; i < count; i++)
        if (!label_is_automatic(labels[i]->key)) chosen++;
    if (chosen > LIMIT_LABELS)
        return json_path_refuse(&start, fault, "a node must not have more than %d labels",
                                LIMIT_LABELS);
    for (size_t i = 0; i < count; i++) {
        const char *key = labels[i]->key;
        if (!label_is_valid(key)) {
            return json_path_refuse_key(
                &start, key, fault,
                "invalid label '%.64s': must be 1 to 63 letters, digits, '.', '_', '-' or '/'",
                key);
        }
        if (strcmp(key, LABEL_NODE) == 0 && strcmp(labels[i]->value, node) != 0) {
            return json_path_refuse_key(&start, key, fault,
                                        "the label '" LABEL_NODE
                                        "' is reserved: its value must be the node's name, '%s'",
                                        node);
        }
        if (strlen(labels[i]->value) >= sizeof((struct constraint *)NULL)->value) {
            return json_path_refuse_key(&start, key, fault,
                                        "a label's value must not exceed 255 characters");
        }
    }
    return true;
}

bool weight_check(uint32_t weight, struct fault *fault)
{
    if (weight >= 1 && weight <= LIMIT_NODE_WEIGHT) return true;
    return fault_set(fault, FAULT_INVALID, "/weight", "a node's weight must be between 1 and %d",
                     LIMIT_NODE_WEIGHT);
}
