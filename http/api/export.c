/* export.c — GET /v1/export: the workloads as manifests for POST /v1/apply. Applying them changes
 * nothing in this cluster, and starts nothing in a new one that is stopped or finished here.
 * The exception is a revision that a release holds back: its predecessor is exported instead. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/manifest/readable.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workload.h"

#include <string.h>

/* A workload. It holds references, so that it can be encoded without the lock. */
struct entry {
    struct spec *spec;
    struct service_record *service; /* NULL: it has no count */
    GPtrArray *children;
    Brood__UpdatePolicy *update; /* or NULL */
    bool start_first;
};

struct section {
    struct supervisor_record *supervisor; /* NULL: its settings are not exported */
    GArray *entries;
};

struct export
{
    const struct state *state;
    const Brood__Token *token;
    const char *supervisor; /* NULL: any */
    GArray *sections;       /* one for each supervisor */
    GHashTable *entries;    /* supervisor's name → the entries of its section */
};

/* ------------------------------------------------------------------ collecting */

static void entry_clear(void *data)
{
    struct entry *entry = data;
    spec_unref(entry->spec);
    service_unref(entry->service);
    g_ptr_array_unref(entry->children);
    message_free(entry->update);
}

static void section_clear(void *data)
{
    struct section *section = data;
    supervisor_unref(section->supervisor);
    g_array_unref(section->entries);
}

static GArray *add_section(struct export *export, const struct supervisor_record *supervisor)
{
    struct section section = {supervisor != NULL ? supervisor_ref(supervisor) : NULL,
                              g_array_new(FALSE, FALSE, sizeof(struct entry))};
    g_array_set_clear_func(section.entries, entry_clear);
    g_array_append_val(export->sections, section);
    return section.entries;
}

static void add_entry(const struct export *export, GArray *entries, const struct workload *workload,
                      const struct spec *spec)
{
    struct entry entry = {
        .spec = spec_ref(spec),
        .service = workload->service != NULL ? service_ref(workload->service) : NULL,
        .children = workload_children(export->state, workload->name),
        .update = workload->update != NULL ? message_copy(&workload->update->base) : NULL,
        .start_first = workload->start_first};
    for (guint i = 0; i < entry.children->len; i++)
        child_ref(entry.children->pdata[i]);
    g_ptr_array_set_free_func(entry.children, (GDestroyNotify)child_unref);
    g_array_append_val(entries, entry);
}

static void visit_supervisor(const struct supervisor_record *supervisor, struct export *export)
{
    if (supervisor->removing ||
        (export->supervisor != NULL && strcmp(export->supervisor, supervisor->name) != 0))
        return;
    bool is_shown =
        access_supervisor(export->token, BROOD__RULE__RIGHT__READ, supervisor->name, NULL);
    g_hash_table_insert(export->entries, supervisor->name,
                        add_section(export, is_shown ? supervisor : NULL));
}

/* A job that was started directly and deletes itself is not part of the configuration. */
static bool is_one_off(const struct workload *workload)
{
    const struct spec *spec = workload->newest.spec;
    if (workload->deployed || spec->scheduled || !spec_is_job(spec)) return false;
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    return message->has_retain_ms;
}

static void visit_name(const struct export *export, const char *name)
{
    struct workload workload;
    if (!state_workload(export->state, name, &workload) || is_one_off(&workload)) return;
    g_autoptr(spec_scope) spec = trial_accepted_spec(export->state, &workload, NULL);
    GArray *entries = g_hash_table_lookup(export->entries, spec->supervisor);
    if (entries != NULL &&
        access_name(export->state, export->token, BROOD__RULE__RIGHT__READ, name, NULL))
        add_entry(export, entries, &workload, spec);
}

static void collect_all(struct export *export)
{
    export->entries = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_SUPERVISOR (supervisor, export->state, NULL)
        visit_supervisor(supervisor, export);
    EACH_SERVICE (service, export->state, NULL)
        visit_name(export, service->name);
    EACH_CHILD (child, walk_children(export->state, NULL))
        if (state_service(export->state, child->name) == NULL) visit_name(export, child->name);
    g_hash_table_unref(export->entries);
}

