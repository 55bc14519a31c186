#include "agent/start/starts.h"
#include "agent/launch/runner_request.h"
#include "agent/local_data/owner_change.h"
#include "agent/users/user_records.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/model/spec/isolation.h"
#include <inttypes.h>

/* A shorter wait for admission is not worth a write on every server. */
#define UNREPORTED_WAIT_MS 500

struct start {
    struct starts *starts;
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    enum start_state state;
    union {
        struct artifact_fetch *artifacts; /* in START_AWAITS_ARTIFACTS */
        struct account_lookup *user;      /* in START_AWAITS_USER */
        struct owner_change *owner;       /* in START_AWAITS_OWNER */
    } job;
    struct account *account; /* in START_AWAITS_FILES, and from START_AWAITS_ADMISSION on */
    uint64_t report_ms;      /* while it is in starts->unreported; otherwise 0 */
    GList unreported_link;
    GList link; /* in starts->queue, while start_state_is_queued */
};

struct starts {
    struct starts_options options;
    struct job_pool *accounts, *owner_changes;
    bool is_in_burst;
    GHashTable *waiting;    /* name, borrowed from the value → struct start */
    GQueue queue;           /* struct start, oldest first */
    uint64_t next_batch_ms; /* no batch before this time, so that a slow disk cannot hog the loop */
    GQueue unreported;      /* struct start in START_AWAITS_ADMISSION, oldest first */
    GQueue failures;        /* struct failed_start, oldest first */
    GHashTable *failed_names; /* the set of their names, borrowed from them */
    struct {
        bool is_running;
        uv_work_t work;
        struct start_failure failure;
    } default_lookup;
    /* A dynamic user's owner → struct account, so that a restart need not wait for a thread. It has
     * no isolated children, and is emptied before the users' records could expire. */
    GHashTable *known_users;
    uint64_t known_users_until_ms;
};

/* ---------------------------------------------------------------- states */

static void cancel_report(struct start *start)
{
    if (start->report_ms != 0) g_queue_unlink(&start->starts->unreported, &start->unreported_link);
    start->report_ms = 0;
}

static void enter(struct start *start, enum start_state next)
{
    g_assert(next >= start->state);
    cancel_report(start);
    bool was_queued = start_state_is_queued(start->state);
    bool is_queued = start_state_is_queued(next);
    if (is_queued && !was_queued) g_queue_push_tail_link(&start->starts->queue, &start->link);
    if (was_queued && !is_queued) g_queue_unlink(&start->starts->queue, &start->link);
    start->state = next;
}

static struct account *account_new(const struct account *account)
{
    struct account *copy = g_new(struct account, 1);
    account_copy(copy, account);
    return copy;
}

static void account_free(void *account)
{
    if (account != NULL) account_clear(account);
    g_free(account);
}

/* The same as enter, for a state in which the start keeps its account. */
static void enter_with(struct start *start, enum start_state next, const struct account *account)
{
    enter(start, next);
    if (start->account == NULL) start->account = account_new(account);
}

static void start_free(void *data)
{
    struct start *start = data;
    if (start_state_is_queued(start->state)) g_queue_unlink(&start->starts->queue, &start->link);
    cancel_report(start);
    account_free(start->account);
    g_free(start->name);
    g_free(start);
}

/* Frees the start, as do all functions named finish_*. Its job must have ended. */
static void finish(struct start *start)
{
    g_hash_table_remove(start->starts->waiting, start->name);
}

static void finish_with_failure(struct start *start, const struct start_failure *failure)
{
    g_warning("not started name=%s reason=%s", start->name, failure->reason);
    struct failed_start *failed = g_new(struct failed_start, 1);
    *failed =
        (struct failed_start){g_strdup(start->name), start->epoch, start->incarnation, *failure};
    g_queue_push_tail(&start->starts->failures, failed);
    g_hash_table_add(start->starts->failed_names, failed->name);
    start_admission_cancel(start->starts->options.admission, start->name);
    finish(start);
}

