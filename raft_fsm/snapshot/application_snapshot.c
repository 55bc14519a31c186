#include "raft_fsm/snapshot/application_snapshot.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/snapshot/workload_snapshot.h"
#include <string.h>

static bool repeats_spec(const struct release_entry *entry, const struct release_entry *previous)
{
    return previous != NULL && previous->revision != NULL && entry->revision != NULL &&
           strcmp(previous->name, entry->name) == 0 &&
           spec_equal(entry_spec(previous), entry_spec(entry));
}

static void append_entry(GByteArray *bytes, const struct application *application,
                         const struct release_entry *entry, const struct release_entry *previous,
                         const struct name_set *workloads)
{
    Brood__SnapshotRevision revision;
    Brood__SnapshotReleaseEntry message = BROOD__SNAPSHOT_RELEASE_ENTRY__INIT;
    message.application = (char *)application->name;
    message.name = entry->name;
    message.release = entry->release;
    message.rollout = entry->rollout;
    message.repeats_spec = repeats_spec(entry, previous);
    message.revision = revision_fill(&revision, entry->revision,
                                     message.repeats_spec ? previous->revision
                                                          : wanted_in(workloads, entry->name));
    message.git_sha = (char *)entry->git_sha;
    message.job = entry->job;
    message.changed = entry->changed;
    message.moved = entry->moved;
    message.was_stopped = entry->was_stopped;
    message.new_secrets = entry->new_secrets;
    message.kept = entry->kept;
    message.restored = entry->restored;
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_RELEASE_ENTRY, &message);
}

/* Copies the fields that a struct release and its ReleaseRecord have in common. */
#define COPY_RELEASE(to, from)                                                                     \
    do {                                                                                           \
        (to)->application = (char *)(from)->application;                                           \
        (to)->number = (from)->number;                                                             \
        (to)->kind = (uint8_t)(from)->kind;                                                        \
        (to)->status = (uint8_t)(from)->status;                                                    \
        (to)->worked = (from)->worked;                                                             \
        (to)->rolled_back_by = (from)->rolled_back_by;                                             \
        (to)->git_sha = (char *)(from)->git_sha;                                                   \
        (to)->message = (char *)(from)->message;                                                   \
        (to)->by = (char *)(from)->by;                                                             \
        (to)->caller = (char *)(from)->caller;                                                     \
        (to)->created_at = (from)->created_at;                                                     \
        (to)->create_index = (from)->create_index;                                                 \
        (to)->rollout = (from)->rollout;                                                           \
        (to)->returns_to = (from)->returns_to;                                                     \
        (to)->origin = (from)->origin;                                                             \
        (to)->partial = (from)->partial;                                                           \
        (to)->supervisor = (from)->supervisor;                                                     \
        (to)->changes_supervisor = (from)->changes_supervisor;                                     \
        (to)->size_bytes = (from)->size_bytes;                                                     \
        (to)->repeats = (from)->repeats;                                                           \
        (to)->automatic = (from)->automatic;                                                       \
    } while (false)

void application_append(GByteArray *bytes, const struct application *application,
                        const struct name_set *workloads)
{
    Brood__SnapshotApplication message = BROOD__SNAPSHOT_APPLICATION__INIT;
    g_autofree Brood__ReleaseRecord *records = g_new(Brood__ReleaseRecord, application->n_releases);
    g_autofree Brood__ReleaseRecord **list = g_new(Brood__ReleaseRecord *, application->n_releases);
    for (size_t i = 0; i < application->n_releases; i++) {
        list[i] = &records[i];
        brood__release_record__init(list[i]);
        COPY_RELEASE(list[i], application->releases[i]);
    }
    message.releases = list;
    message.n_releases = application->n_releases;
    snapshot_append_as(bytes, BROOD__SNAPSHOT_RECORD__KIND_APPLICATION, &message);
    const struct release_entry *previous = NULL;
    EACH_REPEATED (const struct release_entry, entry, application, entries) {
        append_entry(bytes, application, entry, previous, workloads);
        previous = entry;
    }
}

const char *application_restore(struct state *state, const Brood__SnapshotApplication *message)
{
    EACH_REPEATED (const Brood__ReleaseRecord, release, message, releases) {
        const struct release *newest =
            application_newest(state_application(state, release->application));
        if (release->number <= (newest != NULL ? newest->number : 0) || release->number > INT32_MAX)
            return "a release has an invalid number";
        if ((unsigned)release->kind > RELEASE_KIND(SECRETS) ||
            (unsigned)release->status > RELEASE_STATUS(ABORTED))
            return "a release has an unknown kind or status";
        if (release->rollout > state->index) return "a release has a rollout in the future";
        struct release restored;
        COPY_RELEASE(&restored, release);
        application_add_release(state, &restored);
    }
    return NULL;
}

const char *release_entry_restore(struct state *state, const Brood__SnapshotReleaseEntry *message)
{
    struct application *application = application_edit(state, message->application);
    if (application == NULL) return "a release's entry belongs to no application";
    const struct release_entry *previous =
        application_entry(application, message->name, RELEASE_NOW);
    const struct revision *implied = wanted_in(state->workloads->all, message->name);
    if (message->repeats_spec) implied = previous != NULL ? previous->revision : NULL;
    g_autoptr(revision_scope) revision = NULL;
    if (!revision_restore(&revision, message->revision, message->name, implied))
        return "a release's revision cannot be read";
    if ((unsigned)message->job > JOB_RESULT(UNSUCCESSFUL)) return "a job's result is not known";
    struct release_entry entry = {.name = message->name,
                                  .release = message->release,
                                  .rollout = message->rollout,
                                  .revision = revision,
                                  .git_sha = message->git_sha,
                                  .job = (uint8_t)message->job,
                                  .changed = message->changed,
                                  .moved = message->moved,
                                  .new_secrets = message->new_secrets,
                                  .kept = message->kept,
                                  .restored = message->restored,
                                  .was_stopped = message->was_stopped};
    application_put_entry(state, application, &entry);
    return NULL;
}
