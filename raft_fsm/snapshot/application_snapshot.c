#include "raft_fsm/snapshot/application_snapshot.h"
#include "lib/base/message.h"
#include "raft_fsm/snapshot/snapshot.h"
#include <string.h>

static bool repeats_spec(const struct release_entry *entry, const struct release_entry *previous)
{
    return previous != NULL && previous->spec != NULL && entry->spec != NULL &&
           strcmp(previous->name, entry->name) == 0 && spec_equal(previous->spec, entry->spec);
}

static void append_entry(GByteArray *bytes, const struct application *application,
                         const struct release_entry *entry, const struct release_entry *previous)
{
    Brood__SnapshotReleaseEntry message = BROOD__SNAPSHOT_RELEASE_ENTRY__INIT;
    message.application = application->name;
    message.name = entry->name;
    message.release = entry->release;
    message.rollout = entry->rollout;
    message.repeats_spec = repeats_spec(entry, previous);
    if (entry->spec != NULL && !message.repeats_spec) {
        message.has_spec = true;
        message.spec = (ProtobufCBinaryData){entry->spec->size, entry->spec->packed};
    }
    message.rule = entry->rule;
    message.git_sha = entry->git_sha;
    message.undone_by = entry->undone_by;
    message.count = entry->count;
    message.job = entry->job;
    message.changed = entry->changed;
    message.moved = entry->moved;
    message.was_stopped = entry->was_stopped;
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = BROOD__SNAPSHOT_RECORD__KIND_RELEASE_ENTRY;
    record.release_entry = &message;
    snapshot_append(bytes, &record);
}

void application_append(GByteArray *bytes, const struct application *application)
{
    Brood__SnapshotApplication message = BROOD__SNAPSHOT_APPLICATION__INIT;
    message.releases = (Brood__ReleaseRecord **)application->releases->pdata;
    message.n_releases = application->releases->len;
    Brood__SnapshotRecord record = BROOD__SNAPSHOT_RECORD__INIT;
    record.kind_case = BROOD__SNAPSHOT_RECORD__KIND_APPLICATION;
    record.application = &message;
    snapshot_append(bytes, &record);
    const struct release_entry *previous = NULL;
    EACH_TREE_KEY (const struct release_entry, entry, application->entries) {
        append_entry(bytes, application, entry, previous);
        previous = entry;
    }
}

const char *application_restore(struct state *state, const Brood__SnapshotApplication *message)
{
    EACH_REPEATED (const Brood__ReleaseRecord, release, message, releases) {
        const Brood__ReleaseRecord *newest =
            application_newest(state_application(state, release->application));
        if (release->number <= (newest != NULL ? newest->number : 0) || release->number > INT64_MAX)
            return "a release has an invalid number";
        if ((unsigned)release->kind > RELEASE_KIND(PUT) ||
            (unsigned)release->status > RELEASE_STATUS(ABORTED))
            return "a release has an unknown kind or status";
        if (release->rollout > state->index) return "a release has a rollout in the future";
        application_add_release(state, message_copy(&release->base));
    }
    return NULL;
}

/* A new reference, or NULL. */
static struct spec *restore_spec(const struct state *state, const struct application *application,
                                 const Brood__SnapshotReleaseEntry *message)
{
    if (message->repeats_spec) {
        g_autoptr(GPtrArray) entries = workload_entries(application, message->name);
        const struct release_entry *previous = entries->len > 0 ? entries->pdata[0] : NULL;
        return previous != NULL && previous->spec != NULL ? spec_ref(previous->spec) : NULL;
    }
    if (message->spec.len == 0) return NULL;
    const struct spec *stored = application_stored_spec(state, application->name, message->name);
    if (stored != NULL && stored->size == message->spec.len &&
        memcmp(stored->packed, message->spec.data, stored->size) == 0)
        return spec_ref(stored);
    return spec_from_packed(message->spec.data, message->spec.len);
}

const char *release_entry_restore(struct state *state, const Brood__SnapshotReleaseEntry *message)
{
    struct application *application = application_edit(state, message->application);
    if (application == NULL) return "a release's entry belongs to no application";
    g_autoptr(spec_scope) spec = restore_spec(state, application, message);
    if (spec == NULL && (message->has_spec || message->repeats_spec))
        return "a release's spec cannot be read";
    if (spec != NULL && spec->service != NULL &&
        (strcmp(spec->service, message->name) != 0 || !count_is_valid(message->count)))
        return "a release has an invalid service";
    if ((unsigned)message->job > JOB_RESULT(UNSUCCESSFUL)) return "a job's result is not known";
    struct release_entry entry = {.name = message->name,
                                  .release = message->release,
                                  .rollout = message->rollout,
                                  .spec = spec,
                                  .rule = message->rule,
                                  .git_sha = message->git_sha,
                                  .undone_by = message->undone_by,
                                  .count = message->count,
                                  .job = message->job,
                                  .changed = message->changed,
                                  .moved = message->moved,
                                  .was_stopped = message->was_stopped};
    application_put_entry(state, application, &entry);
    return NULL;
}
