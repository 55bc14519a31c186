/* unit_values.c — which line of a unit counts, and what its value means. */
#include "cli/import/unit.h"

void unit_ignore(struct unit *unit, const struct unit_line *line)
{
    draft_lose(unit->child, LOSS_NOTE, line->key,
               "the invalid setting at %s is ignored, as in systemd", line->place);
}

static bool is_in_its_section(const struct unit_line *line)
{
    if (text_among(line->key, "StartLimitInterval StartLimitBurst"))
        return text_among(line->section, "[Unit] [Service]");
    if (text_among(line->key, "DefaultInstance WantedBy RequiredBy"))
        return text_among(line->section, "[Install]");
    bool general = text_among(line->key, "Description After Wants Requires Requisite BindsTo "
                                         "StartLimitIntervalSec Before Conflicts PartOf");
    return text_among(line->section, general ? "[Unit]" : "[Service] [Timer] [Path] [Socket]");
}

const struct unit_line *unit_next(struct unit *unit, const struct unit_line *after,
                                  const char *keys)
{
    for (struct unit_line *line = after ? after->next : unit->first; line; line = line->next) {
        bool exact = text_among(line->key, keys);
        if (!exact && g_ascii_strcasecmp(line->key, keys) != 0) continue;
        line->used = true;
        if (exact && is_in_its_section(line)) return line;
        unit_ignore(unit, line);
    }
    return NULL;
}

const struct unit_line *unit_list(struct unit *unit, const char *keys)
{
    const struct unit_line *reset = NULL;
    for (const struct unit_line *line = NULL; (line = unit_next(unit, line, keys)) != NULL;)
        if (*line->value == '\0') reset = line;
    return unit_next(unit, reset, keys);
}

static struct unit_value value_of(struct unit *unit, const struct unit_line *line, const char *text,
                                  double number)
{
    const char *why = text_format(unit->import, "%s=%s (%s)", line->key, line->value, line->place);
    return (struct unit_value){text, number, why};
}

static struct unit_value default_of(struct unit *unit, const char *keys, double number)
{
    const char *why =
        text_format(unit->import, "systemd's default for %.*s=", (int)strcspn(keys, " "), keys);
    return (struct unit_value){NULL, number, why};
}

struct unit_value unit_number(struct unit *unit, const char *keys, unit_parser *parse,
                              double otherwise)
{
    struct unit_value unset = default_of(unit, keys, otherwise), value = unset;
    for (const struct unit_line *line = NULL; (line = unit_next(unit, line, keys)) != NULL;) {
        double number = parse(line->value);
        if (isnan(number)) unit_ignore(unit, line);
        else value = number == UNIT_RESET ? unset : value_of(unit, line, line->value, number);
    }
    return value;
}

struct unit_value unit_choice(struct unit *unit, const char *key, const char *choices)
{
    struct unit_value value = default_of(unit, key, NAN);
    for (const struct unit_line *line = NULL; (line = unit_next(unit, line, key)) != NULL;) {
        double truth = text_among("yes", choices) ? unit_boolean(line->value) : NAN;
        const char *text = line->value;
        if (!isnan(truth)) text = truth != 0 ? "yes" : "no";
        if (text_among(text, choices)) value = value_of(unit, line, text, NAN);
        else unit_ignore(unit, line);
    }
    return value;
}

struct unit_value unit_text(struct unit *unit, const char *key)
{
    struct unit_value value = default_of(unit, key, NAN);
    for (const struct unit_line *line = unit_list(unit, key); line != NULL;
         line = unit_next(unit, line, key)) {
        const char *text = unit_expand(unit, line, line->value);
        if (text != NULL) value = value_of(unit, line, text, NAN);
        else if (text_among(key, "User Group WorkingDirectory"))
            draft_lose(unit->child, LOSS_REFUSED, key,
                       "the setting at %s contains an unknown %% specifier", line->place);
    }
    return value;
}

cJSON *unit_words(struct unit *unit, const char *keys)
{
    cJSON *words = list_new(unit->import);
    size_t count = 0;
    for (const struct unit_line *line = unit_list(unit, keys); line != NULL;
         line = unit_next(unit, line, keys)) {
        const char *text = line->value;
        for (const char *word; (word = words_next(unit->import, &text, QUOTING_UNIT)) != NULL;) {
            word = unit_expand(unit, line, word);
            if (word == NULL) continue;
            count++;
            if (import_allows(unit->import, count)) list_append(words, word);
        }
        if (text == NULL) unit_ignore(unit, line);
    }
    return words;
}

