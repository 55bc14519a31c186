#include "tests/simulation/release_checks.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/rollout_checks.h"
#include "tests/simulation/world.h"

static void check_commit(const char *name, const struct spec *spec, const char *git_sha)
{
    if (git_sha == NULL || g_ascii_strtoull(git_sha, NULL, 10) != release_of(spec))
        world_fail("%s has the program %u, but is reported with the commit %s", name,
                   release_of(spec), git_sha != NULL ? git_sha : "(none)");
}

static void check_service(const struct state *state, const struct workload *service)
{
    const struct application *application = state_application_of(state, service->name);
    const struct release *newest = application_newest(application);
    EACH_CHILD (replica, walk_replicas(state, service->name, NULL)) {
        if (replica->modify_index != state_index(state)) continue;
        struct release_label label = child_release_label(state, replica);
        /* A replica that every rollout has failed to reach can be older than the history, and one
         * that is being removed can belong to an earlier service of that name. */
        if (label.git_sha == NULL && (newest->number > LIMIT_KEPT_RELEASES || replica->removing))
            continue;
        check_commit(replica->name, child_assigned_spec(replica), label.git_sha);
    }
    if (service->modify_index != state_index(state)) return;
    const struct change *change = state_change(state, service->name);
    if (change == NULL || change->to == NULL) return;
    const struct release_entry *entry = application_entry(application, service->name, RELEASE_NOW);
    /* A removal that was aborted before it reached the service says nothing about its program. */
    if (entry != NULL && entry->revision == NULL) return;
    check_commit(service->name, service->wanted->spec, entry != NULL ? entry->git_sha : NULL);
    if (newest->create_index != state_index(state) || newest->returns_to == 0) return;
    const struct release_entry *target =
        application_entry(application, service->name, newest->returns_to);
    /* The rollback of a rollout leaves a spec that this has not changed. */
    if (change->rollout->undoes != 0 && spec_equal(revision_spec(change->from), change->to->spec))
        return;
    /* The target may list a removal that was aborted before it reached the service. */
    if (entry_spec(target) != NULL)
        check_commit(service->name, service->wanted->spec, target->git_sha);
}

/* Only a release changes a wanted spec, so no entry can have been rewritten, or left behind. */
static void check_history(const struct state *state, const struct workload *service)
{
    const struct application *application = state_application_of(state, service->name);
    const struct release_entry *entry = application_entry(application, service->name, RELEASE_NOW);
    if (entry_spec(entry) != NULL && !spec_equal(entry_spec(entry), service->wanted->spec))
        world_fail("%s does not want the spec of its newest entry", service->name);
    const struct release *newest = application_newest(application);
    if (newest == NULL || newest->create_index != state_index(state) || !newest->automatic) return;
    const struct rollout *failed =
        state_rollout(state, state_rollout(state, newest->rollout)->undoes);
    if (failed != NULL && rollout_is_rollback(failed))
        world_fail("the failed rollback %s has begun another", failed->head->id);
}

/* An apply records its commit even if it changes nothing else. */
static void check_applied_commit(const struct state *state, const Brood__ApplyManifest *apply)
{
    const struct application *application = state_application_of(state, SERVICE_COUNTED);
    const struct release *newest = application_newest(application);
    if (apply->release->git_sha == NULL || newest == NULL ||
        newest->create_index != state_index(state))
        return;
    const struct release_entry *entry =
        application_entry(application, SERVICE_COUNTED, RELEASE_NOW);
    if (g_strcmp0(entry->git_sha, apply->release->git_sha) != 0)
        world_fail("the commit %s is not recorded", apply->release->git_sha);
    if (state_service(state, SERVICE_COUNTED)->modify_index != state_index(state))
        coverage_count(COVERED_COMMIT_ONLY);
}

void release_checks_applied(const struct state *state, const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_APPLY_MANIFEST)
        check_applied_commit(state, command->apply_manifest);
    static const char *const names[] = {SERVICE_COUNTED, SERVICE_PER_NODE};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        const struct workload *service = state_service(state, names[i]);
        if (service == NULL) continue;
        check_service(state, service);
        check_history(state, service);
    }
}
