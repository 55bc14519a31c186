/* The history of an application: which requests are releases, what they record, and for how long.
 */
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/views/release_views.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define SHOP state_application(state, "shop")

/* The commit "cN" runs a migration, and then gives "web" the program N. "db" never changes. */
static Brood__Command *commit(int number)
{
    return apply_manifest(
        "{'application':'shop','git_sha':'c%d','update':{},'children':["
        "{'name':'db','command':['0']},"
        "{'name':'migrate','restart':'temporary','command':['%d']},"
        "{'name':'web','count':3,'command':['%d'],'after':{'migrate':'completed'}}]}",
        number, number, number);
}

static void migrate(void)
{
    bring_up("migrate");
    complete("migrate");
}

static void deploy_commit(int number)
{
    DO(commit(number));
    migrate();
    settle();
}

/* "1:succeeded 2:failed<2": each release, with the one that has rolled it back. */
static void expect_history(const char *name, const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    EACH_REPEATED (const struct release, each, state_application(state, name), releases) {
        g_string_append_printf(
            text, " %d:%s", (int)each->number,
            json_enum_name(&brood__release_record__status__descriptor, (int)each->status));
        if (each->rolled_back_by != 0)
            g_string_append_printf(text, "<%d", (int)each->rolled_back_by);
    }
    ck_assert_str_eq(text->str + 1, expected);
}

static void expect_content(const char *name, uint64_t number, const char *expected)
{
    g_autoptr(GString) text = g_string_new(NULL);
    g_autoptr(GPtrArray) content = application_content(state_application(state, name), number);
    EACH_POINTER (const struct release_entry, entry, content) {
        if (entry->revision == NULL) continue;
        message_autofree Brood__ChildSpec *spec = spec_unpack(entry_spec(entry));
        g_string_append_printf(text, " %s=%s", entry->name, spec->command[0]);
    }
    ck_assert_str_eq(text->str + MIN(text->len, 1), expected);
}

static void expect_label(const char *child, uint64_t number, const char *git_sha)
{
    struct release_label label = child_release_label(state, state_child(state, child));
    ck_assert_uint_eq(label.number, number);
    ck_assert_pstr_eq(label.git_sha, git_sha);
}

#define EXPECT_JOB(number, result)                                                                 \
    ck_assert_int_eq(application_entry(SHOP, "migrate", number)->job, JOB_RESULT(result))

START_TEST(each_child_reports_the_commit_that_it_runs)
{
    deploy_commit(2);
    DO(commit(3));
    migrate();
    pass("web-0");
    expect_label("web-0", 3, "c3");
    expect_label("web-2", 2, "c2");
    expect_label("db", 2, "c2");
    settle();
    expect_label("web-2", 3, "c3");
    expect_label("db", 3, "c3");
    expect_content("shop", 1, "web=1");
    expect_content("shop", 2, "db=0 migrate=2 web=2");
}
END_TEST

START_TEST(a_repeated_apply_a_restart_and_scaling_are_not_releases)
{
    deploy(release(1, ""));
    deploy(WEB("'restart'"));
    deploy(WEB("'scale','count':2"));
    expect_history("shop", "1:succeeded");
}
END_TEST

START_TEST(a_repeated_apply_does_not_join_a_release_that_is_no_longer_current)
{
    deploy(release(2, ""));
    uint64_t replaced = current;
    deploy(release(3, ""));
    deploy(rollback_request("shop", 0));
    deploy(release(2, ""));
    uint64_t repeated = current;
    ck_assert_uint_gt(repeated, replaced);
    deploy(release(2, ""));
    ck_assert_uint_eq(current, repeated);
    expect_history("shop", "1:succeeded 2:succeeded 3:succeeded<4 4:succeeded");
}
END_TEST

START_TEST(a_failed_release_leaves_only_the_migration_that_it_ran)
{
    deploy_commit(2);
    DO(commit(3));
    EXPECT_JOB(3, NOT_RUN);
    bring_up("migrate");
    EXPECT_JOB(3, STARTED);
    complete("migrate");
    bring_up("web-0");
    crash("web-0");
    settle();
    EXPECT_JOB(3, COMPLETED);
    expect_history("shop", "1:succeeded 2:succeeded 3:failed<4 4:succeeded");
    expect_content("shop", 3, "db=0 migrate=3 web=3");
    expect_content("shop", RELEASE_NOW, "db=0 migrate=3 web=2");
    expect_label("web-0", 4, "c2");
    expect_label("db", 4, "c2");
}
END_TEST

