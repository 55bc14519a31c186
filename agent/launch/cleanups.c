#include "agent/launch/cleanups.h"
#include "agent/launch/launch.h"
#include "agent/launch/runner_request.h"
#include "agent/life/decide/exit_reason.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include <inttypes.h>

/* For a runner that cannot be started, or is killed again. A hook that fails is not repeated. */
#define ATTEMPTS_MAX 3
#define RETRY_MS 1000
/* Added to the time limits of the hooks: a machine may be very slow after a boot or an OOM kill. */
#define SLACK_MS 10000
#define NEVER UINT64_MAX

enum cleanup_state {
    CLEANUP_RECALLED, /* from the disk; the warden has not listed a process of its start */
    CLEANUP_OWED,     /* the runner of its start may live */
    CLEANUP_WAITING,  /* the next attempt begins at `due_ms` */
    CLEANUP_RUNNING,  /* it is killed at `due_ms` */
    CLEANUP_KILLED,
    CLEANUP_UNKILLABLE,
};

struct cleanup {
    struct warden_identity start;
    enum cleanup_state state;
    Brood__OwedCleanup *owed; /* NULL: a runner that was adopted had removed the file already */
    unsigned attempts;
    uint64_t due_ms;
    struct child_exit exit; /* of the start; points to the next three strings */
    char *error_line, *taken_port, *leftover_names;
};

struct cleanups {
    struct store *store;
    struct logs *logs;
    const struct warden_facts *warden; /* NULL until cleanups_begin */
    struct cleanups_hooks hooks;
    GHashTable *all;    /* name → struct cleanup, owned */
    GHashTable *active; /* set of those that are WAITING, RUNNING or KILLED */
    struct deadline timer;
};

static void cleanup_free(void *data)
{
    struct cleanup *cleanup = data;
    message_free(cleanup->owed);
    g_free(cleanup->error_line);
    g_free(cleanup->taken_port);
    g_free(cleanup->leftover_names);
    g_free(cleanup);
}

static struct cleanup *add(struct cleanups *cleanups, const char *name, uint64_t epoch,
                           uint32_t incarnation, enum cleanup_state state)
{
    struct cleanup *cleanup = g_new(struct cleanup, 1);
    *cleanup = (struct cleanup){
        .start = {.epoch = epoch, .incarnation = incarnation}, .state = state, .due_ms = NEVER};
    g_strlcpy(cleanup->start.name, name, sizeof cleanup->start.name);
    g_hash_table_replace(cleanups->all, cleanup->start.name, cleanup);
    return cleanup;
}

/* `incarnation`: of the start, or of its clean-up. */
static struct cleanup *find(const struct cleanups *cleanups, const char *name, uint64_t epoch,
                            uint32_t incarnation)
{
    struct cleanup *cleanup = g_hash_table_lookup(cleanups->all, name);
    bool same = cleanup != NULL && cleanup->start.epoch == epoch &&
                cleanup->start.incarnation == (incarnation & ~WARDEN_CLEANUP);
    return same ? cleanup : NULL;
}

static struct cleanup *find_process(const struct cleanups *cleanups,
                                    const struct warden_identity *process)
{
    return find(cleanups, process->name, process->epoch, process->incarnation);
}

static struct warden_identity process_of(const struct cleanup *cleanup)
{
    struct warden_identity process = cleanup->start;
    process.incarnation |= WARDEN_CLEANUP;
    return process;
}

static struct manager_event event_of(const struct cleanup *cleanup, enum manager_event_kind kind)
{
    return (struct manager_event){.kind = kind,
                                  .name = cleanup->start.name,
                                  .epoch = cleanup->start.epoch,
                                  .incarnation = cleanup->start.incarnation,
                                  .exit = cleanup->exit};
}

static void wake_at(struct cleanups *cleanups, uint64_t due_ms)
{
    if (due_ms < cleanups->timer.due_ms) deadline_set(&cleanups->timer, due_ms);
}

static void activate(struct cleanups *cleanups, struct cleanup *cleanup, enum cleanup_state state,
                     uint64_t due_ms)
{
    cleanup->state = state;
    cleanup->due_ms = due_ms;
    g_hash_table_add(cleanups->active, cleanup);
    wake_at(cleanups, due_ms);
}

/* If this fails, the next agent cleans up once more. */
static void remove_file(struct cleanups *cleanups, const char *name)
{
    g_autoptr(GError) error = NULL;
    if (!store_forget_cleanup(cleanups->store, name, &error))
        g_warning("cannot remove the clean-up record name=%s error=%s", name, error->message);
}

/* ---------------------------------------------------------------- running one */

