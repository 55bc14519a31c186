#include "agent/messages/states.h"
#include "agent/session/session.h"
#include "lib/base/clock.h"
#include "lib/client/endpoints.h"
#include "tests/lib/ports.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/session/fake_server.h"
#include "tests/unit/agent/suites.h"
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* How the fake control plane responds, and what it has received. */
struct control_plane {
    struct fake_server *server;
    _Atomic unsigned register_status, lease_status, report_status; /* 0: as it should be */
    _Atomic unsigned refusals;                                     /* then as it should be */
    _Atomic unsigned session;
    _Atomic unsigned first_index, next_index; /* of the assignments: to index=0, and then */
    _Atomic unsigned registrations, renewals, reports, leavings;
    _Atomic uint64_t first_renewal_ms; /* when it arrived */
    _Atomic unsigned parameters_sent;
    char *last_report;
    _Atomic bool holds_renewals, holds_assignments; /* it responds to none for now */
    const char *other;                              /* another server's address, or NULL */
    const char *leader;                             /* that its grants name, or NULL */
};

static uv_loop_t loop;
static struct control_plane plane;
static struct session *session;
static struct reports *reports;
static struct channels *channels;
static struct states *states;
static int lease_sockets[2]; /* the agent's and the warden's */
static GString *hook_log;    /* what the hooks were called with */
static uint64_t lease_end_ms, first_lease_end_ms;
static unsigned unread;           /* by the warden, which reads one message per call */
static _Atomic unsigned lease_ms; /* that is granted */
static _Atomic bool says_pending; /* the last renewal, to any server */
static uint64_t longest_lease_ms; /* of all parameters that the node has applied */
static _Atomic bool holds_first_report;
static _Atomic unsigned reports_received;

