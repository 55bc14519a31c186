#include "agent/launch/runner_request.h"
#include "agent/records/store.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <fcntl.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

static char *directory;
static struct store *store;
static bool writes_time_out;

/* A busy disk can exceed the store's write timeout, so it applies only where a test asks for it. */
bool __real_job_pool_wait(struct job_pool *pool, int64_t timeout_ms);
bool __wrap_job_pool_wait(struct job_pool *pool, int64_t timeout_ms);
bool __wrap_job_pool_wait(struct job_pool *pool, int64_t timeout_ms)
{
    if (timeout_ms > 0 && !writes_time_out) timeout_ms = JOB_POOL_FOREVER;
    return __real_job_pool_wait(pool, timeout_ms);
}

static void set_up(void)
{
    directory = g_dir_make_tmp("brood-store-XXXXXX", NULL);
    store = store_open(directory, NULL, NULL);
    ck_assert_ptr_nonnull(store);
}

static void tear_down(void)
{
    store_close(store);
    folder_remove(directory, NULL);
    g_free(directory);
}

static bool try_save(const char *words)
{
    Brood__Assignment *assignment = assignment_of(words, 1);
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    Brood__AgentRecord record = BROOD__AGENT_RECORD__INIT;
    uint8_t bytes[4096];
    status.name = assignment->spec->name;
    status.has_epoch = status.has_incarnation = TRUE;
    status.epoch = assignment->epoch;
    status.incarnation = assignment->incarnation;
    record.assignment = assignment;
    record.status = &status;
    size_t size = brood__agent_record__pack(&record, bytes);
    bool saved = store_write(store, status.name, bytes, size, NULL);
    brood__assignment__free_unpacked(assignment, NULL);
    return saved;
}

static void save(const char *words)
{
    ck_assert(try_save(words));
}

static void note(const Brood__AgentRecord *record, void *data)
{
    g_string_append_printf(data, "%s:%u ", record->status->name,
                           (unsigned)record->assignment->epoch);
}

static void expect_records(const char *expected)
{
    g_autoptr(GString) found = g_string_new(NULL);
    ck_assert(store_each(store, note, found, NULL));
    ck_assert_str_eq(found->str, expected);
}

START_TEST(records_are_replaced_and_forgotten)
{
    save("web epoch=5"), save("web epoch=6"), expect_records("web:6 ");
    ck_assert(store_forget(store, "web", NULL));
    ck_assert(store_forget(store, "web", NULL)); /* it is no error that there is none */
    expect_records("");
}
END_TEST

static char *records_path(void)
{
    return g_build_filename(directory, "children.records", NULL);
}

static void open_again(void)
{
    store_close(store);
    store = store_open(directory, NULL, NULL);
    ck_assert_ptr_nonnull(store);
}

START_TEST(records_are_there_for_the_next_agent)
{
    save("web epoch=5"), save("db epoch=3"), save("web epoch=6");
    ck_assert(store_forget(store, "db", NULL));
    save("api epoch=9");
    open_again();
    expect_records("api:9 web:6 ");
}
END_TEST

START_TEST(a_truncated_record_does_not_affect_the_others)
{
    save("web epoch=5"), save("db epoch=3");
    g_autofree char *path = records_path();
    g_autofree char *whole = NULL;
    gsize size = 0;
    ck_assert(g_file_get_contents(path, &whole, &size, NULL));
    for (gsize cut = size / 2 + 4; cut < size; cut++) {
        store_close(store);
        ck_assert(g_file_set_contents(path, whole, (gssize)cut, NULL));
        store = store_open(directory, NULL, NULL);
        expect_records("web:5 ");
        save("api epoch=1"); /* what is appended after the cut can be read */
        open_again();
        expect_records("api:1 web:5 ");
    }
}
END_TEST

START_TEST(a_corrupt_record_file_is_read_as_empty)
{
    g_autofree char *path = records_path();
    store_close(store);
    ck_assert(
        g_file_set_contents(path, "rubbish that is longer than a header of a record", -1, NULL));
    store = store_open(directory, NULL, NULL);
    expect_records("");
    save("web epoch=5"), open_again(), expect_records("web:5 ");
}
END_TEST

START_TEST(the_file_does_not_grow_for_ever)
{
    g_autofree char *path = records_path();
    GStatBuf status;
    save("kept epoch=7");
    for (int i = 0; i < 30000; i++)
        save("web epoch=5");
    ck_assert_int_eq(g_stat(path, &status), 0);
    ck_assert_int_lt(status.st_size, 3 * 1024 * 1024);
    expect_records("kept:7 web:5 ");
    open_again(), expect_records("kept:7 web:5 ");
}
END_TEST

