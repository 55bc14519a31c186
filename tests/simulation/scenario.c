#include "tests/simulation/scenario.h"
#include "lib/base/message.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/faults.h"
#include "tests/simulation/node.h"
#include "tests/simulation/run.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define POLL (100 * MILLISECOND)

static struct {
    char *where;              /* the current line, for the report of a failure */
    GHashTable *was;          /* name → the node where it last ran, when that was asked */
    moment last;              /* the latest time that was named */
    unsigned pending, leader; /* as it was noted */
    char *breaks;
} scenario;

static void miss(const char *format, ...) __attribute__((format(printf, 1, 2)));
static void miss(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *why = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    world_fail("%s: %s", scenario.where, why);
}

/* ---- words */

static moment time_of(const char *word)
{
    char *unit;
    double number = g_ascii_strtod(word, &unit);
    if (strcmp(unit, "ms") == 0) return (moment)(number * 1000);
    if (strcmp(unit, "s") == 0) return (moment)(number * 1e6);
    g_error("%s: '%s' is no time", scenario.where, word);
}

static unsigned node_where(const char *name)
{
    uint64_t epoch;
    unsigned node = 0;
    if (!checks_is_running(name, &epoch, &node)) miss("%s does not live anywhere", name);
    return node;
}

/* n2, s1, @web, @leader, @follower. */
static unsigned target_of(const char *word)
{
    if (strcmp(word, "@follower") == 0) {
        const struct server *leader = servers_leader();
        return leader != NULL && leader->number == 1 ? 2 : 1;
    }
    if (strcmp(word, "@leader") == 0) {
        const struct server *leader = servers_leader();
        if (leader == NULL) miss("there is no leader");
        return leader != NULL ? leader->number : 1;
    }
    unsigned number =
        word[0] == '@' ? node_where(word + 1) : (unsigned)g_ascii_strtoull(word + 1, NULL, 10);
    return MAX(number, 1);
}

/* ---- what must hold; NULL: it does */

static const struct child_record *child_of(const char *name)
{
    const struct server *leader = servers_leader();
    return leader != NULL ? state_child(server_state(leader), name) : NULL;
}

static char *check_runs(const char *name, char **words)
{
    const struct child_record *child = child_of(name);
    uint64_t epoch = 0;
    unsigned node = 0;
    bool lives = checks_is_running(name, &epoch, &node);
    g_autofree char *place = g_strdup_printf("n%u", node);
    if (child == NULL || child->state != BROOD__CHILD_STATE__RUNNING || !lives) {
        return g_strdup_printf("%s does not run (%s)", name,
                               child == NULL ? "unknown" : child->reason);
    }
    const char *before = g_hash_table_lookup(scenario.was, name);
    if (words[0] != NULL && strcmp(words[0], "on") == 0 && strcmp(words[1], place) != 0)
        return g_strdup_printf("%s runs on %s", name, place);
    if (words[0] != NULL && strcmp(words[0], "elsewhere") == 0 && g_strcmp0(before, place) == 0)
        return g_strdup_printf("%s runs still on %s", name, place);
    g_hash_table_insert(scenario.was, g_strdup(name), g_strdup(place));
    return NULL;
}

static char *check_node(const char *name, const char *wanted)
{
    const struct server *leader = servers_leader();
    const struct state *state = leader != NULL ? server_state(leader) : NULL;
    const struct node_record *node = state != NULL ? state_node(state, name) : NULL;
    const char *is = node != NULL ? state_node_state_name(state, node) : "unknown";
    return strcmp(is, wanted) == 0 ? NULL : g_strdup_printf("node %s is %s", name, is);
}

static char *check_leader(const char *wanted)
{
    const struct server *leader = servers_leader();
    unsigned number = leader != NULL ? leader->number : 0;
    bool same = number == scenario.leader;
    if (strcmp(wanted, "absent") == 0)
        return leader == NULL ? NULL : g_strdup_printf("s%u is the leader", number);
    if (leader == NULL) return g_strdup("there is no leader");
    if (strcmp(wanted, "noted") == 0) scenario.leader = number;
    else if (same != (strcmp(wanted, "same") == 0))
        return g_strdup_printf("the leader is s%u, and was s%u", number, scenario.leader);
    return NULL;
}

