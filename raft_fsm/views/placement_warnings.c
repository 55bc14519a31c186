#include "raft_fsm/views/placement_warnings.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/base/size_text.h"
#include "lib/model/limits.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

/* Bounds the work for each spec. A running child is reported as a problem in any case. */
#define LACKING_NODES_MAX 16
#define QUOTAS_REMEDY                                                                              \
    "mount the agent's data directory with 'usrquota' (see \"Disk quotas\" in the installation "   \
    "guide)"

void node_survey_clear(struct node_survey *survey)
{
    g_clear_pointer(&survey->labels, g_hash_table_unref);
    g_clear_pointer(&survey->lacking_limits, g_ptr_array_unref);
    g_clear_pointer(&survey->lacking_quotas, g_ptr_array_unref);
    g_clear_pointer(&survey->lacking_isolation, g_ptr_array_unref);
}

/* False if there are no nodes. */
static bool survey_nodes(struct node_survey *survey)
{
    if (state_node_count(survey->state) == 0) return false;
    if (survey->labels != NULL) return true;
    survey->labels = g_hash_table_new(g_str_hash, g_str_equal);
    survey->lacking_limits = g_ptr_array_new();
    survey->lacking_quotas = g_ptr_array_new();
    survey->lacking_isolation = g_ptr_array_new();
    for (struct node_cursor at = {0}; state_next_node(survey->state, &at);) {
        const Brood__AgentRegistration *node = at.node->registration;
        for (size_t i = 0; i < node->n_labels; i++)
            g_hash_table_add(survey->labels, node->labels[i]->key);
        bool lacks_quotas =
            strings_contain(node->unenforced_limits, node->n_unenforced_limits, "disk");
        if (lacks_quotas && !node_is_gone(at.node) &&
            survey->lacking_quotas->len < LACKING_NODES_MAX)
            g_ptr_array_add(survey->lacking_quotas, (void *)at.node);
        if (node->n_unenforced_limits > (lacks_quotas ? 1 : 0) && !node_is_gone(at.node) &&
            survey->lacking_limits->len < LACKING_NODES_MAX)
            g_ptr_array_add(survey->lacking_limits, (void *)at.node);
        if ((node->isolation_obstacle != NULL || !registration_is_secured(node)) &&
            !node_is_gone(at.node) && survey->lacking_isolation->len < LACKING_NODES_MAX)
            g_ptr_array_add(survey->lacking_isolation, (void *)at.node);
        survey->most_memory_bytes = MAX(survey->most_memory_bytes,
                                        node->memory_bytes != 0 ? node->memory_bytes : UINT64_MAX);
    }
    return true;
}

/* Takes ownership of the text. */
static void add_once(GPtrArray *warnings, char *text)
{
    if (g_ptr_array_find_with_equal_func(warnings, text, g_str_equal, NULL)) g_free(text);
    else g_ptr_array_add(warnings, text);
}

static void check_node_names(const struct state *state, const struct constraint *constraint,
                             GPtrArray *warnings)
{
    if (constraint->kind != CONSTRAINT_EQUAL && constraint->kind != CONSTRAINT_NOT_EQUAL &&
        constraint->kind != CONSTRAINT_IN)
        return;
    g_auto(GStrv) names =
        g_strsplit(constraint->value, ",", constraint->kind == CONSTRAINT_IN ? -1 : 1);
    for (char **name = names; *name != NULL; name++)
        if (state_node(state, g_strstrip(*name)) == NULL)
            add_once(warnings, g_strdup_printf("node '%s' not found", *name));
}

static void check_constraints(struct node_survey *survey, char *const *texts, size_t count,
                              GPtrArray *warnings)
{
    struct constraint constraint;
    for (size_t i = 0; i < count; i++) {
        if (!constraint_parse(texts[i], &constraint) || !survey_nodes(survey)) continue;
        if (strcmp(constraint.label, LABEL_NODE) == 0)
            check_node_names(survey->state, &constraint, warnings);
        else if (g_hash_table_contains(survey->labels, constraint.label)) continue;
        else if (strcmp(constraint.label, LABEL_SERVER) == 0)
            add_once(warnings, g_strdup("no server has an agent with its machine's name"));
        else add_once(warnings, g_strdup_printf("no node has the label '%s'", constraint.label));
    }
}

