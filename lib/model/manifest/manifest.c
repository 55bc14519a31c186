#include "lib/model/manifest/manifest.h"
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_reader.h"
#include "lib/model/manifest/manifest_rollout.h"
#include "lib/model/schema/api.pb-c.h"
#include "lib/model/spec/expansion.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"

#define ENTRY_PREFIX "/children/"

/* The state while a manifest is parsed. */
struct reading {
    struct manifest *manifest;
    GPtrArray *children; /* Brood__ChildSpec * */
    GHashTable *names;   /* borrowed name → position in the document, plus 1 */
    GArray *entries;     /* struct manifest_entry */
    size_t total;        /* children, replicas included */
    struct fault *fault;
    GPtrArray *releases; /* Brood__Release *: one for each manifest */

    /* What the document specifies for all manifests. */
    const Brood__Release *common;
    bool all_prune, all_adopt;

    /* The manifest that is being read. */
    Brood__ApplyManifest__Part *part;
    const Brood__UpdatePolicy *update;
    size_t total_before;
    bool adopt;
};

/* A manifest accepts every field of its messages, except the name. */
static bool accepts_field(const ProtobufCMessageDescriptor *part, const char *key)
{
    return strcmp(key, "name") != 0 &&
           protobuf_c_message_descriptor_get_field_by_name(part, key) != NULL;
}

/* An object for cJSON_Delete that refers to the members of one part. */
static cJSON *members_of(const ProtobufCMessageDescriptor *part, const cJSON *object)
{
    cJSON *members = cJSON_CreateObject();
    for (cJSON *item = object->child; item != NULL; item = item->next)
        if (accepts_field(part, item->string) && !cJSON_IsNull(item))
            cJSON_AddItemReferenceToObject(members, item->string, item);
    return members;
}

static const cJSON *member(const cJSON *object, const char *key)
{
    const cJSON *item = json_member(object, key);
    return item != NULL && !cJSON_IsNull(item) ? item : NULL;
}

static bool check_keys(const cJSON *object, const struct json_path *path, struct fault *fault)
{
    if (!cJSON_IsObject(object))
        return json_path_refuse(path, fault, "a manifest must be an object, not %s",
                                json_kind(object));
    if (json_member(object, "name") != NULL)
        return json_path_refuse_key(path, "name", fault,
                                    "unknown field 'name' in the manifest; did you mean "
                                    "'application'?");
    for (const cJSON *item = object->child; item != NULL; item = item->next)
        if (!g_strv_contains(reader_manifest.others, item->string) &&
            !accepts_field(reader_manifest.messages[0], item->string) &&
            !accepts_field(reader_manifest.messages[1], item->string))
            return json_path_refuse_key(path, item->string, fault,
                                        "unknown field '%.64s' in the manifest", item->string);
    return true;
}

static bool read_supervisor(const cJSON *object, Brood__ApplyManifest__Part *part,
                            struct fault *fault)
{
    const cJSON *name = member(object, "application");
    if (name != NULL) {
        if (!cJSON_IsString(name)) {
            return fault_set(fault, FAULT_INVALID, "/application", "must be a string, not %s",
                             json_kind(name));
        }
        if (!name_check(name->valuestring, "/application", fault)) return false;
        part->application = g_strdup(name->valuestring);
    }
    g_autoptr(cJSON) spec = members_of(&brood__application_settings__descriptor, object);
    if (spec->child == NULL) return true;
    part->supervisor_spec = (Brood__ApplicationSettings *)json_decode(
        &brood__application_settings__descriptor, spec, "", fault);
    if (part->supervisor_spec == NULL) return false;
    if (name == NULL) {
        return fault_set(
            fault, FAULT_INVALID, "/application",
            "'application' is required when the manifest sets a strategy or application limits");
    }
    part->supervisor_spec->name = g_strdup(part->application);
    return supervisor_check(part->supervisor_spec, "", fault);
}

