#include "controlplane/decide/problem_list.h"

#include "lib/base/message.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/views/selection.h"

#define DETAILS_MAX 3 /* that one item joins */

/* Sets `text` to the formatted variable arguments of the calling function, for g_free. */
#define FORMAT_ARGUMENTS(text, format)                                                             \
    do {                                                                                           \
        va_list arguments;                                                                         \
        va_start(arguments, format);                                                               \
        (text) = g_strdup_vprintf(format, arguments);                                              \
        va_end(arguments);                                                                         \
    } while (0)

static const struct {
    const char *code, *subject_type, *title, *advice;
    Brood__ClusterProblem__Severity severity;
} rows[] = {
#define ROW(code, severity, type, title, advice) {#code, #type, title, advice, SEVERITY(severity)},
#include "controlplane/decide/problem_codes.h"
#undef ROW
};

struct entry {
    Brood__ClusterProblem *problem;
    size_t row;      /* PROBLEM_CODE_COUNT for a code of a later version */
    unsigned raised; /* how many times */
};

struct problem_list {
    const Brood__Token *token;
    const struct selection *selection; /* may be NULL */
    GPtrArray *entries;
    GHashTable *by_id;                   /* borrows from `entries` */
    uint32_t counts[PROBLEM_CODE_COUNT]; /* including problems without an entry */
};

struct problem_list *problem_list_new(const Brood__Token *token)
{
    struct problem_list *list = g_new0(struct problem_list, 1);
    list->token = token;
    list->entries = g_ptr_array_new_with_free_func(g_free);
    list->by_id = g_hash_table_new(g_str_hash, g_str_equal);
    return list;
}

void problem_list_select(struct problem_list *list, const struct selection *selection)
{
    list->selection = selection;
}

const struct selection *problem_list_selection(const struct problem_list *list)
{
    return list->selection;
}

static void insert(struct problem_list *list, size_t row, Brood__ClusterProblem *problem)
{
    struct entry *entry = g_memdup2(&(struct entry){problem, row, 1}, sizeof *entry);
    g_ptr_array_add(list->entries, entry);
    g_hash_table_insert(list->by_id, problem->id, entry);
}

void problem_list_add(struct problem_list *list, const Brood__ClusterProblem *problem)
{
    size_t row = 0;
    while (row < PROBLEM_CODE_COUNT && g_ascii_strcasecmp(rows[row].code, problem->code) != 0)
        row++;
    insert(list, row, message_copy(&problem->base));
}

/* These codes describe the subject's state. They are not part of the id, so that an alert continues
 * when one of them follows another. */
static bool is_state(enum problem_code code)
{
    return code == PROBLEM_NODE_SILENT || code == PROBLEM_NODE_LOST ||
           code == PROBLEM_NODE_DEPARTED || code == PROBLEM_CHILD_DOWN;
}

static void append_detail(Brood__ClusterProblem *problem, const char *more)
{
    g_autofree char *detail = problem->detail;
    problem->detail = g_strconcat(detail, "; ", more, NULL);
}

/* `replica` may be NULL; otherwise `subject` is its service. */
static Brood__ClusterProblem *add_typed(struct problem_list *list, enum problem_code code,
                                        const char *subject_type, const char *subject,
                                        const char *replica, const char *detail)
{
    g_autofree char *name = g_ascii_strdown(rows[code].code, -1);
    g_autofree char *type = g_ascii_strdown(subject_type, -1);
    const char *suffix = replica == NULL && is_state(code) ? NULL : name;
    g_autofree char *id = g_build_filename(type, subject, suffix, NULL);
    struct entry *entry = g_hash_table_lookup(list->by_id, id);
    if (entry != NULL) {
        if (entry->raised++ < DETAILS_MAX) append_detail(entry->problem, detail);
        if (replica != NULL) problem_add_child(entry->problem, replica);
        return NULL;
    }
    if (++list->counts[code] > PROBLEMS_PER_CODE_MAX) return NULL;
    g_auto(GStrv) advice = g_strsplit(rows[code].advice, "{}", 0);
    Brood__ClusterProblem *problem = message_new(&brood__cluster_problem__descriptor);
    problem->id = g_steal_pointer(&id);
    problem->code = g_steal_pointer(&name);
    problem->severity = rows[code].severity;
    problem->subject_type = g_steal_pointer(&type);
    problem->subject = g_strdup(subject);
    problem->title = g_strdup(rows[code].title);
    problem->detail = g_strdup(detail);
    problem->advice = g_strjoinv(replica != NULL ? replica : subject, advice);
    if (replica != NULL) problem_add_child(problem, replica);
    insert(list, code, problem);
    return problem;
}

static Brood__ClusterProblem *add(struct problem_list *list, enum problem_code code,
                                  const char *subject, const char *replica, const char *detail)
{
    const char *type = replica != NULL ? "service" : rows[code].subject_type;
    return add_typed(list, code, type, subject, replica, detail);
}

Brood__ClusterProblem *problem_raise_service(struct problem_list *list, enum problem_code code,
                                             const char *service, const char *detail)
{
    return add_typed(list, code, "service", service, NULL, detail);
}

Brood__ClusterProblem *problem_raise(struct problem_list *list, enum problem_code code,
                                     const char *subject, const char *format, ...)
{
    g_autofree char *detail = NULL;
    FORMAT_ARGUMENTS(detail, format);
    return add(list, code, subject != NULL ? subject : "", NULL, detail);
}