START_TEST(a_second_attempt_does_not_rewrite_the_result_of_a_failed_migration)
{
    DO(commit(2));
    bring_up("migrate");
    Brood__Command *end = report(state, "migrate", BROOD__CHILD_STATE__FAILED, true);
    end->report->report->children[0]->incarnation = 1;
    DO(end);
    settle();
    deploy_commit(2);
    EXPECT_JOB(2, UNSUCCESSFUL);
    EXPECT_JOB(4, COMPLETED);
}
END_TEST

START_TEST(a_migration_that_outlasts_its_release_is_credited_to_that_release)
{
    DO(commit(2));
    bring_up("migrate");
    DO(commit(3));
    complete("migrate");
    EXPECT_JOB(2, COMPLETED);
    EXPECT_JOB(3, NOT_RUN);
}
END_TEST

START_TEST(a_rollback_also_undoes_the_release_that_was_superseded)
{
    DO(release(2, ""));
    DO(release(3, ""));
    bring_up("web-0");
    crash("web-0");
    settle();
    expect_history("shop", "1:succeeded 2:aborted<4 3:failed<4 4:succeeded");
    expect_content("shop", RELEASE_NOW, "web=1");
}
END_TEST

static void expect_shown_status(uint64_t number, const char *expected)
{
    const struct application *web = state_application_of(state, "web");
    message_autofree Brood__ApplicationRelease *shown =
        release_describe(state, web, application_release(web, number), NULL, 0);
    ck_assert_str_eq(shown->status, expected);
}

static void begin_rollback_of_release_2(void)
{
    DO(release(2, ""));
    bring_up("web-0");
    crash("web-0");
    ck_assert(state_rollout(state, current)->head->automatic);
}

START_TEST(a_failed_rollback_is_shown_as_failed_after_its_rollout_has_expired)
{
    begin_rollback_of_release_2();
    bring_up("web-0");
    crash("web-0");
    settle();
    expect_shown_status(2, "failed");

    uint64_t reversed = current;
    g_autofree char *large = g_strnfill(60000, 'x'); /* large rollouts displace it sooner */
    for (int i = 0; state_rollout(state, reversed) != NULL; i++)
        deploy(apply_manifest("{'children':[{'name':'other','command':['%d','%s']}]}", i, large));
    expect_shown_status(2, "failed");
}
END_TEST

START_TEST(what_an_aborted_release_has_not_reached_is_still_wanted)
{
    DO(apply_manifest("{'application':'shop','children':[{'name':'a','command':['1']},"
                      "{'name':'b','command':['1'],'after':{'a':'ready'}}]}"));
    DO(rollout_request(current, REQUEST(ABORT)));
    expect_content("shop", RELEASE_NOW, "a=1 b=1 web=1");
    ck_assert(state_workload(state, "b") != NULL && state_child(state, "b") == NULL);
}
END_TEST

START_TEST(a_rollback_is_a_release_with_the_commit_of_its_target)
{
    deploy_commit(2);
    deploy_commit(3);
    deploy(rollback_request("shop", 0));
    expect_history("shop", "1:succeeded 2:succeeded 3:succeeded<4 4:succeeded");
    expect_label("web-0", 4, "c2");
    expect_label("db", 4, "c2");
    ck_assert_uint_eq(application_rollback_target(SHOP)->number, 1);
}
END_TEST

START_TEST(a_fallback_keeps_its_commit_however_many_releases_supersede_each_other)
{
    for (int i = 1; i < LIMIT_KEPT_RELEASES + 5; i++) {
        DO(apply_manifest("{'application':'new','git_sha':'c%d','children':["
                          "{'name':'api','count':1,'command':['%d']},"
                          "{'name':'late','command':['%d']}]}",
                          i, i, i));
        if (i == 1) pass("api-0");
    }
    const struct spec *fallback = state_change(state, "api")->from->spec;
    ck_assert_pstr_eq(workload_release(state, "api", fallback, false).git_sha, "c1");
    ck_assert_ptr_null(application_release(state_application(state, "new"), 1));
}
END_TEST

