/* finish.c — applies options to all imported children, validates them, and orders them. */
#include "cli/import/reader.h"
#include "lib/base/each.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/daemon_client.h"

static void convert_options(struct draft *child, const cJSON *environment)
{
    struct import *import = child->import;
    for (char **given = import->options->env; given != NULL && *given != NULL; given++) {
        const char *name = text_format(import, "%.*s", (int)strcspn(*given, "="), *given);
        const char *value = json_string(environment, name);
        if (value == NULL || !text_matches(name, "^\\w+$"))
            import_fail(import, "--env: variable '%s' is not set", name);
        /* A container inherits nothing, and the file's own value wins. */
        else if (!text_among(child->format, "compose") &&
                 !json_member(json_member(child->spec, "env"), name))
            draft_set_text(child, text_format(import, "env.%s", name), value, "--env");
    }
    cJSON *constraints = list_new(import);
    for (char **given = import->options->require; given != NULL && *given != NULL; given++)
        list_append(constraints, *given);
    draft_set(child, "placement.require", constraints, "--require");
}

/* Returns the reason to assume that the child keeps data on its node, or NULL. */
static const char *find_data(const cJSON *spec)
{
    JSON_EACH (item, json_member(spec, "directories"))
        if (json_is(item, "type", "state")) return "it has a state directory";
    JSON_EACH (item, json_member(json_member(spec, "sandbox"), "writable"))
        if (text_matches(item->valuestring, "^/var/lib/.")) return "it writes below /var/lib";
    return text_matches(json_string_or_empty(spec, "cwd"), "^/var/lib/.")
               ? "its working directory is below /var/lib"
               : NULL;
}

static void keep_files_local(struct draft *child)
{
    const char *why = find_data(child->spec);
    if (why != NULL) draft_set_text(child, "files", "local", why);
}

static bool is_temporary_daemon(const struct draft *child)
{
    return !child->is_job && text_among(json_string(child->spec, "restart"), "temporary");
}

/* Only a job can be awaited until it completes, and a job has a limited number of retries. */
static void make_awaitable(struct draft *job)
{
    if (!json_is(job->spec, "restart", "transient")) return;
    draft_set_text(job, "restart", "temporary", "another entry waits until it has completed");
    if (json_member(job->spec, "retries") != NULL) return;
    draft_set_number(job, "retries", 4, "it is restarted after a failure");
    draft_lose(job, LOSS_NOTE, "restart", "a failed run is retried 4 times; see 'retries'");
}

/* At the source, "no restart" applies only to a crash; in brood it also applies to reboots and
 * drains. */
static void evaluate_restart(struct draft *child)
{
    if (!is_temporary_daemon(child)) return;
    if (child->import->options->permanent) {
        draft_set_text(child, "restart", "permanent", "--permanent");
        return;
    }
    draft_lose(child, LOSS_NOTE, "restart",
               "with 'restart: temporary', the child is not restarted, even after a node reboot, "
               "a drain or a lease expiry. A rollout also waits for the child to exit; for a "
               "daemon, use --permanent");
}

/* Only `brood apply` reads an image. Returns a copy of the spec with stand-ins for what that adds.
 */
static cJSON *with_image_resolved(const struct draft *child)
{
    cJSON *spec = cJSON_Duplicate(child->spec, true);
    const cJSON *given = json_member(child->spec, "image");
    if (given == NULL) return spec;
    cJSON *image = cJSON_CreateObject();
    map_set(image, "blob", text_keep(child->import, g_strnfill(64, '0')));
    map_set(image, "reference", given->valuestring ?: json_string(given, "reference"));
    if (json_member(given, "data_path") != NULL)
        map_set(image, "data_path", json_string(given, "data_path"));
    json_put(spec, "image", image);
    if (json_member(spec, "command") != NULL) return spec;
    cJSON *command = cJSON_AddArrayToObject(spec, "command");
    list_append(command, "/entrypoint");
    list_extend(command, json_member(given, "args"));
    return spec;
}

/* Validates the serialised spec, because an escape can put any byte into a string. Reports the
 * warnings that a server would give about a valid one. */