/* The file is written anew while no descriptor is left: what it held must not be taken for nothing.
 */
START_TEST(a_lack_of_descriptors_loses_no_record)
{
    struct rlimit before, none;
    int lowest = dup(STDERR_FILENO);
    close(lowest);
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = before;
    none.rlim_cur = (rlim_t)lowest;
    save("web epoch=5");
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &none), 0);
    for (int i = 0; i < 30000; i++)
        save("db epoch=6");
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &before), 0);
    expect_records("db:6 web:5 ");
    save("db epoch=7");
    expect_records("db:7 web:5 ");
}
END_TEST

START_TEST(records_that_cannot_be_read_are_an_error)
{
    g_autofree char *path = g_build_filename(directory, "children.records", NULL);
    g_autoptr(GError) error = NULL;
    store_close(store);
    store = NULL;
    g_unlink(path);
    ck_assert_int_eq(symlink("/proc/self/mem", path), 0); /* can be opened, not read */
    ck_assert_ptr_null(store_open(directory, NULL, &error));
    ck_assert_ptr_nonnull(error);
}
END_TEST

START_TEST(the_agent_id_is_stable_across_restarts)
{
    const struct identity *identity = store_identity(store);
    g_autofree char *id = g_strdup(identity->id), *instance = g_strdup(identity->instance);
    ck_assert_uint_eq(strlen(id), 32);
    ck_assert(identity->is_new && !identity->was_copied && !identity->same_boot);
    ck_assert_uint_eq(identity->former->len, 0);
    open_again();
    identity = store_identity(store);
    ck_assert_str_eq(identity->id, id);
    ck_assert(!identity->is_new && identity->same_boot);
    ck_assert_str_ne(identity->instance, instance);
    ck_assert_uint_eq(identity->former->len, 1);
    ck_assert_str_eq(g_ptr_array_index(identity->former, 0), instance);
    for (int i = 0; i < 2 * LIMIT_AGENT_STARTS; i++)
        open_again();
    ck_assert_uint_eq(store_identity(store)->former->len, LIMIT_AGENT_STARTS);
}
END_TEST

static void copy_file(const char *to, const char *name)
{
    g_autofree char *from_path = g_build_filename(directory, name, NULL);
    g_autofree char *to_path = g_build_filename(to, name, NULL);
    g_autofree char *text = NULL;
    gsize size = 0;
    ck_assert(g_file_get_contents(from_path, &text, &size, NULL));
    ck_assert(g_file_set_contents(to_path, text, (gssize)size, NULL));
}

START_TEST(the_servers_are_known_at_the_next_start)
{
    ck_assert_ptr_null(store_read_servers(directory, "10.0.0.1:4700"));
    ck_assert(store_write_servers(store, "10.0.0.1:4700", "10.0.0.2:4700,10.0.0.3:4700", NULL));
    open_again();
    g_autofree char *servers = store_read_servers(directory, "10.0.0.1:4700");
    ck_assert_str_eq(servers, "10.0.0.2:4700,10.0.0.3:4700");
}
END_TEST

/* It would go back to the cluster that it was taken from. */
START_TEST(saved_servers_are_ignored_when_the_configured_ones_change)
{
    ck_assert(store_write_servers(store, "10.0.0.1:4700", "10.0.0.2:4700", NULL));
    open_again();
    ck_assert_ptr_null(store_read_servers(directory, "10.9.0.1:4700"));
}
END_TEST

START_TEST(the_cluster_is_remembered_and_a_damaged_file_is_an_error)
{
    ck_assert_ptr_null(store_identity(store)->cluster_id);
    ck_assert(identity_write_cluster(directory, "c1", NULL));
    open_again();
    ck_assert_str_eq(store_identity(store)->cluster_id, "c1");
    ck_assert(identity_write_cluster(directory, "", NULL));
    ck_assert_ptr_null(store_open(directory, NULL, NULL));
}
END_TEST

START_TEST(a_start_that_cannot_be_recorded_continues_the_previous_instance)
{
    g_autofree char *first = g_strdup(store_identity(store)->instance);
    struct identity identity = {0};
    struct rlimit before;
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    /* Check records each assertion in a file, so there is none while the limit applies. */
    bool opened = setrlimit(RLIMIT_FSIZE, &(struct rlimit){0, before.rlim_max}) == 0 &&
                  identity_open(&identity, directory, NULL);
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    ck_assert(opened);
    ck_assert_str_eq(identity.instance, first);
    identity_close(&identity);
    open_again();
    ck_assert_str_ne(store_identity(store)->instance, first);
    ck_assert_str_eq(g_ptr_array_index(store_identity(store)->former, 0), first);
}
END_TEST

