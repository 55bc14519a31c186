/* test_offers.c — a proxy takes from an agent only the offers that a server has announced. */
#include "lib/base/message.h"
#include "proxy/node_link_internal.h"
#include "tests/unit/cli/suites.h"

#define FENCE(epoch) ((epoch) * 65536 + 1)

static unsigned route_count;

static void on_offered(struct route *route, const char *destination, void *data)
{
    (void)route, (void)destination, (void)data;
    route_count += 1;
}

static void on_withdrawn(struct route *route, const char *destination, void *data)
{
    (void)route, (void)destination, (void)data;
    route_count -= 1;
}

static void on_servers_needed(void *data)
{
    (void)data;
}

static void offer(struct node_link *link, const char *name, uint64_t epoch)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(OFFER);
    message.name = (char *)name;
    MESSAGE_SET(&message, fence, FENCE(epoch));
    processes_take_message(link, &message);
}

START_TEST(an_agent_cannot_claim_another_key_or_epoch_or_keep_one_that_has_moved)
{
    const struct node_links links = {.loop = uv_default_loop(),
                                     .offered = on_offered,
                                     .withdrawn = on_withdrawn,
                                     .needs_servers = on_servers_needed};
    Brood__RouteNode node = BROOD__ROUTE_NODE__INIT;
    node.name = "liar";
    node.http = "192.0.2.1:4702";
    struct node_link *link = node_link_new(&links, &node);
    node_link_watch(link, "notes/alice", 7, "notes/alice");
    offer(link, "notes/bob", 7);
    offer(link, "notes/alice", 6);
    offer(link, "notes/alice", 8);
    ck_assert_uint_eq(route_count, 0);

    offer(link, "notes/alice", 7);
    ck_assert_uint_eq(route_count, 1);
    node_link_unwatch(link, "notes/alice");
    offer(link, "notes/alice", 7);
    ck_assert_uint_eq(route_count, 0);
    node_link_free(link);
}
END_TEST

Suite *offers_suite(void)
{
    Suite *suite = suite_create("offers");
    TCase *all = tcase_create("all");
    tcase_add_test(all, an_agent_cannot_claim_another_key_or_epoch_or_keep_one_that_has_moved);
    suite_add_tcase(suite, all);
    return suite;
}
