/* export.c — GET /v1/export: the workloads as manifests for POST /v1/apply. Applying them changes
 * nothing in this cluster, and starts nothing in a new one that is stopped or finished here.
 * The exception is a spec that a rollout holds back: its predecessor is exported instead.
 *
 * References to the workloads are collected in slices, and encoded while the client reads. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/readable.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/child/supervision.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workloads.h"
#include "raft_fsm/views/application_views.h"

#include <string.h>

/* A workload. It holds references, so that it can be encoded without the lock. */
struct entry {
    struct revision *revision;
    bool is_stopped; /* as a whole, and not only its children */
    bool with_after; /* only an earlier release is sure to have the workloads that `after` names */
    GPtrArray *children;
};

struct section {
    Brood__ApplicationSettings *supervisor; /* NULL: its settings are not exported */
    GSequence *entries; /* those that are not written yet, in the order of compare_entries */
};

struct export
{
    const struct state *state; /* valid while the read lock is held */
    const Brood__Token *token;
    const char *application; /* NULL: any */
    bool as_yaml;
    GTree *sections; /* by the supervisor's name; those that are not written yet */
    char *after;     /* the last name that was collected */

    bool has_begun, has_manifests;
    int32_t manifest_size; /* children in the manifest that is being written; 0: there is none */
};

/* ------------------------------------------------------------------ collecting */

static void entry_free(void *data)
{
    struct entry *entry = data;
    revision_unref(entry->revision);
    g_ptr_array_unref(entry->children);
    g_free(entry);
}

static void section_free(void *data)
{
    struct section *section = data;
    message_free(section->supervisor);
    g_sequence_free(section->entries);
    g_free(section);
}

static void export_free(void *data)
{
    struct export *export = data;
    g_tree_unref(export->sections);
    g_free(export->after);
    g_free(export);
}

static struct section *add_section(struct export *export, const char *name)
{
    struct section *section = g_new0(struct section, 1);
    section->entries = g_sequence_new(entry_free);
    g_tree_insert(export->sections, g_strdup(name), section);
    return section;
}

/* The order in which a supervisor starts them. A service has the place of its first replica. */
static int compare_entries(const void *a, const void *b, void *data)
{
    (void)data;
    const GPtrArray *left = ((const struct entry *)a)->children,
                    *right = ((const struct entry *)b)->children;
    if (left->len == 0 || right->len == 0) return (left->len == 0) - (right->len == 0);
    return child_compare_order(left->pdata[0], right->pdata[0]);
}

static void add_entry(const struct export *export, struct section *section,
                      const struct workload *workload)
{
    /* Workers come and go without a request, and must not change the order of the entries. */
    GPtrArray *children = workload->wanted->count == COUNT_ON_DEMAND
                              ? g_ptr_array_new()
                              : workload_children(export->state, workload->name);
    bool has_own_state = workload->wanted->count != COUNT_SINGLE || children->len == 0;
    struct entry entry = {.revision = revision_ref(canary_accepted(export->state, workload)),
                          .is_stopped = workload->stopped && has_own_state,
                          .children = children};
    for (guint i = 0; i < entry.children->len; i++)
        child_ref(entry.children->pdata[i]);
    g_ptr_array_set_free_func(entry.children, (GDestroyNotify)child_unref);
    g_sequence_insert_sorted(section->entries, g_memdup2(&entry, sizeof entry), compare_entries,
                             NULL);
}

/* Lone workloads share a supervisor, which a manifest names only to give it settings. */
static bool has_settings_to_export(const struct export *export,
                                   const struct supervisor_record *supervisor)
{
    Brood__ApplicationSettings plain = BROOD__APPLICATION_SETTINGS__INIT;
    plain.name = supervisor->name;
    if (!application_is_named(supervisor->name) &&
        (export->application != NULL || supervisor_has_spec(supervisor, &plain)))
        return false;
    return access_supervisor(export->token, BROOD__RULE__RIGHT__READ, supervisor->name, NULL);
}

/* Finds or adds the section of the supervisor `name`, for the sake of `application`. Returns NULL
 * if that is not exported. */
static struct section *section_of(struct export *export, const char *name, const char *application)
{
    const struct supervisor_record *supervisor = state_supervisor(export->state, name);
    if (supervisor == NULL || supervisor->removing ||
        (export->application != NULL && strcmp(export->application, application) != 0))
        return NULL;
    struct section *section = g_tree_lookup(export->sections, name);
    if (section != NULL) return section;
    section = add_section(export, name);
    if (has_settings_to_export(export, supervisor))
        section->supervisor = message_copy(&supervisor->spec->base);
    return section;
}