#define PASSWORD "open-sesame"

/* As an agent makes it, for a child with a secret. */
static void save_cleanup(void)
{
    static const char text[] = "{\"name\":\"web\",\"secrets\":{\"KEY\":\"" PASSWORD "\"},"
                               "\"hooks\":{\"after_stop\":[{\"command\":[\"/bin/true\"]}]}}";
    message_autofree Brood__ChildSpec *spec = (Brood__ChildSpec *)json_decode_text(
        &brood__child_spec__descriptor, text, strlen(text), NULL);
    struct launch_request order = {.message.identity = {.epoch = 5, .incarnation = 2},
                                   .variables = (char *[]){"A=1", "KEY=" PASSWORD, NULL}};
    message_autofree Brood__OwedCleanup *owed = runner_request_owed_cleanup(&order, spec);
    ck_assert(store_write_cleanup(store, owed, NULL));
}

static void record_cleanup(const Brood__OwedCleanup *owed, void *data)
{
    const Brood__ChildSpec *spec = owed->request->spec;
    g_autofree char *secret =
        secrets_find_missing(spec) == NULL ? secret_text(secrets_find(spec, "KEY")) : NULL;
    g_string_append_printf(data, "%s:%u.%u %s %s", spec->name, (unsigned)owed->epoch,
                           owed->incarnation, owed->request->variables[0],
                           secret != NULL ? secret : "missing");
}

static void expect_cleanups(const char *expected)
{
    g_autoptr(GString) found = g_string_new(NULL);
    store_each_cleanup(store, record_cleanup, found);
    ck_assert_str_eq(found->str, expected);
}

START_TEST(a_clean_up_is_kept_with_its_secrets_sealed)
{
    struct secret_keys *keys = secret_keys_new("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\n", NULL);
    store_close(store);
    store = store_open(directory, keys, NULL);
    save_cleanup();
    g_autofree char *path = store_cleanup_path(store, "web"), *bytes = NULL;
    gsize size;
    ck_assert(g_file_get_contents(path, &bytes, &size, NULL));
    ck_assert_ptr_null(memmem(bytes, size, PASSWORD, strlen(PASSWORD)));
    expect_cleanups("web:5.2 A=1 " PASSWORD);
    open_again(); /* without the key */
    expect_cleanups("web:5.2 A=1 missing");
    ck_assert(store_has_cleanup(store, "web") && store_forget_cleanup(store, "web", NULL));
    ck_assert(!store_has_cleanup(store, "web"));
    secret_keys_free(keys);
}
END_TEST

START_TEST(a_damaged_clean_up_is_removed)
{
    save_cleanup();
    g_autofree char *path = store_cleanup_path(store, "web");
    ck_assert_int_eq(truncate(path, 9), 0);
    expect_cleanups("");
    ck_assert(!store_has_cleanup(store, "web"));
}
END_TEST

/* It must not take itself for the first one, whose children and lease go on elsewhere. */
START_TEST(a_copied_directory_is_another_agent)
{
    save("web epoch=5");
    ck_assert(
        store_write_lease(store, &(struct warden_lease){.end_ms = 1234567}, UINT64_MAX, NULL));
    g_autofree char *id = g_strdup(store_identity(store)->id);
    g_autofree char *copy = g_dir_make_tmp("brood-store-XXXXXX", NULL);
    g_autofree char *cleanups = g_build_filename(copy, "cleanups", NULL);
    ck_assert_int_eq(mkdir(cleanups, 0700), 0);
    save_cleanup();
    static const char *const names[] = {"agent-id", "instances", "children.records", "lease",
                                        "cleanups/web.owed"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
        copy_file(copy, names[i]);
    struct store *first = store;
    struct warden_lease lease;
    store = store_open(copy, NULL, NULL);
    ck_assert_ptr_nonnull(store);
    ck_assert(store_identity(store)->was_copied);
    ck_assert_str_ne(store_identity(store)->id, id);
    ck_assert_uint_eq(store_identity(store)->former->len, 0);
    expect_records("");
    expect_cleanups("");
    ck_assert(!store_take_lease(store, &lease));
    store_close(store);
    folder_remove(copy, NULL);
    store = first;
    open_again();
    ck_assert_str_eq(store_identity(store)->id, id);
    expect_records("web:5 ");
    ck_assert(store_take_lease(store, &lease));
}
END_TEST

/* From here on no file of this process may grow: a disk that is full. */
static void fill_disk(struct rlimit *before)
{
    g_autofree char *path = records_path();
    GStatBuf status;
    signal(SIGXFSZ, SIG_IGN);
    ck_assert_int_eq(g_stat(path, &status), 0);
    ck_assert_int_eq(getrlimit(RLIMIT_FSIZE, before), 0);
    struct rlimit full = *before;
    full.rlim_cur = (rlim_t)status.st_size + 20; /* less than a record: the last write is cut */
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, &full), 0);
}