START_TEST(failures_do_not_displace_the_release_that_worked)
{
    for (int i = 2; i < LIMIT_KEPT_RELEASES + 5; i++)
        ck_assert_int_eq(apply_code(state, release(i, "")), FAULT_NONE);
    ck_assert_uint_eq(SHOP->n_releases, LIMIT_KEPT_RELEASES + 1);
    ck_assert_uint_eq(SHOP->n_entries, LIMIT_KEPT_RELEASES + 1);
    ck_assert_uint_eq(application_rollback_target(SHOP)->number, 1);
    expect_content("shop", 1, "web=1");
}
END_TEST

START_TEST(a_put_has_a_history_only_from_its_first_change_until_its_removal)
{
    DO(put_child("one", "1"));
    ck_assert_ptr_null(state_application(state, "one"));
    expect_label("one", 1, NULL);
    DO(put_child("one", "2"));
    expect_content("one", 1, "one=1");
    expect_label("one", 2, NULL);
    DO(CHILD("one", REMOVE));
    ck_assert_ptr_null(state_application(state, "one"));
}
END_TEST

START_TEST(a_blob_is_in_use_until_large_specs_displace_its_release)
{
    g_autofree char *sum = g_strnfill(64, 'a');
    DO(put_blob(sum, state_index(state)));
    DO(with_blob(put_child("one", "1"), sum));
    for (char letter = 'a'; letter < 'c'; letter++) {
        ck_assert(state_uses_blob(state, sum));
        g_autofree char *program = g_strnfill(LIMIT_WORKLOAD_HISTORY_BYTES / 2, letter);
        DO(put_child("one", program));
    }
    expect_history("one", "2:succeeded 3:succeeded");
    ck_assert(!state_uses_blob(state, sum));
}
END_TEST

START_TEST(a_removal_is_a_release_until_it_is_purged)
{
    DO(WEB("'stop'"));
    deploy(WEB("'remove'"));
    ck_assert(application_entry(SHOP, "web", RELEASE_NOW)->was_stopped);
    ck_assert_ptr_eq(state_application_of(state, "web"), SHOP);
    expect_content("shop", 1, "web=1");
    DO(WEB("'remove','purge':true"));
    expect_content("shop", 1, "");
}
END_TEST

START_TEST(later_releases_do_not_displace_a_removal)
{
    deploy(WEB("'remove'"));
    uint64_t removal = current;
    for (int i = 0; i < LIMIT_KEPT_RELEASES + 2; i++) {
        apply_code(
            state,
            apply_manifest("{'application':'shop','children':[{'name':'a','command':['%d']}]}", i));
        if (i >= 2) continue;
        current = state_index(state);
        settle();
    }
    REFUSED(rollout_request(removal, REQUEST(ROLLBACK)), CONFLICT);
    Brood__Command *back = rollback_request("shop", 1);
    MESSAGE_APPEND(back->rollout_request, only, g_strdup("web"));
    deploy(back);
    ck_assert_ptr_nonnull(state_service(state, "web"));
}
END_TEST

START_TEST(a_move_is_a_release_of_both_applications)
{
    deploy(apply_manifest("{'application':'new','adopt':true,'children':"
                          "[{'name':'web','count':3,'command':['2']}]}"));
    ck_assert(application_entry(SHOP, "web", 2)->moved);
    expect_content("shop", RELEASE_NOW, "");
    expect_history("new", "1:succeeded");
    deploy(apply_manifest("{'application':'shop','adopt':true,'children':"
                          "[{'name':'web','count':3,'command':['3']}]}"));
    ask(rollback_request("shop", 2));
    settle();
    expect_children("web-0=3 web-1=3 web-2=3");
}
END_TEST