static GPtrArray *check_labels(struct node_survey *survey, const Brood__Placement *placement)
{
    GPtrArray *warnings = g_ptr_array_new();
    if (placement == NULL) return warnings;
    check_constraints(survey, placement->require, placement->n_require, warnings);
    check_constraints(survey, placement->prefer, placement->n_prefer, warnings);
    return warnings;
}

char **placement_unknown_labels(struct node_survey *survey, const Brood__ChildSpec *spec)
{
    GPtrArray *warnings = check_labels(survey, spec->placement);
    g_ptr_array_add(warnings, NULL);
    return (char **)g_ptr_array_free(warnings, FALSE);
}

bool placement_matches_no_node(struct node_survey *survey, const Brood__ChildSpec *spec)
{
    if (spec->placement == NULL || state_node_count(survey->state) == 0) return false;
    g_autoptr(GPtrArray) unknown = g_ptr_array_new_with_free_func(g_free);
    check_constraints(survey, spec->placement->require, spec->placement->n_require, unknown);
    if (unknown->len > 0) return false;
    for (struct node_cursor at = {0}; state_next_node(survey->state, &at);)
        if (node_unmet_constraint(at.node, spec) == NULL) return false;
    return true;
}

/* The name of a replica is that of its service, a '-' and a suffix. */
static bool is_planned(const struct node_survey *survey, const char *target)
{
    if (survey->planned == NULL) return false;
    g_autofree char *name = g_strdup(target);
    while (!g_hash_table_contains(survey->planned, name)) {
        char *dash = strrchr(name, '-');
        if (dash == NULL) return false;
        *dash = '\0';
    }
    return true;
}

/* A new daemon may have the path of another by accident. */
static void check_sharing(const struct state *state, const Brood__ChildSpec *spec,
                          GPtrArray *warnings)
{
    if (!spec_has_local_state(spec) || spec->restart == BROOD__RESTART_POLICY__TEMPORARY) return;
    g_autoptr(child_scope) child = child_record_new(spec->name, spec_new(spec));
    struct claims_survey claims = claims_survey(state, child, NULL);
    if (claims.has_owner)
        g_ptr_array_add(
            warnings,
            g_strdup_printf("it will share the state directory '%s' with another child on '%s'",
                            claims.path, claims.node));
    claims_survey_clear(&claims);
}

/* A mistyped path would start a database without its data. */
static void check_dropped_paths(const struct spec *current, const Brood__ChildSpec *spec,
                                GPtrArray *warnings)
{
    bool has_data = current->has_shared || (current->bound && current->has_state);
    if (!has_data) return;
    message_autofree Brood__ChildSpec *old = spec_unpack(current);
    EACH_REPEATED (const Brood__Directory, before, old, directories) {
        bool is_dropped = before->type == BROOD__DIRECTORY__TYPE__STATE;
        EACH_REPEATED (const Brood__Directory, after, spec, directories)
            if (after->type == before->type && strcmp(after->path, before->path) == 0)
                is_dropped = false;
        if (is_dropped)
            add_once(warnings,
                     g_strdup_printf(
                         "it no longer has the state directory '%s', whose data is not moved",
                         before->path));
    }
}

static void check_data_path(const struct spec *current, const Brood__ChildSpec *spec,
                            GPtrArray *warnings)
{
    if (spec->image == NULL || !(current->saved || current->bound)) return;
    message_autofree Brood__ChildSpec *old = spec_unpack(current);
    if (old->image == NULL || strcmp(old->image->data_path, spec->image->data_path) == 0) return;
    add_once(warnings,
             g_strdup_printf("its data directory moves from %s to %s; the files in it are "
                             "not rearranged, so the program may not find them",
                             old->image->data_path, spec->image->data_path));
}