static bool check_spec(struct draft *child, struct fault *fault)
{
    cJSON *tree = map_new(child->import);
    cJSON_AddItemToArray(cJSON_AddArrayToObject(tree, "children"), with_image_resolved(child));
    g_autofree char *text = cJSON_PrintUnformatted(tree);
    const cJSON *parsed = tree_keep(child->import, json_parse(text, strlen(text), fault));
    struct manifest manifest;
    if (parsed == NULL) return false;
    if (!manifest_from_json(parsed, &manifest, fault)) return false;
    g_autoptr(GPtrArray) warnings = g_ptr_array_new_with_free_func(g_free);
    if (manifest.count > 0) daemon_client_warn(manifest.children[0], warnings);
    EACH_POINTER (const char, warning, warnings)
        draft_lose(child, LOSS_LOST, "command", "%s", warning);
    manifest_clear(&manifest);
    return true;
}

/* A value outside brood's limits is dropped if the child can run without it. */
static void validate(struct draft *child)
{
    static const char optional[] = "^/children/0/(?|(limits|logs|backoff|ready)/"
                                   "(\\w+)$|()(meta|health|groups|retries|time_limit_ms)\\b)";
    struct fault fault;
    while (!child->left_out && !check_spec(child, &fault)) {
        const char **parts = text_match(child->import, fault.field, optional);
        const char **field = text_match(child->import, fault.field, "^/(?:children/0/)?(.+)");
        cJSON *parent =
            parts && *parts[1] != '\0' ? json_member(child->spec, parts[1]) : child->spec;
        cJSON *value = parts == NULL ? NULL : json_member(parent, parts[2]);
        draft_lose(child, value == NULL ? LOSS_REFUSED : LOSS_LOST, field ? field[1] : "spec",
                   "%s; choose another value", fault.detail);
        cJSON_Delete(cJSON_DetachItemViaPointer(parent, value));
    }
}

static void claim_names(struct draft *child, GHashTable *names)
{
    struct import *import = child->import;
    const cJSON *count = json_member(child->spec, "count");
    for (int i = -1; i < (count == NULL ? 0 : count->valueint) && !child->left_out; i++) {
        const char *name = i < 0 ? child->name : text_format(import, "%s-%d", child->name, i);
        const struct draft *other = g_hash_table_lookup(names, name);
        if (other == NULL) {
            g_hash_table_insert(names, (void *)name, child);
        } else if (other->path != child->path && cJSON_Compare(other->spec, child->spec, true)) {
            child->left_out = true; /* its file was both named and included */
        } else {
            draft_lose(child, LOSS_REFUSED, "name",
                       "'%s' is also defined in %s; rename one of them", name, other->path);
        }
    }
    if (g_hash_table_size(names) > LIMIT_MANIFEST_CHILDREN)
        import_fail(import, "the manifest exceeds the limit of %d children",
                    LIMIT_MANIFEST_CHILDREN);
}

/* ------------------------------------------------------------------- order */

struct order {
    GHashTable *originals; /* name → child */
    GHashTable *visited;
    GPtrArray *sorted;
    /* In a manifest with `after`, a rollout waits for every temporary child to complete. */
    bool has_temporary_daemon;
};

/* Returns the reason why no child can wait for `dependency`, or NULL. */
static const char *dependency_obstacle(const struct order *order, const struct draft *dependency)
{
    if (!g_ptr_array_find(order->sorted, dependency, NULL))
        return "the dependencies form a cycle; remove one of them";
    if (json_member(dependency->spec, "schedule") != NULL)
        return "it is a scheduled job; if it must not overlap with this child, schedule them at "
               "different times";
    if (order->has_temporary_daemon)
        return "adding 'after' would make a rollout wait for daemons with 'restart: temporary' to "
               "exit; use --permanent";
    return NULL;
}

/* Appends the child after those that it waits for. */
static void append_sorted(struct order *order, struct draft *child)
{
    if (child->left_out || g_hash_table_contains(order->visited, child)) return;
    g_hash_table_add(order->visited, child);
    cJSON *after = map_new(child->import);
    for (const cJSON *item = child->after->child; item != NULL; item = item->next) {
        struct draft *first = g_hash_table_lookup(order->originals, item->valuestring);
        if (first == NULL) {
            draft_lose(child, LOSS_NOTE, item->valuestring,
                       "this dependency is not imported, so brood does not wait for it");
            continue;
        }
        append_sorted(order, first);
        const char *obstacle = dependency_obstacle(order, first);
        if (obstacle != NULL) {
            draft_lose(child, LOSS_LOST, item->valuestring,
                       "brood does not wait for this dependency: %s", obstacle);
            continue;
        }
        if (first->is_job) make_awaitable(first);
        map_set(after, first->name, first->is_job ? "completed" : "ready");
    }
    draft_set(child, "after", after, "the start order");
    g_ptr_array_add(order->sorted, child);
}

