/* The rotation of the cluster's CA, with the real state machine and real certificates. */
#include "controlplane/authority.h"
#include "controlplane/decide/commands.h"
#include "controlplane/decide/rotation.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>

#define SEEDS 3
#define ROTATIONS 4
#define SERVERS 2
#define MACHINES 4 /* the others are nodes */
#define DATUM(text) (&(gnutls_datum_t){(unsigned char *)(text), (unsigned)strlen(text)})

static struct state *state;
static struct secret_keys *keys;
static char *public_key;
static struct machine {
    char name[2]; /* its position, from 1 */
    char *bundle, *chain;
    uint64_t reported; /* the version that the leader has seen */
} machines[MACHINES];

static uint64_t server_version(uint64_t id, void *data)
{
    (void)data;
    return machines[id - 1].reported;
}

static uint64_t node_version(const char *name, void *data)
{
    return server_version((uint64_t)(name[0] - '0'), data);
}

static const struct rotation_facts facts = {0, server_version, node_version, NULL};

/* Returns the version in the certificate, or 0 if the holder of `bundle` rejects it. */
static uint64_t verify(const char *bundle, const char *chain)
{
    gnutls_certificate_credentials_t trust;
    gnutls_x509_crt_t list[TLS_CHAIN_MAX];
    unsigned count = TLS_CHAIN_MAX;
    struct tls_identity identity = {0};
    ck_assert_int_eq(gnutls_certificate_allocate_credentials(&trust), 0);
    ck_assert_int_gt(
        gnutls_certificate_set_x509_trust_mem(trust, DATUM(bundle), GNUTLS_X509_FMT_PEM), 0);
    ck_assert_int_gt(
        gnutls_x509_crt_list_import(list, &count, DATUM(chain), GNUTLS_X509_FMT_PEM, 0), 0);
    tls_verify_chain(trust, list, count, &identity, NULL);
    while (count > 0)
        gnutls_x509_crt_deinit(list[--count]);
    gnutls_certificate_free_credentials(trust);
    return identity.authority_version;
}

static Brood__Command *command_new(Brood__Command__KindCase kind)
{
    g_autoptr(GPtrArray) commands = g_ptr_array_new();
    return commands_add(commands, kind);
}

/* Takes ownership of `authority`. */
static enum fault_code store(Brood__Authority *authority)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_AUTHORITY);
    command->put_authority->authority = authority;
    return apply_code(state, command);
}

static void begin_rotation(void)
{
    Brood__Authority *next = authority_new(state_authority(state), keys, NULL);
    MESSAGE_SET(next, rotating_since_ms, 0);
    ck_assert_int_eq(store(next), FAULT_NONE);
}

/* A crash leaves the new bundle with the old certificate. */
static void renew(struct machine *machine, bool crashes)
{
    const struct tls_subject subject = {
        .role = machine < machines + SERVERS ? TLS_SERVER : TLS_AGENT, .name = machine->name};
    g_free(machine->bundle);
    machine->bundle = g_strdup(state_authority(state)->bundle);
    if (crashes) return;
    g_free(machine->chain);
    machine->chain = authority_sign(state_authority(state), keys, &subject, public_key, NULL);
    machine->reported = verify(machine->bundle, machine->chain);
    ck_assert_uint_eq(machine->reported, state_authority(state)->version);
}

/* Node 3 runs, and node 4 has joined but has not registered. */
static void set_up(void)
{
    struct fault fault;
    g_autofree char *key = tls_key_generate(NULL);
    public_key = tls_key_public(key, NULL);
    keys = secret_keys_new("a key of at least thirty-two characters", &fault);
    state = state_new();
    ck_assert_int_eq(store(authority_new(NULL, keys, NULL)), FAULT_NONE);
    apply_code(state, put_settings("{'servers':[{'id':1,'raft':'a:1','http':'a:2'},"
                                   "{'id':2,'raft':'b:1','http':'b:2'}]}"));
    for (int i = 0; i < MACHINES; i++) {
        machines[i] = (struct machine){.name = {(char)('1' + i)}};
        renew(&machines[i], false);
        if (i < SERVERS) continue;
        Brood__Command *command = command_new(BROOD__COMMAND__KIND_JOIN);
        command->join->name = g_strdup(machines[i].name);
        command->join->key = g_strnfill(64, machines[i].name[0]);
        ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    }
    ck_assert_int_eq(apply_code(state, register_node("3", "id", "boot")), FAULT_NONE);
}