/* Omitting the field `files` must not silently give up a child's files. */
static void check_disposal(const struct spec *current, const Brood__ChildSpec *spec,
                           GPtrArray *warnings)
{
    if (spec_files(spec) != FILES(DISPOSABLE) || !(current->saved || current->bound)) return;
    if (current->has_state && !spec_has_local_state(spec)) return; /* see check_dropped_paths */
    add_once(warnings, g_strdup_printf("its %s files become disposable, so it may start without "
                                       "them; set 'files: %s' to keep them",
                                       current->saved ? "saved" : "local",
                                       current->saved ? "saved" : "local"));
}

static bool has_limit(const Brood__Limits *limits, const char *name)
{
    if (g_str_equal(name, "memory")) return limits->memory_bytes > 0;
    if (g_str_equal(name, "cpu")) return limits->cpu_millis > 0;
    return g_str_equal(name, "pids") && limits->pids > 0;
}

/* Names the first node on which the spec could run without some of its limits. */
static void check_enforcement(struct node_survey *survey, const Brood__ChildSpec *spec, bool is_key,
                              GPtrArray *warnings)
{
    if (spec->limits == NULL && !is_key) return;
    if (!survey_nodes(survey)) return;
    EACH_POINTER (const struct node_record, node, survey->lacking_limits) {
        Brood__Limits limits =
            isolation_limits(spec, is_key && isolation_applies(spec, true, node->registration));
        g_autoptr(GString) names = g_string_new(NULL);
        EACH_REPEATED (const char, name, node->registration, unenforced_limits)
            if (has_limit(&limits, name))
                g_string_append_printf(names, "%s%s", names->len > 0 ? ", " : "", name);
        if (names->len == 0 || node_unmet_constraint(node, spec) != NULL) continue;
        g_ptr_array_add(
            warnings, g_strdup_printf(
                          "limits are not enforced on '%s', which has no cgroup controller for %s",
                          node->name, names->str));
        return;
    }
}

/* Names the first node on which nothing would fail a write at the disk limit. */
static void check_quotas(struct node_survey *survey, const Brood__ChildSpec *spec, bool is_key,
                         GPtrArray *warnings)
{
    if (!isolation_is_wanted(spec, is_key) || isolation_limits(spec, is_key).disk_bytes == 0)
        return;
    if (!is_key) {
        add_once(warnings, g_strdup("its disk limit applies only while a node's disk is nearly "
                                    "full, because only the keys of a service get quotas"));
        return;
    }
    if (!survey_nodes(survey)) return;
    EACH_POINTER (const struct node_record, node, survey->lacking_quotas) {
        if (!isolation_applies(spec, true, node->registration) ||
            node_unmet_constraint(node, spec) != NULL)
            continue;
        g_ptr_array_add(warnings, g_strdup_printf("'%s' has no quotas, so the disk limit applies "
                                                  "there only while the disk is nearly full; "
                                                  "%s",
                                                  node->name, QUOTAS_REMEDY));
        return;
    }
}

static void check_saved_size(const struct state *state, const Brood__ChildSpec *spec,
                             GPtrArray *warnings)
{
    if (!spec_is_saved(spec) || spec_saves(spec)->n_exclude > 0) return;
    const Brood__ObjectStoreSettings *store = state_object_settings(state);
    bool has_bucket = store != NULL && store->bucket != NULL;
    uint64_t most_bytes = has_bucket ? BUCKET_OBJECT_BYTES_MAX : LIMIT_FILES_BYTES;
    if (isolation_limits(spec, false).disk_bytes <= most_bytes) return;
    add_once(warnings, g_strdup_printf("limits.disk is above the %s that %s; lower it, or list "
                                       "what need not be saved in saves.exclude",
                                       size_text(most_bytes).text,
                                       has_bucket ? "a bucket takes in one save" : "can be saved"));
}