/* A job that was started directly and deletes itself is not part of the configuration. */
static bool is_one_off(const struct workload *workload)
{
    const struct spec *spec = workload->wanted->spec;
    if (workload->deployed || spec->scheduled || !spec_is_job(spec)) return false;
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return message->has_retain_ms;
}

static void visit_workload(struct export *export, const struct workload *workload)
{
    if (is_one_off(workload)) return;
    const struct spec *spec = canary_accepted(export->state, workload)->spec;
    struct section *section =
        section_of(export, spec->application, application_name(workload->name, spec));
    if (section != NULL &&
        access_name(export->state, export->token, BROOD__RULE__RIGHT__READ, workload->name, NULL))
        add_entry(export, section, workload);
}

static bool collect_next(struct request *request)
{
    struct export *export = request->data;
    export->state = request_read_lock_again(request);
    const struct workload *last = NULL;
    unsigned count = 0;
    EACH_WORKLOAD (workload, walk_workloads(export->state, export->after)) {
        visit_workload(export, workload);
        last = workload;
        if (++count == SLICES_STEP_RECORDS) break;
    }
    g_free(export->after);
    export->after = last != NULL ? g_strdup(last->name) : NULL;
    request_read_unlock(request);
    return count == SLICES_STEP_RECORDS;
}

static bool collect_one(struct export *export, const char *name, struct fault *fault)
{
    const struct workload *workload = state_workload(export->state, name);
    g_autoptr(child_scope) child = state_child_or_sleeper(export->state, name);
    if (!access_name(export->state, export->token, BROOD__RULE__RIGHT__READ, name, fault))
        return false;
    if (child != NULL && child->spec->service != NULL)
        return fault_set(fault, FAULT_CONFLICT, "/name",
                         "'%s' is a replica; export its service '%s'", name, child->spec->service);
    if (workload == NULL) return state_no_child(export->state, name, "/name", fault);
    add_entry(export, add_section(export, ""), workload);
    return true;
}

static void add_released_entry(struct section *section, const struct release_entry *released,
                               bool with_after)
{
    struct entry *entry = g_new0(struct entry, 1);
    entry->revision = revision_ref(released->revision);
    entry->with_after = with_after;
    entry->children = g_ptr_array_new();
    g_sequence_append(section->entries, entry);
}

/* An application without a record still has the content of its first release. */
static bool collect_unrecorded(struct export *export, const char *name, bool is_supervisor,
                               struct fault *fault)
{
    if (!is_supervisor) return collect_one(export, name, fault);
    export->application = name;
    section_of(export, name, name);
    return true;
}

/* Collects an application, or one workload, as it was in a release. If it sets `application`, the
 * workloads of that application remain to be collected. */
static bool collect_release(struct export *export, const char *name, uint64_t number,
                            struct fault *fault)
{
    struct application_view view;
    if (!application_view_find(&view, export->state, export->token, name, fault)) return false;
    bool is_whole = view.is_supervisor && strcmp(view.name, name) == 0;
    if (view.record == NULL && number == 1)
        return collect_unrecorded(export, name, is_whole, fault);
    const struct release *release = application_release(view.record, number);
    if (release == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/release",
                         "release %" G_GUINT64_FORMAT " of '%s' not found; run 'brood history %s'",
                         number, name, name);

    struct section *section = add_section(export, "");
    if (is_whole && release->supervisor != NULL &&
        access_supervisor(export->token, BROOD__RULE__RIGHT__READ, name, NULL))
        section->supervisor = message_copy(&release->supervisor->base);
    g_autoptr(GPtrArray) content = application_content(view.record, number);
    EACH_POINTER (const struct release_entry, entry, content) {
        bool is_selected = is_whole || strcmp(entry->name, name) == 0;
        if (is_selected && entry->revision != NULL &&
            entry_is_readable(view.record, entry, export->token))
            add_released_entry(section, entry, is_whole);
    }
    return true;
}

/* ------------------------------------------------------------------ encoding */