static void tear_down(void)
{
    for (int i = 0; i < MACHINES; i++) {
        g_free(machines[i].bundle);
        g_free(machines[i].chain);
    }
    g_free(public_key);
    secret_keys_free(keys);
    state_free(state);
}

/* The new leader starts from a snapshot, and has not heard from one machine yet. */
static void change_leader(struct machine *silent)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    ck_assert_ptr_null(memmem(bytes->data, bytes->len, "PRIVATE KEY", strlen("PRIVATE KEY")));
    state_free(state);
    state = snapshot_restore(bytes->data, bytes->len, NULL);
    silent->reported = 0;
}

static void take_random_step(GRand *random)
{
    struct machine *machine = &machines[g_rand_int_range(random, 0, MACHINES)];
    int dice = g_rand_int_range(random, 0, 10);
    if (dice == 0) {
        change_leader(machine);
    } else if (dice == 1) {
        ck_assert_int_eq(apply_code(state, put_settings("{'certificate_lifetime_ms':86400000}")),
                         FAULT_NONE);
    } else {
        renew(machine, dice == 2);
        for (int i = 0; i < MACHINES; i++) {
            ck_assert_uint_ne(verify(machine->bundle, machines[i].chain), 0);
            ck_assert_uint_ne(verify(machines[i].bundle, machine->chain), 0);
        }
    }
}

START_TEST(every_machine_always_trusts_every_other)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    ck_assert_int_eq(apply_code(state, register_node("4", "id4", "boot4")), FAULT_NONE);
    for (int rotation = 1; rotation <= ROTATIONS; rotation++) {
        g_autofree char *client_file = g_strdup(state_authority(state)->bundle);
        g_autofree char *stolen = g_strdup(machines[0].chain);
        Brood__Authority *next;
        begin_rotation();
        while ((next = rotation_finish(state, &facts)) == NULL)
            take_random_step(random);
        ck_assert_int_eq(store(next), FAULT_NONE);
        ck_assert_uint_eq(verify(state_authority(state)->bundle, stolen), 0);
        ck_assert_uint_ne(verify(client_file, machines[0].chain), 0);
        take_random_step(random);
    }
}

static void expect_pending(uint64_t steady_ms, const char *expected)
{
    struct rotation_facts later = facts;
    later.steady_ms = steady_ms;
    g_auto(GStrv) pending = rotation_pending(state, &later);
    g_autofree char *text = g_strjoinv(", ", pending);
    ck_assert_str_eq(text, expected);
}

START_TEST(servers_and_running_nodes_are_named_and_awaited)
{
    expect_pending(0, "");
    begin_rotation();
    renew(&machines[0], false);
    expect_pending(0, "server 2, node 3");
    expect_pending(LIMIT_CERTIFICATE_DEFAULT_MS + 1, "server 2, node 3");
    for (struct rotation_facts at = facts; at.steady_ms <= 100000; at.steady_ms += 100000) {
        struct problem_list *list = problem_list_new(NULL);
        rotation_problems_find(list, state, &at);
        message_autofree Brood__ClusterProblems *found = problem_list_finish(list, SEVERITY(INFO));
        ck_assert_uint_eq(found->n_items, at.steady_ms > 0);
        ck_assert(found->n_items == 0 || g_str_has_suffix(found->items[0]->detail, "node 3"));
    }
    ck_assert_int_eq(apply_code(state, revoke_token("node-3")), FAULT_NONE);
    expect_pending(0, "server 2");
}

START_TEST(a_rotation_becomes_due_long_before_the_ca_expires)
{
    uint64_t late_ms = state_authority(state)->expires_at - 2 * LIMIT_CERTIFICATE_MAX_MS;
    ck_assert(!rotation_is_due(state, clock_wall_ms()));
    ck_assert(rotation_is_due(state, late_ms));
    begin_rotation();
    ck_assert(!rotation_is_due(state, late_ms));
}

