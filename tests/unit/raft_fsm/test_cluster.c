/* The servers of the control plane: who is taken in, and that no id is used twice. */
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/raft_fsm/build.h"

#define TOKEN "0123456789abcdef"

static char *address(uint64_t id, const char *what)
{
    return g_strdup_printf("10.0.0.%" G_GUINT64_FORMAT ":%s", id,
                           g_str_equal(what, "raft") ? "4701" : "4700");
}

static Brood__Command *add_at(uint64_t id, uint64_t place, const char *token)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_ADD_SERVER;
    Brood__AddServer *add = command->add_server = g_new(Brood__AddServer, 1);
    brood__add_server__init(add);
    add->id = id;
    add->raft = address(place, "raft");
    add->http = address(place, "http");
    add->token = g_strdup(token);
    return command;
}

static Brood__Command *add(uint64_t id, const char *token)
{
    return add_at(id, id, token);
}

static Brood__Command *take_away(uint64_t id, bool gone)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_REMOVE_SERVER;
    command->remove_server = g_new(Brood__RemoveServer, 1);
    brood__remove_server__init(command->remove_server);
    command->remove_server->id = id;
    command->remove_server->has_gone = command->remove_server->gone = gone;
    return command;
}

/* A cluster whose first server is 1, as its first leader writes it. */
static struct state *first_state(void)
{
    struct state *state = state_new();
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    Brood__PutCluster *put = command->put_cluster = g_new(Brood__PutCluster, 1);
    brood__put_cluster__init(put);
    put->n_servers = 1;
    put->servers = g_new0(Brood__ServerRecord *, 1);
    put->servers[0] = g_new(Brood__ServerRecord, 1);
    brood__server_record__init(put->servers[0]);
    put->servers[0]->has_id = true;
    put->servers[0]->id = 1;
    put->servers[0]->raft = address(1, "raft");
    put->servers[0]->http = address(1, "http");
    apply_code(state, command);
    return state;
}

START_TEST(adding_a_server_is_idempotent)
{
    struct state *state = first_state();
    struct apply_result result = apply(state, add(4, TOKEN));
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert(result.created && result.changed);
    apply_result_clear(&result);
    result = apply(state, add(4, TOKEN));
    ck_assert_int_eq(result.fault.code, FAULT_NONE);
    ck_assert(!result.created && !result.changed);
    apply_result_clear(&result);
    ck_assert_uint_eq(state_server_count(state), 2);
    ck_assert(!state_find_server(state, 4)->awaited);
    state_free(state);
}
END_TEST

START_TEST(a_server_that_lost_its_directory_cannot_reuse_its_id)
{
    struct state *state = first_state();
    apply_code(state, add(4, TOKEN));
    ck_assert_int_eq(apply_code(state, add(4, "another")), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, add(1, "another")), FAULT_EXISTS); /* a first server */
    ck_assert_int_eq(apply_code(state, add(1, NULL)), FAULT_EXISTS);
    state_free(state);
}
END_TEST

START_TEST(an_announced_server_is_awaited_until_it_joins)
{
    struct state *state = first_state();
    apply_code(state, add(4, NULL));
    ck_assert(state_find_server(state, 4)->awaited);
    ck_assert_int_eq(apply_code(state, add_at(4, 5, TOKEN)), FAULT_EXISTS); /* from elsewhere */
    ck_assert_int_eq(apply_code(state, add(4, TOKEN)), FAULT_NONE);
    ck_assert(!state_find_server(state, 4)->awaited);
    ck_assert_str_eq(state_find_server(state, 4)->token, TOKEN);
    state_free(state);
}
END_TEST

START_TEST(an_address_belongs_to_one_server)
{
    struct state *state = first_state();
    ck_assert_int_eq(apply_code(state, add_at(4, 1, TOKEN)), FAULT_EXISTS);
    ck_assert_int_eq(apply_code(state, add_at(4, 4, TOKEN)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, take_away(4, false)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, take_away(4, true)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, add_at(5, 4, TOKEN)), FAULT_NONE); /* free again */
    state_free(state);
}
END_TEST