static struct fake_response respond_with(unsigned status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static struct fake_response respond_with(unsigned status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    struct fake_response response = {status, g_strdup_vprintf(format, arguments)};
    va_end(arguments);
    return response;
}

static bool refuses(struct control_plane *p, unsigned status)
{
    if (status == 0 || p->refusals == 0) return false;
    p->refusals -= 1;
    return true;
}

static struct fake_response register_node(struct control_plane *p)
{
    if (refuses(p, p->register_status))
        return respond_with(p->register_status,
                            "{\"detail\":\"another agent is using this node name\"}");
    p->registrations += 1;
    p->session += 10;
    return respond_with(200,
                        "{\"cluster_id\":\"c1\","
                        "\"session\":%u,\"index\":5,\"lease_ms\":%u,\"kill_budget_ms\":500,"
                        "\"servers\":[\"%s\"%s%s%s],\"adopt\":[],\"kill\":[]}",
                        p->session, lease_ms, fake_server_address(p->server), p->other ? ",\"" : "",
                        p->other ? p->other : "", p->other ? "\"" : "");
}

static void wait_while(const _Atomic bool *holds)
{
    while (*holds)
        g_usleep(1000);
}

/* The length of the lease also serves as the version of the parameters. */
static struct fake_response renew(struct control_plane *p, const char *body)
{
    unsigned ms = lease_ms;
    if (p->first_renewal_ms == 0) p->first_renewal_ms = clock_boot_ms();
    says_pending = strstr(body, "\"reports_pending\":true") != NULL;
    wait_while(&p->holds_renewals);
    unsigned status = p->lease_status;
    if (refuses(p, status))
        return respond_with(status, "{%s}", status == 421 ? "\"code\":\"wrong_cluster\"" : "");
    p->renewals += 1;
    g_autofree char *known = g_strdup_printf("\"parameters_version\":%u,", ms);
    p->parameters_sent += strstr(body, known) == NULL;
    g_autofree char *parameters = g_strdup_printf(
        "\"parameters\":{\"version\":%u,\"lease_ms\":%u,\"kill_budget_ms\":500,\"renew_ms\":%u,"
        "\"longest\":{\"lease_ms\":%u}},",
        ms, ms, MIN(ms / 20, 2000), ms);
    return respond_with(200,
                        "{\"duration_ms\":%u,%s\"assignments_index\":1,"
                        "\"servers\":[],\"leader\":\"%s\"}",
                        ms, strstr(body, known) == NULL ? parameters : "",
                        p->leader != NULL ? p->leader : "");
}

static struct fake_response assignments(struct control_plane *p)
{
    wait_while(&p->holds_assignments);
    unsigned index = p->first_index;
    if (index == 0) return respond_with(503, "{}");
    p->first_index = p->next_index;
    return respond_with(200, "{\"index\":%u,\"session\":%u,\"assignments\":[]}", index, p->session);
}

static struct fake_response report(struct control_plane *p, const char *body)
{
    if (reports_received++ == 0) wait_while(&holds_first_report);
    if (refuses(p, p->report_status)) return respond_with(p->report_status, "{}");
    p->reports += 1;
    if (strstr(body, "\"leaving\":true") != NULL) p->leavings += 1;
    g_free(p->last_report);
    p->last_report = g_strdup(body);
    return respond_with(200, "{\"index\":6}");
}

static struct fake_response handle(const char *method, const char *target, const char *body,
                                   void *data)
{
    ck_assert(g_str_has_prefix(target, "/v1/agents/n1"));
    if (strcmp(method, "PUT") == 0) return register_node(data);
    if (g_str_has_suffix(target, "/lease")) return renew(data, body);
    if (g_str_has_suffix(target, "/assignments")) return assignments(data);
    ck_assert(g_str_has_suffix(target, "/reports"));
    return report(data, body);
}

/* ---------------------------------------------------------------- hooks */

static Brood__AgentRegistration *describe(void *data)
{
    Brood__AgentRegistration *registration = g_new0(Brood__AgentRegistration, 1);
    (void)data;
    brood__agent_registration__init(registration);
    registration->id = g_strdup("id-1");
    return registration;
}

static void on_registered(const Brood__AgentRegistered *response, void *data)
{
    (void)data;
    g_string_append_printf(hook_log, "registered %u; ", (unsigned)response->session);
}

static void on_lease(const struct lease *lease, void *data)
{
    (void)data;
    lease_end_ms = lease->end_ms;
    longest_lease_ms = MAX(longest_lease_ms, lease->lease_ms);
    if (first_lease_end_ms == 0) first_lease_end_ms = lease->end_ms;
}

static bool warden_has_read(void *data)
{
    (void)data;
    if (unread > 0) unread -= 1;
    return unread == 0;
}

static void on_assignments(const Brood__Assignments *response, bool whole, void *data)
{
    (void)data;
    g_string_append_printf(hook_log, "%s %u; ", whole ? "all" : "changes",
                           (unsigned)response->index);
}

static void on_ended_known(const Brood__ChildStatus *status, void *data)
{
    (void)data;
    g_string_append_printf(hook_log, "ended %s; ", status->name);
}

static void on_leave_progressed(enum session_progress progress, void *data)
{
    (void)data;
    if (progress == SESSION_ANNOUNCED) g_string_append(hook_log, "announced; ");
    else g_string_append_printf(hook_log, "left %d; ", progress == SESSION_LEFT);
}

static void on_wrong_cluster(void *data)
{
    (void)data;
    g_string_append(hook_log, "wrong cluster; ");
}

static char *known_servers;

static void on_servers(const char *servers, void *data)
{
    (void)data;
    g_free(known_servers);
    known_servers = g_strdup(servers);
}

/* ---------------------------------------------------------------- fixture */

static void open_session(const char *servers)
{
    struct session_hooks hooks = {.describe = describe,
                                  .registered = on_registered,
                                  .lease = on_lease,
                                  .assignments = on_assignments,
                                  .ended_known = on_ended_known,
                                  .leave_progressed = on_leave_progressed,
                                  .servers = on_servers,
                                  .warden_has_read = warden_has_read,
                                  .wrong_cluster = on_wrong_cluster};
    session = session_open(&loop, servers, NULL, "n1", lease_sockets[0], reports, &hooks, NULL);
    ck_assert_ptr_nonnull(session);
    states_close(states);
    states = states_open(&loop, channels, NULL, session, NULL, &(struct states_hooks){0});
    g_autofree char *listen = g_strdup_printf("127.0.0.1:%u", port_reserve());
    session_start(session, NULL, &(struct warden_lease){.end_ms = 0}, listen, NULL);
}

static void set_up(void)
{
    stepped_clock_begin();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    plane = (struct control_plane){.first_index = 7};
    plane.server = fake_server_open(handle, &plane);
    reports = reports_new();
    channels = channels_open(&loop);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, lease_sockets), 0);
    hook_log = g_string_new(NULL);
    longest_lease_ms = lease_end_ms = first_lease_end_ms = unread = 0;
    lease_ms = 4000;
    reports_received = 0;
}