static void empty_disk(const struct rlimit *before)
{
    ck_assert_int_eq(setrlimit(RLIMIT_FSIZE, before), 0);
}

static bool record_end(const char *name, uint64_t epoch, Brood__ChildState state,
                       Brood__ChildStatus__Failure failure, bool limit_reached)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    status.name = (char *)(uintptr_t)name;
    status.epoch = epoch;
    status.ended = TRUE;
    status.state = state;
    status.failure = failure;
    status.limit_reached = limit_reached;
    return store_record_end(store, &status, NULL);
}

static void describe(const Brood__AgentRecord *record, void *data)
{
    const Brood__ChildStatus *status = record->status;
    g_string_append_printf(data, "%s %u.%u state %d failure %d%s%s; ", status->name,
                           (unsigned)status->epoch, status->incarnation, (int)status->state,
                           (int)status->failure, status->ended ? " ended" : "",
                           status->limit_reached ? " limit" : "");
}

static void expect_states(const char *expected)
{
    g_autoptr(GString) found = g_string_new(NULL);
    ck_assert(store_each(store, describe, found, NULL));
    ck_assert_str_eq(found->str, expected);
}

START_TEST(existing_records_survive_a_full_disk)
{
    struct rlimit before;
    save("web epoch=5"), save("db epoch=3");
    fill_disk(&before);
    ck_assert(!try_save("web epoch=6"));
    expect_records("db:3 web:5 ");
    ck_assert(store_forget(store, "db", NULL)); /* needs no room */
    ck_assert(!try_save("web epoch=6"));
    expect_records("web:5 ");
    empty_disk(&before), open_again(), expect_records("web:5 ");
    save("web epoch=6"), save("api epoch=1");
    open_again(), expect_records("api:1 web:6 ");
}
END_TEST

START_TEST(an_end_is_noted_on_a_full_disk_and_keeps_its_incarnation)
{
    struct rlimit before;
    save("db epoch=3 incarnation=2"), save("old epoch=4 incarnation=7");
    save("web epoch=5 incarnation=1");
    fill_disk(&before);
    ck_assert(record_end("db", 3, BROOD__CHILD_STATE__COMPLETED, BROOD__CHILD_STATUS__FAILURE__NONE,
                         false));
    ck_assert(record_end("web", 5, BROOD__CHILD_STATE__BACKOFF,
                         BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY, true));
    /* What was to be kept of a newer epoch never was: the older one is over all the same. */
    ck_assert(record_end("old", 9, BROOD__CHILD_STATE__STOPPED, BROOD__CHILD_STATUS__FAILURE__NONE,
                         false));
    ck_assert(record_end("none", 1, BROOD__CHILD_STATE__STOPPED, BROOD__CHILD_STATUS__FAILURE__NONE,
                         false));
    g_autofree char *expected = g_strdup_printf(
        "db 3.2 state %d failure 0 ended; web 5.1 state %d failure %d ended limit; ",
        BROOD__CHILD_STATE__COMPLETED, BROOD__CHILD_STATE__BACKOFF,
        BROOD__CHILD_STATUS__FAILURE__OUT_OF_MEMORY);
    expect_states(expected);
    empty_disk(&before), open_again(), expect_states(expected);
    for (int i = 0; i < 30000; i++) /* also when the file is written anew */
        save("api epoch=5");
    ck_assert(store_forget(store, "api", NULL));
    expect_states(expected), open_again(), expect_states(expected);
    save("web epoch=6"); /* a new record is as it was written */
    expect_records("db:3 web:6 ");
}
END_TEST

/* There is room for none of the new file: the old one, most of which is old, stays. */
START_TEST(records_survive_a_failed_compaction)
{
    g_autofree char *path = records_path();
    g_autofree char *new_path = g_strconcat(path, ".new", NULL);
    ck_assert_int_eq(symlink("/dev/full", new_path), 0);
    save("kept epoch=7");
    for (int i = 0; i < 30000; i++)
        save("web epoch=5");
    expect_records("kept:7 web:5 ");
    open_again(), expect_records("kept:7 web:5 ");
}
END_TEST