START_TEST(a_removed_id_is_never_used_again_even_after_a_restore)
{
    struct state *state = first_state();
    ck_assert_int_eq(apply_code(state, take_away(7, false)), FAULT_NOT_FOUND);
    for (uint64_t id = 9; id >= 4; id--) {
        ck_assert_int_eq(apply_code(state, add(id, TOKEN)), FAULT_NONE);
        ck_assert_int_eq(apply_code(state, take_away(id, false)), FAULT_NONE);
        ck_assert(state_find_server(state, id)->leaving);
        ck_assert_int_eq(apply_code(state, take_away(id, false)), FAULT_NONE); /* once more */
        ck_assert_int_eq(apply_code(state, add(id, TOKEN)), FAULT_EXISTS);
        ck_assert_int_eq(apply_code(state, take_away(id, true)), FAULT_NONE);
    }
    apply_code(state, add(10, TOKEN));
    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_ptr_nonnull(restored);
    g_autoptr(GByteArray) again = bytes_of(restored);
    ck_assert_uint_eq(again->len, bytes->len);
    ck_assert_mem_eq(again->data, bytes->data, bytes->len);
    for (uint64_t id = 4; id <= 9; id++) {
        ck_assert(state_server_was_removed(restored, id));
        ck_assert_int_eq(apply_code(restored, add(id, TOKEN)), FAULT_EXISTS);
    }
    ck_assert_int_eq(apply_code(restored, add(10, TOKEN)), FAULT_NONE); /* still the same one */
    state_free(restored);
    state_free(state);
}
END_TEST

static Brood__Command *replace(uint64_t old, uint64_t id, uint64_t place, const char *token)
{
    Brood__Command *command = add_at(id, place, token);
    command->add_server->has_replaces = true;
    command->add_server->replaces = old;
    return command;
}

START_TEST(a_server_is_replaced_atomically_and_only_at_its_own_address)
{
    struct state *state = first_state();
    apply_code(state, add(2, TOKEN));
    ck_assert_uint_eq(state_next_server_id(state), 3);
    ck_assert_int_eq(apply_code(state, replace(7, 8, 2, "new")), FAULT_NOT_FOUND);
    ck_assert_int_eq(apply_code(state, replace(2, 3, 5, "new")), FAULT_CONFLICT); /* elsewhere */
    ck_assert_int_eq(apply_code(state, replace(2, 1, 2, "new")), FAULT_EXISTS);   /* a used id */
    ck_assert(!state_find_server(state, 2)->leaving);
    ck_assert_int_eq(apply_code(state, replace(2, 3, 2, "new")), FAULT_NONE);
    ck_assert(state_find_server(state, 2)->leaving);
    ck_assert_uint_eq(state_find_server(state, 3)->replaces, 2);
    ck_assert_int_eq(apply_code(state, replace(2, 3, 2, "new")), FAULT_NONE); /* says it again */
    ck_assert_int_eq(apply_code(state, replace(2, 4, 2, "other")), FAULT_EXISTS); /* only once */
    ck_assert_int_eq(apply_code(state, take_away(2, true)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, replace(2, 3, 2, "new")), FAULT_NONE); /* still itself */
    ck_assert_int_eq(apply_code(state, add(2, TOKEN)), FAULT_EXISTS);         /* dead for ever */
    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_uint_eq(state_find_server(restored, 3)->replaces, 2);
    ck_assert_int_eq(apply_code(restored, take_away(3, true)), FAULT_NONE);
    ck_assert_uint_eq(state_next_server_id(restored), 4); /* above those that were removed */
    state_free(restored);
    state_free(state);
}
END_TEST

START_TEST(the_number_of_servers_is_limited)
{
    struct state *state = first_state();
    for (uint64_t id = 2; id <= 9; id++)
        apply_code(state, add(id, TOKEN));
    ck_assert_int_eq(apply_code(state, add(10, TOKEN)), FAULT_LIMIT);
    state_free(state);
}
END_TEST

