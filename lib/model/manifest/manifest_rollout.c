#include "lib/model/manifest/manifest_rollout.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/spec/field_rules.h"
#include "lib/model/spec/spec.h"
#include <glib.h>

char *entry_longest_name(const struct manifest_entry *entry)
{
    return entry->count > 0 ? replica_name(entry->spec->name, (uint32_t)entry->count - 1)
                            : g_strdup(entry->spec->name);
}

GHashTable *manifest_rules_by_name(Brood__EntryRule *const *rules, size_t count)
{
    GHashTable *by_name = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++)
        g_hash_table_insert(by_name, rules[i]->name, rules[i]);
    return by_name;
}

/* -------------------------------------------------------------- the release */

bool author_check(const char *by, struct fault *fault)
{
    Brood__Release release = BROOD__RELEASE__INIT;
    release.by = (char *)by;
    return release_check(&release, fault);
}

Brood__UpdatePolicy *update_policy_merge(const Brood__UpdatePolicy *base,
                                         const Brood__UpdatePolicy *over)
{
    if (base == NULL && over == NULL) return NULL;
    if (base == NULL || over == NULL) return message_copy(base != NULL ? &base->base : &over->base);
    /* In concatenated messages, the last value of a field wins. */
    size_t size =
        brood__update_policy__get_packed_size(base) + brood__update_policy__get_packed_size(over);
    g_autofree uint8_t *packed = g_malloc(size + 1);
    brood__update_policy__pack(over, packed + brood__update_policy__pack(base, packed));
    return brood__update_policy__unpack(NULL, size, packed);
}

bool release_check(const Brood__Release *release, struct fault *fault)
{
    const Brood__UpdatePolicy *update = release->update;
    struct json_path at = json_path_start("");
    if (!field_rules_check(release_rules, &release->base, &at, fault)) return false;
    if (update != NULL && update->canary > 0 &&
        update->on_failure == BROOD__UPDATE_POLICY__ON_FAILURE__CONTINUE)
        return fault_set(fault, FAULT_INVALID, "/update/canary",
                         "'canary' and 'on_failure: continue' cannot be used together: a failed "
                         "canary must stop the release");
    return true;
}

/* -------------------------------------------------------------------- rules */

enum visit { UNREAD, BEING_READ, READ };

struct reading {
    const struct manifest_entry *entries;
    GHashTable *positions;    /* name → position of its entry, plus 1 */
    Brood__EntryRule **rules; /* one for each entry; NULL: it needs none */
    enum visit *visits;
    unsigned depth;
    struct fault *fault;
};

static Brood__EntryRule *rule_of(struct reading *reading, size_t position)
{
    if (reading->rules[position] == NULL) {
        reading->rules[position] = message_new(&brood__entry_rule__descriptor);
        reading->rules[position]->name = g_strdup(reading->entries[position].spec->name);
    }
    return reading->rules[position];
}

static bool read_update(struct reading *reading, size_t position)
{
    const struct manifest_entry *entry = &reading->entries[position];
    const cJSON *item = json_member(entry->object, "update");
    bool has_own = item != NULL && !cJSON_IsNull(item);
    if (!has_own && entry->update == NULL) return true;
    struct fault *fault = reading->fault;
    message_autofree Brood__UpdatePolicy *own = NULL;
    if (has_own)
        own = (Brood__UpdatePolicy *)json_decode(&brood__update_policy__descriptor, item, "/update",
                                                 fault);
    Brood__Release merged = BROOD__RELEASE__INIT;
    merged.update = rule_of(reading, position)->update = update_policy_merge(entry->update, own);
    if ((!has_own || own != NULL) && release_check(&merged, fault)) return true;
    g_autofree char *field = g_strdup_printf("/children/%zu%s", position, fault->field);
    g_strlcpy(fault->field, field, sizeof fault->field);
    return false;
}