/* A release is applied as a whole, so a cluster that one manifest requires is required for all. */
static bool require_cluster(const struct reading *reading, const char *name)
{
    Brood__Release *release = reading->manifest->release;
    if (name == NULL) return true;
    if (!name_check(name, "/cluster", reading->fault)) return false;
    if (release->cluster == NULL) release->cluster = g_strdup(name);
    if (strcmp(release->cluster, name) != 0)
        return fault_set(reading->fault, FAULT_INVALID, "/cluster",
                         "another manifest of the release is for the cluster '%s'",
                         release->cluster);
    return true;
}

static bool read_release(struct reading *reading, const cJSON *object)
{
    cJSON *members = members_of(&brood__release__descriptor, object);
    Brood__Release *own =
        (Brood__Release *)json_decode(&brood__release__descriptor, members, "", reading->fault);
    cJSON_Delete(members);
    if (own == NULL) return false;
    g_ptr_array_add(reading->releases, own);
    const Brood__Release *common = reading->common;
    message_autofree Brood__UpdatePolicy *update = own->update;
    reading->update = own->update = update_policy_merge(common->update, update);
    MESSAGE_SET(reading->part, allow_empty, (own->has_allow_empty ? own : common)->allow_empty);
    if (!release_check(own, reading->fault)) return false;
    return require_cluster(reading, own->cluster);
}

static void add_description(void *from, void *to)
{
    const Brood__Release *source = from;
    Brood__Release *release = to;
    if (release->message == NULL) release->message = g_strdup(source->message);
    if (release->git_sha == NULL) release->git_sha = g_strdup(source->git_sha);
    if (release->by == NULL) release->by = g_strdup(source->by);
}

static bool read_flag(const cJSON *object, const char *key, bool *flag, struct fault *fault)
{
    const cJSON *item = member(object, key);
    g_autofree char *field = g_strconcat("/", key, NULL);
    if (item != NULL && !cJSON_IsBool(item)) {
        return fault_set(fault, FAULT_INVALID, field, "must be true or false, not %s",
                         json_kind(item));
    }
    if (item != NULL) *flag = cJSON_IsTrue(item);
    return true;
}

static bool read_flags(struct reading *reading, const cJSON *object)
{
    struct fault *fault = reading->fault;
    bool prune = reading->all_prune;
    reading->adopt = reading->all_adopt;
    if (!read_flag(object, "prune", &prune, fault)) return false;
    if (!read_flag(object, "adopt", &reading->adopt, fault)) return false;
    MESSAGE_SET(reading->part, prune, prune);
    if (prune && !application_is_named(reading->part->application ?: NO_APPLICATION))
        return fault_set(fault, FAULT_INVALID, "/prune",
                         "'prune' requires 'application', whose other workloads it deletes");
    return true;
}