static Brood__InitialState__Kind initial_state_of(const struct child_record *child)
{
    bool is_stopped = child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    if (child->spec->scheduled) {
        if (is_stopped) return INITIALLY(STOPPED);
        return child->rare->schedule->paused ? INITIALLY(PAUSED) : INITIALLY(RUNNING);
    }
    if (child->state == BROOD__CHILD_STATE__COMPLETED &&
        child->spec->restart != BROOD__RESTART_POLICY__PERMANENT)
        return INITIALLY(COMPLETED);
    bool has_failed = spec_is_job(child->spec) && child->state == BROOD__CHILD_STATE__FAILED;
    return is_stopped || has_failed ? INITIALLY(STOPPED) : INITIALLY(RUNNING);
}

static void add_initial_state(cJSON *object, const struct entry *entry)
{
    if (entry->is_stopped) {
        cJSON_AddStringToObject(object, "initial_state", "stopped");
        return;
    }
    g_autoptr(cJSON) replicas = cJSON_CreateObject();
    EACH_POINTER (const struct child_record, child, entry->children) {
        Brood__InitialState__Kind kind = initial_state_of(child);
        /* Only a stop carries over to another release. */
        if (kind == INITIALLY(RUNNING) ||
            (kind != INITIALLY(STOPPED) && !spec_equal(child->spec, entry->revision->spec)))
            continue;
        const char *text = json_enum_name(&brood__initial_state__kind__descriptor, (int)kind);
        if (entry->revision->spec->service == NULL)
            cJSON_AddStringToObject(object, "initial_state", text);
        else if (replica_is_within(entry->revision->spec->service, entry->revision->count,
                                   child->name))
            cJSON_AddStringToObject(replicas, child->name, text);
    }
    if (replicas->child != NULL) json_put(object, "initial_state", g_steal_pointer(&replicas));
}

static void add_after(cJSON *object, const Brood__EntryRule *rule)
{
    if (rule->n_after == 0) return;
    cJSON *conditions = cJSON_AddObjectToObject(object, "after");
    EACH_REPEATED (const Brood__EntryRule__After, after, rule, after)
        cJSON_AddStringToObject(conditions, after->name, after->completed ? "completed" : "ready");
}

static cJSON *encode_entry(const struct entry *entry, const struct section *section)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(entry->revision->spec);
    g_clear_pointer(&spec->service, g_free);
    cJSON *object = json_encode_set_fields(&spec->base);
    if (section->supervisor != NULL) cJSON_DeleteItemFromObject(object, "application");
    if (spec->schedule != NULL) cJSON_DeleteItemFromObject(object, "restart");
    int32_t count = entry->revision->count;
    const Brood__EntryRule *rule = entry->revision->rule;
    if (count == COUNT_PER_NODE) cJSON_AddStringToObject(object, "count", COUNT_PER_NODE_TEXT);
    else if (count == COUNT_ON_DEMAND)
        cJSON_AddStringToObject(object, "count", COUNT_ON_DEMAND_TEXT);
    else if (count != COUNT_SINGLE) cJSON_AddNumberToObject(object, "count", count);
    if (rule->keep_count) cJSON_AddTrueToObject(object, "keep_count");
    if (rule->update != NULL)
        json_put(object, "update", json_encode_set_fields(&rule->update->base));
    if (entry->with_after) add_after(object, rule);
    add_initial_state(object, entry);
    return object;
}

/* A manifest with the supervisor's settings, if it is not NULL. Its last member is `children`,
 * which takes ownership of `entry`, or is empty if that is NULL. */
static cJSON *manifest_new(cJSON *entry, const Brood__ApplicationSettings *supervisor)
{
    cJSON *manifest =
        supervisor != NULL ? json_encode_set_fields(&supervisor->base) : cJSON_CreateObject();
    if (supervisor != NULL)
        json_put(manifest, "application",
                 cJSON_DetachItemFromObjectCaseSensitive(manifest, "name"));
    /* A default `strategy` stays: a manifest without any setting would not restore the defaults. */
    if (json_is(manifest, "on_limit", "stop_child"))
        cJSON_DeleteItemFromObject(manifest, "on_limit");
    cJSON *children = cJSON_AddArrayToObject(manifest, "children");
    if (entry != NULL) cJSON_AddItemToArray(children, entry);
    return manifest;
}

/* ------------------------------------------------------------------ writing */

#define JSON_LIST_END "]}"
#define YAML_LIST_START "---\nchildren:\n"

/* Writes a manifest up to the end of its first entry, of which it takes ownership. */
static void begin_manifest(struct export *export, const struct section *section, cJSON *entry,
                           GString *out)
{
    g_autoptr(cJSON) manifest = manifest_new(entry, section->supervisor);
    if (export->as_yaml) {
        g_autofree char *yaml = readable_yaml(manifest);
        g_string_append(out, yaml);
        return;
    }
    g_autofree char *json = cJSON_PrintUnformatted(manifest);
    if (export->has_manifests) g_string_append_c(out, ',');
    g_string_append_len(out, json, (gssize)(strlen(json) - strlen(JSON_LIST_END)));
    export->has_manifests = true;
}