/* `revision` is 0 for that of trial_accepted_spec. */
static bool collect_one(struct export *export, const char *name, uint64_t revision,
                        struct fault *fault)
{
    struct workload workload;
    const struct child_record *child = state_child(export->state, name);
    if (!access_name(export->state, export->token, BROOD__RULE__RIGHT__READ, name, fault))
        return false;
    if (child != NULL && child->spec->service != NULL)
        return fault_set(fault, FAULT_CONFLICT, "/name",
                         "'%s' is a replica; export its service '%s'", name, child->spec->service);
    if (!state_workload(export->state, name, &workload))
        return state_no_child(export->state, name, "/name", fault);
    if (revision == 0) {
        g_autoptr(spec_scope) spec = trial_accepted_spec(export->state, &workload, NULL);
        add_entry(export, add_section(export, NULL), &workload, spec);
        return true;
    }
    g_autoptr(GArray) history = history_list(&workload.newest);
    const struct generation *found = history_find(history, revision);
    if (found == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/revision",
                         "revision %" G_GUINT64_FORMAT " of '%s' not found", revision, name);
    add_entry(export, add_section(export, NULL), &workload, found->spec);
    return true;
}

/* ------------------------------------------------------------------ encoding */

static Brood__InitialState__Kind initial_state_of(const struct child_record *child)
{
    bool is_stopped = child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    if (child->spec->scheduled)
        return is_stopped                      ? INITIALLY(STOPPED)
               : child->rare->schedule->paused ? INITIALLY(PAUSED)
                                               : INITIALLY(RUNNING);
    if (child->state == BROOD__CHILD_STATE__COMPLETED &&
        child->spec->restart != BROOD__RESTART_POLICY__PERMANENT)
        return INITIALLY(COMPLETED);
    bool has_failed = spec_is_job(child->spec) && child->state == BROOD__CHILD_STATE__FAILED;
    return is_stopped || has_failed ? INITIALLY(STOPPED) : INITIALLY(RUNNING);
}

static void add_initial_state(cJSON *object, const struct entry *entry)
{
    if (entry->service != NULL && entry->service->stopped) {
        cJSON_AddStringToObject(object, "initial_state", "stopped");
        return;
    }
    g_autoptr(cJSON) replicas = cJSON_CreateObject();
    EACH_POINTER (const struct child_record, child, entry->children) {
        Brood__InitialState__Kind kind = initial_state_of(child);
        /* Only a stop carries over to another revision. */
        if (kind == INITIALLY(RUNNING) ||
            (kind != INITIALLY(STOPPED) && !spec_is_same_release(child->spec, entry->spec)))
            continue;
        const char *text = json_enum_name(&brood__initial_state__kind__descriptor, (int)kind);
        if (entry->service == NULL) cJSON_AddStringToObject(object, "initial_state", text);
        else if (replica_is_within(entry->service->name, entry->service->count, child->name))
            cJSON_AddStringToObject(replicas, child->name, text);
    }
    if (replicas->child != NULL) json_put(object, "initial_state", g_steal_pointer(&replicas));
}

/* Returns JSON text as a raw item, which takes a fraction of the memory of a tree. */
static cJSON *encode_entry(const struct entry *entry, const struct section *section)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(entry->spec);
    g_clear_pointer(&spec->service, g_free);
    g_autoptr(cJSON) object = json_encode_set_fields(&spec->base);
    if (section->supervisor != NULL) cJSON_DeleteItemFromObject(object, "supervisor");
    if (spec->schedule != NULL) cJSON_DeleteItemFromObject(object, "restart");
    if (entry->service != NULL && entry->service->count == COUNT_PER_NODE)
        cJSON_AddStringToObject(object, "count", COUNT_PER_NODE_TEXT);
    else if (entry->service != NULL && entry->service->count == COUNT_ON_DEMAND)
        cJSON_AddStringToObject(object, "count", COUNT_ON_DEMAND_TEXT);
    else if (entry->service != NULL)
        cJSON_AddNumberToObject(object, "count", entry->service->count);
    if (entry->update != NULL)
        json_put(object, "update", json_encode_set_fields(&entry->update->base));
    if (entry->start_first != (entry->update != NULL && entry->update->start_first))
        cJSON_AddBoolToObject(object, "start_first", entry->start_first);
    add_initial_state(object, entry);
    g_autofree char *text = cJSON_PrintUnformatted(object);
    return cJSON_CreateRaw(text);
}