static bool read_count(const cJSON *object, const struct json_path *path,
                       const Brood__ChildSpec *spec, struct manifest_entry *entry,
                       struct fault *fault)
{
    const cJSON *item = member(object, "count");
    if (g_strcmp0(cJSON_GetStringValue(item), COUNT_ON_DEMAND_TEXT) == 0) {
        entry->is_service = true;
        entry->count = COUNT_ON_DEMAND;
        if (spec->has_retain_ms)
            return json_path_refuse_key(path, "retain_ms", fault,
                                        "'retain_ms' cannot be used with 'count: on_demand': set "
                                        "'on_demand.expire_ms' to delete unused keys");
        if (spec->restart != BROOD__RESTART_POLICY__PERMANENT)
            return json_path_refuse_key(
                path, "restart", fault,
                "'restart' cannot be changed with 'count: on_demand': a worker "
                "restarts after a failure, and sleeps after a successful exit");
        return true;
    }
    if (item == NULL) {
        if (spec->service != NULL)
            return json_path_refuse_key(path, "service", fault,
                                        "'service' is read-only; use 'count' to create a service");
        return true;
    }
    entry->is_service = true;
    if (g_strcmp0(cJSON_GetStringValue(item), COUNT_PER_NODE_TEXT) == 0) {
        entry->count = COUNT_PER_NODE;
        if (spec->placement != NULL && spec->placement->same_node_as != NULL)
            return json_path_refuse_key(
                path, "placement", fault,
                "'count: per_node' and 'same_node_as' cannot be used together");
        if (spec->restart != BROOD__RESTART_POLICY__PERMANENT)
            return json_path_refuse_key(
                path, "restart", fault,
                "a per-node service must be permanent (restart: permanent)");
        return true;
    }
    double number = cJSON_IsNumber(item) ? item->valuedouble : -1;
    if (!(number >= 0 && number <= LIMIT_MANIFEST_CHILDREN) || number != (double)(size_t)number) {
        return json_path_refuse_key(
            path, "count", fault,
            "'count' must be an integer between 0 and %d, or '" COUNT_PER_NODE_TEXT
            "' or '" COUNT_ON_DEMAND_TEXT "'",
            LIMIT_MANIFEST_CHILDREN);
    }
    entry->count = (int32_t)number;
    return true;
}

static bool join_supervisor(Brood__ChildSpec *spec, const cJSON *object,
                            const Brood__ApplyManifest__Part *part, const struct json_path *path,
                            struct fault *fault)
{
    if (part->application == NULL) return true;
    if (member(object, "application") != NULL &&
        strcmp(spec->application, part->application) != 0) {
        return json_path_refuse_key(path, "application", fault,
                                    "the manifest is for the application '%s': put children of "
                                    "other applications in a separate manifest",
                                    part->application);
    }
    if (spec->application != brood__child_spec__application__default_value)
        g_free(spec->application);
    spec->application = g_strdup(part->application);
    return true;
}

static bool refuse_twin(const struct reading *reading, const char *name, size_t first,
                        size_t second)
{
    struct json_path start = json_path_start("/children");
    struct json_path path = json_path_index(&start, MAX(first, second));
    struct fault other = {0};
    g_snprintf(other.field, sizeof other.field, "/children/%zu", MIN(first, second));
    manifest_locate_fault(reading->manifest, &other);
    return json_path_refuse_key(&path, "name", reading->fault,
                                "the name '%s' is already used by %s", name, other.field);
}

/* No entry may have the name of another one's replica. */
static bool check_replica_names(const struct reading *reading)
{
    const struct manifest_entry *entries = (const void *)reading->entries->data;
    for (guint i = 0; i < reading->entries->len; i++) {
        const char *name = entries[i].spec->name, *dash = strrchr(name, '-');
        if (dash == NULL) continue;
        g_autofree char *stem = g_strndup(name, (gsize)(dash - name));
        size_t other = GPOINTER_TO_SIZE(g_hash_table_lookup(reading->names, stem));
        int64_t index = other != 0 ? replica_index(stem, name) : -1;
        if (index >= 0 && index < entries[other - 1].count)
            return refuse_twin(reading, name, i, other - 1);
    }
    return true;
}

static bool check_on_demand_name(const char *name, const struct json_path *path,
                                 struct fault *fault)
{
    if (strlen(name) > LIMIT_ON_DEMAND_NAME_SIZE)
        return json_path_refuse_key(
            path, "name", fault, "the name of an on-demand service must not exceed %d characters",
            LIMIT_ON_DEMAND_NAME_SIZE);
    if (json_enum_value(&brood__selection__kind__descriptor, name) >= 0)
        return json_path_refuse_key(path, "name", fault,
                                    "an on-demand service cannot be named '%s', because '%s/NAME' "
                                    "selects a %s and not a key",
                                    name, name, name);
    return true;
}

