#include "controlplane/objects/object_troubles.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/lock_scope.h"
#include "raft_fsm/store/child_files.h"

#define FIRST_PAUSE_MS UINT64_C(500) /* it doubles with each attempt */
#define FAILING_PAUSE_MAX_MS 10000
#define LOST_PAUSE_MAX_MS 600000 /* an attempt may download a damaged object again */
#define DOUBLINGS_MAX 16u
#define QUIET_ATTEMPTS 3

struct trouble {
    struct object_name name;
    bool is_lost;
    unsigned attempts;
    uint64_t due_ms;
    char *error;
};

struct object_troubles {
    GMutex mutex;
    GTree *by_text; /* the object's name as text → struct trouble */
    size_t lost;
};

static void trouble_free(void *data)
{
    struct trouble *trouble = data;
    g_free(trouble->error);
    g_free(trouble);
}

struct object_troubles *object_troubles_new(void)
{
    struct object_troubles *troubles = g_new0(struct object_troubles, 1);
    g_mutex_init(&troubles->mutex);
    troubles->by_text = g_tree_new_full(compare_keys, NULL, g_free, trouble_free);
    return troubles;
}

void object_troubles_free(struct object_troubles *troubles)
{
    g_tree_unref(troubles->by_text);
    g_mutex_clear(&troubles->mutex);
    g_free(troubles);
}

void object_troubles_record(struct object_troubles *troubles, const struct object_name *name,
                            const GError *error, uint64_t now_ms)
{
    const struct object_text key = object_text_of(name);
    bool is_lost = error_is(error, ERROR_NOT_FOUND) || error_is(error, ERROR_DAMAGED);
    LOCK_SCOPE(&troubles->mutex);
    struct trouble *trouble = g_tree_lookup(troubles->by_text, key.text);
    bool was_lost = trouble != NULL && trouble->is_lost;
    if (error == NULL || error_is(error, ERROR_STALE) ||
        (is_lost && !was_lost && troubles->lost >= OBJECT_TROUBLES_MAX)) {
        troubles->lost -= was_lost;
        g_tree_remove(troubles->by_text, key.text);
        return;
    }
    if (trouble == NULL) {
        trouble = g_new0(struct trouble, 1);
        trouble->name = *name;
        g_tree_insert(troubles->by_text, g_strdup(key.text), trouble);
    }
    /* A place that does not respond is no evidence that a lost object has returned. */
    if (is_lost || !was_lost || error_is(error, ERROR_FAILED)) {
        g_free(trouble->error);
        trouble->error = g_strdup(error->message);
        troubles->lost = troubles->lost - was_lost + is_lost;
        trouble->is_lost = is_lost;
    }
    uint64_t pause_ms = FIRST_PAUSE_MS << MIN(trouble->attempts, DOUBLINGS_MAX);
    uint64_t longest_ms = trouble->is_lost ? LOST_PAUSE_MAX_MS : FAILING_PAUSE_MAX_MS;
    trouble->due_ms = now_ms + MIN(pause_ms, longest_ms);
    trouble->attempts += 1;
}

bool object_troubles_is_lost(struct object_troubles *troubles, const struct object_name *name)
{
    const struct object_text key = object_text_of(name);
    LOCK_SCOPE(&troubles->mutex);
    const struct trouble *trouble = g_tree_lookup(troubles->by_text, key.text);
    return trouble != NULL && trouble->is_lost;
}

void object_troubles_drop_failing(struct object_troubles *troubles)
{
    g_autoptr(GPtrArray) failing = g_ptr_array_new();
    LOCK_SCOPE(&troubles->mutex);
    EACH_TREE_VALUE (struct trouble, trouble, troubles->by_text)
        if (!trouble->is_lost) g_ptr_array_add(failing, trouble);
    EACH_POINTER (const struct trouble, trouble, failing)
        g_tree_remove(troubles->by_text, object_text_of(&trouble->name).text);
}

size_t object_troubles_count_failing(struct object_troubles *troubles)
{
    LOCK_SCOPE(&troubles->mutex);
    return (size_t)g_tree_nnodes(troubles->by_text) - troubles->lost;
}

void object_troubles_list_due(struct object_troubles *troubles, uint64_t now_ms, size_t limit,
                              GArray *names)
{
    LOCK_SCOPE(&troubles->mutex);
    EACH_TREE_VALUE (const struct trouble, trouble, troubles->by_text) {
        if (limit == 0) return;
        if (trouble->due_ms > now_ms) continue;
        g_array_append_val(names, trouble->name);
        limit -= 1;
    }
}

/* Whether a version needs the object, and the newest one does not. */
static bool is_only_history(const struct state *state, const struct object_name *name)
{
    struct files_owner owner;
    if (!state_find_files(state, name->child, name->files_id, &owner)) return false;
    g_autoptr(GArray) chain =
        saved_files_chain(owner.files, saved_files_newest(owner.files).content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        if (link->object_id == name->id) return false;
    return true;
}

static bool is_case_of(const struct trouble *trouble, const struct state *state,
                       enum problem_code code)
{
    if (code == PROBLEM_VERSIONS_NOT_COPIED)
        return !trouble->is_lost && trouble->attempts > QUIET_ATTEMPTS;
    return trouble->is_lost &&
           is_only_history(state, &trouble->name) == (code == PROBLEM_OLD_VERSIONS_LOST);
}

static void raise_problem(struct object_troubles *troubles, const struct state *state,
                          struct problem_list *list, uint64_t server_id, enum problem_code code)
{
    g_autoptr(GPtrArray) found = g_ptr_array_new();
    EACH_TREE_VALUE (struct trouble, trouble, troubles->by_text)
        if (is_case_of(trouble, state, code)) g_ptr_array_add(found, trouble);
    if (found->len == 0) return;
    const struct trouble *first = found->pdata[0];
    g_autofree char *more = g_strdup_printf(" (and %u more)", found->len - 1);
    Brood__ClusterProblem *problem = problem_raise_server(
        list, code, server_id, "cannot %s %s %s%s: %s", first->is_lost ? "read" : "copy",
        object_name_is_blob(&first->name) ? "blob" : "a version of", first->name.child,
        found->len > 1 ? more : "", first->error);
    const char *previous = NULL;
    EACH_POINTER (const struct trouble, trouble, found) {
        if (g_strcmp0(previous, trouble->name.child) != 0 && !object_name_is_blob(&trouble->name))
            problem_add_child(problem, trouble->name.child);
        previous = trouble->name.child;
    }
}

void object_troubles_find_problems(struct object_troubles *troubles, const struct state *state,
                                   struct problem_list *list, uint64_t server_id)
{
    LOCK_SCOPE(&troubles->mutex);
    raise_problem(troubles, state, list, server_id, PROBLEM_VERSIONS_LOST);
    raise_problem(troubles, state, list, server_id, PROBLEM_OLD_VERSIONS_LOST);
    raise_problem(troubles, state, list, server_id, PROBLEM_VERSIONS_NOT_COPIED);
}