START_TEST(a_supervisor_and_a_single_workload_cannot_share_a_name)
{
    REFUSED(put_child("shop", "1"), EXISTS);
    REFUSED(apply_manifest("{'children':[{'name':'shop','command':['1']}]}"), EXISTS);
    DO(put_child("one", "1"));
    REFUSED(put_supervisor("one", -1), EXISTS);
    REFUSED(apply_manifest("{'application':'one','children':[{'name':'a','command':['1']}]}"),
            EXISTS);
    deploy(apply_manifest(
        "{'application':'one','adopt':true,'children':[{'name':'one','command':['2']}]}"));
    expect_content("one", 1, "one=1");
}
END_TEST

START_TEST(a_supervisor_does_not_inherit_the_history_of_a_removed_workload)
{
    deploy(apply_manifest("{'children':[{'name':'one','command':['1']}]}"));
    deploy(CHILD("one", REMOVE));
    if (_i == 0) DO(put_supervisor("one", -1));
    deploy(apply_manifest("{'application':'one','children':[{'name':'a','command':['2']}]}"));
    expect_history("one", "1:succeeded");
    expect_content("one", 1, "a=2");
}
END_TEST

static Brood__Command *lone_child(const char *application, const char *name)
{
    return apply_manifest(
        "{'application':'%s','adopt':true,'prune':%s,'children':[{'name':'%s','command':['1']}]}",
        application, strcmp(application, "shop") == 0 ? "true" : "false", name);
}

static void sweep_much_later(void)
{
    state->steady_ms += 2 * (uint64_t)state->retention_ms;
    DO(sweep_command());
}

START_TEST(an_expired_removal_leaves_a_namesake_in_another_history)
{
    deploy(lone_child("shop", "a"));
    deploy(lone_child("blog", "web"));
    deploy(CHILD("web", REMOVE));
    sweep_much_later();
    expect_content("blog", 1, "");
    expect_content("shop", 1, "web=1");
}
END_TEST

START_TEST(a_purge_needs_the_rights_to_a_history_that_has_outlived_its_rollouts)
{
    deploy(lone_child("shop", "a"));
    deploy(lone_child("blog", "web"));
    deploy(CHILD("web", REMOVE));
    sweep_much_later();
    deploy(lone_child("blog", "web"));
    g_autofree char *blog =
        token_with("{'right':'deploy','scope':'application:blog','users':['root']}");
    DO(by_token(blog, WEB("'remove','purge':true"))); /* this means only its own workload */
    bring_up("web");
    REFUSED(by_token(blog, WEB("'remove','purge':true")), FORBIDDEN);
    sweep_much_later();
    expect_content("shop", 1, "web=1");
    DO(WEB("'remove','purge':true"));
    expect_content("shop", 1, "");
}
END_TEST

START_TEST(a_rollback_leaves_a_workload_that_took_the_name_of_a_deleted_job)
{
    DO(commit(2));
    migrate();
    DO(CHILD("migrate", REMOVE)); /* during the rollout, this is not a release */
    settle();
    deploy(lone_child("blog", "migrate"));
    deploy(rollback_request("shop", 0));
    expect_children("migrate=1 web-0=1 web-1=1 web-2=1");
}
END_TEST

START_TEST(a_rollback_cannot_restore_a_workload_under_the_name_of_an_application)
{
    deploy(lone_child("shop", "one"));
    REFUSED(lone_child("one", "a"), EXISTS);
    deploy(lone_child("shop", "two"));
    deploy(lone_child("one", "a"));
    REFUSED(rollback_request("shop", 0), EXISTS);
}
END_TEST

START_TEST(only_its_own_workload_has_the_name_of_an_application)
{
    REFUSED(lone_child("blog", "shop"), EXISTS);
    REFUSED(put_child("shop", "1"), EXISTS);
    REFUSED(put_supervisor("web", -1), EXISTS);
    REFUSED(apply_manifest("{'manifests':[{'application':'new','children':[]},"
                           "{'application':'blog','children':[{'name':'new','command':['1']}]}]}"),
            EXISTS);
    deploy(lone_child("blog", "blog"));
    REFUSED(lone_child("shop", "blog"), EXISTS);
    deploy(lone_child("default", "lone"));
    REFUSED(lone_child("lone", "a"), EXISTS);
    deploy(lone_child("lone", "lone"));
    deploy(rollback_request("lone", 0));
}
END_TEST

