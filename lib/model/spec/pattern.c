/* A pattern is compiled to a nondeterministic automaton, whose paths are all followed at once. */
#include "lib/model/spec/pattern.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <string.h>

#define INSTRUCTIONS_MAX 600
#define UNBOUNDED (-1)
#define NOT_ASCII 128 /* stands for every character outside ASCII */

struct character_set {
    guint8 bits[NOT_ASCII / 8 + 1];
};

struct instruction {
    enum { CONSUME, FORK, JUMP, AT_START, AT_END } kind;
    int offset;               /* of FORK and JUMP; relative, so that instructions can be copied */
    struct character_set set; /* of CONSUME */
};

struct program {
    struct instruction instructions[INSTRUCTIONS_MAX];
    int count;
    const char *rest;  /* of the pattern, while it is compiled */
    const char *error; /* the first one, or NULL */
};

static void set_add(struct character_set *set, int first, int last)
{
    for (int character = first; character <= last; character++)
        set->bits[character / 8] |= (guint8)(1u << character % 8);
}

static bool set_has(const struct character_set *set, gunichar character)
{
    gunichar bit = MIN(character, NOT_ASCII);
    return (set->bits[bit / 8] & 1u << bit % 8) != 0;
}

/* ------------------------------------------------------------------ compiling */

/* Discards the rest of the pattern, which ends all loops of the parser. */
static void fail(struct program *program, const char *error)
{
    if (program->error == NULL) program->error = error;
    program->rest = "";
}

/* Consumes `text` if the rest of the pattern begins with it. */
static bool take(struct program *program, const char *text)
{
    size_t size = strlen(text);
    if (strncmp(program->rest, text, size) != 0) return false;
    program->rest += size;
    return true;
}

static void insert(struct program *program, int at, struct instruction instruction)
{
    if (program->count == INSTRUCTIONS_MAX) {
        fail(program, "it is too complex; use smaller repetition counts");
        return;
    }
    struct instruction *place = &program->instructions[at];
    memmove(place + 1, place, (size_t)(program->count - at) * sizeof *place);
    *place = instruction;
    program->count++;
}

static void append(struct program *program, struct instruction instruction)
{
    insert(program, program->count, instruction);
}

/* Returns 0 after an error. */
static int parse_literal(struct program *program)
{
    bool is_escaped = take(program, "\\");
    char character = *program->rest;
    if (character == '\0') fail(program, "it ends within a class or an escape");
    else if (!g_ascii_isprint(character)) fail(program, "it must be printable ASCII");
    else if (is_escaped && g_ascii_isalnum(character))
        fail(program, "a backslash must be followed by 'd', 'w' or punctuation");
    if (program->error != NULL) return 0;
    program->rest++;
    return character;
}

/* Adds a literal, \d or \w to the set; within a class, also a range. */
static void parse_member(struct program *program, bool in_class, struct character_set *set)
{
    if (take(program, "\\d")) {
        set_add(set, '0', '9');
    } else if (take(program, "\\w")) {
        set_add(set, '0', '9');
        set_add(set, 'A', 'Z');
        set_add(set, 'a', 'z');
        set_add(set, '_', '_');
    } else if (take(program, "[")) {
        fail(program, "'[' must be escaped within a class; named classes are not supported");
    } else {
        int first = parse_literal(program);
        int last = first;
        if (in_class && program->rest[0] == '-' && program->rest[1] != ']') {
            program->rest++;
            last = parse_literal(program);
        }
        if (last < first) fail(program, "a range is in descending order");
        set_add(set, first, last);
    }
}

static struct character_set parse_set(struct program *program)
{
    struct character_set set = {{0}};
    if (take(program, ".")) {
        set_add(&set, 0, NOT_ASCII);
    } else if (take(program, "[")) {
        bool is_negated = take(program, "^");
        do {
            parse_member(program, true, &set);
        } while (program->error == NULL && *program->rest != ']');
        take(program, "]");
        for (size_t i = 0; is_negated && i < sizeof set.bits; i++)
            set.bits[i] ^= 0xff;
    } else {
        parse_member(program, false, &set);
    }
    return set;
}

/* Replaces the instructions from `start` on with `min` to `max` repetitions of them. */
static void repeat(struct program *program, int start, int min, int max)
{
    int size = program->count - start;
    if (size == 0) return;
    g_autofree struct instruction *body =
        g_memdup2(&program->instructions[start], (size_t)size * sizeof *body);
    program->count = start;
    int copies = max == UNBOUNDED ? MAX(min, 1) : max;
    for (int copy = 0; copy < copies && program->error == NULL; copy++) {
        if (copy >= min) append(program, (struct instruction){FORK, .offset = size + 1});
        for (int i = 0; i < size; i++)
            append(program, body[i]);
    }
    if (max == UNBOUNDED) append(program, (struct instruction){FORK, .offset = -size});
}