/* "A before B" is "B after A". */
static void invert_before(const struct order *order, struct draft *child)
{
    for (const cJSON *item = child->before->child; item != NULL; item = item->next) {
        struct draft *later = g_hash_table_lookup(order->originals, item->valuestring);
        if (later != NULL) list_append(later->after, child->original);
        else
            draft_lose(child, LOSS_NOTE, item->valuestring,
                       "this service is not imported, so brood cannot make it wait for the child "
                       "to start");
    }
}

/* No child starts another. Nothing is lost only if the manifest starts `wanted` anyway, and as
 * often as `child` did. `wanted` is NULL if the service `name` is not imported. */
static void evaluate_wanted(struct draft *child, const struct draft *wanted, const char *name)
{
    if (wanted == NULL)
        draft_lose(child, LOSS_LOST, "Wants",
                   "brood does not start %s with this child; import it too, or start it separately",
                   name);
    else if (wanted->is_job && (json_member(child->spec, "schedule") != NULL ||
                                json_member(wanted->spec, "schedule") != NULL))
        draft_lose(
            child, LOSS_LOST, "Wants",
            "%s no longer runs at each start of this child; move its command to hooks.before_start",
            name);
}

static void evaluate_wants(GHashTable *originals, struct draft *child)
{
    JSON_EACH (name, child->wants)
        evaluate_wanted(child, g_hash_table_lookup(originals, name->valuestring),
                        name->valuestring);
    JSON_EACH (name, child->wanted_by) {
        struct draft *other = g_hash_table_lookup(originals, name->valuestring);
        if (other != NULL) evaluate_wanted(other, child, child->original);
    }
}

static int compare_priorities(const void *a, const void *b)
{
    const struct draft *const *first = a, *const *second = b;
    return ((*first)->priority > (*second)->priority) - ((*first)->priority < (*second)->priority);
}

static void sort(struct import *import, GHashTable *originals)
{
    g_autoptr(GPtrArray) all = g_steal_pointer(&import->children);
    g_autoptr(GHashTable) visited = g_hash_table_new(NULL, NULL);
    struct order order = {originals, visited, g_ptr_array_new(), false};
    g_ptr_array_sort(all, compare_priorities);
    EACH_POINTER (struct draft, child, all) {
        if (child->left_out) continue;
        if (is_temporary_daemon(child)) order.has_temporary_daemon = true;
        invert_before(&order, child);
        evaluate_wants(originals, child);
    }
    for (guint i = 0; i < all->len; i++)
        append_sorted(&order, all->pdata[i]);
    import->children = order.sorted;
}

static int compare_losses(const void *a, const void *b)
{
    const struct import_loss *const *first = a, *const *second = b;
    return (int)(*first)->kind - (int)(*second)->kind;
}

void import_finish(struct import *import)
{
    g_autoptr(GHashTable) names = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) originals = g_hash_table_new(g_str_hash, g_str_equal);
    const cJSON *environment = import_environment(import);
    for (guint i = 0; i < import->children->len && import->error == NULL; i++) {
        struct draft *child = import->children->pdata[i];
        convert_options(child, environment);
        keep_files_local(child);
        evaluate_restart(child);
        validate(child);
        if (!child->left_out) claim_names(child, names);
        if (!child->left_out) g_hash_table_insert(originals, (void *)child->original, child);
    }
    if (import->error != NULL) return;
    sort(import, originals);
    guint kept = 0;
    EACH_POINTER (struct import_loss, loss, import->losses)
        if (loss->leaves_out || !loss->child->left_out) import->losses->pdata[kept++] = loss;
    g_ptr_array_set_size(import->losses, (gint)kept);
    g_ptr_array_sort(import->losses, compare_losses);
}

enum loss_kind import_worst_loss(const struct import *import)
{
    if (import->losses->len == 0) return LOSS_NONE;
    return ((const struct import_loss *)import->losses->pdata[0])->kind;
}