/* `why`: why it has failed, or NULL. */
static void finish(struct cleanups *cleanups, struct cleanup *cleanup, const char *why)
{
    const struct warden_identity *start = &cleanup->start;
    g_autofree char *text = why != NULL ? g_strconcat("clean-up failed: ", why, NULL) : NULL;
    if (why == NULL) g_message("cleaned up name=%s epoch=%" PRIu64, start->name, start->epoch);
    else
        g_warning("clean-up failed name=%s epoch=%" PRIu64 " error=%s", start->name, start->epoch,
                  why);
    if (store_has_cleanup(cleanups->store, start->name)) remove_file(cleanups, start->name);
    g_hash_table_remove(cleanups->active, cleanup);
    g_hash_table_steal(cleanups->all, start->name);
    struct manager_event event = event_of(cleanup, EVENT_EMPTY);
    event.error_text = text;
    cleanups->hooks.ended(&event, cleanups->hooks.data);
    cleanup_free(cleanup);
}

static void retry_or_give_up(struct cleanups *cleanups, struct cleanup *cleanup, const char *why)
{
    if (cleanup->attempts >= ATTEMPTS_MAX || cleanup->owed == NULL) {
        finish(cleanups, cleanup, why);
        return;
    }
    g_warning("retrying the clean-up name=%s error=%s", cleanup->start.name, why);
    activate(cleanups, cleanup, CLEANUP_WAITING, clock_boot_ms() + RETRY_MS);
}

static void attempt(struct cleanups *cleanups, struct cleanup *cleanup)
{
    const struct warden_identity *start = &cleanup->start;
    const Brood__SecretEntry *missing = secrets_find_missing(cleanup->owed->request->spec);
    if (missing != NULL) {
        g_autofree char *why = g_strdup_printf("cannot decrypt secret '%.64s'", missing->key);
        finish(cleanups, cleanup, why);
        return;
    }
    struct launch_request request;
    g_autoptr(GError) error = NULL;
    g_autofree char *file = store_cleanup_path(cleanups->store, start->name);
    g_message("starting the clean-up name=%s epoch=%" PRIu64 " incarnation=%u", start->name,
              start->epoch, start->incarnation);
    runner_request_of_cleanup(&request, cleanup->owed, cleanups->warden->cgroup == NULL, file);
    cleanup->attempts += 1;
    activate(cleanups, cleanup, CLEANUP_RUNNING, NEVER);
    if (!warden_link_start(cleanups->warden->link, &request, &error))
        retry_or_give_up(cleanups, cleanup, error->message);
    launch_request_clear(&request);
}

static void kill_late(struct cleanups *cleanups, struct cleanup *cleanup)
{
    struct warden_identity process = process_of(cleanup);
    activate(cleanups, cleanup, CLEANUP_KILLED, NEVER);
    warden_link_stop(cleanups->warden->link, &process, 0, 0);
}

static void on_timer(void *data)
{
    struct cleanups *cleanups = data;
    g_autoptr(GList) active = g_hash_table_get_keys(cleanups->active);
    EACH_LINKED (struct cleanup, cleanup, active) {
        if (cleanup->due_ms > clock_boot_ms() || cleanups->warden == NULL)
            wake_at(cleanups, cleanup->due_ms);
        else if (cleanup->state == CLEANUP_WAITING) attempt(cleanups, cleanup);
        else kill_late(cleanups, cleanup);
    }
}

static void begin(struct cleanups *cleanups, struct cleanup *cleanup)
{
    struct manager_event event = event_of(cleanup, EVENT_CLEANING);
    if (cleanup->state != CLEANUP_RUNNING)
        activate(cleanups, cleanup, CLEANUP_WAITING, clock_boot_ms());
    cleanups->hooks.begun(&event, cleanups->hooks.data);
}

void cleanups_on_running(struct cleanups *cleanups, const struct warden_identity *process,
                         uint64_t started_ms, const int output[2], const Brood__ChildSpec *assigned)
{
    struct cleanup *cleanup = find_process(cleanups, process);
    uint32_t incarnation = process->incarnation & ~WARDEN_CLEANUP;
    if (cleanup == NULL)
        cleanup = add(cleanups, process->name, process->epoch, incarnation, CLEANUP_RUNNING);
    const Brood__ChildSpec *spec = cleanup->owed != NULL ? cleanup->owed->request->spec : NULL;
    uint64_t limit_ms = spec != NULL ? runner_cleanup_ms(spec) : 0;
    uint64_t since_ms = spec != NULL ? started_ms : clock_boot_ms();
    logs_attach(cleanups->logs, process->name, process->epoch, incarnation, output,
                spec != NULL ? spec : assigned);
    activate(cleanups, cleanup, CLEANUP_RUNNING, since_ms + limit_ms + SLACK_MS);
}

void cleanups_on_not_started(struct cleanups *cleanups, const struct warden_not_started *message)
{
    struct cleanup *cleanup = find_process(cleanups, &message->identity);
    g_autofree char *why =
        g_strconcat("cannot start the runner: ", g_strerror(message->error), NULL);
    if (cleanup != NULL) retry_or_give_up(cleanups, cleanup, why);
}