/* The order in which a supervisor starts them. A service has the place of its first replica. */
static int compare_entries(const void *a, const void *b)
{
    const GPtrArray *left = ((const struct entry *)a)->children,
                    *right = ((const struct entry *)b)->children;
    if (left->len == 0 || right->len == 0) return (left->len == 0) - (right->len == 0);
    return child_compare_order(left->pdata[0], right->pdata[0]);
}

/* Returns the new manifest's array of children. */
static cJSON *add_manifest(cJSON *manifests, const struct supervisor_record *supervisor)
{
    cJSON *manifest =
        supervisor != NULL ? json_encode_set_fields(&supervisor->spec->base) : cJSON_CreateObject();
    if (supervisor != NULL)
        json_put(manifest, "supervisor", cJSON_DetachItemFromObjectCaseSensitive(manifest, "name"));
    /* A default `strategy` stays: a manifest without any setting would not restore the defaults. */
    if (json_is(manifest, "on_limit", "stop_child"))
        cJSON_DeleteItemFromObject(manifest, "on_limit");
    cJSON_AddItemToArray(manifests, manifest);
    return cJSON_AddArrayToObject(manifest, "children");
}

/* A large supervisor needs several manifests. */
static void encode_section(cJSON *manifests, const struct section *section)
{
    cJSON *children = add_manifest(manifests, section->supervisor);
    int32_t total = 0;
    g_array_sort(section->entries, compare_entries);
    EACH_ELEMENT (const struct entry, entry, section->entries) {
        int32_t size = entry->service != NULL ? MAX(entry->service->count, 1) : 1;
        total += size;
        if (total > LIMIT_MANIFEST_CHILDREN) {
            children = add_manifest(manifests, section->supervisor);
            total = size;
        }
        cJSON_AddItemToArray(children, encode_entry(entry, section));
    }
}

static void respond(struct request *request, const GArray *sections, bool as_yaml)
{
    g_autoptr(cJSON) document = cJSON_CreateObject();
    cJSON *manifests = cJSON_AddArrayToObject(document, "manifests");
    EACH_ELEMENT (const struct section, section, sections) {
        if (section->supervisor != NULL || section->entries->len > 0)
            encode_section(manifests, section);
    }
    if (!as_yaml) {
        response_json(request, MHD_HTTP_OK, cJSON_PrintUnformatted(document));
        return;
    }
    GString *yaml = g_string_new(NULL);
    JSON_EACH (manifest, manifests) {
        g_autofree char *text = readable_yaml(manifest);
        g_string_append(yaml, text);
    }
    response_text(request, MHD_HTTP_OK, "application/yaml", g_string_free(yaml, FALSE));
}

void export_get(struct request *request)
{
    const char *name = request_parameter(request, "name");
    const char *format = request_parameter(request, "format");
    bool as_yaml = g_strcmp0(format, "yaml") == 0;
    struct export export = {.token = request->caller.rules,
                            .supervisor = request_parameter(request, "supervisor")};
    struct fault fault = {.code = FAULT_NONE};
    uint64_t revision = 0;
    if (!request_number(request, "revision", 1, UINT64_MAX, &revision) ||
        !children_check_supervisor(request))
        return;
    g_autoptr(GArray) sections = export.sections =
        g_array_new(FALSE, FALSE, sizeof(struct section));
    g_array_set_clear_func(sections, section_clear);
    export.state = request_read_lock(request);
    if (format != NULL && !as_yaml && strcmp(format, "json") != 0)
        fault_set(&fault, FAULT_INVALID, "/format",
                  "query parameter 'format' must be json or yaml");
    else if (name != NULL && export.supervisor != NULL)
        fault_set(&fault, FAULT_INVALID, "/supervisor",
                  "query parameters 'name' and 'supervisor' cannot be used together");
    else if (name != NULL) collect_one(&export, name, revision, &fault);
    else if (revision != 0)
        fault_set(&fault, FAULT_INVALID, "/revision", "query parameter 'revision' requires 'name'");
    else collect_all(&export);
    request_read_unlock(request);
    if (fault.code == FAULT_NONE) respond(request, sections, as_yaml);
    else response_fault(request, &fault);
}