static int parse_count(struct program *program)
{
    int count = 0;
    if (!g_ascii_isdigit(*program->rest)) fail(program, "a repetition count is missing");
    while (g_ascii_isdigit(*program->rest)) {
        count = count * 10 + (*program->rest - '0');
        program->rest++;
        if (count > INSTRUCTIONS_MAX) fail(program, "a repetition count is too large");
    }
    return count;
}

static void parse_repetition(struct program *program, int start)
{
    if (take(program, "?")) {
        repeat(program, start, 0, 1);
    } else if (take(program, "*")) {
        repeat(program, start, 0, UNBOUNDED);
    } else if (take(program, "+")) {
        repeat(program, start, 1, UNBOUNDED);
    } else if (take(program, "{")) {
        int min = parse_count(program);
        int max = min;
        if (take(program, ",")) {
            if (*program->rest == '}') max = UNBOUNDED;
            else max = parse_count(program);
        }
        if (!take(program, "}")) fail(program, "'}' is missing");
        if (max != UNBOUNDED && max < min)
            fail(program, "repetition counts are in descending order");
        repeat(program, start, min, max);
    }
}

static void parse_alternatives(struct program *program);

static void parse_term(struct program *program)
{
    int start = program->count;
    if (strchr("?*+{", *program->rest) != NULL) {
        fail(program, "'?', '*', '+' and '{' must follow a character, a class or a group");
    } else if (take(program, "^")) {
        append(program, (struct instruction){.kind = AT_START});
    } else if (take(program, "$")) {
        append(program, (struct instruction){.kind = AT_END});
    } else if (take(program, "(")) {
        take(program, "?:");
        parse_alternatives(program);
        if (!take(program, ")")) fail(program, "')' is missing");
        parse_repetition(program, start);
    } else {
        struct character_set set = parse_set(program);
        append(program, (struct instruction){CONSUME, .set = set});
        parse_repetition(program, start);
    }
}

/* The limit on a pattern's length bounds the recursion. */
static void parse_alternatives(struct program *program)
{
    int start = program->count;
    while (*program->rest != '\0' && *program->rest != '|' && *program->rest != ')')
        parse_term(program);
    if (!take(program, "|")) return;
    int second = program->count;
    parse_alternatives(program);
    insert(program, second, (struct instruction){JUMP, .offset = program->count - second + 1});
    insert(program, start, (struct instruction){FORK, .offset = second - start + 2});
}

static void compile(struct program *program, const char *pattern)
{
    program->count = 0;
    program->rest = pattern;
    program->error = NULL;
    if (*pattern == '\0') fail(program, "it is empty");
    if (strlen(pattern) > LIMIT_PATTERN_BYTES) fail(program, "it is too long");
    parse_alternatives(program);
    if (*program->rest != '\0') fail(program, "'(' is missing");
}

const char *pattern_check(const char *pattern)
{
    struct program program;
    compile(&program, pattern);
    return program.error;
}

/* ------------------------------------------------------------------ matching */

/* The instructions that can be reached at one position in the text. */
struct position {
    bool is_start, is_end;
    bool reached[INSTRUCTIONS_MAX + 1]; /* the one after the last means a match */
};

static void reach(const struct program *program, struct position *position, int at)
{
    if (position->reached[at]) return;
    position->reached[at] = true;
    if (at == program->count) return;
    const struct instruction *instruction = &program->instructions[at];
    if (instruction->kind == FORK || instruction->kind == JUMP)
        reach(program, position, at + instruction->offset);
    if (instruction->kind == FORK || (instruction->kind == AT_START && position->is_start) ||
        (instruction->kind == AT_END && position->is_end))
        reach(program, position, at + 1);
}

bool pattern_matches(const char *pattern, const char *text)
{
    struct program program;
    compile(&program, pattern);
    if (program.error != NULL) return false;
    struct position position = {.is_start = true, .is_end = *text == '\0'};
    reach(&program, &position, 0);
    while (*text != '\0') {
        gunichar character = g_utf8_get_char(text);
        text = g_utf8_next_char(text);
        struct position next = {.is_end = *text == '\0'};
        for (int i = 0; i < program.count; i++)
            if (position.reached[i] && set_has(&program.instructions[i].set, character))
                reach(&program, &next, i + 1);
        position = next;
    }
    return position.reached[program.count];
}