static const Brood__Assignment *assignment_of(const struct start *start)
{
    const Brood__Assignment *assignment =
        manager_assignment(start->starts->options.manager, start->name);
    g_assert(assignment != NULL); /* disowning a child cancels its start */
    return assignment;
}

/* ---------------------------------------------------------------- after the waits */

/* Adds the user and the ports to the child's record. On an error, this and the following steps
 * return false and set `failure`. */
static bool prepare_start(const struct starts_options *options, const char *name,
                          const struct account *account, struct start_failure *failure)
{
    manager_set_user(options->manager, name, account->name);
    const Brood__Assignment *assignment = manager_assignment(options->manager, name);
    const Brood__ChildStatus *status = manager_status(options->manager, name);
    if (status->runner != NULL &&
        start_failure_of_node(assignment->spec, options->warden->cgroup == NULL, failure))
        return false;
    Brood__PortEntry **ports =
        launch_choose_ports(options->launch, assignment->spec, status, failure);
    if (ports == NULL) return false;
    manager_set_ports(options->manager, name, ports, assignment->spec->n_ports);
    launch_free_ports(ports, assignment->spec->n_ports);
    return true;
}

static bool record_start(const struct starts_options *options, const char *name,
                         struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    /* Write first: that has a timeout, but creating the child's directory on the same disk has
     * none. */
    if (!child_records_write(options->records, name, &error)) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                    "cannot write the child's record: %s", error->message);
        return false;
    }
    return true;
}

static bool send_request(const struct starts_options *options,
                         struct launch_request *launch_request, const Brood__ChildSpec *spec,
                         struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *cleanup_file = NULL;
    if (!cleanups_record(options->cleanups, launch_request, spec, &cleanup_file, &error)) {
        *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                    "cannot record the clean-up to run after the child exits: %s",
                                    error->message);
        return false;
    }
    launch_offer_namespaces(options->launch, launch_request); /* the record would outlast them */
    const Brood__ChildStatus *status = manager_status(options->manager, spec->name);
    if (status->runner != NULL)
        runner_request_of_child(launch_request, spec, status, options->warden->cgroup == NULL,
                                cleanup_file);
    if (warden_link_start(options->warden->link, launch_request, &error)) return true;
    cleanups_cancel(options->cleanups, &launch_request->message.identity);
    *failure =
        start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, false, "%s", error->message);
    failure->postponed = error_is(error, ERROR_DISCONNECTED); /* until there is a new warden */
    return false;
}

static bool grant_api_access(const struct starts_options *options,
                             const Brood__Assignment *assignment, const struct warden_start *start,
                             struct start_failure *failure)
{
    g_autoptr(GError) error = NULL;
    uid_t user = start->set_user ? start->uid : geteuid();
    if (api_files_grant(options->api_files, assignment, user, &error)) return true;
    *failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                                "cannot write the files for 'api': %s", error->message);
    return false;
}

static bool send_start(const struct starts_options *options, const char *name,
                       const struct account *account, struct start_failure *failure)
{
    const Brood__Assignment *assignment = manager_assignment(options->manager, name);
    const Brood__ChildStatus *status = manager_status(options->manager, name);
    struct launch_request launch_request;
    Brood__Assignment current = *assignment;
    current.has_state = states_has_state(options->states, assignment);
    if (!launch_prepare(options->launch, &current, status, account, &launch_request, failure))
        return false;
    exposure_flush(options->exposure);
    port_filter_add(options->port_filter, assignment->spec, status);
    bool started = grant_api_access(options, assignment, &launch_request.message, failure);
    if (started) started = send_request(options, &launch_request, assignment->spec, failure);
    launch_request_clear(&launch_request);
    return started;
}

/* The start's record must be on disk. */
static void finish_recorded(struct start *start, const struct account *account)
{
    struct start_failure failure = {.retry = false};
    if (!send_start(&start->starts->options, start->name, account, &failure)) {
        finish_with_failure(start, &failure);
        return;
    }
    g_message("start name=%s epoch=%" PRIu64 " incarnation=%u", start->name, start->epoch,
              start->incarnation);
    finish(start);
}