void cleanups_on_empty(struct cleanups *cleanups, const struct warden_exited *message)
{
    static const Brood__ChildSpec plain = BROOD__CHILD_SPEC__INIT;
    struct cleanup *cleanup = find_process(cleanups, &message->identity);
    if (cleanup == NULL) return;
    const struct warden_identity *start = &cleanup->start;
    g_autofree char *words =
        logs_error_line(cleanups->logs, start->name, start->epoch, start->incarnation);
    struct child_exit exit = {.known = true,
                              .started = true,
                              .code = message->code,
                              .signal = message->signal,
                              .error_line = words};
    Brood__ChildStatus__Failure class;
    g_autofree char *why = message->code != 0 ? exit_reason(&plain, &exit, &class) : NULL;
    if (why == NULL || !store_has_cleanup(cleanups->store, start->name))
        finish(cleanups, cleanup, why);
    else if (cleanup->state == CLEANUP_RUNNING) retry_or_give_up(cleanups, cleanup, why);
    else finish(cleanups, cleanup, "timed out");
}

void cleanups_on_unkillable(struct cleanups *cleanups, const struct warden_identity *process)
{
    struct cleanup *cleanup = find_process(cleanups, process);
    if (cleanup == NULL) return;
    cleanup->state = CLEANUP_UNKILLABLE;
    g_hash_table_remove(cleanups->active, cleanup);
}

/* ---------------------------------------------------------------- the starts of children */

bool cleanups_record(struct cleanups *cleanups, const struct launch_request *request,
                     const Brood__ChildSpec *spec, char **file, GError **error)
{
    g_assert(!cleanups_is_pending(cleanups, spec->name));
    message_autofree Brood__OwedCleanup *owed = runner_request_owed_cleanup(request, spec);
    *file = NULL;
    if (owed == NULL) return true;
    if (!store_write_cleanup(cleanups->store, owed, error)) return false;
    struct cleanup *cleanup =
        add(cleanups, spec->name, owed->epoch, owed->incarnation, CLEANUP_OWED);
    cleanup->owed = g_steal_pointer(&owed);
    *file = store_cleanup_path(cleanups->store, spec->name);
    return true;
}

void cleanups_cancel(struct cleanups *cleanups, const struct warden_identity *start)
{
    const struct cleanup *cleanup = find_process(cleanups, start);
    if (cleanup == NULL || cleanup->state != CLEANUP_OWED) return;
    remove_file(cleanups, start->name);
    g_hash_table_remove(cleanups->all, start->name);
}

bool cleanups_hold_end(struct cleanups *cleanups, const struct manager_event *event)
{
    struct cleanup *cleanup = find(cleanups, event->name, event->epoch, event->incarnation);
    if (cleanup == NULL || cleanup->state != CLEANUP_OWED) return false;
    if (!store_has_cleanup(cleanups->store, event->name)) {
        g_hash_table_remove(cleanups->all, event->name);
        return false;
    }
    cleanup->exit = event->exit;
    cleanup->exit.error_line = cleanup->error_line = g_strdup(event->exit.error_line);
    cleanup->exit.taken_port = cleanup->taken_port = g_strdup(event->exit.taken_port);
    cleanup->exit.leftover_names = cleanup->leftover_names = g_strdup(event->exit.leftover_names);
    begin(cleanups, cleanup);
    return true;
}

bool cleanups_is_pending(const struct cleanups *cleanups, const char *name)
{
    return g_hash_table_contains(cleanups->all, name);
}

bool cleanups_are_running(const struct cleanups *cleanups)
{
    return g_hash_table_size(cleanups->active) > 0;
}

/* ---------------------------------------------------------------- the agent's start */

static void recall_one(const Brood__OwedCleanup *owed, void *data)
{
    struct cleanup *cleanup =
        add(data, owed->request->spec->name, owed->epoch, owed->incarnation, CLEANUP_RECALLED);
    cleanup->owed = message_copy(&owed->base);
}

struct cleanups *cleanups_open(uv_loop_t *loop, struct store *store, struct logs *logs,
                               const struct cleanups_hooks *hooks)
{
    struct cleanups *cleanups = g_new(struct cleanups, 1);
    *cleanups = (struct cleanups){.store = store, .logs = logs, .hooks = *hooks};
    cleanups->all = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, cleanup_free);
    cleanups->active = g_hash_table_new(NULL, NULL);
    deadline_open(&cleanups->timer, loop, on_timer, cleanups);
    store_each_cleanup(store, recall_one, cleanups);
    return cleanups;
}

void cleanups_record_listed(struct cleanups *cleanups, const struct warden_identity *start)
{
    struct cleanup *cleanup = find_process(cleanups, start);
    if (cleanup != NULL) cleanup->state = CLEANUP_OWED;
}

void cleanups_begin(struct cleanups *cleanups, const struct warden_facts *warden)
{
    g_autoptr(GList) all = g_hash_table_get_values(cleanups->all);
    cleanups->warden = warden;
    EACH_LINKED (struct cleanup, cleanup, all) {
        if (cleanup->state != CLEANUP_OWED) begin(cleanups, cleanup);
    }
}

void cleanups_close(struct cleanups *cleanups)
{
    if (cleanups == NULL) return;
    g_hash_table_unref(cleanups->active);
    g_hash_table_unref(cleanups->all);
    deadline_close_and_free(&cleanups->timer);
}
