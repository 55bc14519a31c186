/* Three lease holders that are each other's witnesses, over UDP on loopback. The test is their
 * leader and their wardens. It backdates grants instead of waiting for them to become overdue. */
#include "agent/lease/lease_holder.h"
#include "lib/base/clock.h"
#include "tests/lib/lease_parameters.h"
#include "tests/lib/ports.h"
#include "tests/lib/skip.h"
#include "tests/lib/stepped_clock.h"
#include "tests/lib/timeout.h"
#include "tests/unit/agent/suites.h"
#include <arpa/inet.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define LEASE_MS 60000
#define OVERDUE_MS 13000
#define NODES 3

static struct node {
    char name[2];
    struct lease_holder *holder;
    int warden[2]; /* the holder's end, and the test's */
    atomic_bool leaving;
    struct lease_view view;
} nodes[NODES];
static struct node *const a = &nodes[0], *const b = &nodes[1];
static uv_loop_t loop;
static Brood__LeaseParameters *parameters;

static void set_up(void)
{
    stepped_clock_begin();
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    parameters = parameters_new(LEASE_MS, "abc", NULL);
    for (struct node *node = nodes; node < nodes + NODES; node++) {
        *node = (struct node){.name = {(char)('a' + (node - nodes))}};
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, node->warden), 0);
    }
}

static void tear_down(void)
{
    stepped_clock_end();
    for (struct node *node = nodes; node < nodes + NODES; node++) {
        lease_holder_close(node->holder);
        close(node->warden[0]);
        close(node->warden[1]);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    message_free(parameters);
}

#define UNTIL(condition)                                                                           \
    for (uint64_t limit_ms = clock_boot_ms() + TEST_TIMEOUT_MS; !(condition);                      \
         stepped_clock_sleep(1)) {                                                                 \
        ck_assert_msg(clock_boot_ms() < limit_ms, "timeout: %s", #condition);                      \
        uv_run(&loop, UV_RUN_NOWAIT);                                                              \
    }

static void on_changed(const struct lease_view *view, void *data)
{
    struct node *node = data;
    node->view = *view;
}

/* The holder continues the lease of the node's last view, if there is one. */
static void open_holder(struct node *node, struct witness_socket *socket)
{
    const struct lease_holder_options options = {.node = node->name,
                                                 .warden = node->warden[0],
                                                 .socket = socket,
                                                 .inherited = node->view.message,
                                                 .leaving = &node->leaving,
                                                 .changed = on_changed,
                                                 .data = node};
    node->holder = lease_holder_open(&loop, &options);
}

static struct witness_socket *open_socket(const char *host, const char *advertise,
                                          const Brood__LeaseNote *note)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *listen = g_strdup_printf("%s:%u", host, port_reserve());
    struct witness_socket *socket = witness_socket_open(listen, advertise, note, &error);
    ck_assert_msg(socket != NULL, "%s", error != NULL ? error->message : "");
    return socket;
}

/* Enters their addresses and keys into the parameters. */
static void open_nodes(const char *host, const char *advertise)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct witness_socket *socket = open_socket(host, advertise, NULL);
        message_free(parameters->witnesses->members[i]);
        parameters->witnesses->members[i] = message_copy(&witness_socket_identity(socket)->base);
        parameters->witnesses->members[i]->name = g_strdup(nodes[i].name);
        open_holder(&nodes[i], socket);
    }
}

static void grant(struct node *node, uint64_t age_ms, int64_t duration_ms)
{
    const Brood__LeaseGrant message = {
        .duration_ms = duration_ms, .parameters = parameters, .term = 7, .stamp_ms = 99};
    ck_assert(lease_holder_apply_grant(node->holder, &message, clock_boot_ms() - age_ms));
}

static Brood__WitnessReport report; /* of the last request_of */

static Brood__LeaseRequest request_of(struct node *node)
{
    Brood__LeaseRequest request = BROOD__LEASE_REQUEST__INIT;
    lease_holder_fill_request(node->holder, &request, &report);
    return request;
}

static bool reports_vouching_since(struct node *node, uint64_t since_ms)
{
    uint64_t before_ms = clock_boot_ms();
    request_of(node);
    return before_ms - report.since_vouch_ms >= since_ms;
}

/* Reads all that was sent to the node's warden, and returns the last lease. */
static struct warden_lease read_warden(struct node *node)
{
    struct warden_lease message, last = {.end_ms = 0};
    while (recv(node->warden[1], &message, sizeof message, MSG_DONTWAIT) > 0)
        if (message.header.kind == WARDEN_LEASE) last = message;
    return last;
}