/* Records and sends a start without a batch. */
static void finish_alone(struct start *start, const struct account *account)
{
    const struct starts_options *options = &start->starts->options;
    struct start_failure failure = {.retry = false};
    if (!prepare_start(options, start->name, account, &failure))
        finish_with_failure(start, &failure);
    else if (!record_start(options, start->name, &failure)) finish_with_failure(start, &failure);
    else finish_recorded(start, account);
}

/* ---------------------------------------------------------------- batches */

void starts_set_burst(struct starts *starts, bool is_in_burst)
{
    starts->is_in_burst = is_in_burst;
}

bool starts_are_in_burst(const struct starts *starts)
{
    return starts->is_in_burst;
}

bool starts_have_batch(const struct starts *starts)
{
    return starts->queue.length > 0 && !starts->default_lookup.is_running &&
           starts->options.warden->link != NULL;
}

bool starts_have_backlog(const struct starts *starts)
{
    if (starts->options.warden->link == NULL) return false;
    return starts_have_batch(starts) || warden_link_is_behind(starts->options.warden->link);
}

static bool is_batch_due(const struct starts *starts)
{
    if (!starts_have_batch(starts)) return false;
    bool is_filling = starts->is_in_burst && starts->queue.length < STARTS_PER_BATCH;
    if (is_filling || clock_boot_ms() < starts->next_batch_ms) return false;
    /* Send starts only as fast as the warden reads them, so that no stop or restart waits behind a
     * burst. */
    return !warden_link_is_behind(starts->options.warden->link);
}

static void queue_admitted(struct starts *starts)
{
    for (const char *name; (name = start_admission_take(starts->options.admission)) != NULL;) {
        struct start *start = g_hash_table_lookup(starts->waiting, name);
        g_assert(start != NULL && start->state == START_AWAITS_ADMISSION);
        enter(start, START_AWAITS_BATCH);
    }
}

/* This needs no timer, because the admission reviews its starts frequently while any waits. */
static void report_long_waits(struct starts *starts)
{
    for (struct start *start; (start = g_queue_peek_head(&starts->unreported)) != NULL;) {
        if (clock_boot_ms() < start->report_ms) return;
        cancel_report(start);
        starts->options.changed(start->name, starts->options.data);
    }
}

void starts_send_batch(struct starts *starts)
{
    queue_admitted(starts);
    report_long_waits(starts);
    if (!is_batch_due(starts)) return;
    bool is_prepared[STARTS_PER_BATCH];
    const char *prepared_names[STARTS_PER_BATCH] = {NULL};
    size_t count = 0, prepared = 0;
    EACH_LINKED (const struct start, start, starts->queue.head) {
        if (count == STARTS_PER_BATCH) break;
        g_assert(start->state == START_AWAITS_BATCH);
        struct start_failure failure;
        is_prepared[count] = prepare_start(&starts->options, start->name, start->account, &failure);
        if (is_prepared[count]) prepared_names[prepared++] = start->name;
        count++;
    }

    size_t written = child_records_write_batch(starts->options.records, prepared_names, prepared);
    size_t sent = 0;
    for (size_t i = 0; i < count; i++) {
        struct start *start = g_queue_peek_head(&starts->queue);
        if (!is_prepared[i] || written == 0) {
            finish_alone(start,
                         start->account); /* repeats the failed step, and reports its error */
        } else if (sent < written) {
            finish_recorded(start, start->account);
            sent++;
        } else { /* the disk is slow, so the rest stays queued */
            starts->next_batch_ms = clock_boot_ms() + STARTS_POLL_MS;
            return;
        }
    }
}

/* A restart does not wait behind first starts. */
static bool is_part_of_burst(const struct start *start)
{
    if (start->starts->is_in_burst) return true;
    return start->incarnation == 1 && starts_have_backlog(start->starts);
}

/* ---------------------------------------------------------------- admission */

/* Returns false if there is nothing to wait for. */
static bool await_admission(struct start *start, const struct account *account)
{
    const struct starts_options *options = &start->starts->options;
    if (start_admission_request(options->admission, start->name)) return false;
    enter_with(start, START_AWAITS_ADMISSION, account);
    start->report_ms = clock_boot_ms() + UNREPORTED_WAIT_MS;
    g_queue_push_tail_link(&start->starts->unreported, &start->unreported_link);
    return true;
}