static void tear_down(void)
{
    stepped_clock_end();
    holds_first_report = plane.holds_renewals = plane.holds_assignments = false; /* if it failed */
    session_close(session);
    states_close(g_steal_pointer(&states));
    channels_close(channels);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    fake_server_close(plane.server);
    reports_free(reports);
    close(lease_sockets[0]), close(lease_sockets[1]);
    g_string_free(hook_log, TRUE);
    g_free(plane.last_report);
}

/* Polls, because many conditions are changed by a server's thread, which does not wake the loop. */
#define UNTIL(condition)                                                                           \
    do {                                                                                           \
        uint64_t limit_ms = clock_boot_ms() + TEST_TIMEOUT_MS;                                     \
        while (!(condition)) {                                                                     \
            ck_assert_msg(clock_boot_ms() < limit_ms, "%s did not come; heard: %s", #condition,    \
                          hook_log->str);                                                          \
            uv_run(&loop, UV_RUN_NOWAIT);                                                          \
            stepped_clock_sleep(1);                                                                \
        }                                                                                          \
    } while (0)

static bool logged(const char *words)
{
    return strstr(hook_log->str, words) != NULL;
}

static void put(const char *name, bool ended)
{
    Brood__ChildStatus status = BROOD__CHILD_STATUS__INIT;
    status.name = (char *)(uintptr_t)name;
    status.has_epoch = TRUE, status.epoch = 3;
    status.has_ended = TRUE, status.ended = ended;
    reports_put(reports, &status);
    session_report(session, 0);
}

/* ---------------------------------------------------------------- tests */

START_TEST(a_session_registers_renews_and_fetches_assignments)
{
    uint64_t before_ms = clock_boot_ms();
    open_session(fake_server_address(plane.server));
    UNTIL(logged("all 7") && lease_end_ms != 0);
    ck_assert(g_str_has_prefix(hook_log->str, "registered 10; "));
    ck_assert_uint_ge(lease_end_ms, before_ms + 4000);
    ck_assert_uint_le(lease_end_ms, clock_boot_ms() + 4000);
    UNTIL(plane.renewals >= 7); /* at once, to acknowledge the parameters, and then every T/20 */
    ck_assert_uint_ge(clock_boot_ms() - before_ms, 3 * 4000 / 20);
    ck_assert_ptr_nonnull(strstr(known_servers, "127.0.0.1:")); /* to be kept for its next start */
}
END_TEST

START_TEST(a_server_of_another_cluster_does_not_end_the_session)
{
    open_session(fake_server_address(plane.server));
    UNTIL(lease_end_ms != 0);
    ck_assert_str_eq(session_cluster_id(session), "c1");
    plane.lease_status = 421;
    plane.refusals = UINT_MAX;
    UNTIL(logged("wrong cluster"));
    ck_assert_ptr_nonnull(
        strstr(session_wrong_cluster(session), fake_server_address(plane.server)));
    plane.lease_status = 0;
    UNTIL(session_wrong_cluster(session) == NULL);
    ck_assert_uint_eq(plane.registrations, 1);
}
END_TEST

/* Two servers: which one an agent asks first is settled by their names and its own. */
struct pair {
    struct control_plane second;
    struct control_plane *initial, *other;
    char *servers;
};

