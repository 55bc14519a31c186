#include "lib/model/spec/command_scan.h"
#include <string.h>

#define DEPTH_MAX 3 /* of scripts within scripts */
#define BLANKS " \t"
#define COMMAND_ENDS "\n;&|()`"

static void scan_script(const char *script, const struct command_visitor *visitor, unsigned depth);

bool command_option_is_open(const char *word)
{
    return word[0] == '-' && strchr(word, '=') == NULL;
}

/* Whether a command follows the word and its options. */
static bool is_wrapper(const char *name)
{
    return IS_AMONG(name, "sh", "bash", "dash", "ash", "ksh", "zsh", "busybox", "!", "{", "if",
                    "then", "elif", "else", "while", "until", "do", "exec", "eval", "export",
                    "command", "time", "env", "sudo", "doas", "setpriv", "chpst", "nice", "ionice",
                    "nohup", "setsid", "stdbuf", "prlimit", "nsenter", "unshare", "xargs", "tini",
                    "dumb-init", "chronic", "systemd-cat", "systemd-run", "systemd-inhibit", "k3s",
                    "k0s", "microk8s");
}

/* Likewise, but one more argument precedes the command. */
static bool is_wrapper_with_operand(const char *name)
{
    return IS_AMONG(name, "timeout", "flock", "taskset", "chrt", "chroot", "su", "sg", "runuser",
                    "gosu", "su-exec", "setuidgid", "s6-setuidgid", "envdir", "ssh");
}

static bool is_assignment(const char *word)
{
    size_t size = strspn(word, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "_");
    return size > 0 && word[size] == '=';
}

/* A user, a group or a directory may be named after a program, as in `sudo -g docker`. */
static bool precedes_name(const char *word)
{
    return IS_AMONG(word, "-u", "-g", "--user", "--group", "-C", "--chdir", "sg", "su", "flock");
}

static void scan_words(char *const *words, size_t count, const struct command_visitor *visitor,
                       unsigned depth)
{
    bool expects_program = true;
    bool expects_operand = false;
    for (size_t i = 0; i < count; i++) {
        const char *word = words[i];
        const char *previous = i > 0 ? words[i - 1] : "";
        if (strcmp(word, "--") == 0) expects_program = true; /* after an unknown wrapper */
        if (!expects_program || word[0] == '-') continue;

        bool may_be_value = command_option_is_open(previous);
        if (is_assignment(word) && !(may_be_value && strchr(previous, 'c') != NULL)) {
            visitor->assignment(word, visitor->data);
            continue;
        }
        if (i > 0 && strpbrk(word, BLANKS COMMAND_ENDS) != NULL) {
            scan_script(word, visitor, depth + 1);
            expects_operand = true; /* the script's $0; it may execute its other arguments */
            continue;
        }
        if (precedes_name(previous)) {
            expects_operand = false;
            continue;
        }

        const char *slash = strrchr(word, '/');
        const char *name = slash != NULL ? slash + 1 : word;
        if (visitor->program(name, words + i + 1, count - i - 1, visitor->data)) return;
        if (is_wrapper_with_operand(name)) {
            expects_operand = true;
        } else if (!is_wrapper(name) && !may_be_value) {
            expects_program = expects_operand;
            expects_operand = false;
        }
    }
}

/* Appends the shell word at `at` to `word`, without its quotes. Returns the end of the word. */
static const char *read_word(const char *at, GString *word)
{
    char quote = '\0';
    for (; *at != '\0'; at++) {
        if (quote == '\0' && strchr(BLANKS COMMAND_ENDS, *at) != NULL) break;
        if (*at == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*at == '"' || *at == '\'')) {
            quote = *at;
        } else if (*at == '\\' && quote != '\'' && at[1] != '\0') {
            at++;
            if (*at != '\n') g_string_append_c(word, *at);
        } else {
            g_string_append_c(word, *at);
        }
    }
    return at;
}

/* Adds the words of the shell command at `at` to `words`. Returns the start of the next one. */
static const char *read_command(const char *at, GPtrArray *words)
{
    g_autoptr(GString) word = g_string_new(NULL);
    while (true) {
        at += strspn(at, BLANKS);
        if (*at == '#') at += strcspn(at, "\n");
        if (*at == '\0' || strchr(COMMAND_ENDS, *at) != NULL) return at + strspn(at, COMMAND_ENDS);
        at = read_word(at, word);
        if (word->len > 0) g_ptr_array_add(words, g_strdup(word->str));
        g_string_truncate(word, 0);
    }
}

static void scan_script(const char *script, const struct command_visitor *visitor, unsigned depth)
{
    if (depth > DEPTH_MAX) return;
    while (*script != '\0') {
        g_autoptr(GPtrArray) words = g_ptr_array_new_with_free_func(g_free);
        script = read_command(script, words);
        scan_words((char *const *)words->pdata, words->len, visitor, depth);
        for (guint i = 0; i < words->len; i++) {
            const char *quoted_command = strstr(words->pdata[i], "$(");
            if (quoted_command != NULL) scan_script(quoted_command, visitor, depth + 1);
        }
    }
}

void command_scan(char *const *words, size_t count, const struct command_visitor *visitor)
{
    scan_words(words, count, visitor, 0);
}