bool unit_flag(struct unit *unit, const char *key)
{
    return unit_number(unit, key, unit_boolean, 0).number != 0;
}

/* ----------------------------------------------------------------- parsers */

double unit_boolean(const char *text)
{
    g_autofree char *lower = g_ascii_strdown(text, -1);
    if (text_among(lower, "1 yes y true t on")) return 1;
    return text_among(lower, "0 no n false f off") ? 0 : NAN;
}

double unit_integer(const char *text)
{
    return *text == '\0' ? UNIT_RESET : text_integer(text, 0);
}

double unit_mode(const char *text)
{
    double mode = text_integer(text, 8);
    return g_ascii_isdigit(*text) && mode <= 07777 ? mode : NAN;
}

static double microseconds(const char *text, double bare)
{
    const struct scale units[] = {{"us usec µs μs", 1},          {"ms msec", 1e3},
                                  {"s sec second seconds", 1e6}, {"m min minute minutes", 60e6},
                                  {"h hr hour hours", 3600e6},   {"d day days", 86400e6},
                                  {"w week weeks", 604800e6},    {"M month months", 2629800e6},
                                  {"y year years", 31557600e6},  {NULL, bare}};
    return strcmp(text, "infinity") == 0 ? INFINITY : round(text_sum(text, units));
}

double unit_ms(const char *text)
{
    return ceil(microseconds(text, 1e6) / 1000);
}

double unit_microseconds(const char *text)
{
    return microseconds(text, 1);
}

double unit_bytes(const char *text)
{
    static const struct scale units[] = {{"B", 1},      {"K", 0x1p10}, {"M", 0x1p20}, {"G", 0x1p30},
                                         {"T", 0x1p40}, {"P", 0x1p50}, {"E", 0x1p60}, {NULL, 1}};
    return *text == '.' ? NAN : trunc(text_sum(text, units));
}

static double percentage(const char *text)
{
    return text_matches(text, "^\\d+(\\.\\d\\d?)?%$") ? g_ascii_strtod(text, NULL) : NAN;
}

static double parse_limit(const char *text, double number)
{
    if (*text == '\0' || strcmp(text, "infinity") == 0) return UNIT_RESET;
    if (percentage(text) <= 100) return UNIT_SHARE;
    return number > 0 ? number : NAN;
}

double unit_memory(const char *text)
{
    return parse_limit(text, unit_bytes(text));
}

double unit_tasks(const char *text)
{
    return parse_limit(text, unit_integer(text));
}

double unit_cpu_millis(const char *text)
{
    if (*text == '\0') return UNIT_RESET;
    double percent = percentage(text);
    return percent > 0 ? round(percent * 10) : NAN;
}

double unit_exit_code(const char *text)
{
    /* Consecutive codes, as `systemd-analyze exit-status` lists them. */
    static const struct scale runs[] = {
        {"SUCCESS FAILURE INVALIDARGUMENT NOTIMPLEMENTED NOPERMISSION NOTINSTALLED NOTCONFIGURED "
         "NOTRUNNING",
         0},
        {"USAGE DATAERR NOINPUT NOUSER NOHOST UNAVAILABLE SOFTWARE OSERR OSFILE CANTCREAT IOERR "
         "TEMPFAIL PROTOCOL NOPERM CONFIG",
         64},
        {"CHDIR NICE FDS EXEC MEMORY LIMITS OOM_ADJUST SIGNAL_MASK STDIN STDOUT CHROOT IOPRIO "
         "TIMERSLACK SECUREBITS SETSCHEDULER CPUAFFINITY GROUP USER CAPABILITIES CGROUP SETSID "
         "CONFIRM STDERR 223 PAM NETWORK NAMESPACE NO_NEW_PRIVILEGES SECCOMP SELINUX_CONTEXT "
         "PERSONALITY APPARMOR ADDRESS_FAMILIES RUNTIME_DIRECTORY 234 CHOWN SMACK_PROCESS_LABEL "
         "KEYRING STATE_DIRECTORY CACHE_DIRECTORY LOGS_DIRECTORY CONFIGURATION_DIRECTORY "
         "NUMA_POLICY CREDENTIALS BPF",
         200},
        {"EXCEPTION", 255}};
    for (size_t i = 0; i < G_N_ELEMENTS(runs); i++) {
        if (!text_among(text, runs[i].names)) continue;
        g_auto(GStrv) names = g_strsplit(runs[i].names, " ", -1);
        for (int j = 0; names[j] != NULL; j++)
            if (strcmp(names[j], text) == 0) return runs[i].value + j;
    }
    double code = text_integer(text, 0);
    return code >= 0 && code <= 255 ? code : NAN;
}