static bool is_extended(const struct node *node)
{
    return node->view.lease.end_ms > node->view.lease.granted_ms + LEASE_MS;
}

/* ---------------------------------------------------------------- witnesses */

static const struct {
    const char *host, *advertise, *address;
} networks[] = {{"127.0.0.1", "192.0.2.1", "127.0.0.1:"},
                {"0.0.0.0", "localhost", "127.0.0.1:"},
                {"[::1]", NULL, "[::1]:"},
                {"[::]", "[::1]", "[::1]:"},
                {"[::]", "127.0.0.1", "127.0.0.1:"}};

static bool has_ipv6(void)
{
    const struct sockaddr_in6 address = {.sin6_family = AF_INET6,
                                         .sin6_addr = IN6ADDR_LOOPBACK_INIT};
    int probe = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool bound = probe >= 0 && bind(probe, (const struct sockaddr *)&address, sizeof address) == 0;
    if (probe >= 0) close(probe);
    return bound;
}

START_TEST(nodes_without_a_leader_extend_each_others_leases)
{
    if (networks[_i].host[0] == '[' && !has_ipv6()) SKIP("needs IPv6");
    open_nodes(networks[_i].host, networks[_i].advertise);
    ck_assert(
        g_str_has_prefix(lease_parameters_witness(parameters, 0)->address, networks[_i].address));
    uint64_t opened_ms = clock_boot_ms();
    for (unsigned i = 0; i < NODES; i++)
        grant(&nodes[i], OVERDUE_MS, LEASE_MS);
    uint64_t asked_ms = clock_boot_ms();
    stepped_clock_sleep(50); /* a slow response does not make the lease longer */
    for (struct node *node = nodes; node < nodes + NODES; node++) {
        UNTIL(is_extended(node));
        ck_assert_uint_ge(node->view.lease.end_ms, opened_ms + LEASE_MS);
        ck_assert_uint_le(node->view.lease.end_ms, asked_ms + LEASE_MS);
        ck_assert_uint_eq(read_warden(node).end_ms, node->view.lease.end_ms);
    }
    ck_assert(reports_vouching_since(a, asked_ms + 25));
}
END_TEST

START_TEST(a_witness_declines_if_it_has_a_leader_or_no_lease_leaves_or_has_no_warden)
{
    open_nodes("127.0.0.1", NULL);
    grant(a, OVERDUE_MS, LEASE_MS);
    grant(b, _i == 0 ? 0 : OVERDUE_MS, _i == 1 ? 1 : LEASE_MS);
    grant(&nodes[2], OVERDUE_MS, LEASE_MS);
    b->leaving = _i == 2;
    if (_i == 3) shutdown(b->warden[1], SHUT_RDWR);
    uint64_t asked_ms = clock_boot_ms();
    stepped_clock_sleep(10);               /* tells a vouch from what came before */
    UNTIL(request_of(a).unreachable == 0); /* all have responded */
    ck_assert(!is_extended(a));
    ck_assert(!reports_vouching_since(b, asked_ms + 5));
}
END_TEST

START_TEST(a_response_that_comes_after_the_end_revives_nothing)
{
    open_nodes("127.0.0.1", NULL);
    for (unsigned i = 1; i < NODES; i++)
        grant(&nodes[i], OVERDUE_MS, LEASE_MS);
    grant(a, OVERDUE_MS, OVERDUE_MS + 200);
    uint64_t end_ms = a->view.lease.end_ms;
    while (clock_boot_ms() < end_ms)
        stepped_clock_sleep(10);
    UNTIL(request_of(a).unreachable == 0);
    ck_assert_uint_eq(a->view.lease.end_ms, end_ms);
}
END_TEST

START_TEST(a_sole_witness_needs_no_socket)
{
    message_free(parameters);
    parameters = parameters_new(LEASE_MS, "a", NULL);
    open_holder(a, NULL);
    grant(a, OVERDUE_MS, LEASE_MS);
    ck_assert(is_extended(a));
}
END_TEST

START_TEST(a_witness_with_another_key_is_reported_as_unreachable)
{
    open_nodes("127.0.0.1", NULL);
    char *key = lease_parameters_witness(parameters, 1)->key;
    key[0] = key[0] == 'A' ? 'B' : 'A';
    for (unsigned i = 0; i < NODES; i++)
        grant(&nodes[i], OVERDUE_MS, LEASE_MS);
    UNTIL(is_extended(b) && request_of(a).unreachable == 1u << 1);
    ck_assert(!is_extended(a));
}
END_TEST