Brood__ClusterProblem *problem_raise_server(struct problem_list *list, enum problem_code code,
                                            uint64_t id, const char *format, ...)
{
    g_autofree char *detail = NULL, *subject = g_strdup_printf("%" G_GUINT64_FORMAT, id);
    FORMAT_ARGUMENTS(detail, format);
    return add(list, code, subject, NULL, detail);
}

Brood__ClusterProblem *problem_raise_child(struct problem_list *list, enum problem_code code,
                                           const struct child_record *child, const char *format,
                                           ...)
{
    if (!access_child(list->token, BROOD__RULE__RIGHT__READ, child, NULL) ||
        !selection_has_child(list->selection, child))
        return NULL;
    g_autofree char *detail = NULL;
    FORMAT_ARGUMENTS(detail, format);
    if (child->spec->service == NULL) return add(list, code, child->name, NULL, detail);
    g_autofree char *named = g_strconcat(child->name, ": ", detail, NULL);
    return add(list, code, child->spec->service, child->name, named);
}

void problem_list_name_servers(struct problem_list *list, const struct state *state)
{
    EACH_SERVER (server, state) {
        if (server->machine == NULL) continue;
        g_autofree char *prefix = g_strdup_printf("server/%" G_GUINT64_FORMAT "/", server->id);
        EACH_POINTER (const struct entry, entry, list->entries) {
            if (!g_str_has_prefix(entry->problem->id, prefix)) continue;
            g_free(entry->problem->subject);
            entry->problem->subject = g_strdup(server->machine);
        }
    }
}

void problem_advise(Brood__ClusterProblem *problem, const char *format, ...)
{
    if (problem == NULL) return;
    g_free(problem->advice);
    FORMAT_ARGUMENTS(problem->advice, format);
}

void problem_add_child(Brood__ClusterProblem *problem, const char *name)
{
    if (problem == NULL) return;
    if (problem->child_count < PROBLEMS_CHILDREN_MAX)
        MESSAGE_APPEND(problem, children, g_strdup(name));
    problem->child_count++;
}

/* ------------------------------------------------------------------ the result */

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = *(struct entry *const *)left, *b = *(struct entry *const *)right;
    int order = (int)a->problem->severity - (int)b->problem->severity;
    if (order == 0) order = (int)a->row - (int)b->row;
    if (order == 0) order = g_strcmp0(a->problem->code, b->problem->code);
    if (order == 0) order = (int)b->problem->child_count - (int)a->problem->child_count;
    return order != 0 ? order : g_strcmp0(a->problem->id, b->problem->id);
}

/* The children of a server's problem may be anybody's, because other servers relay it. */
static bool is_in_scope(const Brood__Token *token, const Brood__ClusterProblem *problem)
{
    static const char *const shared[] = {"cluster", "node", NULL};
    if (token_allows_all(token, BROOD__RULE__RIGHT__READ)) return true;
    if (g_str_equal(problem->subject_type, "server")) return false;
    return problem->child_count > 0 || !g_strv_contains(shared, problem->subject_type);
}

static bool names_selected_child(const struct selection *selection,
                                 const Brood__ClusterProblem *problem)
{
    EACH_REPEATED (const char, name, problem, children) {
        g_autofree char *service = key_name_service(name);
        if (g_hash_table_contains(selection->workloads, name)) return true;
        if (service != NULL && g_hash_table_contains(selection->workloads, service)) return true;
    }
    return false;
}

/* Most subjects have been checked before their problems were raised. */
static bool is_selected(const struct selection *selection, const Brood__ClusterProblem *problem)
{
    static const char *const checked[] = {"child", "service", "application", "rollout", NULL};
    if (g_str_equal(problem->subject_type, "node"))
        return problem->child_count > 0 || selection_is(selection, SELECTS(NODE), problem->subject);
    return selection == NULL || g_strv_contains(checked, problem->subject_type) ||
           names_selected_child(selection, problem);
}

Brood__ClusterProblems *problem_list_finish(struct problem_list *list,
                                            Brood__ClusterProblem__Severity lowest)
{
    Brood__ClusterProblems *result = message_new(&brood__cluster_problems__descriptor);
    Brood__CountEntry *count = NULL;
    g_hash_table_unref(list->by_id);
    g_ptr_array_sort(list->entries, compare_entries);
    EACH_POINTER (const struct entry, entry, list->entries) {
        Brood__ClusterProblem *problem = entry->problem;
        if (problem->severity > lowest || !is_in_scope(list->token, problem) ||
            !is_selected(list->selection, problem)) {
            message_free(problem);
            continue;
        }
        if (entry->raised > DETAILS_MAX) {
            g_autofree char *more = g_strdup_printf("and %u more", entry->raised - DETAILS_MAX);
            append_detail(problem, more);
        }
        if (count == NULL || !g_str_equal(count->key, problem->code)) {
            count = message_new(&brood__count_entry__descriptor);
            count->key = g_strdup(problem->code);
            if (entry->row < PROBLEM_CODE_COUNT && list->counts[entry->row] > PROBLEMS_PER_CODE_MAX)
                count->value = list->counts[entry->row] - PROBLEMS_PER_CODE_MAX;
            result->omitted += count->value;
            MESSAGE_APPEND(result, counts, count);
        }
        count->value++;
        MESSAGE_APPEND(result, items, problem);
    }
    g_ptr_array_unref(list->entries);
    g_free(list);
    return result;
}