START_TEST(a_lease_is_kept_within_one_boot_and_read_once)
{
    const struct warden_lease saved = {.end_ms = 1234567, .note_size = 4, .note = "note"};
    struct warden_lease lease;
    g_autofree char *path = g_build_filename(directory, "lease", NULL);
    g_autofree char *text = NULL;
    ck_assert(!store_take_lease(store, &lease));
    ck_assert(store_write_lease(store, &saved, clock_boot_ms(), NULL));
    ck_assert(!store_take_lease(store, &lease));
    ck_assert(store_write_lease(store, &saved, UINT64_MAX, NULL));
    ck_assert(g_file_get_contents(path, &text, NULL, NULL));
    ck_assert(store_take_lease(store, &lease));
    ck_assert_mem_eq(&lease, &saved, sizeof saved);
    ck_assert(!store_take_lease(store, &lease));
    for (gssize size = 0; size <= 200; size += 200) {
        ck_assert(g_file_set_contents(path, text, size, NULL));
        ck_assert(!store_take_lease(store, &lease));
    }
    text[0] = 'x'; /* another boot */
    ck_assert(g_file_set_contents(path, text, -1, NULL));
    ck_assert(!store_take_lease(store, &lease));
}
END_TEST

START_TEST(a_directory_that_cannot_be_made_is_an_error)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *path = g_build_filename(directory, "agent-id", "below", NULL);
    ck_assert_ptr_null(store_open(path, NULL, &error));
    ck_assert(g_str_has_prefix(error->message, "cannot create directory"));
}
END_TEST

/* Opening a FIFO blocks until it has a reader. */
START_TEST(no_write_begins_while_another_one_hangs)
{
    g_autofree char *path = g_build_filename(directory, "servers.new", NULL);
    g_autoptr(GError) error = NULL;
    save("web epoch=5");
    ck_assert_int_eq(mkfifo(path, 0600), 0);
    writes_time_out = true;
    ck_assert(!store_write_servers(store, "a:1", "b:1", NULL));
    ck_assert(!store_forget(store, "web", &error));
    ck_assert(error_is(error, ERROR_AGAIN));
    writes_time_out = false;
    int reader = open(path, O_RDONLY | O_CLOEXEC);
    while (!store_forget(store, "other", NULL))
        g_usleep(1000);
    expect_records("web:5 ");
    close(reader);
}
END_TEST

Suite *suite_store(void)
{
    Suite *suite = suite_create("store");
    TCase *records = tcase_create("store");
    tcase_add_checked_fixture(records, set_up, tear_down);
    tcase_add_test(records, records_are_replaced_and_forgotten);
    tcase_add_test(records, records_are_there_for_the_next_agent);
    tcase_add_test(records, a_truncated_record_does_not_affect_the_others);
    tcase_add_test(records, a_corrupt_record_file_is_read_as_empty);
    tcase_add_test(records, the_file_does_not_grow_for_ever);
    tcase_add_test(records, a_lack_of_descriptors_loses_no_record);
    tcase_add_test(records, records_that_cannot_be_read_are_an_error);
    tcase_add_test(records, the_agent_id_is_stable_across_restarts);
    tcase_add_test(records, the_servers_are_known_at_the_next_start);
    tcase_add_test(records, saved_servers_are_ignored_when_the_configured_ones_change);
    tcase_add_test(records, a_clean_up_is_kept_with_its_secrets_sealed);
    tcase_add_test(records, a_damaged_clean_up_is_removed);
    tcase_add_test(records, a_copied_directory_is_another_agent);
    tcase_add_test(records, the_cluster_is_remembered_and_a_damaged_file_is_an_error);
    tcase_add_test(records, a_start_that_cannot_be_recorded_continues_the_previous_instance);
    tcase_add_test(records, existing_records_survive_a_full_disk);
    tcase_add_test(records, an_end_is_noted_on_a_full_disk_and_keeps_its_incarnation);
    tcase_add_test(records, records_survive_a_failed_compaction);
    tcase_add_test(records, a_lease_is_kept_within_one_boot_and_read_once);
    tcase_add_test(records, a_directory_that_cannot_be_made_is_an_error);
    tcase_add_test(records, no_write_begins_while_another_one_hangs);
    suite_add_tcase(suite, records);
    return suite;
}