START_TEST(a_restarted_agent_continues_the_lease_and_remains_a_witness)
{
    open_nodes("127.0.0.1", NULL);
    grant(b, OVERDUE_MS, LEASE_MS);
    lease_holder_close(b->holder);
    uv_run(&loop, UV_RUN_NOWAIT); /* closes its socket */
    grant(a, OVERDUE_MS, LEASE_MS);
    grant(&nodes[2], OVERDUE_MS, LEASE_MS);

    b->view.message = read_warden(b);
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&b->view.message);
    uint64_t restarted_ms = clock_boot_ms();
    open_holder(b, open_socket("127.0.0.1", NULL, note));
    ck_assert_ptr_null(request_of(b).witness); /* it has no stamp of a leader */
    UNTIL(is_extended(a) && is_extended(b));
    ck_assert_uint_ge(b->view.lease.end_ms, restarted_ms + LEASE_MS);
}
END_TEST

START_TEST(a_port_that_is_taken_is_replaced_and_a_bad_address_is_an_error)
{
    g_autoptr(GError) error = NULL;
    struct witness_socket *first = open_socket("127.0.0.1", NULL, NULL);
    const char *address = witness_socket_identity(first)->address;
    struct witness_socket *second = witness_socket_open(address, NULL, NULL, NULL);
    ck_assert_ptr_nonnull(second);
    ck_assert_str_ne(witness_socket_identity(second)->address, address);
    ck_assert_str_ne(witness_socket_identity(second)->key, witness_socket_identity(first)->key);
    witness_socket_close(first);
    witness_socket_close(second);
    ck_assert_ptr_null(witness_socket_open("nonsense", NULL, NULL, &error));
    ck_assert_ptr_nonnull(error);
}
END_TEST

START_TEST(an_agent_whose_predecessor_had_no_socket_uses_its_configured_port)
{
    const Brood__LeaseNote note = BROOD__LEASE_NOTE__INIT;
    struct witness_socket *socket = open_socket("127.0.0.1", NULL, NULL);
    g_autofree char *address = g_strdup(witness_socket_identity(socket)->address);
    witness_socket_close(socket);
    socket = witness_socket_open(address, NULL, &note, NULL);
    ck_assert_str_eq(witness_socket_identity(socket)->address, address);
    witness_socket_close(socket);
}
END_TEST

/* ---------------------------------------------------------------- the leader and the warden */

START_TEST(a_new_agent_assumes_that_its_predecessor_has_just_vouched)
{
    open_holder(a, NULL);
    /* Without a lease it may have taken the name over from another machine at its registration. */
    for (int inherits = 0; inherits < 2; inherits++) {
        stepped_clock_sleep(10);
        uint64_t before_ms = clock_boot_ms();
        if (inherits) {
            lease_holder_close(a->holder);
            open_holder(a, NULL);
        }
        grant(a, 0, LEASE_MS);
        request_of(a);
        ck_assert_uint_le(report.since_vouch_ms, clock_boot_ms() - before_ms);
    }
    ck_assert_uint_le(report.since_stamp_ms, report.since_vouch_ms);
    ck_assert_uint_eq(report.term, 7);
    ck_assert_uint_eq(report.stamp_ms, 99);
}
END_TEST

START_TEST(in_a_large_cluster_only_witnesses_renew_often)
{
    message_free(parameters);
    parameters = parameters_new(10000, "a", NULL);
    parameters->renew_ms = 2000;
    lease_parameters_raise_longest(parameters);
    for (struct node *node = a; node <= b; node++) {
        open_holder(node, NULL);
        grant(node, 0, 11500);
        ck_assert_uint_eq(node->view.lease.renew_ms, node == a ? 500 : 2000);
        ck_assert_uint_eq(node->view.lease.duration_ms, 11500);
    }
}
END_TEST

START_TEST(parameters_are_acknowledged_when_the_warden_has_acted_on_them)
{
    open_holder(a, NULL);
    for (parameters->version = 1; parameters->version <= 2; parameters->version++) {
        struct warden_lease message;
        int64_t duration_ms = LEASE_MS / (int64_t)parameters->version;
        grant(a, 0, duration_ms);
        ck_assert_int_eq(recv(a->warden[1], &message, sizeof message, 0), sizeof message);
        ck_assert_uint_le(message.end_ms, clock_boot_ms() + (uint64_t)duration_ms);
        ck_assert_uint_eq(request_of(a).parameters_version, parameters->version);
        ck_assert(!request_of(a).parameters_applied);
        read_warden(a);
        ck_assert(request_of(a).parameters_applied);
    }
}
END_TEST