START_TEST(the_scope_of_a_lone_workload_covers_nothing_else)
{
    g_autofree char *own =
        token_with("{'right':'deploy','scope':'application:api','users':['root']}");
    g_autofree char *other =
        token_with("{'right':'deploy','scope':'application:api-0','users':['root']}");
    deploy(
        by_token(own, apply_manifest("{'children':[{'name':'api','count':1,'command':['1']}]}")));
    REFUSED(by_token(own, put_child("second", "1")), FORBIDDEN);
    REFUSED(by_token(own, put_supervisor("default", 5)), FORBIDDEN);
    REFUSED(by_token(other, CHILD("api-0", STOP)), FORBIDDEN);
    DO(by_token(own, CHILD("api-0", STOP)));
}
END_TEST

START_TEST(a_token_cannot_take_the_name_of_a_removed_application)
{
    g_autofree char *blog =
        token_with("{'right':'deploy','scope':'application:blog','users':['root']}");
    deploy(lone_child("default", "lone"));
    deploy(CHILD("lone", REMOVE));
    REFUSED(by_token(blog, lone_child("blog", "lone")), FORBIDDEN);
    deploy(by_token(blog, lone_child("blog", "free")));
}
END_TEST

START_TEST(a_change_of_keep_count_alone_is_a_release)
{
    deploy(web_with(1, "'count':3,'keep_count':true"));
    expect_history("shop", "1:succeeded 2:succeeded");
    deploy(rollback_request("shop", 0));
    ck_assert(!state_service(state, "web")->wanted->rule->keep_count);
}
END_TEST

START_TEST(a_change_that_leaves_a_migration_running_does_not_end_it)
{
    DO(commit(2));
    bring_up("migrate");
    DO(apply_manifest(
        "{'application':'shop','update':{},'children':["
        "{'name':'migrate','restart':'temporary','command':['2'],'meta':{'team':'a'}}]}"));
    ck_assert_uint_eq(state_child(state, "migrate")->assigned_generation, 2);
    EXPECT_JOB(2, STARTED);
}
END_TEST

START_TEST(a_snapshot_holds_a_spec_once_for_all_releases_that_repeat_it)
{
    for (int count = 1; count <= 2; count++)
        deploy(apply_manifest("{'application':'api','update':{},'children':["
                              "{'name':'api','count':%d,'command':['1']}]}",
                              count));
    deploy(apply_manifest("{'application':'api','update':{},'children':["
                          "{'name':'api','count':2,'command':['2']}]}"));

    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    g_autoptr(GPtrArray) entries = workload_entries(state_application(restored, "api"), "api");
    ck_assert_uint_eq(entries->len, 3);
    const struct release_entry *second = entries->pdata[1];
    const struct release_entry *first = entries->pdata[2];
    ck_assert_ptr_eq(entry_spec(first), entry_spec(second));
    state_free(restored);
}
END_TEST

static void apply_commit(int commit)
{
    DO(apply_manifest("{'application':'site','git_sha':'c%d','update':{},'children':["
                      "{'name':'page','count':1,'command':['1']}]}",
                      commit));
}

START_TEST(a_commit_without_changes_relabels_the_current_release)
{
    apply_commit(1);
    apply_commit(2); /* while the first is in progress */
    settle();
    expect_label("page-0", 2, "c2");
    uint64_t epoch = state_child(state, "page-0")->epoch;
    apply_commit(3);
    apply_commit(3);
    expect_label("page-0", 2, "c3");
    const struct release *newest = application_newest(state_application(state, "site"));
    ck_assert_uint_eq(newest->number, 2);
    ck_assert_str_eq(newest->git_sha, "c3");
    ck_assert_uint_eq(state_child(state, "page-0")->epoch, epoch);
}
END_TEST

static void apply_page(const char *name, int program, const char *labels)
{
    deploy(apply_manifest("{'application':'site',%s,'update':{},'children':["
                          "{'name':'%s','count':1,'command':['%d']}]}",
                          labels, name, program));
}