/* Writes another entry, and takes ownership of it. */
static void continue_manifest(const struct export *export, cJSON *entry, GString *out)
{
    g_autoptr(cJSON) manifest = manifest_new(entry, NULL);
    if (export->as_yaml) {
        g_autofree char *yaml = readable_yaml(manifest);
        g_assert(g_str_has_prefix(yaml, YAML_LIST_START));
        g_string_append(out, yaml + strlen(YAML_LIST_START));
        return;
    }
    g_autofree char *json = cJSON_PrintUnformatted(entry);
    g_string_append_c(out, ',');
    g_string_append(out, json);
}

static void end_manifest(struct export *export, GString *out)
{
    if (!export->as_yaml) g_string_append(out, JSON_LIST_END);
    export->manifest_size = 0;
}

/* Writes and removes the section's first entry. A large application needs several manifests. */
static void write_entry(struct export *export, struct section *section, GString *out)
{
    GSequenceIter *first = g_sequence_get_begin_iter(section->entries);
    const struct entry *entry = g_sequence_get(first);
    int32_t size = MAX(entry->revision->count, 1);
    if (export->manifest_size > 0 && export->manifest_size + size > LIMIT_MANIFEST_CHILDREN)
        end_manifest(export, out);
    cJSON *object = encode_entry(entry, section);
    if (export->manifest_size == 0) begin_manifest(export, section, object, out);
    else continue_manifest(export, object, out);
    export->manifest_size += size;
    g_sequence_remove(first);
}

static bool write_next(struct request *request, GString *out)
{
    struct export *export = request->data;
    if (!export->has_begun && !export->as_yaml) g_string_append(out, "{\"manifests\":[");
    export->has_begun = true;
    GTreeNode *first = g_tree_node_first(export->sections);
    if (first == NULL) {
        if (!export->as_yaml) g_string_append(out, JSON_LIST_END);
        return false;
    }
    struct section *section = g_tree_node_value(first);
    if (!g_sequence_is_empty(section->entries)) {
        write_entry(export, section, out);
        return true;
    }
    if (export->manifest_size > 0) {
        end_manifest(export, out);
    } else if (section->supervisor != NULL) {
        begin_manifest(export, section, NULL, out);
        end_manifest(export, out);
    }
    g_tree_remove(export->sections, g_tree_node_key(first));
    return true;
}

static void respond(struct request *request)
{
    const struct export *export = request->data;
    slices_respond(request, export->as_yaml ? "application/yaml" : "application/json", write_next);
}

void export_get(struct request *request)
{
    const char *name = request_parameter(request, "name");
    const char *format = request_parameter(request, "format");
    struct fault fault = {.code = FAULT_NONE};
    uint64_t release = 0;
    if (!request_number(request, "release", 1, UINT64_MAX, &release)) return;
    if (!children_check_application(request)) return;
    struct export *export = g_new0(struct export, 1);
    export->token = request->caller.rules;
    export->application = request_parameter(request, "application");
    export->as_yaml = g_strcmp0(format, "yaml") == 0;
    export->sections = g_tree_new_full(compare_keys, NULL, g_free, section_free);
    request_set_data(request, export, export_free);
    export->state = request_read_lock(request);
    if (format != NULL && !export->as_yaml && strcmp(format, "json") != 0)
        fault_set(&fault, FAULT_INVALID, "/format",
                  "query parameter 'format' must be json or yaml");
    else if (name != NULL && export->application != NULL)
        fault_set(&fault, FAULT_INVALID, "/application",
                  "query parameters 'name' and 'application' cannot be used together");
    else if (name != NULL && release != 0) collect_release(export, name, release, &fault);
    else if (name != NULL) collect_one(export, name, &fault);
    else if (release != 0)
        fault_set(&fault, FAULT_INVALID, "/release", "query parameter 'release' requires 'name'");
    else
        EACH_SUPERVISOR (supervisor, export->state, NULL)
            section_of(export, supervisor->name, supervisor->name);
    request_read_unlock(request);
    if (fault.code != FAULT_NONE) response_fault(request, &fault);
    else if (name != NULL && export->application == NULL) respond(request);
    else slices_run(request, collect_next, respond);
}