static bool check_service_name(const struct manifest_entry *entry, const struct json_path *path,
                               struct fault *fault)
{
    if (entry->count == COUNT_ON_DEMAND)
        return check_on_demand_name(entry->spec->name, path, fault);
    if (entry->count == COUNT_PER_NODE && strlen(entry->spec->name) > PER_NODE_NAME_SIZE)
        return json_path_refuse_key(path, "name", fault,
                                    "the name of a per-node service must not exceed %d characters",
                                    PER_NODE_NAME_SIZE);
    g_autofree char *last = entry_longest_name(entry);
    if (!name_is_valid(last))
        return json_path_refuse_key(path, "name", fault,
                                    "the replica name '%s' exceeds the limit of %d characters",
                                    last, LIMIT_NAME_SIZE);
    return true;
}

static bool exposes_wildcard(const Brood__ChildSpec *spec)
{
    for (size_t i = 0; spec->expose != NULL && i < spec->expose->n_hosts; i++)
        if (g_str_has_prefix(spec->expose->hosts[i], EXPOSE_WILDCARD)) return true;
    return false;
}

static bool check_exposure(const Brood__ChildSpec *spec, bool is_on_demand,
                           const struct json_path *path, struct fault *fault)
{
    if (is_on_demand && expose_fixed_port(spec) != 0 && !isolation_hides_exposed_port(spec, true))
        return json_path_refuse_key(path, "expose", fault,
                                    "workers cannot share a fixed port of the node: set '%s' to 0 "
                                    "in 'ports', or isolate them and do not publish it",
                                    spec->expose->port);
    if (!is_on_demand && exposes_wildcard(spec))
        return json_path_refuse_key(path, "expose", fault,
                                    "a wildcard in 'hosts' requires 'count: on_demand'");
    return true;
}

static bool read_child(struct reading *reading, const cJSON *object, size_t position)
{
    struct fault *fault = reading->fault;
    struct json_path start = json_path_start("/children");
    struct json_path path = json_path_index(&start, position);
    Brood__ChildSpec *spec = (Brood__ChildSpec *)json_decode_besides(
        &brood__child_spec__descriptor, object, &path, reader_entry.others, fault);
    if (spec == NULL) return false;
    g_ptr_array_add(reading->children, spec);
    char at[32];
    json_path_format(&path, at, sizeof at);
    struct manifest_entry entry = {
        .object = object, .spec = spec, .update = reading->update, .adopt = reading->adopt};
    if (!read_count(object, &path, spec, &entry, fault)) return false;
    g_free(spec->service);
    spec->service = entry.is_service ? g_strdup(spec->name) : NULL;
    if (entry.count == COUNT_ON_DEMAND && !spec->has_files && !spec_has_local_state(spec))
        MESSAGE_SET(spec, files, FILES(SAVED));
    if (!join_supervisor(spec, object, reading->part, &path, fault)) return false;
    if (!spec_check(spec, at, fault)) return false;
    if (!check_service_name(&entry, &path, fault)) return false;
    /* spec_check cannot know whether the replicas of a service have keys. */
    if (entry.is_service && !expansion_check(spec, entry.count == COUNT_ON_DEMAND, &path, fault))
        return false;
    if (spec->on_demand != NULL && entry.count != COUNT_ON_DEMAND)
        return json_path_refuse_key(&path, "on_demand", fault,
                                    "'on_demand' requires 'count: on_demand'");
    if (!isolation_check_workload(spec, entry.count == COUNT_ON_DEMAND, &path, fault)) return false;
    if (!check_exposure(spec, entry.count == COUNT_ON_DEMAND, &path, fault)) return false;
    if (entry.is_service && spec->schedule != NULL)
        return json_path_refuse_key(&path, "count", fault,
                                    "'count' and 'schedule' cannot be used together: a scheduled "
                                    "job cannot have replicas");
    /* Only its record keeps the next apply from running a finished job again. */
    if (member(object, "initial_state") == NULL) {
        spec->has_retain_ms = false;
        spec->retain_ms = 0;
    }
    spec_canonicalise(spec);
    reading->total += (size_t)MAX(entry.count, 1);
    if (reading->total > LIMIT_RELEASE_CHILDREN) {
        return fault_set(
            fault, FAULT_LIMIT, "/children",
            "the manifests together exceed the limit of %d children, including replicas",
            LIMIT_RELEASE_CHILDREN);
    }
    if (reading->total - reading->total_before > LIMIT_MANIFEST_CHILDREN) {
        return fault_set(fault, FAULT_LIMIT, "/children",
                         "the manifest exceeds the limit of %d children, including replicas",
                         LIMIT_MANIFEST_CHILDREN);
    }
    if (reading->entries->len == LIMIT_RELEASE_ENTRIES) {
        return fault_set(
            fault, FAULT_LIMIT, "/children",
            "the manifests together exceed the limit of %d entries; apply them separately",
            LIMIT_RELEASE_ENTRIES);
    }
    size_t other = GPOINTER_TO_SIZE(g_hash_table_lookup(reading->names, spec->name));
    if (other != 0) return refuse_twin(reading, spec->name, other - 1, position);
    g_hash_table_insert(reading->names, spec->name, GSIZE_TO_POINTER(position + 1));
    g_array_append_val(reading->entries, entry);
    return true;
}