static void pair_open(struct pair *pair, unsigned first_index)
{
    *pair = (struct pair){.second = {.first_index = first_index}};
    pair->second.server = fake_server_open(handle, &pair->second);
    plane.first_index = first_index;
    plane.other = fake_server_address(pair->second.server);
    pair->second.other = fake_server_address(plane.server);
    pair->servers = g_strdup_printf("%s,%s", pair->second.other, plane.other);
    struct endpoints *endpoints = endpoints_new(pair->servers);
    endpoints_spread(endpoints, "n1");
    bool is_second = g_str_has_suffix(endpoints_current(endpoints), plane.other);
    endpoints_free(endpoints);
    pair->initial = is_second ? &pair->second : &plane;
    pair->other = is_second ? &plane : &pair->second;
}

static void pair_close(struct pair *pair)
{
    pair->initial->holds_renewals = pair->initial->holds_assignments = false;
    pair->other->holds_renewals = false;
    session_close(session);
    uv_run(&loop, UV_RUN_DEFAULT);
    session = NULL;
    fake_server_close(pair->second.server);
    g_free(pair->second.last_report);
    g_free(pair->servers);
}

/* One server hangs; the lease must not wait for that. */
START_TEST(a_slow_renewal_is_sent_to_a_second_server_as_well)
{
    struct pair pair;
    pair_open(&pair, 0);
    lease_ms = 80000; /* hedged after 4000 */
    pair.initial->holds_renewals = true;
    uint64_t before_ms = clock_boot_ms();
    open_session(pair.servers);
    UNTIL(logged("registered"));
    lease_ms = 4000; /* from the first renewal on */
    UNTIL(lease_end_ms != 0);
    ck_assert_uint_lt(clock_boot_ms() - before_ms, 8000);
    ck_assert_uint_eq(pair.initial->renewals, 0);
    ck_assert_uint_ge(first_lease_end_ms,
                      before_ms + 4000 + lease_ms); /* counted from the second request */
    UNTIL(pair.other->renewals >= 2);
    pair_close(&pair);
}
END_TEST

START_TEST(the_first_request_still_counts_after_the_second_has_left)
{
    struct pair pair;
    pair_open(&pair, 0);
    lease_ms = 80000;
    pair.initial->holds_renewals = pair.other->holds_renewals = true;
    open_session(pair.servers);
    UNTIL(pair.other->first_renewal_ms != 0);
    pair.initial->holds_renewals = false;
    UNTIL(lease_end_ms != 0);
    ck_assert_uint_le(first_lease_end_ms, pair.initial->first_renewal_ms + lease_ms);
    pair_close(&pair);
}
END_TEST

START_TEST(a_slow_server_grants_the_lease_and_gets_one_request_at_a_time)
{
    lease_ms = 30000; /* a hedge is due after 1500, and a server counts as busy for 6000 */
    plane.holds_renewals = true;
    open_session(fake_server_address(plane.server));
    UNTIL(plane.first_renewal_ms != 0);
    g_usleep(2000 * 1000);
    plane.holds_renewals = false;
    UNTIL(lease_end_ms != 0);
    ck_assert_uint_le(first_lease_end_ms, plane.first_renewal_ms + lease_ms);
    UNTIL(plane.renewals >= 2);
    ck_assert_uint_eq(plane.parameters_sent, 1); /* a hedge would have asked for them as well */
}
END_TEST

START_TEST(a_late_grant_does_not_bring_former_parameters_back)
{
    struct pair pair;
    pair_open(&pair, 0);
    lease_ms = 20000;
    pair.initial->holds_renewals = true;
    open_session(pair.servers);
    UNTIL(pair.initial->first_renewal_ms != 0);
    lease_ms = 4000;
    UNTIL(lease_end_ms != 0);
    pair.initial->holds_renewals = false;
    UNTIL(pair.initial->renewals > 0 && pair.other->renewals >= 5);
    ck_assert_uint_eq(longest_lease_ms, 4000);
    pair_close(&pair);
}
END_TEST

START_TEST(new_parameters_shorten_the_lease)
{
    lease_ms = 20000;
    open_session(fake_server_address(plane.server));
    UNTIL(lease_end_ms != 0);
    lease_ms = 4000;
    UNTIL(lease_end_ms < first_lease_end_ms);
    ck_assert_uint_eq(renewer_view(session_renewer(session)).message.lease_ms, 4000);
}
END_TEST