static Brood__Command *tell_release(uint64_t id, const char *version, uint32_t format)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_PUT_SERVER_REPORT;
    Brood__PutServerReport *put = command->put_server_report = g_new(Brood__PutServerReport, 1);
    brood__put_server_report__init(put);
    put->id = id;
    put->report = g_new(Brood__ServerReport, 1);
    brood__server_report__init(put->report);
    put->report->version = g_strdup(version);
    put->report->has_format = true;
    put->report->format = format;
    return command;
}

static Brood__Command *use_format(uint32_t format)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = g_new(Brood__PutCluster, 1);
    brood__put_cluster__init(command->put_cluster);
    command->put_cluster->has_format = true;
    command->put_cluster->format = format;
    return command;
}

static Brood__Command *tell_addresses(uint64_t id, const char *raft, const char *http)
{
    Brood__Command *command = tell_release(id, "1.0", STATE_FORMAT);
    command->put_server_report->report->raft = g_strdup(raft);
    command->put_server_report->report->http = g_strdup(http);
    return command;
}

START_TEST(a_server_reports_new_addresses)
{
    struct state *state = first_state();
    ck_assert_int_eq(apply_code(state, tell_addresses(1, "new:1", "new:2")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, tell_addresses(1, "0.0.0.0:1", "b:2")), FAULT_INVALID);
    ck_assert_int_eq(apply_code(state, tell_addresses(1, "b:1", "b")), FAULT_INVALID);
    ck_assert_int_eq(apply_code(state, tell_addresses(1, NULL, NULL)), FAULT_NONE);
    ck_assert_ptr_nonnull(state_server_at(state, "new:1", "new:2"));
    state_free(state);
}
END_TEST

START_TEST(a_format_is_used_once_all_servers_understand_it_and_then_for_good)
{
    const uint32_t newer = STATE_FORMAT + 1;
    struct state *state = first_state();
    apply_code(state, add(2, TOKEN));
    ck_assert_int_eq(apply_code(state, tell_release(3, "9.0", newer)), FAULT_NOT_FOUND);
    ck_assert_int_eq(apply_code(state, tell_release(1, "9.0", newer)), FAULT_NONE);
    ck_assert_uint_eq(state_known_format(state), STATE_FORMAT_OLDEST);
    ck_assert_int_eq(apply_code(state, use_format(newer)), FAULT_CONFLICT); /* 2 has said nothing */
    ck_assert_int_eq(apply_code(state, tell_release(2, "8.0", STATE_FORMAT)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, use_format(newer)), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, tell_release(2, "9.0", newer)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, tell_release(1, "8.0", STATE_FORMAT)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, tell_release(1, "9.0", newer)), FAULT_NONE); /* and back */
    ck_assert_uint_eq(state_known_format(state), newer);
    ck_assert_uint_eq(state_settings(state).format, STATE_FORMAT_OLDEST);
    ck_assert_int_eq(apply_code(state, use_format(newer)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, use_format(STATE_FORMAT)), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, tell_release(2, "8.0", STATE_FORMAT)), FAULT_CONFLICT);
    ck_assert_str_eq(state_find_server(state, 2)->version, "9.0");
    state_free(state);
}
END_TEST

START_TEST(a_snapshot_of_a_newer_format_is_refused)
{
    g_autoptr(GError) error = NULL;
    struct state *state = first_state();
    apply_code(state, tell_release(1, "9.0", STATE_FORMAT + 1));
    g_autoptr(GByteArray) before = bytes_of(state);
    struct state *restored = snapshot_restore(before->data, before->len, NULL);
    ck_assert_uint_eq(state_find_server(restored, 1)->format, STATE_FORMAT + 1);
    state_free(restored);
    apply_code(state, use_format(STATE_FORMAT + 1));
    g_autoptr(GByteArray) bytes = bytes_of(state);
    ck_assert_ptr_null(snapshot_restore(bytes->data, bytes->len, &error));
    ck_assert_msg(error_is(error, ERROR_TOO_NEW), "%s", error->message);
    state_free(state);
}
END_TEST