START_TEST(the_first_grant_of_a_session_must_carry_valid_parameters)
{
    const Brood__LeaseGrant plain = {.duration_ms = LEASE_MS};
    uint64_t sent_ms = clock_boot_ms();
    open_holder(a, NULL);
    ck_assert(!lease_holder_apply_grant(a->holder, &plain, sent_ms));
    grant(a, 0, LEASE_MS);
    ck_assert(lease_holder_apply_grant(a->holder, &plain, sent_ms));
    ck_assert(!lease_holder_apply_grant(a->holder, &(Brood__LeaseGrant){.parameters = parameters},
                                        sent_ms));
    lease_holder_new_session(a->holder);
    ck_assert(!request_of(a).has_parameters_version);
    ck_assert(!lease_holder_apply_grant(a->holder, &plain, sent_ms));
    parameters->renew_ms = 0;
    const Brood__LeaseGrant invalid = {.duration_ms = LEASE_MS, .parameters = parameters};
    ck_assert(!lease_holder_apply_grant(a->holder, &invalid, sent_ms));
    ck_assert_uint_ge(lease_holder_lease(a->holder)->end_ms, sent_ms + LEASE_MS);
}
END_TEST

START_TEST(a_lease_that_was_given_up_is_not_continued)
{
    open_holder(a, NULL);
    grant(a, 0, LEASE_MS);
    ck_assert(lease_holder_give_up(a->holder));
    a->view.message = read_warden(a);
    ck_assert_uint_eq(a->view.message.end_ms, a->view.lease.end_ms); /* the fence stays */
    open_holder(a, NULL);
    ck_assert_uint_eq(lease_holder_lease(a->holder)->end_ms, 0);
}
END_TEST

START_TEST(the_largest_parameters_fit_into_the_note)
{
    message_free(parameters);
    parameters = parameters_new(LIMIT_LEASE_MAX_MS, "bcdef", "ghijk");
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        g_free(witness->name);
        g_free(witness->address);
        witness->name = g_strnfill(LIMIT_NAME_SIZE, (char)('b' + slot));
        witness->address = g_strdup_printf("%.*s:65535", WITNESS_ADDRESS_SIZE - 7, witness->name);
    }
    g_free(parameters->request_key);
    parameters->request_key = g_strnfill(64, 'k');
    open_holder(a, open_socket("127.0.0.1", NULL, NULL));
    grant(a, 0, LEASE_MS);
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&a->view.message);
    ck_assert(message_equal(&note->parameters->base, &parameters->base));
}
END_TEST

Suite *suite_lease_holder(void)
{
    Suite *suite = suite_create("lease holder");
    TCase *tests = tcase_create("lease holder");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, nodes_without_a_leader_extend_each_others_leases, 0,
                        G_N_ELEMENTS(networks));
    tcase_add_loop_test(
        tests, a_witness_declines_if_it_has_a_leader_or_no_lease_leaves_or_has_no_warden, 0, 4);
    tcase_add_test(tests, a_response_that_comes_after_the_end_revives_nothing);
    tcase_add_test(tests, a_sole_witness_needs_no_socket);
    tcase_add_test(tests, a_witness_with_another_key_is_reported_as_unreachable);
    tcase_add_test(tests, a_restarted_agent_continues_the_lease_and_remains_a_witness);
    tcase_add_test(tests, a_port_that_is_taken_is_replaced_and_a_bad_address_is_an_error);
    tcase_add_test(tests, an_agent_whose_predecessor_had_no_socket_uses_its_configured_port);
    tcase_add_test(tests, a_new_agent_assumes_that_its_predecessor_has_just_vouched);
    tcase_add_test(tests, in_a_large_cluster_only_witnesses_renew_often);
    tcase_add_test(tests, parameters_are_acknowledged_when_the_warden_has_acted_on_them);
    tcase_add_test(tests, the_first_grant_of_a_session_must_carry_valid_parameters);
    tcase_add_test(tests, a_lease_that_was_given_up_is_not_continued);
    tcase_add_test(tests, the_largest_parameters_fit_into_the_note);
    suite_add_tcase(suite, tests);
    return suite;
}
