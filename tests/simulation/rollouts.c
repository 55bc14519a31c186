#include "tests/simulation/rollouts.h"
#include "base/message.h"
#include "model/json/json.h"
#include "model/manifest/manifest.h"
#include "raft_fsm/deployments/deployments.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/workload.h"
#include <string.h>

#define REPLICAS 4
#define STABLE_MS 2000

static const char *const names[REPLICAS] = {"app-0", "app-1", "app-2", "app-3"};

static struct {
    moment until;
    unsigned releases;
    uint64_t newest;                /* deployment */
    uint64_t generations[REPLICAS]; /* before the entry, of those that were running; else 0 */
    GHashTable *ready; /* "name/fencing token" → moment of its first report as running */
} rollouts;

void rollouts_open(void)
{
    memset(&rollouts, 0, sizeof rollouts);
    rollouts.ready = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

void rollouts_close(void)
{
    g_hash_table_unref(rollouts.ready);
}

/* ---- the workload */

/* The release's number is its message, and its program's argument. */
static void draw_release(Brood__Command *command)
{
    unsigned number = ++rollouts.releases, dice = (unsigned)random_below(RANDOM_WORKLOAD, 420);
    g_autofree char *text = g_strdup_printf(
        "{'supervisor':'app','message':'%u','update':{'max_parallel':%d,'stable_ms':%d,"
        "'deadline_ms':30000,'max_failures':%d,'on_failure':'%s','start_first':%s},"
        "'children':[{'name':'app','count':%d,'shutdown_ms':1000,'command':['%s','%u']}]}",
        number, dice % 3 == 0 ? 2 : 1, STABLE_MS, dice < 210 ? 1 : 3,
        dice % 5 == 0 ? "pause" : "rollback", dice % 4 == 0 ? "true" : "false", REPLICAS,
        dice % 7 == 0 ? "/no/such" : "/bin/work", number);
    cJSON *json = cJSON_Parse(g_strdelimit(text, "'", '"'));
    Brood__ApplyManifest apply = BROOD__APPLY_MANIFEST__INIT;
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(json, &manifest, &fault)) g_error("%s", fault.detail);
    manifest_to_command(&manifest, &apply);
    command->kind_case = BROOD__COMMAND__KIND_APPLY_MANIFEST;
    command->apply_manifest = message_copy(&apply.base);
    command->idempotency_key = g_strdup_printf("release-%u", number);
    manifest_clear(&manifest);
    cJSON_Delete(json);
}

static void submit_more(void *data)
{
    (void)data;
    if (world_now() >= rollouts.until) return;
    Brood__Command *command = message_new(&brood__command__descriptor);
    if (random_happens(RANDOM_WORKLOAD, 600)) {
        draw_release(command);
    } else {
        command->kind_case = BROOD__COMMAND__KIND_DEPLOYMENT_REQUEST;
        command->deployment_request = message_new(&brood__deployment_request__descriptor);
        command->deployment_request->deployment = rollouts.newest;
        command->deployment_request->kind =
            (Brood__DeploymentRequest__Kind)random_below(RANDOM_WORKLOAD, 4);
    }
    workload_submit(command, NULL, NULL);
    world_in(random_below(RANDOM_WORKLOAD, 40 * SECOND), NULL, submit_more, NULL, NULL);
}

void rollouts_begin(moment until)
{
    rollouts.until = until;
    world_in(3 * SECOND, NULL, submit_more, NULL, NULL);
}

/* ---- the promises */

static bool runs(const struct child_record *child)
{
    return child != NULL && child->state == BROOD__CHILD_STATE__RUNNING;
}

static const struct child_record *surge_replica_of(const struct state *state, const char *name)
{
    g_autofree char *its = g_strconcat(name, ".next", NULL);
    return state_child(state, its);
}

void rollouts_before(const struct state *state)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct child_record *child = state_child(state, names[i]);
        rollouts.generations[i] = runs(child) ? child->generation : 0;
    }
}