static void continue_after_owner(struct start *start, const struct account *account)
{
    if (await_admission(start, account)) return;
    if (is_part_of_burst(start)) enter_with(start, START_AWAITS_BATCH, account);
    else finish_alone(start, account);
}

void starts_review(struct starts *starts, const char *name)
{
    if (!g_hash_table_contains(starts->waiting, name))
        start_admission_review(starts->options.admission, name);
}

/* ---------------------------------------------------------------- the owner of the data */

/* Once the warden is lost, this and the other callbacks leave their start to the next agent. */
static void on_owner_changed(const struct account *account, void *data)
{
    struct start *start = data;
    struct starts *starts = start->starts;
    g_assert(start->state == START_AWAITS_OWNER);
    if (starts->options.warden->is_lost) return;
    continue_after_owner(start, account);
    starts->options.progressed(starts->options.data);
}

/* For g_free. */
static char *data_path_of(const struct start *start)
{
    return data_directory_path(launch_agent_directory(start->starts->options.launch), start->name);
}

static bool needs_owner_change(const struct start *start, const struct account *account)
{
    g_autofree char *path = data_path_of(start);
    return data_directory_needs_owner_change(path, assignment_of(start), account,
                                             start->starts->options.secured);
}

static void await_owner(struct start *start, const struct account *account)
{
    g_autofree char *path = data_path_of(start);
    g_message("changing the owner of the data directory name=%s uid=%u", start->name, account->uid);
    enter(start, START_AWAITS_OWNER);
    start->job.owner =
        owner_change_begin(start->starts->owner_changes, path, assignment_of(start)->spec, account,
                           on_owner_changed, start);
}

/* ---------------------------------------------------------------- saved files */

static void continue_after_files(struct start *start, const struct account *account)
{
    if (needs_owner_change(start, account)) await_owner(start, account);
    else continue_after_owner(start, account);
}

static void on_files(void *data)
{
    struct start *start = data;
    struct starts *starts = start->starts;
    g_assert(start->state == START_AWAITS_FILES);
    if (starts->options.warden->is_lost) return;
    continue_after_files(start, start->account);
    starts->options.progressed(starts->options.data);
}

/* Returns false if there is nothing to wait for. */
static bool await_files(struct start *start, const struct account *account)
{
    if (!saves_prepare(start->starts->options.saves, start->name, account, on_files, start))
        return false;
    enter_with(start, START_AWAITS_FILES, account);
    return true;
}

static void continue_after_user(struct start *start, const struct account *account)
{
    if (!await_files(start, account)) continue_after_files(start, account);
}

/* ---------------------------------------------------------------- the user */

static void look_up_default_user(uv_work_t *work)
{
    struct starts *starts = work->data;
    launch_find_default(starts->options.launch, &starts->default_lookup.failure);
}

static void on_default_user(uv_work_t *work, int status)
{
    struct starts *starts = work->data;
    const struct starts_options *options = &starts->options;
    (void)status;
    if (options->warden->is_lost || options->warden->link == NULL)
        return; /* the agent is exiting */
    starts->default_lookup.is_running = false;
    const struct account *account = launch_known_default(options->launch);
    for (GList *link = starts->queue.head; link != NULL;) {
        struct start *start = link->data;
        link = link->next;
        if (start->state != START_AWAITS_DEFAULT_USER) continue;
        if (account == NULL) finish_with_failure(start, &starts->default_lookup.failure);
        else if (await_files(start, account)) continue;
        else if (needs_owner_change(start, account)) await_owner(start, account);
        else if (await_admission(start, account)) continue;
        else enter_with(start, START_AWAITS_BATCH, account);
    }
    starts->options.progressed(starts->options.data);
}