static bool read_children(struct reading *reading, const cJSON *object)
{
    const cJSON *children = member(object, "children");
    if (children == NULL)
        return fault_set(reading->fault, FAULT_INVALID, "/children", "'children' is required");
    if (!cJSON_IsArray(children)) {
        return fault_set(reading->fault, FAULT_INVALID, "/children", "must be an array, not %s",
                         json_kind(children));
    }
    reading->total_before = reading->total;
    reading->part->entry_count = (uint32_t)cJSON_GetArraySize(children);
    for (const cJSON *child = children->child; child != NULL; child = child->next)
        if (!read_child(reading, child, reading->entries->len)) return false;
    return true;
}

/* Gives all manifests of an application the settings that any of them specifies. */
static bool share_settings(const struct reading *reading)
{
    Brood__ApplyManifest__Part *part = reading->part;
    for (size_t i = 0; i + 1 < reading->manifest->part_count; i++) {
        Brood__ApplyManifest__Part *other = reading->manifest->parts[i];
        const Brood__ApplicationSettings *own = part->supervisor_spec,
                                         *its = other->supervisor_spec;
        if (g_strcmp0(other->application, part->application) != 0 || (own == NULL && its == NULL))
            continue;
        if (own == NULL) part->supervisor_spec = message_copy(&its->base);
        else if (its == NULL) other->supervisor_spec = message_copy(&own->base);
        else if (!message_equal(&own->base, &its->base))
            return fault_set(reading->fault, FAULT_INVALID, "/application",
                             "another manifest has different settings for the application '%s'",
                             part->application);
    }
    return true;
}

static bool read_part(struct reading *reading, const cJSON *object)
{
    struct manifest *made = reading->manifest;
    struct json_path path = json_path_start("");
    made->parts = g_renew(Brood__ApplyManifest__Part *, made->parts, made->part_count + 1);
    reading->part = message_new(&brood__apply_manifest__part__descriptor);
    made->parts[made->part_count++] = reading->part;
    if (!check_keys(object, &path, reading->fault)) return false;
    if (!read_supervisor(object, reading->part, reading->fault)) return false;
    if (!share_settings(reading)) return false;
    if (!read_release(reading, object)) return false;
    if (!read_flags(reading, object)) return false;
    return read_children(reading, object);
}