/* Never fewer ready than promised: faults may take any number, but a rollout takes no more. */
static void check_stop(const struct state *state, const struct child_record *child)
{
    const struct deployment *deployment = state_deployment(state, child->lineage.deployment);
    unsigned missing = 0, allowed = deployment->head->update->max_parallel;
    coverage_count(COVERED_REPLACED);
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct child_record *peer = state_child(state, names[i]);
        const struct step *step = state_step(state, names[i]);
        missing += peer != NULL && !peer->removing && !runs(peer) &&
                   (step == NULL || step_target(step) != NULL);
    }
    if (missing > allowed) {
        world_fail("fewer are ready than promised: %s stops %s, and %u are missing instead of %u",
                   deployment->head->id, child->name, missing, allowed);
    }
    if (!deployment->head->update->start_first) return;
    coverage_count(COVERED_SURGE_SERVED);
    if (!runs(surge_replica_of(state, child->name)))
        world_fail("%s stops %s, and nothing stands in", deployment->head->id, child->name);
}

static moment ready_for(const struct child_record *child)
{
    moment now = world_now();
    g_autofree char *key =
        g_strdup_printf("%s/%" G_GUINT64_FORMAT, child->name, child_fencing_token(child));
    const moment *since = g_hash_table_lookup(rollouts.ready, key);
    if (since != NULL) return now - *since;
    g_hash_table_insert(rollouts.ready, g_steal_pointer(&key), g_memdup2(&now, sizeof now));
    return 0;
}

static void check_step(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    bool passes = step->state == STEP(DONE) && step->since_index == state_revision(state);
    if (passes && step_target(step) != NULL &&
        (!runs(child) || ready_for(child) < STABLE_MS * MILLISECOND * 95 / 100))
        world_fail("%s has passed before it was ready for stable_ms", step->name);
}

static void check_end(const struct state *state, const Brood__Deployment *head)
{
    bool succeeded = head->state == DEPLOYMENT(SUCCEEDED);
    if (head->rollback_of != NULL || (!succeeded && head->state != DEPLOYMENT(ROLLED_BACK))) return;
    coverage_count(succeeded ? COVERED_ROLLED_OUT : COVERED_ROLLED_BACK);
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct child_record *child = state_child(state, names[i]);
        message_autofree Brood__ChildSpec *spec =
            child != NULL && !child->removing ? spec_unpack(child->spec) : NULL;
        if ((spec != NULL && strcmp(spec->command[1], head->message) == 0) != succeeded)
            world_fail("%s has ended, and %s does not have the release that it says", head->id,
                       names[i]);
    }
}

static bool check_deployment(const struct deployment *deployment, void *state)
{
    const Brood__Deployment *head = deployment->head;
    rollouts.newest = MAX(rollouts.newest, head->create_index);
    if (head->modify_index != state_revision(state)) return true;
    trace("%s: %s %s", head->id,
          json_enum_name(&brood__deployment__state__descriptor, (int)head->state), head->reason);
    if (deployment->blocked_by != 0) coverage_count(COVERED_ROLLOUT_WAITED);
    if (head->superseded_by != NULL) coverage_count(COVERED_SUPERSEDED);
    for (size_t i = 0; i < deployment->step_count; i++)
        check_step(state, &deployment->steps[i]);
    check_end(state, head);
    return true;
}

void rollouts_check(const struct state *state)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct child_record *child = state_child(state, names[i]);
        if (runs(child)) ready_for(child);
        /* The same entry may have brought the news that it is down anyway, or that its node shuts
         * down. */
        if (child != NULL && rollouts.generations[i] != 0 &&
            child->generation != rollouts.generations[i] &&
            child->reported_state == BROOD__CHILD_STATE__RUNNING &&
            !(child->node != NULL && state_node(state, child->node)->leaving) &&
            strcmp(child->reason, "its spec has changed") == 0)
            check_stop(state, child);
    }
    state_each_deployment(state, UINT64_MAX, check_deployment, (void *)state);
}

char *rollouts_unsettled(const struct state *state)
{
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct step *step = state_step(state, names[i]);
        if (step != NULL && step->change->deployment->head->state == DEPLOYMENT(RUNNING))
            return g_strdup_printf("%s is still running", step->change->deployment->head->id);
        if (step == NULL && surge_replica_of(state, names[i]) != NULL)
            return g_strdup_printf("the surge replica of %s is left", names[i]);
    }
    return NULL;
}
