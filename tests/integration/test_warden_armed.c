/* Restarts that were left with the warden: when it carries them out, and when not. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include <signal.h>

static struct rig *rig;
static pid_t first;
static const struct warden_identity web = {.name = "web", .epoch = 1, .incarnation = 1};

/* Once it has refused this, it has read all that was sent before. */
static void await_warden(void)
{
    rig_start(rig, &(struct rig_child){
                       .name = "web", .epoch = 9, .command = (const char *[]){"/bin/true", NULL}});
    rig_expect(rig, WARDEN_NOT_STARTED, "web");
}

/* `script` prints a number once it is set up. */
static pid_t add_armed(const char *name, const char *script, const char *successor)
{
    static union {
        struct warden_header header;
        uint64_t words[WARDEN_ARM_SIZE_MAX / 8];
    } message;
    rig_start_script(rig, name, script);
    struct heard heard = rig_expect(rig, WARDEN_STARTED, name);
    rig_read_number(heard.output[0]);
    struct rig_child next = {.name = name,
                             .epoch = 1,
                             .incarnation = 2,
                             .ends_with_lease = true,
                             .command = (const char *[]){successor, "1000", NULL}};
    size_t size = rig_pack_start(&next, &message);
    message.header.kind = WARDEN_ARM;
    rig_send(rig, &message, size);
    await_warden();
    return heard.started.pid;
}

static void start_armed(const char *script, const char *successor)
{
    rig = rig_open();
    first = add_armed("web", script, successor);
}

static void grant_lease(void)
{
    rig_lease(rig, rig_now_ms() + 600000, 600000);
    await_warden();
}

static void send_about_first(enum warden_message_kind kind)
{
    struct warden_forget message = {warden_header(kind, sizeof message), web};
    rig_send(rig, &message, sizeof message);
    await_warden();
}

static void expect_no_restart(void)
{
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert_uint_eq(rig_count_cgroups(rig), 0);
    rig_free(rig);
}

#define PLAIN "echo last words >&2; echo 1; exec /bin/sleep 1000"

START_TEST(each_agent_hears_of_a_restart_and_gets_the_old_output_until_it_is_forgotten)
{
    char text[32];
    start_armed(PLAIN, "/bin/sleep"), grant_lease();
    kill(first, SIGKILL);
    ck_assert_int_eq(rig_expect(rig, WARDEN_RESTARTED, "web").exited.signal, SIGKILL);
    ck_assert_uint_eq(rig_expect(rig, WARDEN_STARTED, "web").about.identity.incarnation, 2);
    send_about_first(WARDEN_DISARM); /* too late */
    rig_lose_agent(rig), rig_await_agent(rig);
    rig_read(rig_expect(rig, WARDEN_RESTARTED, "web").output[1], text, sizeof text);
    ck_assert_str_eq(text, "last words\n");
    ck_assert_uint_eq(rig_expect(rig, WARDEN_CHILD, "web").about.identity.incarnation, 2);
    rig_expect(rig, WARDEN_READY, NULL);
    send_about_first(WARDEN_FORGET);
    rig_lose_agent(rig), rig_await_agent(rig);
    rig_expect(rig, WARDEN_CHILD, "web");
    rig_free(rig);
}
END_TEST

START_TEST(an_armed_restart_happens_once)
{
    start_armed(PLAIN, "/bin/false"), grant_lease();
    kill(first, SIGKILL);
    rig_expect(rig, WARDEN_RESTARTED, "web"), rig_expect(rig, WARDEN_STARTED, "web");
    expect_no_restart();
}
END_TEST

START_TEST(an_armed_restart_outlasts_others_that_come_and_go)
{
    start_armed(PLAIN, "/no/such/program/with/a/longer/name"), grant_lease();
    pid_t second = add_armed("second", PLAIN, "/bin/sleep");
    send_about_first(WARDEN_DISARM);
    pid_t third = add_armed("third", PLAIN, "/no/such");
    kill(second, SIGKILL);
    rig_expect(rig, WARDEN_RESTARTED, "second"), rig_expect(rig, WARDEN_STARTED, "second");
    kill(third, SIGKILL);
    rig_expect(rig, WARDEN_RESTARTED, "third"), rig_expect(rig, WARDEN_NOT_STARTED, "third");
    rig_free(rig);
}
END_TEST

START_TEST(an_armed_restart_can_fail_like_any_start)
{
    start_armed(PLAIN, "/no/such"), grant_lease();
    kill(first, SIGKILL);
    rig_expect(rig, WARDEN_RESTARTED, "web");
    ck_assert_uint_eq(rig_expect(rig, WARDEN_NOT_STARTED, "web").about.identity.incarnation, 2);
    rig_free(rig);
}
END_TEST

START_TEST(nothing_is_restarted_without_a_lease)
{
    start_armed(PLAIN, "/bin/sleep");
    kill(first, SIGKILL), expect_no_restart();
}
END_TEST

/* As when a paused warden reads the next lease before it sees its guardian's kill. */
START_TEST(nothing_is_restarted_under_a_later_lease)
{
    start_armed(PLAIN, "/bin/sleep");
    rig_lease(rig, rig_now_ms() + 120, 1000), rig_expect(rig, WARDEN_FENCED, NULL);
    grant_lease();
    kill(first, SIGKILL), expect_no_restart();
}
END_TEST

START_TEST(nothing_is_restarted_after_a_stop)
{
    start_armed(PLAIN, "/bin/sleep"), grant_lease();
    rig_stop(rig, "web", SIGTERM, -1), expect_no_restart();
}
END_TEST

START_TEST(nothing_is_restarted_once_it_is_disarmed)
{
    start_armed(PLAIN, "/bin/sleep"), grant_lease();
    send_about_first(WARDEN_DISARM);
    kill(first, SIGKILL), expect_no_restart();
}
END_TEST

START_TEST(nothing_is_restarted_for_a_former_agent)
{
    start_armed(PLAIN, "/bin/sleep"), grant_lease();
    rig_lose_agent(rig), rig_await_ready(rig);
    kill(first, SIGKILL), expect_no_restart();
}
END_TEST

START_TEST(nothing_is_restarted_after_a_clean_exit)
{
    start_armed("trap 'exit 0' TERM; echo 1; while :; do /bin/sleep 0.01; done", "/bin/sleep");
    grant_lease();
    kill(first, SIGTERM), expect_no_restart();
}
END_TEST

START_TEST(nothing_is_restarted_beside_what_a_crash_has_left)
{
    start_armed("/bin/sleep 1000 & " PLAIN, "/bin/sleep"), grant_lease();
    kill(first, SIGKILL), expect_no_restart();
}
END_TEST

TCase *test_warden_armed(void)
{
    TCase *tests = tcase_create("armed");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests,
                   each_agent_hears_of_a_restart_and_gets_the_old_output_until_it_is_forgotten);
    tcase_add_test(tests, an_armed_restart_happens_once);
    tcase_add_test(tests, an_armed_restart_outlasts_others_that_come_and_go);
    tcase_add_test(tests, an_armed_restart_can_fail_like_any_start);
    tcase_add_test(tests, nothing_is_restarted_without_a_lease);
    tcase_add_test(tests, nothing_is_restarted_under_a_later_lease);
    tcase_add_test(tests, nothing_is_restarted_after_a_stop);
    tcase_add_test(tests, nothing_is_restarted_once_it_is_disarmed);
    tcase_add_test(tests, nothing_is_restarted_for_a_former_agent);
    tcase_add_test(tests, nothing_is_restarted_after_a_clean_exit);
    tcase_add_test(tests, nothing_is_restarted_beside_what_a_crash_has_left);
    return tests;
}