START_TEST(renewals_go_to_the_leader_that_a_grant_names)
{
    struct pair pair;
    pair_open(&pair, 0);
    pair.initial->leader = pair.other->leader = fake_server_address(pair.other->server);
    open_session(pair.servers);
    UNTIL(pair.other->renewals > pair.initial->renewals);
    pair_close(&pair);
}
END_TEST

START_TEST(a_leader_is_tried_so_early_that_the_hedged_request_is_on_time)
{
    struct pair pair;
    pair_open(&pair, 0);
    lease_ms = 80000;
    plane.leader = plane.other, pair.second.leader = pair.second.other; /* each names the other */
    uint64_t before_ms = clock_boot_ms();
    open_session(pair.servers);
    UNTIL(plane.renewals + pair.second.renewals >= 12);
    ck_assert_uint_lt(clock_boot_ms() - before_ms, 9 * 2000); /* at the usual interval */
    pair_close(&pair);
}
END_TEST

START_TEST(only_a_lease_that_has_ended_waits_for_the_warden_to_read)
{
    lease_ms = 80000;
    unread = 50;
    open_session(fake_server_address(plane.server));
    UNTIL(lease_end_ms != 0);
    ck_assert_uint_eq(unread, 0);
    unread = UINT_MAX;
    plane.report_status = 409;
    plane.refusals = 1;
    put("job", true);
    UNTIL(logged("registered 20"));
    lease_end_ms = 0;
    UNTIL(lease_end_ms != 0);
}
END_TEST

/* It died before it had responded for the first time, which may take long. */
START_TEST(a_mute_server_is_not_waited_for_until_all_assignments_could_have_come)
{
    struct pair pair;
    pair_open(&pair, 7);
    pair.other->session = 10; /* as the first one says */
    lease_ms = 2000;
    pair.initial->holds_assignments = true;
    uint64_t before_ms = clock_boot_ms();
    open_session(pair.servers);
    UNTIL(logged("all 7"));
    ck_assert_uint_lt(clock_boot_ms() - before_ms, 10000); /* what all may take */
    pair_close(&pair);
}
END_TEST

START_TEST(a_refused_name_is_requested_again)
{
    plane.register_status = 409;
    plane.refusals = 1;
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered"));
    ck_assert_uint_eq(plane.registrations, 1);
}
END_TEST

START_TEST(a_server_that_does_not_respond_is_passed_over)
{
    g_autofree char *servers = g_strconcat("127.0.0.1:1,", fake_server_address(plane.server), NULL);
    open_session(servers);
    UNTIL(logged("all 7") && lease_end_ms != 0);
}
END_TEST

START_TEST(queued_statuses_are_reported_and_exits_acknowledged)
{
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered"));
    put("web", false), put("job", true);
    UNTIL(logged("ended job"));
    ck_assert_ptr_nonnull(strstr(plane.last_report, "\"job\""));
    ck_assert(reports_idle(reports));
    ck_assert_uint_le(plane.reports, 2);
}
END_TEST

START_TEST(a_report_that_fails_is_sent_again)
{
    plane.report_status = 503;
    plane.refusals = 2;
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered"));
    put("job", true);
    UNTIL(logged("ended job"));
    ck_assert_uint_eq(plane.refusals, 0);
}
END_TEST

START_TEST(renewals_say_whether_reports_are_pending)
{
    plane.report_status = 503;
    plane.refusals = UINT_MAX;
    open_session(fake_server_address(plane.server));
    UNTIL(lease_end_ms != 0);
    ck_assert(!says_pending);
    put("job", true);
    UNTIL(says_pending);
    plane.report_status = 0;
    UNTIL(!says_pending);
    ck_assert(logged("ended job"));
}
END_TEST

START_TEST(a_report_that_was_sent_into_a_partition_is_repeated_with_the_next_grant)
{
    struct pair pair;
    pair_open(&pair, 0);
    lease_ms = 2000;
    open_session(pair.servers);
    UNTIL(lease_end_ms != 0);
    plane.refusals = pair.second.refusals = UINT_MAX;
    plane.lease_status = pair.second.lease_status = 503;
    UNTIL(clock_boot_ms() >= lease_end_ms);
    holds_first_report = true;
    uint64_t before_ms = clock_boot_ms();
    put("job", true);
    UNTIL(reports_received == 1);
    plane.lease_status = pair.second.lease_status = 0;
    UNTIL(logged("ended job"));
    ck_assert_uint_lt(clock_boot_ms() - before_ms, 1900); /* before the report's timeout */
    holds_first_report = false;
    pair_close(&pair);
}
END_TEST