static char *check_witnesses(const char *wanted)
{
    const struct server *leader = servers_leader();
    if (leader == NULL) return g_strdup("there is no leader");
    const Brood__WitnessSet *set = state_lease_parameters(server_state(leader))->witnesses;
    g_autoptr(GString) names = g_string_new(NULL);
    for (size_t i = 0; i < witness_set_size(set); i++)
        g_string_append_printf(names, "%s%s", i > 0 ? "," : "", set->members[i]->name);
    return strcmp(names->str, wanted) == 0 ? NULL
                                           : g_strdup_printf("the witnesses are '%s'", names->str);
}

static char *check_one(char **words)
{
    guint count = g_strv_length(words);
    uint64_t epoch;
    unsigned node;
    if (count >= 4 && strcmp(words[0], "node") == 0) return check_node(words[1], words[3]);
    if (count == 3 && strcmp(words[0], "leader") == 0) return check_leader(words[2]);
    if (count >= 2 && strcmp(words[1], "runs") == 0) return check_runs(words[0], words + 2);
    if (count == 3 && strcmp(words[0], "witnesses") == 0) return check_witnesses(words[2]);
    if (count == 2 && strcmp(words[1], "lives") == 0)
        return checks_is_running(words[0], &epoch, &node)
                   ? NULL
                   : g_strdup_printf("%s does not live", words[0]);
    if (count == 2 && strcmp(words[1], "stands") == 0)
        return checks_is_running(words[0], &epoch, &node) ? g_strdup_printf("%s lives", words[0])
                                                          : NULL;
    if (count == 3 && strcmp(words[1], "restarts") == 0) {
        const struct child_record *child = child_of(words[0]);
        unsigned restarts = child != NULL ? child_restarts(child) : 0;
        if (restarts == g_ascii_strtoull(words[2], NULL, 10)) return NULL;
        return g_strdup_printf("%s is shown with %u restarts", words[0], restarts);
    }
    if (count == 3 && strcmp(words[1], "starts") == 0) {
        unsigned starts = checks_starts(words[0]);
        if (starts == g_ascii_strtoull(words[2], NULL, 10)) return NULL;
        return g_strdup_printf("%s was started %u times", words[0], starts);
    }
    g_error("%s: not understood", scenario.where);
}

/* ---- events */

static Brood__ChildRequest__Kind request_kind(const char *verb)
{
    static const struct {
        const char *verb;
        Brood__ChildRequest__Kind kind;
    } kinds[] = {{"start", BROOD__CHILD_REQUEST__KIND__START},
                 {"stop", BROOD__CHILD_REQUEST__KIND__STOP},
                 {"restart", BROOD__CHILD_REQUEST__KIND__RESTART},
                 {"move", BROOD__CHILD_REQUEST__KIND__MOVE},
                 {"delete", BROOD__CHILD_REQUEST__KIND__REMOVE}};
    for (size_t i = 0; i < G_N_ELEMENTS(kinds); i++)
        if (strcmp(kinds[i].verb, verb) == 0) return kinds[i].kind;
    return -1;
}

static void begin_fault(char **words)
{
    struct fault_event fault = {.at = world_now()};
    unsigned kind = 0;
    while (kind < FAULT_KINDS && strcmp(fault_kind_name(kind), words[1]) != 0)
        kind++;
    if (kind == FAULT_KINDS) g_error("%s: no such fault", scenario.where);
    fault.kind = kind;
    fault.target = target_of(words[2]);
    for (guint i = 3; words[i] != NULL && words[i + 1] != NULL; i += 2)
        if (strcmp(words[i], "other") == 0)
            fault.other = (unsigned)g_ascii_strtoull(words[i + 1], NULL, 10);
        else fault.lasts = time_of(words[i + 1]);
    fault_begin(&fault);
}

