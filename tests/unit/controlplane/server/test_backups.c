/* test_backups.c — the status of backups while their disk hangs or pruning fails. The control
 * plane is a fake. */
#include "controlplane/controlplane.h"
#include "controlplane/objects/object_store.h"
#include "controlplane/server/backups.h"
#include "lib/base/clock.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "raft_fsm/store/state_internal.h"

#include <check.h>
#include <glib/gstdio.h>
#include <stdlib.h>
#include <string.h>

static GMutex disk; /* held: it hangs */
static struct backup_status published;
static struct state *state;
static uint64_t recorded_ms;

bool __real_new_file_keep(struct new_file *file, GError **error);
bool __wrap_new_file_keep(struct new_file *file, GError **error);

bool __wrap_new_file_keep(struct new_file *file, GError **error)
{
    g_mutex_lock(&disk);
    g_mutex_unlock(&disk);
    return __real_new_file_keep(file, error);
}

void server_status_get(struct status_board *board, struct server_status *status)
{
    (void)board;
    *status = (struct server_status){.leads = true};
}

void server_status_set_backups(struct status_board *board, const struct backup_status *backups)
{
    (void)board;
    published = *backups;
}

const struct state *shared_state_peek(const struct shared_state *shared)
{
    (void)shared;
    return state;
}

void proposals_submit_detached(struct proposals *proposals, Brood__Command *command)
{
    (void)proposals;
    recorded_ms = command->put_cluster->backup_at;
}

static void set_policy(const char *folder, int64_t every_ms)
{
    state->server_settings->snapshot_dir = g_strdup(folder);
    MESSAGE_SET(state->server_settings, snapshot_every_ms, every_ms);
    MESSAGE_SET(state->server_settings, snapshot_keep, 1);
}

/* These backups have no object store. */
struct object *object_store_read(struct object_store *store G_GNUC_UNUSED,
                                 const struct object_name *name G_GNUC_UNUSED,
                                 GError **error G_GNUC_UNUSED)
{
    g_assert_not_reached();
}

void object_close(struct object *object G_GNUC_UNUSED)
{
    g_assert_not_reached();
}

struct object_pins *object_store_pins(struct object_store *store G_GNUC_UNUSED)
{
    g_assert_not_reached();
}

START_TEST(a_disk_that_hangs_is_reported_until_a_backup_is_stored)
{
    g_autofree char *folder = g_dir_make_tmp("brood-backups-XXXXXX", NULL);
    const struct backup_options options = {.data_dir = folder, .version = "1"};
    struct controlplane plane = {0};
    uv_loop_t loop;
    state = state_new();
    set_policy(folder, 1000);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    g_mutex_lock(&disk);
    struct backups *backups = backups_open(&loop, &plane, 1, &options);
    while (published.error[0] == '\0')
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert(strstr(published.error, folder) != NULL &&
              strstr(published.error, "' has not responded") != NULL);
    g_mutex_unlock(&disk);
    /* Until the next backup is not due yet, so that no job is left running. */
    while (published.error[0] != '\0' || clock_wall_ms() - published.found.newest_ms >= 1000)
        uv_run(&loop, UV_RUN_ONCE);
    backups_close(backups);
    uv_run(&loop, UV_RUN_DEFAULT);
    backups_free(backups);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    state_free(state);
    ck_assert(folder_remove(folder, NULL));
}
END_TEST

START_TEST(a_failure_to_prune_is_not_a_failed_backup)
{
    g_autofree char *folder = g_dir_make_tmp("brood-backups-XXXXXX", NULL);
    g_autofree char *old = g_build_filename(folder, "brood--era1-20200101T000000Z.snapshot", NULL);
    const struct backup_options options = {.data_dir = folder, .version = "1"};
    struct controlplane plane = {0};
    uv_loop_t loop;
    struct backup_survey stored;
    uint64_t start_ms = clock_wall_ms();
    state = state_new();
    set_policy(folder, 3600000);
    published = (struct backup_status){0};
    ck_assert_int_eq(g_mkdir(old, 0700), 0); /* unlink fails on a directory, even for root */
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    struct backups *backups = backups_open(&loop, &plane, 1, &options);
    while (published.found.newest_ms < start_ms)
        uv_run(&loop, UV_RUN_ONCE);
    ck_assert_str_eq(published.error, ""); /* an error here would cause another backup */
    ck_assert_uint_eq(recorded_ms, published.found.newest_ms);
    ck_assert(strstr(published.prune_error, old) != NULL);
    ck_assert(backups_survey(folder, "-era1", &stored, NULL)); /* the cluster id is empty */
    ck_assert_uint_eq(stored.newest_ms / 1000, published.found.newest_ms / 1000);
    backups_close(backups);
    uv_run(&loop, UV_RUN_DEFAULT);
    backups_free(backups);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    state_free(state);
    ck_assert(folder_remove(folder, NULL));
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("backups");
    TCase *tests = tcase_create("backups");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_disk_that_hangs_is_reported_until_a_backup_is_stored);
    tcase_add_test(tests, a_failure_to_prune_is_not_a_failed_backup);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