START_TEST(an_outdated_copy_does_not_replace_the_ca)
{
    Brood__Authority *concurrent = authority_new(state_authority(state), keys, NULL);
    begin_rotation();
    ck_assert_int_eq(store(concurrent), FAULT_CONFLICT);
}

START_TEST(a_ca_stays_valid_when_the_clock_is_set_back)
{
    begin_rotation();
    const Brood__Authority *authority = state_authority(state);
    const char *pem = _i == 0 ? authority->certificate : authority->predecessor->cross_certificate;
    g_auto(gnutls_x509_crt_t) parsed = NULL;
    ck_assert_int_eq(gnutls_x509_crt_init(&parsed), 0);
    ck_assert_int_eq(gnutls_x509_crt_import(parsed, DATUM(pem), GNUTLS_X509_FMT_PEM), 0);
    ck_assert_int_lt(gnutls_x509_crt_get_activation_time(parsed),
                     (int64_t)(clock_wall_ms() - LIMIT_AUTHORITY_MS) / 1000);
}

/* Returns whether the holder of `bundle` adopts the CA `last` from these cross-certificates. */
static bool follows(const char *bundle, char *const *crosses, size_t count, const char *last)
{
    gnutls_certificate_credentials_t trust;
    ck_assert_int_eq(gnutls_certificate_allocate_credentials(&trust), 0);
    ck_assert_int_gt(
        gnutls_certificate_set_x509_trust_mem(trust, DATUM(bundle), GNUTLS_X509_FMT_PEM), 0);
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append(text, crosses[i]);
    g_string_append(text, last);
    g_autofree char *adopted = tls_follow_lineage(trust, text->str);
    gnutls_certificate_free_credentials(trust);
    ck_assert(adopted == NULL || g_str_equal(adopted, last));
    return adopted != NULL;
}

START_TEST(only_an_unbroken_lineage_leads_to_a_later_ca)
{
    const char *first = machines[0].bundle;
    message_autofree Brood__Authority *foreign = authority_new(NULL, keys, NULL);
    for (int i = 0; i < 3; i++)
        begin_rotation();
    const Brood__Authority *now = state_authority(state);
    char *with_gap[] = {now->lineage[0], now->lineage[2]};
    ck_assert(follows(first, now->lineage, 3, now->certificate));
    ck_assert(follows(now->predecessor->certificate, now->lineage, 3, now->certificate));
    ck_assert(!follows(first, with_gap, 2, now->certificate));
    ck_assert(!follows(first, now->lineage, 3, foreign->certificate));
    ck_assert(!follows(foreign->certificate, now->lineage, 3, now->certificate));
    ck_assert(!follows(now->certificate, now->lineage, 3, first));
    ck_assert(!follows(first, NULL, 0, machines[SERVERS].chain));
    ck_assert(!follows(first, NULL, 0, ""));
}

START_TEST(the_lineage_keeps_the_latest_rotations)
{
    begin_rotation();
    g_autofree char *second = g_strdup(state_authority(state)->certificate);
    for (int i = 0; i < TLS_LINEAGE_MAX; i++)
        begin_rotation();
    const Brood__Authority *now = state_authority(state);
    ck_assert_uint_eq(now->n_lineage, TLS_LINEAGE_MAX);
    ck_assert(follows(second, now->lineage, now->n_lineage, now->certificate));
}

int main(void)
{
    Suite *suite = suite_create("rotation");
    TCase *tests = tcase_create("rotation");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, every_machine_always_trusts_every_other, 0, SEEDS);
    tcase_add_test(tests, servers_and_running_nodes_are_named_and_awaited);
    tcase_add_test(tests, a_rotation_becomes_due_long_before_the_ca_expires);
    tcase_add_test(tests, an_outdated_copy_does_not_replace_the_ca);
    tcase_add_loop_test(tests, a_ca_stays_valid_when_the_clock_is_set_back, 0, 2);
    tcase_add_test(tests, only_an_unbroken_lineage_leads_to_a_later_ca);
    tcase_add_test(tests, the_lineage_keeps_the_latest_rotations);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