static void set_clock(char **words)
{
    unsigned number = target_of(words[1]);
    struct machine *machine =
        words[1][0] == 's' ? &server_get(number)->machine : &node_get(number)->machine;
    machine_set_rate(machine, g_ascii_strtoll(words[2], NULL, 10));
}

static bool do_event(char **words)
{
    const char *verb = words[0], *name = words[1];
    if (strcmp(verb, "put") == 0) {
        g_autofree char *members = g_strjoinv(" ", words + 2);
        g_autofree char *json = g_strdup_printf("{\"name\":\"%s\",\"command\":[\"/bin/work\"]%s%s}",
                                                name, members[0] != '\0' ? "," : "", members);
        workload_submit(workload_put(name, json, false), NULL, NULL);
    } else if (strcmp(verb, "application") == 0) {
        g_autofree char *members = g_strjoinv(" ", words + 2);
        g_autofree char *json = g_strdup_printf("{%s}", members);
        workload_submit(workload_supervisor(name, json), NULL, NULL);
    } else if (strcmp(verb, "drain") == 0) {
        workload_submit(workload_node(name, BROOD__NODE_CHANGE__KIND__DRAIN), NULL, NULL);
    } else if (strcmp(verb, "uncordon") == 0) {
        workload_submit(workload_node(name, BROOD__NODE_CHANGE__KIND__UNCORDON), NULL, NULL);
    } else if (strcmp(verb, "remove-node") == 0) {
        Brood__Command *removal = workload_node(name, BROOD__NODE_CHANGE__KIND__REMOVE_NODE);
        MESSAGE_SET(removal->node_change, abandon_data, true);
        workload_submit(removal, NULL, NULL);
    } else if (strcmp(verb, "rebind") == 0) {
        Brood__Command *command = workload_child(name, BROOD__CHILD_REQUEST__KIND__MOVE, words[2]);
        MESSAGE_SET(command->child_request, rebind, true);
        workload_submit(command, NULL, NULL);
    } else if (strcmp(verb, "confirm-dead") == 0) {
        workload_confirm_dead(name);
    } else if (strcmp(verb, "set") == 0) {
        workload_submit(workload_setting(name, (int64_t)(time_of(words[2]) / MILLISECOND)), NULL,
                        NULL);
    } else if (strcmp(verb, "fault") == 0) {
        begin_fault(words);
    } else if (strcmp(verb, "crash") == 0) {
        kernel_crash(node_get(node_where(name))->kernel, name);
    } else if (strcmp(verb, "clock") == 0) {
        set_clock(words);
    } else if (name != NULL && (int)request_kind(verb) >= 0) {
        workload_submit(workload_child(name, request_kind(verb), words[2]), NULL, NULL);
    } else {
        return false;
    }
    return true;
}

/* ---- lines */

struct line {
    char *where, *text;
    moment until; /* the time a condition has to become true; 0: at once */
};

static void line_free(void *data)
{
    struct line *line = data;
    g_free(line->where);
    g_free(line->text);
    g_free(line);
}

static void do_line(void *data)
{
    struct line *line = data;
    g_auto(GStrv) words = g_strsplit_set(line->text, " \t", -1);
    g_autofree char *why = NULL;
    scenario.where = line->where;
    if (line->until != 0 || !do_event(words)) {
        why = check_one(words);
        if (why != NULL && world_now() < line->until) {
            world_in(POLL, NULL, do_line, line_free, line);
            return;
        }
        if (why != NULL) miss("%s", why);
    }
    scenario.pending--;
    line_free(line);
}

static char *collapse_spaces(const char *text)
{
    g_auto(GStrv) words = g_strsplit_set(text, " \t", -1);
    GString *out = g_string_new(NULL);
    for (char **word = words; *word != NULL; word++) {
        if (**word == '\0') continue;
        if (out->len > 0) g_string_append_c(out, ' ');
        g_string_append(out, *word);
    }
    return g_string_free(out, FALSE);
}

