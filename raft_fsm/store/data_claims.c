#include "raft_fsm/store/data_claims.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include <string.h>

#define DESCRIBED_MAX 50

/* Each location also has an entry with the empty path, and those are ordered by node. */
struct claim {
    const char *path, *node, *name;
    const struct spec *spec; /* NULL: removed, or in the index of a table of keys */
    const Brood__DataLocation *data;
};

static int compare_claims(const void *a, const void *b, void *unused)
{
    const struct claim *left = a, *right = b;
    (void)unused;
    int order = strcmp(left->path, right->path);
    if (order == 0 && left->path[0] == '\0') order = g_strcmp0(left->node, right->node);
    if (order == 0) order = strcmp(left->name, right->name);
    return order != 0 ? order : (left->spec != NULL) - (right->spec != NULL);
}

GTree *claims_new(void)
{
    return g_tree_new_full(compare_claims, NULL, g_free, NULL);
}

const Brood__DataLocation *claims_of(const struct child_record *child)
{
    const Brood__DataLocation *data = child->rare->data;
    if (data == NULL || child_binding(child) != NULL) return data;
    bool may_use = child_assigned_spec(child)->has_state || child->want_down;
    return may_use && g_strcmp0(child->node, data->node) == 0 ? data : NULL;
}

void claims_count(GTree *claims, const char *name, const struct spec *spec,
                  const Brood__DataLocation *data, bool one_more)
{
    for (size_t i = 0; data != NULL && i <= data->n_paths; i++) {
        struct claim claim = {i < data->n_paths ? data->paths[i] : "", data->node, name, spec,
                              data};
        if (one_more) g_tree_replace(claims, g_memdup2(&claim, sizeof claim), NULL);
        else g_tree_remove(claims, &claim);
    }
}

/* Adds copies of the claims on `path` to `found`. A path that ends in '/' stands for all paths
 * below it. `spec` is NULL, or the one that all claims of this index have. */
static void find_in_index(GTree *index, const struct spec *spec, const char *path, GArray *found)
{
    size_t size = strlen(path) + !g_str_has_suffix(path, "/");
    GTreeNode *at = g_tree_lower_bound(index, &(struct claim){path, .name = ""});
    for (; at != NULL; at = g_tree_node_next(at)) {
        struct claim claim = *(const struct claim *)g_tree_node_key(at);
        if (strncmp(claim.path, path, size) != 0) return;
        if (spec != NULL) claim.spec = spec;
        g_array_append_val(found, claim);
    }
}

static void find_claims(const struct state *state, const char *path, GArray *found)
{
    find_in_index(state->claims, NULL, path, found);
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables) {
        const struct spec *spec = state_service(state, table->head->workload)->wanted->spec;
        if (spec->bound) find_in_index(table->claims, spec, path, found);
    }
}

/* The claims on the path, and on those below and above it. For g_array_unref. */
static GArray *find_overlapping(const struct state *state, const char *path)
{
    GArray *found = g_array_new(FALSE, FALSE, sizeof(struct claim));
    g_autofree char *prefix = g_strconcat(path, "/", NULL);
    find_claims(state, prefix, found);
    for (char *slash; (slash = strrchr(prefix, '/')) != NULL;) {
        *slash = '\0';
        find_claims(state, prefix, found);
    }
    return found;
}

/* The expanded paths of the child's state directories. For g_ptr_array_unref. */
static GPtrArray *state_paths(const struct child_record *child)
{
    GPtrArray *paths = g_ptr_array_new_with_free_func(g_free);
    message_autofree Brood__ChildSpec *spec = child_unpack_spec(child, child->spec, NULL);
    expansion_apply_names(spec, child->rare->pinned_node);
    for (size_t i = 0; i < spec->n_directories; i++)
        if (directory_is_local_state(spec->directories[i]))
            g_ptr_array_add(paths, g_strdup(spec->directories[i]->path));
    return paths;
}

static bool is_owner(const Brood__DataLocation *data)
{
    return data != NULL && data->n_paths > 0 && !data->guest;
}

/* How reliably a claim shows where the current data is. Only those of the highest rank count.
 * The predecessor of a replica is a removed owner with the same number, as after a renaming. */
enum rank { RANK_NONE, RANK_GUEST, RANK_REMOVED_OWNER, RANK_PREDECESSOR, RANK_OWNER };

/* A claim without an existing owner only guides a first placement. For a daemon, it also yields to
 * the spec's own placement, because nothing else could ever withdraw it. */