static void await_default_user(struct start *start)
{
    struct starts *starts = start->starts;
    enter(start, START_AWAITS_DEFAULT_USER);
    if (starts->default_lookup.is_running) return;
    starts->default_lookup.is_running = true;
    starts->default_lookup.work.data = starts;
    uv_queue_work(starts->options.loop, &starts->default_lookup.work, look_up_default_user,
                  on_default_user);
}

/* The key of the start's user in `known_users`, or NULL if that user is never there. */
static const char *known_user_key(const struct start *start)
{
    const Brood__Assignment *assignment = assignment_of(start);
    if (assignment->spec->user != NULL || spec_is_isolated(assignment->spec)) return NULL;
    return assignment->dynamic_user != NULL ? assignment->dynamic_user->owner : NULL;
}

static const struct account *find_known_user(const struct start *start)
{
    struct starts *starts = start->starts;
    if (clock_boot_ms() >= starts->known_users_until_ms) {
        g_hash_table_remove_all(starts->known_users);
        starts->known_users_until_ms = clock_boot_ms() + USER_RECORD_KEPT_MS / 2;
    }
    const char *key = known_user_key(start);
    return key != NULL ? g_hash_table_lookup(starts->known_users, key) : NULL;
}

static void on_user(const struct account *account, const struct start_failure *failure, void *data)
{
    struct start *start = data;
    struct starts *starts = start->starts;
    g_assert(start->state == START_AWAITS_USER);
    if (starts->options.warden->is_lost) return;
    if (account != NULL && known_user_key(start) != NULL)
        g_hash_table_insert(starts->known_users, g_strdup(known_user_key(start)),
                            account_new(account));
    if (account == NULL) finish_with_failure(start, failure);
    else continue_after_user(start, account);
    starts->options.progressed(starts->options.data);
}

static void await_user(struct start *start)
{
    const struct starts_options *options = &start->starts->options;
    enter(start, START_AWAITS_USER);
    start->job.user = account_lookup_begin(start->starts->accounts, assignment_of(start),
                                           launch_agent_directory(options->launch), on_user, start);
}

static void continue_after_artifacts(struct start *start)
{
    const struct launch *launch = start->starts->options.launch;
    bool keeps_own_user = launch_keeps_own_user(launch, assignment_of(start)->spec);
    const struct account *account =
        keeps_own_user ? launch_known_default(launch) : find_known_user(start);
    if (account != NULL) continue_after_user(start, account);
    else if (keeps_own_user) await_default_user(start);
    else await_user(start);
}

/* ---------------------------------------------------------------- artifacts */

static void on_artifacts(const GError *error, void *data)
{
    struct start *start = data;
    struct starts *starts = start->starts;
    g_assert(start->state == START_AWAITS_ARTIFACTS);
    if (starts->options.warden->is_lost) return;
    if (error == NULL) {
        continue_after_artifacts(start);
    } else {
        struct start_failure failure = start_failure_of(
            BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT, error_is(error, ERROR_AGAIN),
            "cannot fetch artifacts: %s", error->message);
        finish_with_failure(start, &failure);
    }
    starts->options.progressed(starts->options.data);
}

static void continue_after_cleanup(struct start *start)
{
    start->job.artifacts = artifact_refs_await(start->starts->options.artifacts,
                                               assignment_of(start)->spec, on_artifacts, start);
    if (start->job.artifacts != NULL) enter(start, START_AWAITS_ARTIFACTS);
    else continue_after_artifacts(start);
}

/* ---------------------------------------------------------------- beginning and cancelling */

void starts_begin(struct starts *starts, const struct manager_effect *effect)
{
    const struct starts_options *options = &starts->options;
    g_assert(!g_hash_table_contains(starts->waiting, effect->name));
    start_admission_cancel(options->admission, effect->name);
    struct start *start = g_new(struct start, 1);
    *start = (struct start){
        .starts = starts,
        .name = g_strdup(effect->name),
        .epoch = effect->epoch,
        .incarnation = effect->incarnation,
        .state = START_NOT_WAITING,
        .unreported_link.data = start,
        .link.data = start,
    };
    g_hash_table_insert(starts->waiting, start->name, start);
    if (cleanups_is_pending(options->cleanups, start->name) ||
        child_directories_are_busy(options->directories, start->name))
        enter(start, START_AWAITS_CLEANUP);
    else continue_after_cleanup(start);
}