START_TEST(a_refused_renewal_begins_a_new_session)
{
    plane.lease_status = 409;
    plane.refusals = 1;
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered 20") && lease_end_ms != 0);
    ck_assert_uint_eq(plane.registrations, 2);
}
END_TEST

START_TEST(a_refused_report_begins_a_new_session)
{
    plane.report_status = 409;
    plane.refusals = 1;
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered 10"));
    put("job", true);
    UNTIL(logged("registered 20"));
    ck_assert(reports_idle(reports)); /* all is reported again from the start */
}
END_TEST

START_TEST(a_response_that_is_older_than_the_registration_is_ignored)
{
    plane.first_index = 4;
    plane.next_index = 8; /* it registered at 5 */
    open_session(fake_server_address(plane.server));
    UNTIL(logged("all 8") || logged("all 4"));
    ck_assert(!logged("all 4"));
}
END_TEST

START_TEST(a_response_that_is_older_than_a_report_is_ignored)
{
    plane.first_index = 0; /* no assignments for now */
    open_session(fake_server_address(plane.server));
    UNTIL(logged("registered"));
    put("job", true);
    UNTIL(logged("ended job")); /* applied at 6 */
    plane.next_index = 9;
    plane.first_index = 5;
    UNTIL(logged("all 9"));
    ck_assert(!logged("all 5"));
}
END_TEST

START_TEST(a_server_whose_response_a_report_has_overtaken_is_polled_again)
{
    struct pair pair;
    pair_open(&pair, 8);
    pair.other->session = 10;
    pair.initial->first_index = 5;
    pair.initial->next_index = 9;
    pair.initial->holds_renewals = pair.initial->holds_assignments = true;
    lease_ms = 20000;
    open_session(pair.servers);
    UNTIL(lease_end_ms != 0); /* from the other, which now gets the reports */
    put("job", true);
    UNTIL(logged("ended job")); /* applied at 6 */
    pair.initial->holds_renewals = pair.initial->holds_assignments = false;
    UNTIL(logged("all "));
    ck_assert(logged("all 9"));
    pair_close(&pair);
}
END_TEST

START_TEST(a_report_that_times_out_goes_to_the_server_that_grants_the_lease)
{
    struct pair pair;
    pair_open(&pair, 8);
    pair.other->session = 10;
    pair.initial->holds_renewals = true; /* and with them every later request */
    open_session(pair.servers);
    UNTIL(logged("registered") && pair.initial->first_renewal_ms != 0);
    put("job", true);
    UNTIL(logged("ended job"));
    pair.initial->holds_renewals = false;
    pair_close(&pair);
}
END_TEST

START_TEST(a_leave_is_sent_after_all_other_reports)
{
    open_session(fake_server_address(plane.server));
    UNTIL(logged("all 7"));
    session_announce_leave(session, TEST_TIMEOUT_MS, 0);
    UNTIL(logged("announced"));
    ck_assert_ptr_nonnull(strstr(plane.last_report, "\"shutting_down\":true"));
    put("first", true);
    UNTIL(logged("ended first")); /* without waiting for the others */
    ck_assert_uint_eq(plane.leavings, 0);
    put("web", true);
    session_leave(session, TEST_TIMEOUT_MS);
    UNTIL(logged("left 1"));
    ck_assert_uint_eq(plane.leavings, 1);
    ck_assert(logged("ended web; left 1"));
}
END_TEST

START_TEST(nothing_follows_a_leave)
{
    open_session(fake_server_address(plane.server));
    UNTIL(logged("all 7") && lease_end_ms != 0);
    session_leave(session, TEST_TIMEOUT_MS);
    UNTIL(logged("left 1"));
    /* Renewals that went on would be refused now, and the node registered again. */
    UNTIL(!uv_loop_alive(&loop));
    ck_assert_uint_eq(plane.leavings, 1);
}
END_TEST