static enum rank rank_of(const struct claim *claim, const struct node_record *node,
                         const struct child_record *child)
{
    if (claim->spec != NULL && !claim->spec->bound) return RANK_NONE;
    if (claim->spec != NULL && is_owner(claim->data)) return RANK_OWNER;
    if (child->rare->data != NULL || child->rare->pinned_node != NULL) return RANK_NONE;
    /* The directory of a backup job must not draw all replicas below it to one node. */
    if (child->spec->service != NULL && !is_owner(claim->data)) return RANK_NONE;
    enum rank rank = is_owner(claim->data) ? RANK_REMOVED_OWNER : RANK_GUEST;
    const char *number =
        child->spec->service != NULL && !child->is_worker ? strrchr(child->name, '-') : NULL;
    if (number != NULL && g_str_has_suffix(claim->name, number)) rank = RANK_PREDECESSOR;
    if (spec_is_job(child->spec)) return rank;
    if (node == NULL || child->spec->rare->follows != NULL) return RANK_NONE;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    return node_unmet_constraint(node, spec) == NULL ? rank : RANK_NONE;
}

/* Narrows the survey by one of the child's paths. `is_free`: it need not join others' data. */
static void survey_path(struct claims_survey *survey, const struct state *state,
                        const struct child_record *child, const char *path, bool is_free)
{
    g_autoptr(GArray) claims = find_overlapping(state, path);
    g_autoptr(GHashTable) homes = g_hash_table_new(NULL, NULL);
    const struct claim *example = NULL;
    enum rank best = RANK_NONE;
    EACH_ELEMENT (const struct claim, claim, claims) {
        if (strcmp(claim->name, child->name) == 0) continue;
        const struct node_record *node = state_node(state, claim->data->node);
        if (!data_is_on(claim->data, node)) node = NULL; /* removed or reinstalled */
        if (claim->spec != NULL && child->spec->service != NULL &&
            g_strcmp0(claim->spec->service, child->spec->service) == 0) {
            g_hash_table_insert(survey->taken, (void *)node, (char *)claim->path);
            is_free = is_free || is_owner(claim->data); /* each replica has data of its own */
            if (is_free && child->rare->pinned_node != NULL) return; /* none is on its node */
            continue;
        }
        enum rank rank = child->spec->bound ? rank_of(claim, node, child) : RANK_NONE;
        if (rank > best) {
            best = rank;
            example = claim;
            g_hash_table_remove_all(homes);
        }
        if (rank == best && (survey->homes == NULL || g_hash_table_contains(survey->homes, node)))
            g_hash_table_add(homes, (void *)node);
    }
    if (is_free && best == RANK_PREDECESSOR)
        is_free = g_hash_table_contains(survey->taken, state_node(state, example->data->node));
    if (is_free || example == NULL) return;
    g_clear_pointer(&survey->homes, g_hash_table_unref);
    survey->homes = g_steal_pointer(&homes);
    survey->path = example->path;
    survey->node = example->data->node;
    survey->has_owner = survey->has_owner || best == RANK_OWNER;
}

struct claims_survey claims_survey(const struct state *state, const struct child_record *child,
                                   const Brood__DataLocation *own)
{
    if (!child->spec->has_state) return (struct claims_survey){0};
    struct claims_survey survey = {.taken = g_hash_table_new(NULL, NULL)};
    g_autoptr(GPtrArray) paths = state_paths(child);
    bool is_free =
        !child->spec->bound || (own != NULL && own->rebind && child->rare->move_to != NULL);
    for (guint i = 0; i < paths->len; i++) {
        bool owns = is_owner(own) && strings_contain(own->paths, own->n_paths, paths->pdata[i]);
        survey_path(&survey, state, child, paths->pdata[i], owns || is_free);
    }
    return survey;
}

void claims_survey_clear(struct claims_survey *survey)
{
    g_clear_pointer(&survey->taken, g_hash_table_unref);
    g_clear_pointer(&survey->homes, g_hash_table_unref);
}

void claims_record(const struct state *state, struct child_record *next, bool is_rebind)
{
    Brood__DataLocation *data = next->rare->data;
    if (!next->spec->has_state || (!next->spec->bound && next->spec->service == NULL)) return;
    if (!is_owner(data)) {
        struct claims_survey survey = claims_survey(state, next, NULL);
        bool joins =
            survey.has_owner && g_hash_table_contains(survey.homes, state_node(state, data->node));
        bool is_own_choice = is_rebind && survey.has_owner;
        MESSAGE_SET(data, guest, joins || (spec_is_job(next->spec) && !is_own_choice));
        claims_survey_clear(&survey);
    }
    g_autoptr(GPtrArray) paths = state_paths(next);
    STRINGS_SET(data, paths, (char **)paths->pdata, paths->len);
}

bool claims_have_changed(const struct child_record *old, const struct child_record *next)
{
    const Brood__DataLocation *before = old != NULL ? child_binding(old) : NULL;
    const Brood__DataLocation *after = next != NULL ? child_binding(next) : NULL;
    if (before == NULL || after == NULL) return before != after;
    return after->n_paths > 0 && old->epoch != next->epoch; /* an assignment records the paths */
}