static bool read_list(struct reading *reading, const cJSON *object)
{
    struct fault *fault = reading->fault;
    struct json_path path = json_path_start("");
    Brood__Release *common = (Brood__Release *)json_decode_besides(
        &brood__release__descriptor, object, &path, reader_manifests.others, fault);
    if (common == NULL) return false;
    g_ptr_array_add(reading->releases, common);
    reading->common = common;
    if (!release_check(common, fault)) return false;
    if (!require_cluster(reading, common->cluster)) return false;
    if (!read_flag(object, "prune", &reading->all_prune, fault)) return false;
    if (!read_flag(object, "adopt", &reading->all_adopt, fault)) return false;
    const cJSON *list = member(object, "manifests");
    if (!cJSON_IsArray(list) || list->child == NULL || cJSON_GetArraySize(list) > LIMIT_SUPERVISORS)
        return fault_set(fault, FAULT_INVALID, "/manifests",
                         "must be an array of 1 to %d manifests", LIMIT_SUPERVISORS);
    for (const cJSON *item = list->child; item != NULL; item = item->next) {
        if (read_part(reading, item)) continue;
        if (g_str_has_prefix(fault->field, ENTRY_PREFIX)) return false;
        g_autofree char *field =
            g_strdup_printf("/manifests/%zu%s", reading->manifest->part_count - 1, fault->field);
        g_strlcpy(fault->field, field, sizeof fault->field);
        return false;
    }
    return true;
}

void manifest_locate_fault(const struct manifest *manifest, struct fault *fault)
{
    if (!manifest->is_list || !g_str_has_prefix(fault->field, ENTRY_PREFIX)) return;
    char *rest;
    size_t part = 0,
           position = (size_t)g_ascii_strtoull(fault->field + strlen(ENTRY_PREFIX), &rest, 10);
    while (part + 1 < manifest->part_count && position >= manifest->parts[part]->entry_count)
        position -= manifest->parts[part++]->entry_count;
    g_autofree char *field = g_strdup_printf("/manifests/%zu/children/%zu%s", part, position, rest);
    g_strlcpy(fault->field, field, sizeof fault->field);
}

bool manifest_from_json(const struct cJSON *object, struct manifest *manifest, struct fault *fault)
{
    struct manifest made = {.is_list = member(object, "manifests") != NULL,
                            .release = message_new(&brood__release__descriptor)};
    g_autoptr(GPtrArray) releases = g_ptr_array_new_with_free_func(message_free);
    struct reading reading = {.manifest = &made,
                              .children = g_ptr_array_new(),
                              .names = g_hash_table_new(g_str_hash, g_str_equal),
                              .entries = g_array_new(FALSE, FALSE, sizeof(struct manifest_entry)),
                              .releases = releases,
                              .common = made.release,
                              .fault = fault};
    bool ok;
    if (made.is_list) ok = read_list(&reading, object);
    else ok = read_part(&reading, object);
    if (ok) ok = check_replica_names(&reading);
    if (ok)
        ok = manifest_read_rules(&made, (void *)reading.entries->data, reading.entries->len, fault);
    if (!ok) manifest_locate_fault(&made, fault);
    g_ptr_array_foreach(releases, add_description, made.release);
    g_hash_table_destroy(reading.names);
    g_array_unref(reading.entries);
    made.count = reading.children->len;
    made.children = (Brood__ChildSpec **)g_ptr_array_free(reading.children, FALSE);
    if (ok) *manifest = made;
    else manifest_clear(&made);
    return ok;
}

void manifest_to_command(const struct manifest *manifest, Brood__ApplyManifest *command)
{
    command->parts = manifest->parts;
    command->n_parts = manifest->part_count;
    command->children = manifest->children;
    command->n_children = manifest->count;
    command->release = manifest->release;
    command->rules = manifest->rules;
    command->n_rules = manifest->rule_count;
}

void manifest_clear(struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->count; i++)
        message_free(manifest->children[i]);
    g_free(manifest->children);
    for (size_t i = 0; i < manifest->rule_count; i++)
        message_free(manifest->rules[i]);
    g_free(manifest->rules);
    message_free(manifest->release);
    for (size_t i = 0; i < manifest->part_count; i++)
        message_free(manifest->parts[i]);
    g_free(manifest->parts);
    *manifest = (struct manifest){0};
}
