/* test_tickets.c — which tickets an agent accepts, and for how long. */
#include "lib/model/auth/proxy_ticket.h"
#include "tests/unit/cli/suites.h"
#include <glib.h>
#include <string.h>

#define START_MS 1000000

/* One grant a second, with both clocks in step. */
static void pass_time(struct ticket_verifier *verifier, const char *key, uint64_t from_ms,
                      uint64_t to_ms)
{
    for (uint64_t now_ms = from_ms; now_ms <= to_ms; now_ms += 1000)
        ticket_verifier_record_grant(verifier, key, now_ms, now_ms);
}

START_TEST(a_ticket_is_valid_only_unchanged_and_for_its_node_and_scope)
{
    struct ticket_verifier verifier = {0}, other = {0};
    g_autofree char *ticket = proxy_ticket_new("key", "token", START_MS, "a,b");
    ck_assert(!ticket_verifier_accepts(&verifier, ticket));
    pass_time(&verifier, "key", START_MS, START_MS);
    pass_time(&other, "other key", START_MS, START_MS);
    ck_assert(ticket_verifier_accepts(&verifier, ticket));
    ck_assert(!ticket_verifier_accepts(&other, ticket));
    ck_assert(proxy_ticket_has_scope(ticket, "a,b"));
    ck_assert(!proxy_ticket_has_scope(ticket, PROXY_SCOPE_ALL));
    for (char *at = ticket; *at != '\0'; at++) {
        *at ^= 1;
        ck_assert(!ticket_verifier_accepts(&verifier, ticket));
        *at ^= 1;
    }
}
END_TEST

START_TEST(a_ticket_lasts_for_two_to_three_periods_of_grants)
{
    struct ticket_verifier verifier = {0};
    uint64_t issued_ms = START_MS + 1000 * (uint64_t)_i;
    g_autofree char *ticket = proxy_ticket_new("key", "token", issued_ms, PROXY_SCOPE_ALL);
    uint64_t valid_ms = issued_ms + 2 * PROXY_TICKET_PERIOD_MS;
    pass_time(&verifier, "key", START_MS, valid_ms);
    ck_assert(ticket_verifier_accepts(&verifier, ticket));
    pass_time(&verifier, "key", valid_ms, valid_ms + PROXY_TICKET_PERIOD_MS + 1000);
    ck_assert(!ticket_verifier_accepts(&verifier, ticket));
}
END_TEST

START_TEST(after_an_outage_or_a_new_key_a_proxy_has_time_to_renew)
{
    struct ticket_verifier verifier = {0};
    g_autofree char *ticket = proxy_ticket_new("key", "token", START_MS, PROXY_SCOPE_ALL);
    const char *key = _i == 0 ? "key" : "new key";
    uint64_t return_ms = 10 * START_MS;
    pass_time(&verifier, "key", START_MS, START_MS + PROXY_TICKET_RENEW_MS);
    pass_time(&verifier, key, return_ms, return_ms + PROXY_TICKET_RENEW_MS);
    ck_assert(ticket_verifier_accepts(&verifier, ticket));
    pass_time(&verifier, key, return_ms + PROXY_TICKET_RENEW_MS,
              return_ms + 3 * PROXY_TICKET_PERIOD_MS);
    ck_assert(!ticket_verifier_accepts(&verifier, ticket));
}
END_TEST

Suite *tickets_suite(void)
{
    Suite *suite = suite_create("tickets");
    TCase *all = tcase_create("all");
    tcase_add_test(all, a_ticket_is_valid_only_unchanged_and_for_its_node_and_scope);
    tcase_add_loop_test(all, a_ticket_lasts_for_two_to_three_periods_of_grants, 0, 50);
    tcase_add_loop_test(all, after_an_outage_or_a_new_key_a_proxy_has_time_to_renew, 0, 2);
    suite_add_tcase(suite, all);
    return suite;
}