static const void *next_on_node(struct record_walk *walk)
{
    const struct claim *claim = walk_next_key(walk);
    bool is_there = claim != NULL && claim->path[0] == '\0' && strcmp(claim->node, walk->key) == 0;
    return is_there ? claim : NULL;
}

/* One claim for each location on the node. */
static struct record_walk walk_locations(GTree *index, const char *node)
{
    GTreeNode *first = g_tree_lower_bound(index, &(struct claim){"", node, .name = ""});
    return (struct record_walk){next_on_node, first, .key = node};
}

static void describe_location(GString *text, unsigned *count, const struct claim *claim,
                              bool is_removed)
{
    *count += 1;
    if (*count > DESCRIBED_MAX) return;
    g_string_append_printf(text, "%s%s%s", *count > 1 ? "; " : "", claim->name,
                           is_removed ? " (removed)" : "");
    for (size_t i = 0; i < claim->data->n_paths; i++)
        g_string_append_printf(text, "%s '%s'", i == 0 ? ", state directory" : " and",
                               claim->data->paths[i]);
}

static void describe_keys(GString *text, unsigned *count, const struct key_table *table,
                          const char *node)
{
    unsigned total = *count + GPOINTER_TO_UINT(g_hash_table_lookup(table->by_node, node));
    EACH_RECORD(claim, location, walk_locations(table->claims, node))
    {
        describe_location(text, count, location, table->head->kind != TABLE(SLEEPERS));
        if (*count <= DESCRIBED_MAX) continue;
        *count = total;
        break;
    }
}

static void describe_unsaved_keys(GString *text, unsigned *count, const struct key_table *table,
                                  const char *node)
{
    const struct name_set *keys = g_tree_lookup(table->unsaved, node);
    if (keys == NULL) return;
    unsigned total = *count + (unsigned)name_set_count(keys);
    struct name_cursor names = name_set_after(keys, NULL);
    for (; *count < MIN(total, DESCRIBED_MAX); *count += 1)
        g_string_append_printf(text, "%s%s (not saved)", *count > 0 ? "; " : "",
                               name_cursor_next(&names));
    *count = total;
}

static void describe_unrestored(GString *text, unsigned *count, const char *name)
{
    if ((*count)++ < DESCRIBED_MAX)
        g_string_append_printf(text, "%s%s (not restored)", *count > 1 ? "; " : "", name);
}

/* While the store fails, a saved copy may be the only one that can be read. */
static bool has_needed_copies(const struct state *state, const char *node)
{
    const Brood__ObjectStoreSettings *store = state_object_settings(state);
    if (store == NULL || !store->is_failing) return false;
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables)
        if (g_hash_table_contains(table->copies, node)) return true;
    EACH_TREE_VALUE (const struct key_table, table, state->keys->removed)
        if (g_hash_table_contains(table->copies, node)) return true;
    EACH_CHILD (child, walk_children(state, NULL))
        if (child->node == NULL && saved_files_has_versions(child->files) &&
            g_strcmp0(child_copy_on(child), node) == 0)
            return true;
    return false;
}

char *claims_describe_node(const struct state *state, const char *node)
{
    g_autoptr(GString) text = g_string_new(NULL);
    unsigned count = 0;
    EACH_RECORD(claim, location, walk_locations(state->claims, node))
    {
        const Brood__DataLocation *data = location->data;
        bool is_removed = location->spec == NULL;
        bool is_bound = is_removed ? !data->guest && !data->provisional
                                   : child_binding(state_child(state, location->name)) != NULL;
        if (is_bound) describe_location(text, &count, location, is_removed);
    }
    EACH_TREE_VALUE (const struct key_table, table, state->keys->tables) {
        const struct spec *spec = state_service(state, table->head->workload)->wanted->spec;
        if (spec->bound) describe_keys(text, &count, table, node);
        else if (spec->saved) describe_unsaved_keys(text, &count, table, node);
        EACH_KEY (key, walk_last_keys(state, table->head->workload, KEYS_WITH_FILE_ERROR))
            if (key->copy_state == FILE_COPY(VALID) && g_strcmp0(key_returns_to(key), node) == 0)
                describe_unrestored(text, &count, key->name);
    }
    EACH_TREE_VALUE (const struct key_table, table, state->keys->removed)
        describe_keys(text, &count, table, node);
    const struct child_record *leaving = state_find_leaving_copy(state, node, true);
    if (leaving != NULL) describe_unrestored(text, &count, leaving->name);
    if (count > DESCRIBED_MAX) g_string_append_printf(text, "; and %u more", count - DESCRIBED_MAX);
    if (count == 0 && has_needed_copies(state, node))
        return g_strdup_printf("data stays on %s: saved files, whose bucket is failing", node);
    return count > 0 ? g_strdup_printf("data stays on %s: %s", node, text->str) : NULL;
}
