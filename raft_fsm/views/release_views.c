#include "raft_fsm/views/release_views.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/serving.h"

#define READ BROOD__RULE__RIGHT__READ
#define SHOWN_RESULT(result) BROOD__RELEASE_JOB__RESULT__##result

const struct release_entry *entry_predecessor(const struct application *application,
                                              const struct release_entry *entry)
{
    if (entry->release == 0) return NULL;
    const struct release_entry *earlier =
        application_entry(application, entry->name, entry->release - 1);
    return entry_spec(earlier) != NULL ? earlier : NULL;
}

/* ------------------------------------------------------------------ scopes */

bool entry_is_readable(const struct application *application, const struct release_entry *entry,
                       const Brood__Token *token)
{
    if (token_allows_all(token, READ)) return true;
    /* A removal has the scope of what it has removed. */
    const struct release_entry *scope =
        entry->revision != NULL ? entry : entry_predecessor(application, entry);
    struct subject subject = {.name = entry->name};
    if (scope != NULL) subject = access_subject(entry->name, entry_spec(scope), NULL);
    return token_allows(token, READ, &subject);
}

bool release_is_readable(const struct application *application, const struct release *release,
                         const Brood__Token *token)
{
    if (release == NULL) return false;
    struct subject whole = {.application = application->name};
    if (token_allows(token, READ, &whole)) return true;
    g_autoptr(GPtrArray) entries = release_entries(application, release->number);
    EACH_POINTER (const struct release_entry, entry, entries)
        if (entry_is_readable(application, entry, token)) return true;
    return false;
}

/* ------------------------------------------------------------------ labels */

static Brood__ReleaseLabel *label_new(const char *application, struct release_label found,
                                      const struct release *release)
{
    Brood__ReleaseLabel *label = message_new(&brood__release_label__descriptor);
    label->application = g_strdup(application);
    label->number = found.number;
    label->git_sha = g_strdup(found.git_sha);
    /* A rollback can restore a spec that is older than the commit of its target. */
    if (release != NULL && g_strcmp0(release->git_sha, found.git_sha) == 0)
        label->message = g_strdup(release->message);
    return label;
}

Brood__ReleaseLabel *label_of_release(const struct release *release)
{
    struct release_label found = {release->number, release->git_sha};
    return label_new(release->application, found, release);
}

static Brood__ReleaseLabel *look_up(const struct state *state, const char *application,
                                    struct release_label found)
{
    if (found.number == 0) return NULL;
    return label_new(application, found,
                     application_release(state_application(state, application), found.number));
}

Brood__ReleaseLabel *label_of_spec(const struct state *state, const char *workload,
                                   const struct spec *spec)
{
    return look_up(state, application_name(workload, spec),
                   workload_release(state, workload, spec, false));
}

Brood__ReleaseLabel *label_of_child(const struct state *state, const struct child_record *child)
{
    return look_up(state, child_application(child), child_release_label(state, child));
}

/* ------------------------------------------------------------------ one release */

static const char *status_of(const struct release *release)
{
    if (release->rolled_back_by != 0 && release->status == RELEASE_STATUS(SUCCEEDED) &&
        !release_has_only_set_secrets(release))
        return "rolled_back";
    if (release->status == RELEASE_STATUS(RUNNING)) return "in_progress";
    return json_enum_name(&brood__release_record__status__descriptor, (int)release->status);
}

/* Once the release before is no longer kept, a missing predecessor proves nothing. */
static bool is_creation(const struct application *application, const struct release_entry *entry)
{
    if (entry->release > 1 && application_release(application, entry->release - 1) == NULL)
        return false;
    return entry_predecessor(application, entry) == NULL;
}

static Brood__ReleaseChange *describe_change(const struct application *application,
                                             const struct release_entry *entry)
{
    Brood__ReleaseChange *change = message_new(&brood__release_change__descriptor);
    change->name = g_strdup(entry->name);
    if (entry->revision == NULL) change->action = g_strdup("delete");
    else if (is_creation(application, entry)) change->action = g_strdup("create");
    else change->action = g_strdup("update");
    return change;
}

static Brood__ReleaseJob__Result result_of(const struct release *release,
                                           const struct release_entry *entry)
{
    if (entry->job == JOB_RESULT(COMPLETED)) return SHOWN_RESULT(RAN);
    if (entry->job == JOB_RESULT(UNSUCCESSFUL)) return SHOWN_RESULT(FAILED);
    if (entry->job == JOB_RESULT(STARTED) || release->status == RELEASE_STATUS(RUNNING))
        return SHOWN_RESULT(PENDING);
    return SHOWN_RESULT(NOT_RUN);
}

static void add_entries(Brood__ApplicationRelease *shown, const struct application *application,
                        const struct release *release, const Brood__Token *token, size_t limit)
{
    g_autoptr(GPtrArray) entries = release_entries(application, release->number);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (!entry->changed || !entry_is_readable(application, entry, token)) continue;
        shown->change_count += 1;
        if (shown->n_changes < limit)
            MESSAGE_APPEND(shown, changes, describe_change(application, entry));
        if (entry->job == JOB_RESULT(NO_JOB) || shown->n_jobs == limit) continue;
        if (release->kind == RELEASE_KIND(ROLLBACK)) continue; /* it runs none */
        Brood__ReleaseJob *job = message_new(&brood__release_job__descriptor);
        job->name = g_strdup(entry->name);
        job->result = result_of(release, entry);
        job->release = label_of_release(release);
        MESSAGE_APPEND(shown, jobs, job);
    }
}

Brood__ApplicationRelease *release_describe(const struct state *state,
                                            const struct application *application,
                                            const struct release *release,
                                            const Brood__Token *token, size_t limit)
{
    Brood__ApplicationRelease *shown = message_new(&brood__application_release__descriptor);
    shown->number = release->number;
    shown->git_sha = g_strdup(release->git_sha);
    shown->message = g_strdup(release->message);
    shown->by = g_strdup(release->by);
    shown->caller = g_strdup(release->caller);
    if (release->created_at != 0) MESSAGE_SET(shown, created_at, release->created_at);
    if (state_rollout(state, release->rollout) != NULL)
        shown->rollout = rollout_id(state, release->rollout);
    else if (release->rollout != 0) shown->rollout = release_name(release);
    shown->kind =
        g_strdup(json_enum_name(&brood__release_record__kind__descriptor, (int)release->kind));
    if (release->returns_to != 0) MESSAGE_SET(shown, returns_to, release->returns_to);
    MESSAGE_SET(shown, partial, release->partial);
    MESSAGE_SET(shown, automatic, release->automatic);
    shown->status = g_strdup(status_of(release));
    shown->worked = application != NULL ? release_has_worked(state, release) : release->worked;
    shown->current = application == NULL || release == application_newest(application);
    if (application != NULL) add_entries(shown, application, release, token, limit);
    return shown;
}
