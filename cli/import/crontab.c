/* crontab.c — crontab(5), as Debian's cron reads it. Each entry becomes a job. The format "cron.d"
 * is that of /etc/crontab and /etc/cron.d, whose entries name a user; "crontab" is a user's own. */
#include "cli/import/schedule.h"

#define SYSTEM_PATH "(/etc/crontab|/cron\\.d/[^/]+)$"
#define USER_PATH "/(spool/cron|crontabs)/[^/]+$"

struct crontab {
    struct import *import;
    const char *name;
    const char *owner; /* of a user's crontab; NULL if it is not known */
    const char *root;  /* of the tree that it is installed in; usually "" */
    bool names_users;
    cJSON *variables;  /* those assigned above the current line */
    GHashTable *tasks; /* task_of → the number of such entries in the file */
    GHashTable *lines; /* line → the number of such entries so far */
};

const char *crontab_format_of(const char *path)
{
    if (text_matches(path, SYSTEM_PATH)) return "cron.d";
    return text_matches(path, USER_PATH) ? "crontab" : NULL;
}

/* Returns the name and the value as groups 1 and 2, or NULL if the line is no assignment. Quotes
 * around the value are removed; nothing in it is expanded. */
static const char **match_assignment(struct import *import, const char *line)
{
    return text_match(import, line, "^([^\\s=]+)\\s*=\\s*(?|\"(.*)\"|'(.*)'|(.*))$");
}

/* Copies `*text` up to the first `%` that no backslash escapes, and moves `*text` behind it, or
 * sets it to NULL if there is none. A backslash is removed only before one of `escaped`. */
static const char *read_until_percent(struct import *import, const char **text, const char *escaped)
{
    GString *part = g_string_new(NULL);
    const char *at = *text;
    for (; *at != '\0' && *at != '%'; at++) {
        if (at[0] == '\\' && at[1] != '\0') {
            at++;
            if (strchr(escaped, *at) == NULL) g_string_append_c(part, '\\');
        }
        g_string_append_c(part, *at);
    }
    *text = *at == '%' ? at + 1 : NULL;
    return text_keep(import, g_string_free(part, FALSE));
}

/* Whether the script has the operator `&` with no `wait` after it. Only some shells read `&>` as a
 * redirection: Debian's /bin/sh starts the command in the background. */
static bool leaves_background_process(const char *shell, const char *script)
{
    const char *pairs = text_among(path_name(shell), "bash zsh") ? "&& >& <& |& &>" : "&& >& <&";
    const char *last = NULL;
    char quote = '\0';
    for (const char *at = script; *at != '\0'; at++) {
        bool is_escape = *at == '\\' && at[1] != '\0' && quote != '\'';
        if (is_escape || text_among((char[]){at[0], at[1], '\0'}, pairs)) at++;
        else if (*at == quote) quote = '\0';
        else if (quote != '\0') continue;
        else if (*at == '"' || *at == '\'') quote = *at;
        else if (g_ascii_isspace(*at) && at[1] == '#') break;
        else if (*at == '&') last = at;
    }
    return last != NULL && !text_matches(last, "[&;]\\s*wait(?![\\w.-])");
}

/* The first `%` ends the command. The rest is its input, in which each `%` ends a line. */
static void convert_command(struct draft *child, const char *shell, const char *text,
                            const char *place)
{
    struct import *import = child->import;
    const char *script = read_until_percent(import, &text, "%\\");
    cJSON *command = words_of_script(import, shell, script);
    if (text != NULL && *text != '\0') {
        command = words_of_script(
            import, "/bin/sh", "script=$1; shift; printf '%s\\n' \"$@\" | \"$0\" -c \"$script\"");
        list_append(command, shell);
        list_append(command, script);
        while (text != NULL && *text != '\0')
            list_append(command, read_until_percent(import, &text, "%"));
        draft_lose(child, LOSS_NOTE, "%",
                   "as in cron, this character ends the command, and the command receives the "
                   "rest of the line as standard input");
    }
    draft_set(child, "command", command, place);
    if (leaves_background_process(shell, script))
        draft_lose(
            child, LOSS_LOST, "&",
            "background processes are stopped soon after the job exits, and the run fails; run "
            "the command in the foreground");
}

