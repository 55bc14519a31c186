#include "agent/logs/decide/error_line.h"
#include <glib.h>
#include <string.h>

/* An exception that is followed by more ordinary lines than this did not end the program. */
#define LATER_MAX 10

/* Lines that runtimes print around a stack trace, and that do not describe the error. */
static const char *const surroundings[] = {
    "Stack trace:",                      /* PHP */
    "stack backtrace:",                  /* Rust */
    "note: run with `RUST_BACKTRACE",    /* Rust */
    "note: Some details are omitted",    /* Rust */
    "[signal ",                          /* Go */
    "exit status ",                      /* go run */
    "Emitted 'error' event on ",         /* Node.js */
    "Require stack:",                    /* Node.js */
    "- /",                               /* Node.js, the modules in that stack */
    "Node.js v",                         /* Node.js */
    "The above exception was ",          /* Python */
    "During handling of the above exce", /* Python */
    "/usr/bin/env: use -[v]S to pass ",  /* env, when it finds no program */
};

/* Prefixes of lines that report a fatal error. */
static const char *const errors[] = {
    "Exception in thread ", /* Java */
    "panic: ",              /* Go */
    "fatal error: ",        /* Go */
    "thread '",             /* Rust before 1.73; later ones give the message a line of its own */
    "Error: ",              /* Rust's main, Java's launcher */
    "PHP Fatal error: ",    /* PHP */
    "PHP Parse error: ",    /* PHP */
};

static bool begins_with(const char *line, const char *const *beginnings, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (g_str_has_prefix(line, beginnings[i])) return true;
    return false;
}

static bool has_words(const char *line)
{
    for (; *line != '\0'; line++)
        if (g_ascii_isalnum(*line) || (*line & 0x80) != 0) return true;
    return false;
}

static bool is_surrounding(const char *line)
{
    return !has_words(line) || (line[0] == '#' && g_ascii_isdigit(line[1])) || /* PHP's frames */
           begins_with(line, surroundings, G_N_ELEMENTS(surroundings));
}

static void keep(char *place, const char *line)
{
    g_strlcpy(place, line, ERROR_LINE_BYTES);
}

static void record_error(struct error_line *words, const char *line)
{
    keep(words->error, line);
    words->cause[0] = '\0';
    words->later = 0;
    words->next = WORDS_ANY;
}

/* "app.rb:1:in `connect': no database (RuntimeError)": the exception first, then its cause. */
static bool is_of_ruby(const char *line)
{
    const char *place = strstr(line, ":in ");
    return place != NULL && strstr(place, "': ") != NULL && line[strlen(line) - 1] == ')';
}

static void record_cause(struct error_line *words, const char *cause)
{
    if (words->last[0] != '\0' && (words->error[0] == '\0' || words->later > 0))
        record_error(words, words->last);
    keep(words->cause, cause);
    words->next = WORDS_ANY;
}

static bool is_error(const struct error_line *words, const char *line)
{
    bool next = g_str_has_prefix(line, "Next ") && g_str_has_prefix(words->error, "PHP ");
    return next || is_of_ruby(line) || strstr(line, "FATAL: ") != NULL || /* PostgreSQL */
           begins_with(line, errors, G_N_ELEMENTS(errors));
}

/* An indented line continues the previous one. A stack frame marks that one as an exception. */
static void parse_indented(struct error_line *words, const char *line)
{
    const char *text = line + strspn(line, " \t");
    bool is_frame = g_str_has_prefix(text, "at ") || g_str_has_prefix(text, "from ");
    bool of_group = text[0] == '|' && text[1] == ' ' && text[2] != ' '; /* Python's */
    if (words->next == WORDS_CAUSE) record_cause(words, text);
    else if (of_group && words->next == WORDS_ERROR) record_error(words, text + 2);
    else if (of_group && words->error[0] != '\0' && words->later == 0) keep(words->cause, text + 2);
    else if (is_frame && words->follows) record_error(words, words->last);
    else if (words->last[0] == '\0') keep(words->last, text);
}

/* Returns true for an ordinary line. */
static bool parse_line(struct error_line *words, const char *line)
{
    if (line[strspn(line, " \t^~")] == '\0') { /* it points at code */
        words->next = WORDS_ERROR;
    } else if (strstr(line, "Traceback (most recent call last):") != NULL) {
        words->next = WORDS_ERROR;
    } else if (line[0] == ' ' || line[0] == '\t') {
        parse_indented(words, line);
    } else if (g_str_has_prefix(line, "goroutine ")) {
        words->next = WORDS_GOROUTINE;
    } else if (strcmp(line, "Caused by:") == 0) {
        words->next = WORDS_CAUSE;
    } else if (g_str_has_prefix(line, "Caused by: ")) {
        record_cause(words, line + 11);
    } else if (g_str_has_prefix(line, "thread '") && line[strlen(line) - 1] == ':') {
        words->next = WORDS_ERROR;
    } else if (is_surrounding(line)) {
        return false;
    } else if (is_of_ruby(line) && words->error[0] != '\0' && words->later == 0) {
        record_cause(words, line);
    } else if (words->next == WORDS_ERROR || is_error(words, line)) {
        record_error(words, line);
    } else {
        keep(words->last, line);
        words->later += 1;
        return true;
    }
    return false;
}

static void end_line(struct error_line *words)
{
    char line[ERROR_LINE_BYTES];
    while (words->size > 0 && g_ascii_isspace(words->line[words->size - 1]))
        words->size--;
    memcpy(line, words->line, words->size);
    line[words->size] = '\0';
    words->size = 0;
    if (line[0] == '\0' && words->next == WORDS_GOROUTINE) words->next = WORDS_ANY;
    words->follows = line[0] != '\0' && words->next != WORDS_GOROUTINE && parse_line(words, line);
}

void error_line_add(struct error_line *words, const char *bytes, size_t size)
{
    for (const char *end = bytes + size; bytes < end;) {
        const char *newline = memchr(bytes, '\n', (size_t)(end - bytes));
        size_t part = (size_t)((newline != NULL ? newline : end) - bytes);
        size_t room = sizeof words->line - 1 - words->size;
        memcpy(words->line + words->size, bytes, MIN(part, room));
        for (size_t i = 0; i < MIN(part, room); i++, words->size++)
            if (words->line[words->size] == '\0') words->line[words->size] = ' ';
        bytes += part;
        if (newline == NULL) return;
        end_line(words);
        bytes++;
    }
}

static void add_clean(GString *text, const char *line)
{
    const char *end;
    size_t size = strlen(line);
    bool cut = size == ERROR_LINE_BYTES - 1;
    /* The cut may have split a UTF-8 character. */
    if (cut && !g_utf8_validate(line, (gssize)size, &end) && end + 4 > line + size)
        size = (size_t)(end - line);
    g_autofree char *valid = g_utf8_make_valid(line, (gssize)size);
    for (char *at = valid; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) *at = ' ';
    g_string_append(text, g_strstrip(valid));
    if (cut) g_string_append(text, "…");
}

char *error_line_text(const struct error_line *words)
{
    struct error_line whole = *words;
    if (whole.size > 0) end_line(&whole);
    bool ended_by_it = whole.error[0] != '\0' && whole.later <= LATER_MAX;
    const char *line = ended_by_it ? whole.error : whole.last;
    if (line[0] == '\0') return NULL;
    GString *text = g_string_new(NULL);
    add_clean(text, line);
    if (ended_by_it && whole.cause[0] != '\0') {
        g_string_append(text, "; caused by: ");
        add_clean(text, whole.cause);
    }
    return g_string_free(text, FALSE);
}
