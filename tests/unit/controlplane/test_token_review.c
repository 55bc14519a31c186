/* Which tokens an admin is warned about, and who learns their names. */
#include "controlplane/decide/token_review.h"
#include "lib/base/message.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/tokens.h"
#include "tests/unit/controlplane/decisions.h"

#define DAY_MS TOKEN_SHORT_LIFETIME_MS

/* Borrowed from the state. 0 days: it never expires. */
static const Brood__Token *add_token(const char *name, const char *scope, unsigned days)
{
    g_autofree char *ttl =
        days > 0 ? g_strdup_printf(",'ttl_ms':%" G_GUINT64_FORMAT, days * DAY_MS) : g_strdup("");
    g_autofree char *text = g_strdup_printf(
        "{'name':'%s','rules':[{'right':'read','scope':'%s'}]%s}", name, scope, ttl);
    struct apply_result result = apply(state, create_token(text));
    ck_assert_msg(result.token != NULL, "%s", result.fault.detail);
    const Brood__Token *token = result.token->token;
    apply_result_clear(&result);
    return token;
}

static guint count(GPtrArray *tokens)
{
    guint length = tokens->len;
    g_ptr_array_unref(tokens);
    return length;
}

static const struct {
    unsigned lifetime_days, warning_days;
} lifetimes[] = {{4, 1}, {28, 7}, {365, 14}};

START_TEST(the_warning_period_follows_the_lifetime)
{
    uint64_t end_ms = add_token("lb", "all", lifetimes[_i].lifetime_days)->expires_at;
    uint64_t from_ms = end_ms - lifetimes[_i].warning_days * DAY_MS;
    ck_assert_uint_eq(count(tokens_to_replace(state, from_ms - 1)), 1);
    ck_assert_uint_eq(count(tokens_expiring_soon(state, from_ms - 1)), 0);
    ck_assert_uint_eq(count(tokens_expiring_soon(state, from_ms)), 1);
    ck_assert_uint_eq(count(tokens_expiring_soon(state, end_ms)), 0);
}
END_TEST

START_TEST(short_lived_and_permanent_tokens_need_no_replacement)
{
    uint64_t end_ms = add_token("ci", "all", 1)->expires_at;
    add_token("oncall", "all", 0);
    ck_assert_uint_eq(count(tokens_to_replace(state, end_ms - 1)), 0);
}
END_TEST

START_TEST(only_a_later_token_with_the_same_name_and_scope_is_a_successor)
{
    uint64_t now_ms = add_token("lb", "all", 30)->expires_at - 1;
    add_token("other", "all", 0);
    add_token("lb", "prefix:web", 0);
    add_token("lb", "all", 29);
    ck_assert_uint_eq(count(tokens_expiring_soon(state, now_ms)), 1);
    add_token("lb", "all", 90);
    ck_assert_uint_eq(count(tokens_expiring_soon(state, now_ms)), 0);
}
END_TEST

START_TEST(a_token_is_named_only_to_callers_that_may_list_it)
{
    const Brood__Token *shop = add_token("shop", "application:shop", 0);
    const Brood__Token *reader = add_token("reader", "all", 0);
    message_autofree Brood__Token *admin =
        message_of(&brood__token__descriptor,
                   "{'rules':[{'right':'admin','scope':'application:shop','users':['www']}]}");
    g_autoptr(GPtrArray) tokens = tokens_valid(state, shop->created_at);
    g_autofree char *for_reader = tokens_describe(tokens, reader);
    g_autofree char *for_admin = tokens_describe(tokens, admin);
    g_autofree char *expected = g_strdup_printf("shop (%s) and 1 more", shop->id);
    ck_assert_str_eq(for_reader, "2");
    ck_assert_str_eq(for_admin, expected);
}
END_TEST

static void recover(void)
{
    ck_assert_int_eq(apply_code(state, era_command_new(state, state_steady_ms(state), NULL)),
                     FAULT_NONE);
}

START_TEST(tokens_from_before_each_recovery_are_unconfirmed_until_revoked_or_confirmed)
{
    g_autofree char *stolen = g_strdup(add_token("stolen", "all", 0)->id);
    uint64_t now_ms = add_token("kept", "all", 0)->created_at;
    ck_assert_uint_eq(count(tokens_unconfirmed(state, now_ms)), 0);
    recover();
    add_token("later", "all", 0);
    ck_assert_uint_eq(count(tokens_unconfirmed(state, now_ms)), 2);
    ck_assert_int_eq(apply_code(state, revoke_token(stolen)), FAULT_NONE);
    ck_assert_uint_eq(count(tokens_unconfirmed(state, now_ms)), 1);
    ck_assert_int_eq(apply_code(state, put_settings("{'confirm_tokens':true}")), FAULT_NONE);
    ck_assert_uint_eq(count(tokens_unconfirmed(state, now_ms)), 0);

    g_autoptr(GByteArray) bytes = bytes_of(state);
    struct state *restored = snapshot_restore(bytes->data, bytes->len, NULL);
    ck_assert_uint_eq(count(tokens_unconfirmed(restored, now_ms)), 0);
    state_free(restored);
    recover();
    ck_assert_uint_eq(count(tokens_unconfirmed(state, now_ms)), 2);
}
END_TEST

TCase *token_review_tests(void)
{
    TCase *tests = tcase_create("token review");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_loop_test(tests, the_warning_period_follows_the_lifetime, 0, G_N_ELEMENTS(lifetimes));
    tcase_add_test(tests, short_lived_and_permanent_tokens_need_no_replacement);
    tcase_add_test(tests, only_a_later_token_with_the_same_name_and_scope_is_a_successor);
    tcase_add_test(tests, a_token_is_named_only_to_callers_that_may_list_it);
    tcase_add_test(tests,
                   tokens_from_before_each_recovery_are_unconfirmed_until_revoked_or_confirmed);
    return tests;
}