#define HASH_A TOKEN TOKEN TOKEN "aaaaaaaaaaaaaaaa"
#define HASH_B TOKEN TOKEN TOKEN "bbbbbbbbbbbbbbbb"

static Brood__Command *tell_token(uint64_t id, const char *version, const char *hash)
{
    Brood__Command *command = tell_release(id, version, STATE_FORMAT);
    command->put_server_report->report->admin_sha256 = g_strdup(hash);
    return command;
}

START_TEST(a_report_of_deleted_backups_is_kept_until_a_later_one)
{
    struct state *state = first_state();
    apply_code(state, add(2, TOKEN));
    Brood__Command *command = tell_release(2, "1.0", STATE_FORMAT);
    MESSAGE_SET(command->put_server_report->report, lacks_space, true);
    MESSAGE_SET(command->put_server_report->report, deleted_backup_at, 5000);
    ck_assert_int_eq(apply_code(state, command), FAULT_NONE);
    ck_assert(state_find_server(state, 2)->lacks_space);
    ck_assert_int_eq(apply_code(state, tell_release(2, "1.0", STATE_FORMAT)), FAULT_NONE);
    ck_assert(!state_find_server(state, 2)->lacks_space);
    ck_assert_uint_eq(state_find_server(state, 2)->deleted_backup_at, 5000);
    state_free(state);
}
END_TEST

START_TEST(a_server_has_one_token_which_ends_with_its_removal)
{
    struct state *state = first_state();
    apply_code(state, add(2, TOKEN));
    ck_assert_int_eq(apply_code(state, tell_token(2, "1.0", "short")), FAULT_INVALID);
    apply_code(state, tell_token(2, "1.0", HASH_A));
    ck_assert_uint_eq(state_token_by_hash(state, HASH_A)->token->server, 2);
    apply_code(state, tell_token(2, "1.0", HASH_B));
    ck_assert_ptr_null(state_token_by_hash(state, HASH_A));
    ck_assert_ptr_nonnull(state_token_by_hash(state, HASH_B));
    apply_code(state, take_away(2, true));
    ck_assert_int_eq(apply_code(state, tell_token(2, "1.0", HASH_B)), FAULT_NOT_FOUND);
    ck_assert_ptr_null(state_token_by_hash(state, HASH_B));
    state_free(state);
}
END_TEST

START_TEST(a_report_does_not_restore_a_revoked_token)
{
    struct state *state = first_state();
    apply_code(state, tell_token(1, "1.0", HASH_A));
    apply_code(state, revoke_token(state_token_by_hash(state, HASH_A)->token->id));
    apply_code(state, tell_token(1, "2.0", HASH_A));
    ck_assert_ptr_null(state_token_by_hash(state, HASH_A));
    state_free(state);
}
END_TEST

Suite *suite_cluster(void)
{
    Suite *suite = suite_create("cluster");
    TCase *tests = tcase_create("servers");
    tcase_add_test(tests, adding_a_server_is_idempotent);
    tcase_add_test(tests, a_server_that_lost_its_directory_cannot_reuse_its_id);
    tcase_add_test(tests, an_announced_server_is_awaited_until_it_joins);
    tcase_add_test(tests, an_address_belongs_to_one_server);
    tcase_add_test(tests, a_removed_id_is_never_used_again_even_after_a_restore);
    tcase_add_test(tests, a_server_is_replaced_atomically_and_only_at_its_own_address);
    tcase_add_test(tests, the_number_of_servers_is_limited);
    tcase_add_test(tests, a_server_reports_new_addresses);
    tcase_add_test(tests, a_format_is_used_once_all_servers_understand_it_and_then_for_good);
    tcase_add_test(tests, a_snapshot_of_a_newer_format_is_refused);
    tcase_add_test(tests, a_report_of_deleted_backups_is_kept_until_a_later_one);
    tcase_add_test(tests, a_server_has_one_token_which_ends_with_its_removal);
    tcase_add_test(tests, a_report_does_not_restore_a_revoked_token);
    suite_add_tcase(suite, tests);
    return suite;
}
