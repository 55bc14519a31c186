/* The keys of the servers, the refusal of plain secrets, and re-sealing. */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "tests/unit/raft_fsm/rollout_rig.h"
#include <string.h>

/* `keys` is the content of a JSON array. */
static void report_keys(unsigned id, const char *keys)
{
    g_autofree char *text =
        g_strdup_printf("{'id':%u,'report':{'version':'0.1.0','format':%d,'secrets_keys':[%s]}}",
                        id, STATE_FORMAT, keys);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_SERVER_REPORT;
    command->put_server_report = message_of(&brood__put_server_report__descriptor, text);
    DO(command);
}

static void set_up_servers(void)
{
    set_up();
    DO(put_settings("{'servers':[{'id':1},{'id':2},{'id':3}]}"));
    for (unsigned id = 1; id <= 3; id++)
        report_keys(id, "");
}

static void all_report_keys(const char *keys)
{
    for (unsigned id = 1; id <= 3; id++)
        report_keys(id, keys);
}

static Brood__Command *shop_with(const char *value)
{
    return apply_manifest("{'application':'shop','update':{},'children':["
                          "{'name':'web','count':3,'command':['1'],'secrets':{'KEY':'web-%s'}},"
                          "{'name':'db','command':['1'],'secrets':{'DB':'db-%s'}}]}",
                          value, value);
}

static Brood__Command *db_with(unsigned number)
{
    Brood__Command *put = put_child("db", "1");
    g_autofree char *text =
        g_strdup_printf("{'name':'db','command':['1'],'secrets':{'KEY':'value-%u'}}", number);
    message_free(put->put_child->spec);
    put->put_child->spec = message_of(&brood__child_spec__descriptor, text);
    return put;
}

static void describe_secret(const char *name, const Brood__SecretEntry *secret, void *text)
{
    g_string_append_printf(text, "%s=%.*s@%" G_GUINT64_FORMAT " ", name,
                           (int)secret_size(secret->value), secret->value->value.data,
                           secret->value->set_at);
}

static void describe_child(const struct child_record *child, void *text)
{
    g_string_append_printf(text,
                           "%" G_GUINT64_FORMAT "/%" G_GUINT64_FORMAT "/%" G_GUINT64_FORMAT " ",
                           child->generation, child->modify_index, child->wanted_index);
}

/* What a re-seal must not change. For g_free. */
static char *meaning(void)
{
    GString *text = g_string_new(picture());
    state_each_secret(state, describe_secret, text);
    EACH_CHILD (child, walk_children(state, NULL))
        describe_child(child, text);
    return g_string_free(text, FALSE);
}

/* Searches the snapshot's bytes, which does not depend on state_each_secret. */
static bool state_mentions(const char *text)
{
    g_autoptr(GByteArray) bytes = bytes_of(state);
    return memmem(bytes->data, bytes->len, text, strlen(text)) != NULL;
}

START_TEST(a_reseal_reaches_every_copy_of_a_secret_and_changes_nothing_else)
{
    const char *old = _i == 0 ? "OLDKEY" : NULL;
    if (old != NULL) all_report_keys("'OLDKEY'");
    DO(sealed_by(old, shop_with("one")));
    pass("web-0"), pass("web-1"), pass("web-2"), pass("db");
    DO(sealed_by(old, shop_with("two")));
    pass("web-0");
    ck_assert(g_str_has_prefix(picture(), "running"));
    all_report_keys("'NEWKEY'");
    g_autofree char *before = meaning();

    DO(reseal_stored(state, "NEWKEY"));
    g_autofree char *after = meaning();
    ck_assert_str_eq(after, before);
    ck_assert(!state_mentions("OLDKEY"));
    struct snapshot *snapshot = snapshot_take(state);
    ck_assert(!snapshot_has_plain_secrets(snapshot));
    snapshot_free(snapshot);
    ck_assert_ptr_null(state_key_missing_on(state, state_server(state, 0)));

    pass("web-1"), pass("web-2"), pass("db");
    ck_assert_msg(g_str_has_prefix(picture(), "succeeded"), "%s", picture());
}
END_TEST

START_TEST(a_reseal_is_refused_unless_all_servers_seal_with_its_key)
{
    DO(sealed_by("OLDKEY", db_with(0)));
    all_report_keys("'NEWKEY','OLDKEY'");
    report_keys(2, "'OLDKEY','NEWKEY'");
    struct apply_result result = apply(state, reseal_stored(state, "NEWKEY"));
    ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
    ck_assert_ptr_nonnull(strstr(result.fault.detail, "server 2 has"));
    apply_result_clear(&result);
    ck_assert_str_eq(state_secrets_keys(state)[0], "OLDKEY");
    ck_assert_uint_eq(state_server_with_usual_keys(state)->id, 1);
}
END_TEST