/* Why the child is not isolated on this node, or does not start there. For g_free; or NULL. */
static char *describe_lack_of_isolation(const struct node_record *node,
                                        const Brood__ChildSpec *spec, bool is_key)
{
    const char *obstacle = node->registration->isolation_obstacle;
    if (registration_is_secured(node->registration))
        return g_strdup_printf("it cannot start on '%s', which cannot isolate it: %s", node->name,
                               obstacle);
    if (is_key && expose_fixed_port(spec) != 0 &&
        !isolation_applies(spec, true, node->registration))
        return g_strdup_printf(
            "its keys cannot start on '%s', where they are not isolated and would "
            "share port %u: set '%s' to 0 in 'ports', and listen on $PORT",
            node->name, expose_fixed_port(spec), spec->expose->port);
    if (obstacle != NULL)
        return g_strdup_printf("it runs without isolation on '%s': %s", node->name, obstacle);
    if (spec_is_isolated(spec)) return NULL;
    return g_strdup(
        "its keys are not isolated in an open cluster, unless you set 'isolation: true'");
}

static void check_isolation(struct node_survey *survey, const Brood__ChildSpec *spec, bool is_key,
                            GPtrArray *warnings)
{
    if (!isolation_is_wanted(spec, is_key) || !survey_nodes(survey)) return;
    EACH_POINTER (const struct node_record, node, survey->lacking_isolation) {
        if (node_unmet_constraint(node, spec) != NULL) continue;
        char *text = describe_lack_of_isolation(node, spec, is_key);
        if (text == NULL) continue;
        g_ptr_array_add(warnings, text);
        return;
    }
}

void placement_warnings(struct node_survey *survey, const Brood__ChildSpec *spec, bool is_key,
                        char ***warnings, size_t *count)
{
    GPtrArray *found = check_labels(survey, spec->placement);
    const char *target = spec->placement != NULL ? spec->placement->same_node_as : NULL;
    uint64_t needed = spec->limits != NULL && !is_key ? spec->limits->memory_bytes : 0;
    if (needed > 0 && survey_nodes(survey) && needed > survey->most_memory_bytes)
        g_ptr_array_add(found,
                        g_strdup_printf("it needs %s of memory, and no node has more than %s",
                                        size_text(needed).text,
                                        size_text(survey->most_memory_bytes).text));
    check_enforcement(survey, spec, is_key, found);
    check_quotas(survey, spec, is_key, found);
    check_saved_size(survey->state, spec, found);
    check_isolation(survey, spec, is_key, found);
    if (target != NULL && state_child(survey->state, target) == NULL && !is_planned(survey, target))
        g_ptr_array_add(found, state_target_absence(survey->state, target));
    if (spec->limits != NULL && spec->limits->has_disk_bytes && !isolation_is_wanted(spec, is_key))
        g_ptr_array_add(found, g_strdup("without 'isolation', limits.disk bounds only its versions "
                                        "and uploads, and not what it writes"));
    if (spec->user == NULL && !spec_has_own_user(spec) &&
        spec_process(spec)->n_supplementary_groups > 0)
        add_once(found, g_strdup("other children of its application can take over this one, and so "
                                 "gain its supplementary groups; set 'user' or 'isolation'"));
    if (spec_has_shared_state(spec) && spec->partition == BROOD__PARTITION_POLICY__FENCE)
        add_once(found, g_strdup("after a failover, delayed writes of the old node can overwrite "
                                 "the shared directory, unless the program locks its files"));
    if (spec->channel && spec_is_saved(spec) && !spec_has_durable_responses(spec))
        add_once(found, g_strdup("with 'durable_responses: false', a lost node or a restore can "
                                 "leave it with a stored state that is newer than its files"));
    const struct workload *current = state_workload(survey->state, spec->name);
    EACH_REPEATED (const char, name, spec, stop_before)
        if (state_child(survey->state, name) == NULL &&
            state_workload(survey->state, name) == NULL && !is_planned(survey, name))
            add_once(found, g_strdup_printf("'%s' in stop_before does not exist", name));
    if (current != NULL) {
        check_dropped_paths(current->wanted->spec, spec, found);
        check_data_path(current->wanted->spec, spec, found);
        check_disposal(current->wanted->spec, spec, found);
    } else {
        check_sharing(survey->state, spec, found);
    }
    daemon_client_warn(spec, found);
    for (size_t i = 0; i < *count; i++)
        g_ptr_array_add(found, (*warnings)[i]);
    g_free(*warnings);
    *count = found->len;
    *warnings = (char **)g_ptr_array_free(found, found->len == 0);
}