bool starts_resume(struct starts *starts, const char *name)
{
    if (starts->options.warden->is_lost) return false;
    struct start *start = g_hash_table_lookup(starts->waiting, name);
    if (start == NULL || start->state != START_AWAITS_CLEANUP) return false;
    continue_after_cleanup(start);
    starts->options.progressed(starts->options.data);
    return true;
}

bool starts_cancel(struct starts *starts, const char *name)
{
    static const char *const awaited[] = {
        [START_AWAITS_CLEANUP] = "the clean-up of an earlier start",
        [START_AWAITS_ARTIFACTS] = "artifacts to be fetched",
        [START_AWAITS_USER] = "the user lookup",
        [START_AWAITS_DEFAULT_USER] = "the user lookup",
        [START_AWAITS_FILES] = "its saved files",
        [START_AWAITS_ADMISSION] = "its turn to start",
        [START_AWAITS_BATCH] = "its turn to start",
        [START_AWAITS_OWNER] = "the owner of the data directory to be changed",
    };
    struct start *start = g_hash_table_lookup(starts->waiting, name);
    if (start == NULL) return false;
    if (starts->options.warden->is_lost) return true; /* its job may have ended already */
    switch (start->state) {
    case START_AWAITS_ARTIFACTS: artifact_fetch_cancel(start->job.artifacts); break;
    case START_AWAITS_USER: account_lookup_cancel(start->job.user); break;
    case START_AWAITS_FILES: saves_cancel_prepare(starts->options.saves, name); break;
    case START_AWAITS_OWNER: owner_change_cancel(start->job.owner); break;
    case START_AWAITS_CLEANUP:
    case START_AWAITS_DEFAULT_USER:
    case START_AWAITS_ADMISSION:
    case START_AWAITS_BATCH: break;
    case START_NOT_WAITING: g_assert_not_reached();
    }
    struct start_failure failure =
        start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED, true,
                         "stopped while waiting for %s", awaited[start->state]);
    finish_with_failure(start, &failure);
    return true;
}

/* ---------------------------------------------------------------- all starts */

enum start_state starts_state(const struct starts *starts, const char *name)
{
    const struct start *start = g_hash_table_lookup(starts->waiting, name);
    return start != NULL ? start->state : START_NOT_WAITING;
}

bool starts_is_unsent(const struct starts *starts, const char *name)
{
    return g_hash_table_contains(starts->waiting, name) ||
           g_hash_table_contains(starts->failed_names, name);
}

bool starts_have_failures(const struct starts *starts)
{
    return starts->failures.length > 0;
}

struct failed_start *starts_take_failure(struct starts *starts)
{
    struct failed_start *failed = g_queue_pop_head(&starts->failures);
    g_assert(failed != NULL);
    g_hash_table_remove(starts->failed_names, failed->name);
    return failed;
}

void failed_start_free(struct failed_start *failed)
{
    g_free(failed->name);
    g_free(failed);
}

struct starts *starts_open(struct starts_options options)
{
    struct starts *starts = g_new0(struct starts, 1);
    starts->options = options;
    starts->accounts = job_pool_open(options.loop, ACCOUNT_LOOKUP_THREADS);
    starts->owner_changes = job_pool_open(options.loop, 1);
    starts->waiting = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, start_free);
    starts->failed_names = g_hash_table_new(g_str_hash, g_str_equal);
    starts->known_users = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, account_free);
    return starts;
}

void starts_close(struct starts *starts)
{
    if (starts == NULL) return;
    job_pool_close(starts->accounts);
    job_pool_close(starts->owner_changes);
}

void starts_free(struct starts *starts)
{
    if (starts == NULL) return;
    g_hash_table_unref(starts->waiting);
    g_hash_table_unref(starts->failed_names);
    g_hash_table_unref(starts->known_users);
    g_queue_clear_full(&starts->failures, (GDestroyNotify)failed_start_free);
    g_free(starts);
}
