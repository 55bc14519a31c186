#include "cli/releases.h"
#include "lib/model/json/json_tree.h"

static const char *supervisor_of(const cJSON *deployment)
{
    return json_string_or_empty(deployment, "supervisor");
}

static char **take_ids(GPtrArray *ids)
{
    g_ptr_array_add(ids, NULL);
    return g_strdupv((char **)ids->pdata);
}

char **releases_to_undo(const cJSON *deployments, struct fault *fault)
{
    g_autoptr(GHashTable) supervisors = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GPtrArray) ids = g_ptr_array_new();
    const cJSON *latest = NULL, *one = NULL;
    cJSON_ArrayForEach(one, deployments)
    {
        if (!json_true(one, "release") ||
            !g_hash_table_add(supervisors, (char *)supervisor_of(one)))
            continue;
        if (latest == NULL) latest = one;
        const char *commit = json_string(latest, "git_sha"), *id = json_string_or_empty(one, "id");
        if (one != latest && commit == NULL) {
            fault_set(
                fault, FAULT_CONFLICT, "",
                "cannot determine the latest release: several supervisors have deployments, and "
                "the newest has no --git-sha; specify deployment ids, or add --supervisor");
            return NULL;
        }
        if (!json_is(one, "git_sha", commit)) continue;
        /* A pipeline that is retried must not bring the bad release back. */
        if (json_is(one, "kind", "rollback")) {
            fault_set(fault, FAULT_CONFLICT, "",
                      "the latest release, %s, is a rollback; use --to to choose which release to "
                      "restore (see 'brood deployments')",
                      id);
            return NULL;
        }
        if (!json_is(one, "state", "rolled_back")) g_ptr_array_add(ids, (char *)id);
    }
    if (ids->len > 0) return take_ids(ids);
    if (latest == NULL) fault_set(fault, FAULT_NOT_FOUND, "", "no matching release found");
    else fault_set(fault, FAULT_CONFLICT, "", "the latest release has already been rolled back");
    return NULL;
}

/* The deployment of this supervisor that belongs to the release of `target`, or NULL. Of several,
 * the newest that was not rolled back. */
static const cJSON *find_part(const cJSON *deployments, const cJSON *target, const char *supervisor)
{
    if (g_str_equal(supervisor, supervisor_of(target))) return target;
    const char *commit = json_string(target, "git_sha");
    const cJSON *one = NULL;
    cJSON_ArrayForEach(one, deployments)
    {
        if (commit != NULL && json_is(one, "git_sha", commit) &&
            g_str_equal(supervisor, supervisor_of(one)) && !json_is(one, "state", "rolled_back"))
            return one;
    }
    return NULL;
}

char **releases_to_restore(const cJSON *deployments, const char *id, struct fault *fault)
{
    const cJSON *target = cJSON_GetArrayItem(deployments, 0);
    while (target != NULL && !json_is(target, "id", id))
        target = target->next;
    if (target == NULL) {
        fault_set(fault, FAULT_NOT_FOUND, "",
                  "deployment %s not found for this owner or supervisor; see brood deployments",
                  id);
        return NULL;
    }
    g_autoptr(GHashTable) supervisors = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GPtrArray) ids = g_ptr_array_new();
    /* Only supervisors with a later release have anything to take back. */
    for (const cJSON *later = deployments->child; later != target; later = later->next) {
        const char *supervisor = supervisor_of(later);
        if (!json_true(later, "release") || !g_hash_table_add(supervisors, (char *)supervisor))
            continue;
        const cJSON *part = find_part(deployments, target, supervisor);
        if (part == NULL) {
            fault_set(fault, FAULT_CONFLICT, "",
                      "supervisor '%s' has no release with the same --git-sha as %s; "
                      "roll back one supervisor at a time with --supervisor",
                      supervisor, id);
            return NULL;
        }
        if (part != later) g_ptr_array_add(ids, (char *)json_string_or_empty(part, "id"));
    }
    if (ids->len > 0) return take_ids(ids);
    fault_set(fault, FAULT_CONFLICT, "", "there is no release after %s to roll back", id);
    return NULL;
}