static bool check_start_first(struct reading *reading, size_t position,
                              const struct json_path *path)
{
    const struct manifest_entry *entry = &reading->entries[position];
    const Brood__EntryRule *rule = reading->rules[position];
    const Brood__UpdatePolicy *update = rule != NULL ? rule->update : NULL;
    if (update == NULL || !update->start_first ||
        entry->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return true;
    g_autofree char *name = entry_longest_name(entry);
    const char *obstacle = entry->count == COUNT_ON_DEMAND ? "a key has only one worker"
                                                           : surge_obstacle(name, entry->spec);
    if (obstacle == NULL) return true;
    struct json_path own = json_path_key(path, "update");
    return json_path_refuse_key(
        &own, "start_first", reading->fault,
        "cannot use start_first, which runs two instances of '%s' at once: %s", entry->spec->name,
        obstacle);
}

static bool read_keep_count(struct reading *reading, size_t position, const struct json_path *path)
{
    const struct manifest_entry *entry = &reading->entries[position];
    const cJSON *item = json_member(entry->object, "keep_count");
    if (item == NULL || cJSON_IsNull(item) || cJSON_IsFalse(item)) return true;
    if (!cJSON_IsTrue(item))
        return json_path_refuse_key(path, "keep_count", reading->fault,
                                    "must be true or false, not %s", json_kind(item));
    if (!entry->is_service || entry->count < 0)
        return json_path_refuse_key(path, "keep_count", reading->fault,
                                    "'keep_count' requires a numeric 'count'");
    MESSAGE_SET(rule_of(reading, position), keep_count, true);
    return true;
}

Brood__InitialState__Kind entry_initial_state(const Brood__EntryRule *rule, const char *name)
{
    for (size_t i = 0; rule != NULL && i < rule->n_initial; i++)
        if (strcmp(rule->initial[i]->name, name) == 0 ||
            strcmp(rule->initial[i]->name, rule->name) == 0)
            return rule->initial[i]->kind;
    return INITIALLY(RUNNING);
}

static bool add_initial_state(struct reading *reading, size_t position, const char *name,
                              const cJSON *item, const struct json_path *path)
{
    const Brood__ChildSpec *spec = reading->entries[position].spec;
    const char *text = cJSON_GetStringValue(item);
    Brood__InitialState initial = BROOD__INITIAL_STATE__INIT;
    initial.name = (char *)name;
    if (g_strcmp0(text, "stopped") == 0) initial.kind = INITIALLY(STOPPED);
    else if (g_strcmp0(text, "paused") == 0) initial.kind = INITIALLY(PAUSED);
    else if (g_strcmp0(text, "completed") == 0) initial.kind = INITIALLY(COMPLETED);
    else
        return json_path_refuse(path, reading->fault, "must be 'stopped', 'paused' or 'completed'");
    if (initial.kind == INITIALLY(PAUSED) && spec->schedule == NULL)
        return json_path_refuse(path, reading->fault, "only a job with a schedule can be paused");
    if (initial.kind == INITIALLY(COMPLETED) &&
        (spec->schedule != NULL || spec->restart == BROOD__RESTART_POLICY__PERMANENT))
        return json_path_refuse(path, reading->fault,
                                "a permanent or scheduled child cannot be created as completed");
    Brood__EntryRule *rule = rule_of(reading, position);
    rule->initial = g_renew(Brood__InitialState *, rule->initial, rule->n_initial + 1);
    rule->initial[rule->n_initial++] = message_copy(&initial.base);
    return true;
}

static bool read_initial_state(struct reading *reading, size_t position,
                               const struct json_path *parent)
{
    const struct manifest_entry *entry = &reading->entries[position];
    const cJSON *value = json_member(entry->object, "initial_state");
    struct json_path path = json_path_key(parent, "initial_state");
    if (value == NULL || cJSON_IsNull(value)) return true;
    if (!cJSON_IsObject(value))
        return add_initial_state(reading, position, entry->spec->name, value, &path);
    if (cJSON_GetArraySize(value) > LIMIT_NODES)
        return json_path_refuse(&path, reading->fault, "must not exceed %d entries", LIMIT_NODES);
    for (const cJSON *item = value->child; item != NULL; item = item->next) {
        struct json_path key = json_path_key(&path, item->string);
        if (!replica_is_within(entry->spec->name, entry->count, item->string))
            return json_path_refuse(&key, reading->fault, "'%.64s' is not a replica of '%s'",
                                    item->string, entry->spec->name);
        if (!add_initial_state(reading, position, item->string, item, &key)) return false;
    }
    return true;
}

static bool read_entry(struct reading *reading, size_t position);

/* Also reads the entry that `item` names, which detects cycles. */
static bool read_predecessor(struct reading *reading, size_t position, const cJSON *item,
                             const struct json_path *parent)
{
    struct json_path path = json_path_key(parent, item->string);
    struct fault *fault = reading->fault;
    bool completed = g_strcmp0(cJSON_GetStringValue(item), "completed") == 0;
    if (!completed && g_strcmp0(cJSON_GetStringValue(item), "ready") != 0)
        return json_path_refuse(&path, fault, "must be 'ready' or 'completed'");
    size_t other = GPOINTER_TO_SIZE(g_hash_table_lookup(reading->positions, item->string));
    if (other-- == 0)
        return json_path_refuse(&path, fault, "child '%.64s' not found in this manifest",
                                item->string);
    const struct manifest_entry *entry = &reading->entries[other];
    if (completed && entry->spec->restart != BROOD__RESTART_POLICY__TEMPORARY)
        return json_path_refuse(&path, fault, "'%s' is not a job: set its 'restart' to 'temporary'",
                                item->string);
    if (entry->spec->schedule != NULL)
        return json_path_refuse(
            &path, fault,
            "cannot wait for '%s': it has a schedule, so applying the manifest does not run it",
            item->string);
    if (!completed && entry->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return json_path_refuse(
            &path, fault, "'%s' is a job, which is ready before it has finished: write 'completed'",
            item->string);
    if (reading->visits[other] == BEING_READ)
        return json_path_refuse(&path, fault, "dependency cycle: '%s' would wait for itself",
                                item->string);
    Brood__EntryRule *rule = rule_of(reading, position);
    if (rule->n_after == LIMIT_AFTER || reading->depth > LIMIT_MANIFEST_CHILDREN)
        return json_path_refuse(parent, fault, "'after' must not exceed %d entries", LIMIT_AFTER);
    Brood__EntryRule__After *after = message_new(&brood__entry_rule__after__descriptor);
    after->name = g_strdup(entry->spec->name);
    MESSAGE_SET(after, completed, completed);
    rule->after = g_renew(Brood__EntryRule__After *, rule->after, rule->n_after + 1);
    rule->after[rule->n_after++] = after;
    return read_entry(reading, other);
}

static void add_stop_before(Brood__ChildSpec *spec, const char *name)
{
    if (spec->n_stop_before == LIMIT_AFTER || strcmp(name, spec->name) == 0 ||
        strings_contain(spec->stop_before, spec->n_stop_before, name))
        return;
    spec->stop_before = g_renew(char *, spec->stop_before, spec->n_stop_before + 1);
    spec->stop_before[spec->n_stop_before++] = g_strdup(name);
}

/* Includes indirect dependencies as far as there is room, because the entry in between may have
 * completed, or run on another node. */
static void derive_stop_before(const struct reading *reading, size_t position)
{
    const struct manifest_entry *entry = &reading->entries[position];
    const Brood__EntryRule *rule = reading->rules[position];
    if (rule == NULL || cJSON_IsArray(json_member(entry->object, "stop_before"))) return;
    for (size_t i = 0; i < rule->n_after; i++)
        if (!rule->after[i]->completed) add_stop_before(entry->spec, rule->after[i]->name);
    for (size_t i = 0; i < rule->n_after; i++) {
        size_t other =
            GPOINTER_TO_SIZE(g_hash_table_lookup(reading->positions, rule->after[i]->name));
        const Brood__ChildSpec *needed = reading->entries[other - 1].spec;
        for (size_t j = 0; j < needed->n_stop_before; j++)
            add_stop_before(entry->spec, needed->stop_before[j]);
    }
    spec_canonicalise(entry->spec);
}

static bool read_entry(struct reading *reading, size_t position)
{
    if (reading->visits[position] == READ) return true;
    struct json_path start = json_path_start("/children");
    struct json_path entry = json_path_index(&start, position),
                     path = json_path_key(&entry, "after");
    const cJSON *after = json_member(reading->entries[position].object, "after");
    if (after != NULL && !cJSON_IsNull(after) && !cJSON_IsObject(after)) {
        return json_path_refuse(&path, reading->fault,
                                "'after' must be an object such as {\"db\": \"ready\", "
                                "\"migrate\": \"completed\"}, not %s",
                                json_kind(after));
    }
    reading->visits[position] = BEING_READ;
    reading->depth += 1;
    for (const cJSON *item = after != NULL ? after->child : NULL; item != NULL; item = item->next)
        if (!read_predecessor(reading, position, item, &path)) return false;
    reading->depth -= 1;
    reading->visits[position] = READ;
    derive_stop_before(reading, position);
    if (reading->entries[position].is_service)
        MESSAGE_SET(rule_of(reading, position), count, reading->entries[position].count);
    if (reading->entries[position].adopt) MESSAGE_SET(rule_of(reading, position), adopt, true);
    if (!read_update(reading, position)) return false;
    if (!check_start_first(reading, position, &entry)) return false;
    if (!read_keep_count(reading, position, &entry)) return false;
    return read_initial_state(reading, position, &entry);
}

bool manifest_read_rules(struct manifest *manifest, const struct manifest_entry *entries,
                         size_t count, struct fault *fault)
{
    g_autoptr(GHashTable) positions = g_hash_table_new(g_str_hash, g_str_equal);
    g_autofree enum visit *visits = g_new0(enum visit, count);
    manifest->rules = g_new0(Brood__EntryRule *, count);
    struct reading reading = {entries, positions, manifest->rules, visits, 0, fault};
    bool ok = true;
    for (size_t i = 0; i < count; i++)
        g_hash_table_insert(positions, entries[i].spec->name, GSIZE_TO_POINTER(i + 1));
    for (size_t i = 0; ok && i < count; i++)
        ok = read_entry(&reading, i);
    for (size_t i = 0; i < count; i++)
        if (manifest->rules[i] != NULL)
            manifest->rules[manifest->rule_count++] = manifest->rules[i];
    return ok;
}