/* `at TIME clause; clause`. */
static void plan_line(const char *where, const char *text)
{
    g_auto(GStrv) head = g_strsplit(text, " ", 3);
    if (g_strv_length(head) < 3 || strcmp(head[0], "at") != 0)
        g_error("%s: not understood: %s", where, text);
    scenario.where = (char *)where;
    moment at = time_of(head[1]);
    g_auto(GStrv) clauses = g_strsplit(head[2], ";", -1);
    for (char **clause = clauses; *clause != NULL; clause++) {
        struct line *line = g_new0(struct line, 1);
        g_autofree char *plain = collapse_spaces(*clause);
        const char *rest = plain;
        line->where = g_strdup_printf("%s at %s", where, head[1]);
        if (g_str_has_prefix(plain, "within ")) {
            g_auto(GStrv) parts = g_strsplit(plain, " ", 3);
            line->until = at + time_of(parts[1]);
            rest = parts[2];
            line->text = g_strdup(rest);
        } else {
            line->text = g_strdup(rest);
        }
        scenario.last = MAX(scenario.last, MAX(at, line->until));
        scenario.pending++;
        world_at(at, NULL, do_line, line_free, line);
    }
}

static void read_setting(struct run_setting *setting, const char *text)
{
    g_auto(GStrv) clauses = g_strsplit(text, ";", -1);
    for (char **clause = clauses; *clause != NULL; clause++) {
        g_autofree char *plain = collapse_spaces(*clause);
        g_auto(GStrv) words = g_strsplit(plain, " ", 2);
        if (strcmp(words[0], "servers") == 0)
            setting->servers = (unsigned)g_ascii_strtoull(words[1], NULL, 10);
        else if (strcmp(words[0], "nodes") == 0)
            setting->nodes = (unsigned)g_ascii_strtoull(words[1], NULL, 10);
        else if (strcmp(words[0], "lease") == 0)
            setting->lease_ms = (int64_t)(time_of(words[1]) / MILLISECOND);
        else if (strcmp(words[0], "breaks") == 0) scenario.breaks = g_strdup(words[1]);
        else g_error("%s: not understood: %s", scenario.where, plain);
    }
}

static void plan_file(const char *name, char **lines)
{
    struct run_setting setting = {.servers = 3, .nodes = 3, .lease_ms = 10000};
    bool opened = false;
    for (guint i = 0; lines[i] != NULL; i++) {
        g_autofree char *text = g_strstrip(g_strdup(lines[i]));
        g_autofree char *where = g_strdup_printf("%s:%u", name, i + 1);
        scenario.where = where;
        if (text[0] == '#' || text[0] == '\0') continue;
        if (!opened) {
            read_setting(&setting, text);
            run_open(&setting);
            opened = true;
            continue;
        }
        g_autofree char *plain = collapse_spaces(text);
        plan_line(where, plain);
    }
}

static bool conclude(const char *name)
{
    const char *failure = world_failure();
    bool right = scenario.breaks != NULL
                     ? failure != NULL && strstr(failure, scenario.breaks) != NULL
                     : failure == NULL;
    printf("%s %s%s%s\n", right ? "ok    " : "FAILED", name, failure != NULL ? ": " : "",
           failure != NULL ? failure : "");
    if (scenario.breaks != NULL && failure == NULL)
        printf("       it should break: %s\n", scenario.breaks);
    return right;
}

bool scenario_run(const char *path, const char *scratch, bool shown)
{
    g_autofree char *text = NULL;
    g_autofree char *name = g_path_get_basename(path);
    g_autoptr(GError) error = NULL;
    memset(&scenario, 0, sizeof scenario);
    if (!g_file_get_contents(path, &text, NULL, &error)) {
        printf("FAILED %s\n", error->message);
        return false;
    }
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    scenario.was = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    run_begin_world(1, scratch, shown);
    plan_file(name, lines);
    run_until(scenario.last + SECOND);
    if (world_failure() == NULL && scenario.pending > 0) miss("not all was looked at");
    bool right = conclude(name);
    run_end();
    g_hash_table_unref(scenario.was);
    g_free(scenario.breaks);
    return right;
}