START_TEST(a_plain_secret_is_refused_once_a_server_or_a_stored_secret_has_a_key)
{
    DO(db_with(0));
    if (_i == 0) report_keys(1, "'KEY'"), report_keys(2, "'KEY'");
    else DO(sealed_by("KEY", db_with(1)));
    Brood__Command *commands[] = {
        db_with(2), shop_with("plain"),
        service_request("{'name':'web','kind':'secrets',"
                        "'spec':{'name':'web','secrets':{'KEY':'plain'}}}")};
    for (size_t i = 0; i < G_N_ELEMENTS(commands); i++) {
        struct apply_result result = apply(state, commands[i]);
        ck_assert_int_eq(result.fault.code, FAULT_CONFLICT);
        ck_assert_ptr_nonnull(strstr(result.fault.detail, "server 3 with a --secrets-key-file"));
        apply_result_clear(&result);
    }
    DO(put_child("db", "2")); /* it has no value */
}
END_TEST

static enum fault_code rotate(void)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_ROTATE_KEYS;
    command->rotate_keys = message_new(&brood__rotate_keys__descriptor);
    return apply_code(state, command);
}

static enum fault_code advance_rotation(uint64_t index, const char *key)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_ADVANCE_KEY_ROTATION;
    command->advance_key_rotation = message_new(&brood__advance_key_rotation__descriptor);
    command->advance_key_rotation->index = index;
    command->advance_key_rotation->key = g_strdup(key);
    command->advance_key_rotation->digest = g_strdup(key);
    return apply_code(state, command);
}

START_TEST(a_key_rotation_refuses_early_and_outdated_steps)
{
    ck_assert_int_eq(rotate(), FAULT_CONFLICT);
    all_report_keys("'OLDKEY'");
    DO(sealed_by("OLDKEY", db_with(0)));
    ck_assert_int_eq(rotate(), FAULT_NONE);
    uint64_t index = state_key_rotation(state)->index;
    ck_assert_int_eq(advance_rotation(index, NULL), FAULT_CONFLICT);
    ck_assert_int_eq(advance_rotation(index, "NEWKEY"), FAULT_NONE);
    ck_assert_int_eq(advance_rotation(index, "OTHER"), FAULT_CONFLICT);

    index = state_key_rotation(state)->index;
    ck_assert_int_eq(advance_rotation(index, NULL), FAULT_CONFLICT);
    ck_assert_int_eq(apply_code(state, reseal_stored(state, "NEWKEY")), FAULT_CONFLICT);
    all_report_keys("'OLDKEY','NEWKEY'");
    ck_assert_int_eq(advance_rotation(index, NULL), FAULT_NONE);
    DO(reseal_stored(state, "NEWKEY"));
}
END_TEST

static bool has_plain_secrets(void)
{
    struct snapshot *snapshot = snapshot_take(state);
    bool has_any = snapshot_has_plain_secrets(snapshot);
    snapshot_free(snapshot);
    return has_any;
}

START_TEST(the_secrets_of_buckets_restrict_backups_until_they_are_sealed)
{
    DO(select_store(state, NULL));
    ck_assert(!has_plain_secrets()); /* the object key alone does not count */
    DO(select_store(state, "https://s3.example/files"));
    ck_assert(has_plain_secrets());
    DO(select_store(state, NULL)); /* it is now the previous store */
    ck_assert(has_plain_secrets());
    all_report_keys("'NEWKEY'");
    DO(reseal_stored(state, "NEWKEY"));
    ck_assert(!has_plain_secrets());
    ck_assert_str_eq(state_object_settings(state)->key->value->sealed_with, "NEWKEY");
}
END_TEST

Suite *suite_sealed_secrets(void)
{
    Suite *suite = suite_create("sealed_secrets");
    TCase *tests = tcase_create("sealed_secrets");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_servers, tear_down);
    tcase_add_loop_test(tests, a_reseal_reaches_every_copy_of_a_secret_and_changes_nothing_else, 0,
                        2);
    tcase_add_test(tests, the_secrets_of_buckets_restrict_backups_until_they_are_sealed);
    tcase_add_test(tests, a_reseal_is_refused_unless_all_servers_seal_with_its_key);
    tcase_add_loop_test(tests, a_plain_secret_is_refused_once_a_server_or_a_stored_secret_has_a_key,
                        0, 2);
    tcase_add_test(tests, a_key_rotation_refuses_early_and_outdated_steps);
    suite_add_tcase(suite, tests);
    return suite;
}
