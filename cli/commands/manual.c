/* manual: used by the build to write a man page from each `struct command`. */
#include "config.h"

#include "cli/command_names.h"

static GString *page; /* the page that is being written */

/* Appends text, escaping the characters that roff would interpret. */
static void add_text(const char *text)
{
    static const struct {
        const char *from, *to;
    } special[] = {{"\\", "\\e"},  {"-", "\\-"},   {"'", "\\(aq"}, {"`", "\\(ga"},
                   {"^", "\\(ha"}, {"~", "\\(ti"}, {"…", "..."}};
    /* The backslash comes first, because the other replacements contain one. */
    g_autoptr(GString) escaped = g_string_new(text);
    for (size_t i = 0; i < G_N_ELEMENTS(special); i++)
        g_string_replace(escaped, special[i].from, special[i].to, 0);
    g_string_append(page, escaped->str);
}

static void add_bold(const char *text)
{
    g_string_append(page, "\\fB");
    add_text(text);
    g_string_append(page, "\\fR");
}

/* Lines that begin with a space are examples; an empty one ends a paragraph. */
static void add_description(const char *text)
{
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    bool example = false;
    for (char **line = lines; *line != NULL; line++) {
        if ((**line == ' ') != example) {
            example = !example;
            g_string_append(page, example ? ".PP\n.RS 4\n.nf\n" : ".fi\n.RE\n.PP\n");
        } else if (**line == '\0') {
            g_string_append(page, ".PP\n");
        }
        if (**line == '\0') continue;
        g_string_append(page, "\\&"); /* keeps a leading dot from being read as a roff request */
        add_text(g_strchug(*line));
        g_string_append_c(page, '\n');
    }
    if (example) g_string_append(page, ".fi\n.RE\n");
}

static void add_options(const struct cli_option *option)
{
    for (; option->name != NULL; option++) {
        if (option->help == NULL) continue;
        g_string_append(page, ".TP\n");
        if (option->letter != 0) {
            const char name[] = {'-', option->letter, '\0'};
            add_bold(name);
            g_string_append(page, ", ");
        }
        g_autofree char *name = g_strconcat("--", option->name, NULL);
        add_bold(name);
        if (option->value.argument != NULL) {
            g_string_append(page, "=\\fI");
            add_text(option->value.argument);
            g_string_append(page, "\\fR");
        }
        g_string_append(page, "\n\\&");
        add_text(option->help);
        g_string_append_c(page, '\n');
    }
}

/* "server check" has the page brood-server-check. */
static char *page_name(const char *command)
{
    return g_strdelimit(g_strconcat("brood-", command, NULL), " ", '-');
}

static void begin(const char *name, const char *line)
{
    g_autofree char *title = g_ascii_strup(name, -1);
    g_string_truncate(page, 0);
    g_string_append(page, ".TH \"");
    add_text(title);
    g_string_append(page, "\" 1 \"\" \"brood " PACKAGE_VERSION "\" \"brood\"\n.SH NAME\n");
    add_text(name);
    g_string_append(page, " \\- ");
    add_text(line);
    g_string_append(page, "\n.SH SYNOPSIS\n");
}

static void add_commands(const struct command *parent)
{
    const char *section = ".SH COMMANDS\n";
    for (size_t i = 0; commands[i] != NULL; i++) {
        const struct command *command = commands[i];
        bool is_heading = parent == &root_command && command->heading != NULL;
        if (!is_heading && command_word_under(command, parent) == NULL) continue;
        g_string_append_printf(page, "%s%s", section, is_heading ? ".SS " : ".TP\n");
        section = "";
        if (!is_heading) {
            g_autofree char *name = page_name(command->name);
            add_bold(name);
            g_string_append(page, "(1)\n");
        }
        add_text(is_heading ? command->heading : command->summary);
        g_string_append_c(page, '\n');
    }
}

static void write_command(const struct command *command)
{
    g_autofree struct cli_option *options = command_options(command);
    g_autofree char *title = page_name(command->name);
    g_autofree char *words = g_strconcat("brood ", command->name, NULL);
    begin(title, command->summary);
    add_bold(words);
    g_string_append_c(page, ' ');
    bool is_noun = command_is_noun(command);
    add_text(is_noun ? "COMMAND [ARGUMENT...]" : command->usage);
    g_string_append(page, is_noun ? "\n" : "\n.SH DESCRIPTION\n");
    if (!is_noun) add_description(command->description);
    add_commands(command);
    if (options->name != NULL) {
        g_string_append(page, ".SH OPTIONS\n");
        add_options(options);
    }
    if (!is_noun && command->api != API_NONE) {
        g_string_append(page, ".SH CLIENT OPTIONS\n");
        add_options(global_option_table);
    }
    g_string_append(page, ".SH SEE ALSO\n"
                          "\\fBbrood\\fR(1), which lists the exit codes\n");
}

static void add_exit_codes(void)
{
    g_string_append(page, ".SH EXIT STATUS\n");
    for (enum exit_code code = 0; code < EXIT_CODES; code++)
        g_string_append_printf(page, ".TP\n%u\n%s\n", code, exit_code_meaning(code));
    g_string_append(
        page, ".TP\n78\n\\fBbrood server\\fR only: the server was removed from its cluster\n");
    g_string_append(
        page,
        ".PP\nFor a job, \\fBbrood run \\-\\-attach\\fR exits with the job's exit code, or with "
        "128 "
        "+ N if signal N killed the job. If the job's exit code is unknown, or if the job was "
        "stopped and exited with 0, brood exits with one of the codes above and prints the reason "
        "on stderr.\n");
}

/* brood(1): all commands. */
static void write_overview(void)
{
    begin("brood", "a distributed supervisor that keeps named processes running");
    g_string_append(page, "\\fBbrood\\fR [OPTION...] COMMAND [ARGUMENT...]\n");
    add_commands(&root_command);
    g_string_append(page, ".SH OPTIONS\n"
                          "For all commands that contact a server:\n");
    add_options(global_option_table);
    add_exit_codes();
    g_string_append(page, ".SH ENVIRONMENT\n"
                          ".TP\n"
                          "\\fBBROOD_ADDR\\fR\n"
                          "The default for \\-\\-server\n"
                          ".TP\n"
                          "\\fBBROOD_ADDR_FILE\\fR\n"
                          "Without either, a file with the URL of one server on each line\n"
                          ".TP\n"
                          "\\fBBROOD_CONTEXT\\fR\n"
                          "The default for \\-\\-context\n");
}

static bool write_page(const char *directory, const char *name)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *path = g_strconcat(directory, "/", name, ".1", NULL);
    if (g_file_set_contents(path, page->str, (gssize)page->len, &error)) return true;
    return command_reject(EXIT_FAILED, "%s", error->message);
}

static int run_manual(const struct invocation *call)
{
    page = g_string_new(NULL);
    bool is_written = true;
    for (size_t i = 0; is_written && commands[i] != NULL; i++) {
        if (commands[i]->summary == NULL) continue;
        g_autofree char *name = page_name(commands[i]->name);
        write_command(commands[i]->same_as != NULL ? commands[i]->same_as : commands[i]);
        is_written = write_page(call->arguments[0], name);
    }
    write_overview(); /* last, because make uses this page as its target */
    if (is_written) is_written = write_page(call->arguments[0], "brood");
    g_string_free(page, TRUE);
    return is_written ? EXIT_DONE : EXIT_FAILED;
}

const struct command manual_command = {
    .name = "manual",
    .usage = "DIR",
    .description = "Writes the man pages into DIR.",
    .arguments = {1, 1},
    .api = API_NONE,
    .run = run_manual,
};