START_TEST(a_rollback_after_many_commits_returns_to_the_previous_program)
{
    apply_page("page", 1, "'git_sha':'first'");
    for (int i = 0; i <= 2 * LIMIT_KEPT_RELEASES; i++) {
        g_autofree char *labels = g_strdup_printf("'git_sha':'c%d','message':'m%d'", i, i);
        apply_page("page", 2, labels);
    }
    apply_page("page", 2, "'message':'last'");
    const struct release *newest = application_newest(state_application(state, "site"));
    ck_assert_str_eq(newest->git_sha, "c40");
    ck_assert_str_eq(newest->message, "last");
    deploy(rollback_request("site", 0));
    expect_label("page-0", 3, "first");
}
END_TEST

START_TEST(a_commit_does_not_relabel_the_release_of_other_workloads)
{
    apply_page("page", 1, "'git_sha':'ours'");
    apply_page("blog", 1, "'git_sha':'theirs'");
    apply_page("page", 1, "'git_sha':'later'");
    expect_label("page-0", 1, "later");
    expect_label("blog-0", 2, "theirs");
    ck_assert_str_eq(application_newest(state_application(state, "site"))->git_sha, "theirs");
}
END_TEST

Suite *suite_applications(void)
{
    Suite *suite = suite_create("applications");
    TCase *tests = tcase_create("all");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, a_commit_without_changes_relabels_the_current_release);
    tcase_add_test(tests, a_rollback_after_many_commits_returns_to_the_previous_program);
    tcase_add_test(tests, a_commit_does_not_relabel_the_release_of_other_workloads);
    tcase_add_test(tests, each_child_reports_the_commit_that_it_runs);
    tcase_add_test(tests, a_repeated_apply_a_restart_and_scaling_are_not_releases);
    tcase_add_test(tests, a_repeated_apply_does_not_join_a_release_that_is_no_longer_current);
    tcase_add_test(tests, a_failed_release_leaves_only_the_migration_that_it_ran);
    tcase_add_test(tests, a_second_attempt_does_not_rewrite_the_result_of_a_failed_migration);
    tcase_add_test(tests, a_migration_that_outlasts_its_release_is_credited_to_that_release);
    tcase_add_test(tests, a_rollback_also_undoes_the_release_that_was_superseded);
    tcase_add_test(tests, a_failed_rollback_is_shown_as_failed_after_its_rollout_has_expired);
    tcase_add_test(tests, what_an_aborted_release_has_not_reached_is_still_wanted);
    tcase_add_test(tests, a_rollback_is_a_release_with_the_commit_of_its_target);
    tcase_add_test(tests, a_fallback_keeps_its_commit_however_many_releases_supersede_each_other);
    tcase_add_test(tests, failures_do_not_displace_the_release_that_worked);
    tcase_add_test(tests, a_put_has_a_history_only_from_its_first_change_until_its_removal);
    tcase_add_test(tests, a_blob_is_in_use_until_large_specs_displace_its_release);
    tcase_add_test(tests, a_removal_is_a_release_until_it_is_purged);
    tcase_add_test(tests, later_releases_do_not_displace_a_removal);
    tcase_add_test(tests, a_move_is_a_release_of_both_applications);
    tcase_add_test(tests, a_supervisor_and_a_single_workload_cannot_share_a_name);
    tcase_add_loop_test(tests, a_supervisor_does_not_inherit_the_history_of_a_removed_workload, 0,
                        2);
    tcase_add_test(tests, an_expired_removal_leaves_a_namesake_in_another_history);
    tcase_add_test(tests, a_purge_needs_the_rights_to_a_history_that_has_outlived_its_rollouts);
    tcase_add_test(tests, a_rollback_leaves_a_workload_that_took_the_name_of_a_deleted_job);
    tcase_add_test(tests, a_rollback_cannot_restore_a_workload_under_the_name_of_an_application);
    tcase_add_test(tests, only_its_own_workload_has_the_name_of_an_application);
    tcase_add_test(tests, the_scope_of_a_lone_workload_covers_nothing_else);
    tcase_add_test(tests, a_token_cannot_take_the_name_of_a_removed_application);
    tcase_add_test(tests, a_change_of_keep_count_alone_is_a_release);
    tcase_add_test(tests, a_change_that_leaves_a_migration_running_does_not_end_it);
    tcase_add_test(tests, a_snapshot_holds_a_spec_once_for_all_releases_that_repeat_it);
    suite_add_tcase(suite, tests);
    return suite;
}