static void convert_environment(const struct crontab *crontab, struct draft *child,
                                const char *user)
{
    struct import *import = crontab->import;
    const char *mail = json_string(crontab->variables, "MAILTO");
    const char *home = json_string(crontab->variables, "HOME");
    if (home == NULL) home = user_home(import, crontab->root, user);
    draft_set_text(child, "user", user,
                   crontab->names_users ? "the user of the entry" : "the crontab's owner");
    if (home == NULL)
        draft_lose(child, LOSS_LOST, "HOME",
                   "user '%s' is not in /etc/passwd, so the home directory, where cron starts the "
                   "job, is unknown; set cwd",
                   user);
    else if (file_exists(import, "/", text_format(import, "%s%s", crontab->root, home)))
        draft_set_text(child, "cwd", home, "cron starts jobs in the home directory");
    else
        draft_lose(child, LOSS_NOTE, "HOME",
                   "the home directory does not exist on this machine, so cwd is not set");
    draft_set(child, "env", crontab->variables,
              "cron's defaults, and the variables set above the entry");
    draft_lose(child, LOSS_NOTE, "environment",
               "cron may also pass the variables of /etc/environment; add them with --env");
    if (g_strcmp0(mail, "") != 0)
        draft_lose(child, mail == NULL ? LOSS_NOTE : LOSS_LOST, "MAILTO",
                   "brood does not send output by mail; use 'brood job runs' and 'brood logs'");
}

static void convert_schedule(const struct crontab *crontab, struct draft *child, const char *times,
                             const char *place)
{
    struct import *import = crontab->import;
    const char *expression = list_join(import, text_split(import, times, BLANKS), " ");
    const char *zone = json_string(crontab->variables, "CRON_TZ");
    struct fault fault;
    if (strcmp(expression, "@reboot") == 0) {
        draft_lose(child, LOSS_LOST, expression,
                   "the job runs once when the manifest is applied, not after each boot; for a "
                   "daemon, set restart: permanent");
        return;
    }
    if (!cron_parse(expression, &(struct cron){0}, "", &fault)) {
        draft_lose(child, LOSS_REFUSED, place, "%s", fault.detail);
        return;
    }
    draft_set_cron(child, expression, zone, crontab->root, place);
    draft_set_text(child, "schedule.missed", "skip", "cron does not catch up on missed runs");
    draft_lose(
        child, LOSS_NOTE, "overlap",
        "brood skips a run if the previous run is still in progress, while cron starts another");
    if (zone != NULL)
        draft_lose(child, LOSS_NOTE, "CRON_TZ",
                   "brood applies this time zone, as cronie does; Debian's cron ignores it");
    if (text_matches(expression, "(?i)(?<!sun|0)-sun"))
        draft_lose(child, LOSS_LOST, place,
                   "the weekday range ends in 'sun': Debian's cron never matches such a range, "
                   "but brood runs the job on each day in it");
    if (json_member(crontab->variables, "RANDOM_DELAY") != NULL)
        draft_lose(child, LOSS_LOST, "RANDOM_DELAY",
                   "brood does not add a random delay; to spread load, choose another minute");
}

/* Returns the times, the user (or "") and the command as groups 1 to 3, or NULL. */
static const char **match_entry(const struct crontab *crontab, const char *line)
{
    return text_match(crontab->import, line,
                      crontab->names_users
                          ? "^(@\\S++|(?!@)(?:\\S++\\s++){4}\\S++)\\s+(\\S+)\\s+(.+)"
                          : "^(@\\S++|(?!@)(?:\\S++\\s++){4}\\S++)()\\s+(.+)");
}

/* What an entry does, without its times. */
static const char *task_of(const struct crontab *crontab, const char *line)
{
    const char **parts = match_entry(crontab, line);
    return parts == NULL ? line : text_format(crontab->import, "%s %s", parts[2], parts[3]);
}

/* Adds one to the count of `key`, and returns the new count. */
static unsigned count_key(GHashTable *counts, const char *key)
{
    unsigned count = GPOINTER_TO_UINT(g_hash_table_lookup(counts, key)) + 1;
    g_hash_table_insert(counts, (char *)key, GUINT_TO_POINTER(count));
    return count;
}

/* "FILE-PROGRAM-HASH". An entry must keep its name when others are added, moved or removed, or the
 * next import would schedule it twice. Only entries with the same task differ by their times. */