START_TEST(a_leave_is_not_reported_while_the_warden_keeps_the_lease_for_the_next_agent)
{
    open_session(fake_server_address(plane.server));
    UNTIL(logged("all 7") && lease_end_ms != 0);
    while (send(lease_sockets[0], "x", 1, MSG_DONTWAIT) == 1) {}
    session_leave(session, 500);
    UNTIL(logged("left "));
    ck_assert(logged("left 0"));
    ck_assert_uint_eq(plane.leavings, 0);
}
END_TEST

START_TEST(an_unacknowledged_leave_ends_at_its_limit)
{
    open_session("127.0.0.1:1");
    session_announce_leave(session, 50, 0);
    UNTIL(logged("announced"));
    session_leave(session, 200);
    UNTIL(logged("left 0"));
}
END_TEST

START_TEST(an_invalid_server_list_is_rejected)
{
    g_autoptr(GError) error = NULL;
    struct session_hooks hooks = {.describe = describe};
    ck_assert_ptr_null(session_open(&loop, "nonsense", NULL, "n1", -1, reports, &hooks, &error));
    ck_assert_ptr_nonnull(error);
    session = NULL;
}
END_TEST

Suite *suite_session(void)
{
    Suite *suite = suite_create("session");
    TCase *servers = tcase_create("servers");
    tcase_set_timeout(servers, 60);
    tcase_add_checked_fixture(servers, set_up, tear_down);
    tcase_add_test(servers, a_session_registers_renews_and_fetches_assignments);
    tcase_add_test(servers, a_server_of_another_cluster_does_not_end_the_session);
    tcase_add_test(servers, a_slow_renewal_is_sent_to_a_second_server_as_well);
    tcase_add_test(servers, the_first_request_still_counts_after_the_second_has_left);
    tcase_add_test(servers, a_slow_server_grants_the_lease_and_gets_one_request_at_a_time);
    tcase_add_test(servers, a_late_grant_does_not_bring_former_parameters_back);
    tcase_add_test(servers, new_parameters_shorten_the_lease);
    tcase_add_test(servers, renewals_go_to_the_leader_that_a_grant_names);
    tcase_add_test(servers, a_leader_is_tried_so_early_that_the_hedged_request_is_on_time);
    tcase_add_test(servers, only_a_lease_that_has_ended_waits_for_the_warden_to_read);
    tcase_add_test(servers, a_mute_server_is_not_waited_for_until_all_assignments_could_have_come);
    tcase_add_test(servers, a_refused_name_is_requested_again);
    tcase_add_test(servers, a_server_that_does_not_respond_is_passed_over);
    tcase_add_test(servers, queued_statuses_are_reported_and_exits_acknowledged);
    tcase_add_test(servers, a_report_that_fails_is_sent_again);
    tcase_add_test(servers, renewals_say_whether_reports_are_pending);
    tcase_add_test(servers,
                   a_report_that_was_sent_into_a_partition_is_repeated_with_the_next_grant);
    tcase_add_test(servers, a_refused_renewal_begins_a_new_session);
    tcase_add_test(servers, a_refused_report_begins_a_new_session);
    tcase_add_test(servers, a_response_that_is_older_than_the_registration_is_ignored);
    tcase_add_test(servers, a_response_that_is_older_than_a_report_is_ignored);
    tcase_add_test(servers, a_server_whose_response_a_report_has_overtaken_is_polled_again);
    tcase_add_test(servers, a_report_that_times_out_goes_to_the_server_that_grants_the_lease);
    tcase_add_test(servers, a_leave_is_sent_after_all_other_reports);
    tcase_add_test(servers, nothing_follows_a_leave);
    tcase_add_test(servers,
                   a_leave_is_not_reported_while_the_warden_keeps_the_lease_for_the_next_agent);
    tcase_add_test(servers, an_unacknowledged_leave_ends_at_its_limit);
    tcase_add_test(servers, an_invalid_server_list_is_rejected);
    suite_add_tcase(suite, servers);
    return suite;
}
