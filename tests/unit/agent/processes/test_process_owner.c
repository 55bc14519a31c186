#include "agent/helpers/warden/protocol.h"
#include "agent/processes/process_owner.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <sys/wait.h>
#include <unistd.h>

static const struct process_owner web = {.cgroup = "/sys/fs/cgroup/unified/sub/brood-7",
                                         .name = "web",
                                         .epoch = 812,
                                         .incarnation = 2,
                                         .ends_with_lease = true};

static const struct {
    const char *path;
    bool inside;
} paths[] = {
    {"/sub/brood-7/fenced@web.812.2", true},
    {"/sub/brood-7/fenced@web.812.2/inner/most", true},
    {"/brood-7/fenced@web.812.2", true}, /* as seen in a namespace of cgroups */
    {"/fenced@web.812.2", true},
    {"/sub/brood-7/fenced@web.812.21", false},
    {"/sub/brood-7/fenced@web.812.1", false},
    {"/sub/brood-7/fenced@aweb.812.2", false},
    {"/sub/brood-7/web.812.2", false},
    {"/other/brood-7/fenced@web.812.2", false},
    {"/sub/brood-8/fenced@web.812.2", false},
    {"/sub/brood-7", false},
    {"/", false},
};

START_TEST(a_cgroup_path_matches_only_one_incarnation_of_one_child)
{
    ck_assert_msg(process_owner_has_cgroup(&web, paths[_i].path) == paths[_i].inside, "%s",
                  paths[_i].path);
    struct process_owner held = web;
    held.ends_with_lease = false;
    ck_assert(process_owner_has_cgroup(&held, "/sub/brood-7/web.812.2"));
}
END_TEST

START_TEST(the_cgroup_path_follows_the_layout_of_the_warden)
{
    g_autofree char *directory = process_owner_cgroup(&web);
    ck_assert_str_eq(directory, "/sys/fs/cgroup/unified/sub/brood-7/fenced@web.812.2");
}
END_TEST

/* One that has begun a session of its own is known by who has started it. */
static bool has_a_leader(const struct process_owner *weak)
{
    pid_t other = fork();
    if (other == 0) _exit(setsid() > 0 && process_owner_has(weak, getpid()) ? 0 : 1);
    int status = 1;
    return other > 0 && waitpid(other, &status, 0) == other && status == 0;
}

/* In a session of its own: the one that the tests run in may have been begun outside of their
 * namespace of processes, and getsid then says 0. */
static int check_within_a_session(void)
{
    if (setsid() < 0) return 1;
    struct process_owner weak = web;
    weak.cgroup = NULL;
    weak.pid = getpid();
    pid_t member = fork();
    if (member == 0) _exit(process_owner_has(&weak, getpid()) ? 0 : 1);
    g_autoptr(GArray) pids = process_owner_pids(&weak);
    bool found = false;
    for (guint i = 0; i < pids->len; i++)
        found = found || g_array_index(pids, pid_t, i) == getpid();
    if (!found || !has_a_leader(&weak)) return 1;
    int status = 1;
    return member > 0 && waitpid(member, &status, 0) == member && status == 0 ? 0 : 1;
}

START_TEST(without_cgroups_other_sessions_do_not_belong_to_the_child)
{
    struct process_owner weak = web;
    weak.cgroup = NULL;
    weak.pid = getpid();
    ck_assert(process_owner_has(&weak, getpid()));
    ck_assert(!process_owner_has(&weak, getppid()));
    ck_assert(!process_owner_has(&weak, 0));
    weak.pid = 0;
    ck_assert(!process_owner_has(&weak, getpid()));
    ck_assert(!process_owner_has(&web, getpid()));
    ck_assert_ptr_null(process_owner_cgroup(&weak));
}
END_TEST

START_TEST(without_cgroups_the_whole_session_belongs_to_the_child)
{
    pid_t leader = fork();
    if (leader == 0) _exit(check_within_a_session());
    int status = 1;
    ck_assert_int_eq(waitpid(leader, &status, 0), leader);
    ck_assert_int_eq(status, 0);
}
END_TEST

Suite *suite_process_owner(void)
{
    Suite *suite = suite_create("process_owner");
    TCase *tests = tcase_create("belonging");
    tcase_add_loop_test(tests, a_cgroup_path_matches_only_one_incarnation_of_one_child, 0,
                        (int)G_N_ELEMENTS(paths));
    tcase_add_test(tests, the_cgroup_path_follows_the_layout_of_the_warden);
    tcase_add_test(tests, without_cgroups_other_sessions_do_not_belong_to_the_child);
    tcase_add_test(tests, without_cgroups_the_whole_session_belongs_to_the_child);
    suite_add_tcase(suite, tests);
    return suite;
}