static const char *name_entry(const struct crontab *crontab, const char *line)
{
    struct import *import = crontab->import;
    const char *task = task_of(crontab, line), *key = task;
    if (GPOINTER_TO_UINT(g_hash_table_lookup(crontab->tasks, task)) > 1)
        key = text_format(import, "%u %s", count_key(crontab->lines, line), line);
    const char **program = text_match(import, task, "^\\S* (?:\\S*/)?([A-Za-z0-9]+)");
    g_autofree char *hash = g_compute_checksum_for_string(G_CHECKSUM_SHA256, key, -1);
    return text_format(import, "%.38s-%.16s-%.6s", crontab->name,
                       program != NULL ? program[1] : "job", hash);
}

static void read_entry(const struct crontab *crontab, const char *line, const char *place)
{
    struct import *import = crontab->import;
    struct draft *child = draft_new(import, name_entry(crontab, line));
    const char **parts = match_entry(crontab, line);
    child->is_job = true;
    if (parts == NULL) {
        draft_lose(child, LOSS_REFUSED, place, "expected five time fields, %sand a command",
                   crontab->names_users ? "a user, " : "");
        return;
    }
    const char *user = crontab->names_users ? parts[2] : crontab->owner;
    if (user == NULL) {
        draft_lose(child, LOSS_REFUSED, "user",
                   "the owner of the crontab is unknown; pass --name USER, or --format cron.d if "
                   "each entry names a user");
        return;
    }
    convert_schedule(crontab, child, parts[1], place);
    draft_set_text(child, "restart", "temporary", "a cron entry is a job");
    convert_command(child, json_string(crontab->variables, "SHELL"), parts[3], place);
    convert_environment(crontab, child, user);
    /* Such as a package manager's backup, "name.dpkg-old". */
    if (text_matches(import->path, "/cron\\.d/[\\w-]*[^\\w/-][^/]*$"))
        draft_leave_out(child, "file name");
}

static bool is_entry(struct import *import, const char *line)
{
    return *line != '\0' && *line != '#' && match_assignment(import, line) == NULL;
}

/* Returns why Debian's cron ignores the whole file that has this line, or NULL. */
static const char *find_fatal_syntax(const char *line, bool has_newline)
{
    if (*line == '\0' || *line == '#') return NULL;
    if (text_matches(line, "^[^\\s=]+\\s*=$")) return "an empty value needs quotes";
    return has_newline ? NULL : "its last line has no newline";
}

void crontab_read(struct import *import, const char *text)
{
    const char *file = path_name(import->path), *given = import->options->name;
    const char **tree = text_match(import, import->path, "^(.*)/(etc|var/spool)/cron");
    const char *name = strcmp(file, "-") == 0 ? "cron" : file;
    const char *owner = text_matches(import->path, USER_PATH) ? file : NULL;
    g_autoptr(GHashTable) tasks = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
    struct crontab crontab = {
        .import = import,
        .name = given ?: name,
        .owner = given ?: owner,
        .root = tree == NULL ? "" : tree[1],
        .names_users = strcmp(import->format, "cron.d") == 0,
        .variables = map_new(import),
        .tasks = tasks,
        .lines = seen,
    };
    map_set(crontab.variables, "SHELL", "/bin/sh");
    map_set(crontab.variables, "PATH", "/usr/bin:/bin");
    const cJSON *lines = text_lines(import, text);
    JSON_EACH (item, lines) {
        const char *line = text_strip(import, item->valuestring);
        if (is_entry(import, line)) count_key(tasks, task_of(&crontab, line));
    }
    unsigned number = 1;
    for (const cJSON *item = lines->child; item && !import->error; item = item->next, number++) {
        const char *line = text_strip(import, item->valuestring);
        const char **assignment = *line == '#' ? NULL : match_assignment(import, line);
        if (assignment != NULL && strcmp(assignment[1], "LOGNAME") != 0) /* cron sets that */
            map_set(crontab.variables, assignment[1], assignment[2]);
        const char *fatal =
            find_fatal_syntax(line, item->next != NULL || g_str_has_suffix(text, "\n"));
        if (fatal == NULL && !is_entry(import, line)) continue;
        const char *place = text_format(import, "%s:%u", file, number);
        if (fatal != NULL)
            import_lose(
                import, place,
                text_format(
                    import,
                    "Debian's cron ignores this file, because %s; check that its jobs should run",
                    fatal));
        if (is_entry(import, line)) read_entry(&crontab, line, place);
    }
}
