/* DNS answers and templates for a fixed set of names, and the cache of host names. */
#include "discovery/decide/dns_answer.h"
#include "discovery/decide/template.h"
#include "discovery/host_cache.h"
#include "lib/model/limits.h"
#include <check.h>
#include <ldns/ldns.h>

/* ---------------------------------------------------------------- the cluster */

/* By enum members_of: name → GPtrArray of Brood__Name. */
static GHashTable *known[3];

static void free_member(void *data)
{
    Brood__Name *member = data;
    g_free(member->name);
    g_free(member->address);
    g_free(member);
}

/* `address` NULL: it exists, and has no ready member. A member named "portless" has no port. */
static void add(enum members_of kind, const char *set, const char *name, const char *address)
{
    static Brood__PortEntry port = {.key = "http", .value = 80}, *ports[] = {&port};
    if (!g_hash_table_contains(known[kind], set))
        g_hash_table_insert(known[kind], g_strdup(set),
                            g_ptr_array_new_with_free_func(free_member));
    if (address == NULL) return;
    Brood__Name *member = g_new(Brood__Name, 1);
    *member = (Brood__Name){.name = g_strdup(name),
                            .address = g_strdup(address),
                            .ports = ports,
                            .n_ports = strcmp(name, "portless") != 0};
    g_ptr_array_add(g_hash_table_lookup(known[kind], set), member);
}

static void add_name(const char *name, const char *address)
{
    add(MEMBERS_OF_NAME, name, name, address);
}

static void add_service(const char *name)
{
    add(MEMBERS_OF_CLUSTER, "", name, "");
}

static struct members find(enum members_of kind, const char *name, void *data)
{
    static const Brood__Name leaving = {.name = "leaving", .address = "192.0.2.8"};
    (void)data;
    if (g_strcmp0(name, "leaving") == 0) return (struct members){MEMBERS_FOUND, .own = &leaving};
    if (g_strcmp0(name, "unknown") == 0) return (struct members){.outcome = MEMBERS_UNKNOWN};
    if (g_strcmp0(name, "private") == 0 && kind == MEMBERS_OF_NAME)
        return (struct members){.outcome = MEMBERS_DENIED};
    GPtrArray *ready = g_hash_table_lookup(known[kind], name != NULL ? name : "");
    if (ready == NULL) return (struct members){.outcome = MEMBERS_ABSENT};
    return (struct members){MEMBERS_FOUND, (Brood__Name *const *)ready->pdata, .count = ready->len};
}

static struct host find_host(const char *name, void *data)
{
    static const char *const both[] = {"192.0.2.7", "2001:db8::7", NULL}, *const none[] = {NULL};
    (void)data;
    if (strcmp(name, "slow.test") == 0) return (struct host){.outcome = HOST_PENDING};
    if (strcmp(name, "failing.test") == 0) return (struct host){.outcome = HOST_FAILED};
    return (struct host){HOST_KNOWN, strcmp(name, "node.test") == 0 ? both : none};
}

static const struct dns_sources sources = {{find, NULL}, {find_host, NULL}};

static void set_up(void)
{
    for (size_t i = 0; i < G_N_ELEMENTS(known); i++)
        known[i] = g_hash_table_new_full(g_str_hash, g_str_equal, g_free,
                                         (GDestroyNotify)g_ptr_array_unref);
    add(MEMBERS_OF_CLUSTER, "", NULL, NULL);
    add(MEMBERS_OF_GROUP, "web", "portless", "192.0.2.1");
    add(MEMBERS_OF_GROUP, "web", "web-0", "192.0.2.1");
    add(MEMBERS_OF_GROUP, "web", "web-1", "Node.test");
    add(MEMBERS_OF_GROUP, "idle", NULL, NULL);
    add(MEMBERS_OF_GROUP, "partly", "a", "192.0.2.1");
    add(MEMBERS_OF_GROUP, "partly", "b", "failing.test");
    add(MEMBERS_OF_GROUP, "soon", "a", "192.0.2.1");
    add(MEMBERS_OF_GROUP, "soon", "b", "slow.test");
    add(MEMBERS_OF_GROUP, "billing.group", "a", "192.0.2.3");
    add_name("db", "node.test");
    add_name("gone", "gone.test");
    add_name("failing", "failing.test");
    add_name("alias", "web.brood");
    add_name("second", "ALIAS.name.brood.");
    add_name("cycle", "cycle.brood");
    add_name("early", "unknown.brood");
    add_name("user.name", "192.0.2.2");
    add_name("db.name", "192.0.2.4");
    add_name("group", "192.0.2.5");
    add_name("api.shop", "192.0.2.6");
}

static void tear_down(void)
{
    for (size_t i = 0; i < G_N_ELEMENTS(known); i++)
        g_hash_table_destroy(known[i]);
}

/* ---------------------------------------------------------------- DNS */

/* For ldns_pkt_free; NULL: the query waits. */
static ldns_pkt *ask(const char *name, ldns_rr_type type, uint16_t flags, struct dns_query query)
{
    ldns_pkt *request =
        ldns_pkt_query_new(ldns_dname_new_frm_str(name), type, LDNS_RR_CLASS_IN, flags);
    g_autofree uint8_t *bytes = NULL;
    ck_assert_int_eq(ldns_pkt2wire(&bytes, request, &query.size), LDNS_STATUS_OK);
    ldns_pkt_free(request);
    query.bytes = bytes;
    g_autoptr(GBytes) encoded = NULL;
    if (dns_answer(&query, &sources, &encoded) == DNS_WAITS) return NULL;
    ldns_pkt *response = NULL;
    size_t size = g_bytes_get_size(encoded);
    ck_assert_uint_le(size, 512);
    ck_assert_int_eq(ldns_wire2pkt(&response, g_bytes_get_data(encoded, NULL), size),
                     LDNS_STATUS_OK);
    return response;
}

static void append_last_fields(GString *text, const ldns_rr_list *records)
{
    for (size_t i = 0; i < ldns_rr_list_rr_count(records); i++) {
        const ldns_rr *record = ldns_rr_list_rr(records, i);
        g_autofree char *field = ldns_rdf2str(ldns_rr_rdf(record, ldns_rr_rd_count(record) - 1));
        g_string_append_printf(text, " %s", field);
    }
}

/* For g_free: the code, and the last field of each answer and additional record. */
static char *summarize(ldns_pkt *response)
{
    if (response == NULL) return g_strdup("waits");
    g_autofree char *code = ldns_pkt_rcode2str(ldns_pkt_get_rcode(response));
    GString *text = g_string_new(code);
    append_last_fields(text, ldns_pkt_answer(response));
    append_last_fields(text, ldns_pkt_additional(response));
    ldns_pkt_free(response);
    return g_string_free(text, FALSE);
}

static const struct {
    const char *name;
    ldns_rr_type type;
    const char *wanted;
    bool is_iterative, is_late;
} questions[] = {
    {"db.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.7"},
    {"db.brood", LDNS_RR_TYPE_AAAA, .wanted = "NOERROR 2001:db8::7"},
    {"web.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.1 192.0.2.7"},
    {"_http._tcp.web.brood", LDNS_RR_TYPE_SRV,
     .wanted = "NOERROR web-0.c0000201.addr.brood. web-1.c0000207.addr.brood. 192.0.2.1 192.0.2.7"},
    {"web-0.next.C0000263.addr.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.99"},
    {"c0000263.addr.brood", LDNS_RR_TYPE_AAAA, .wanted = "NOERROR"},
    {"20010db8000000000000000000000007.addr.brood", LDNS_RR_TYPE_AAAA,
     .wanted = "NOERROR 2001:db8::7"},
    {"c00002630.addr.brood", LDNS_RR_TYPE_A, .wanted = "NXDOMAIN"},
    {"addr.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR"},
    {"gone.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR"},
    {"gone.brood", LDNS_RR_TYPE_SRV, .wanted = "NOERROR"},
    {"failing.brood", LDNS_RR_TYPE_A, .wanted = "SERVFAIL"},
    {"failing.brood", LDNS_RR_TYPE_TXT, .wanted = "NOERROR"},
    {"partly.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.1"},
    {"soon.brood", LDNS_RR_TYPE_A, .wanted = "waits"},
    {"soon.brood", LDNS_RR_TYPE_A, "NOERROR 192.0.2.1", .is_late = true},
    {"second.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.1 192.0.2.7"},
    {"leaving.name.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.8"},
    {"leaving.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.8"},
    {"cycle.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR"},
    {"early.brood", LDNS_RR_TYPE_A, .wanted = "waits"},
    {"early.brood", LDNS_RR_TYPE_A, "SERVFAIL", .is_late = true},
    {"user.name.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.2"},
    {"billing.group.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.3"},
    {"db.name.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.7"},
    {"db.name.name.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.4"},
    {"group.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR 192.0.2.5"},
    {"name.brood", LDNS_RR_TYPE_A, .wanted = "NOERROR"},
    {"web.name.brood", LDNS_RR_TYPE_A, .wanted = "NXDOMAIN"},
    {"private.brood", LDNS_RR_TYPE_A, .wanted = "REFUSED"},
    {"shop.brood", LDNS_RR_TYPE_A, .wanted = "NXDOMAIN"},
    {"shop.brood", LDNS_RR_TYPE_A, "NOERROR", .is_iterative = true},
    {"api.shop.brood", LDNS_RR_TYPE_A, "NOERROR 192.0.2.6", .is_iterative = true},
};

START_TEST(dns_queries_get_the_expected_answers)
{
    g_autofree char *found = summarize(ask(questions[_i].name, questions[_i].type,
                                           questions[_i].is_iterative ? 0 : LDNS_RD,
                                           (struct dns_query){.may_wait = !questions[_i].is_late}));
    ck_assert_str_eq(found, questions[_i].wanted);
}
END_TEST

START_TEST(a_truncated_answer_keeps_its_members_and_changes_their_order)
{
    for (unsigned i = 0; i < 120; i++) {
        g_autofree char *name = g_strdup_printf("many-%03u", i);
        g_autofree char *address = g_strdup_printf("192.0.2.%u", i);
        add(MEMBERS_OF_GROUP, "many", name, address);
    }
    ldns_pkt *first = ask("many.brood", LDNS_RR_TYPE_SRV, LDNS_RD, (struct dns_query){.turn = 0});
    ldns_pkt *second = ask("many.brood", LDNS_RR_TYPE_SRV, LDNS_RD, (struct dns_query){.turn = 67});
    ck_assert(ldns_pkt_tc(first) && ldns_pkt_tc(second));
    ck_assert_int_ne(ldns_rr_list_compare(ldns_pkt_answer(first), ldns_pkt_answer(second)), 0);
    ldns_rr_list_sort(ldns_pkt_answer(second));
    ck_assert_int_eq(ldns_rr_list_compare(ldns_pkt_answer(first), ldns_pkt_answer(second)), 0);
    ldns_pkt_free(first);
    ldns_pkt_free(second);
}
END_TEST

/* ---------------------------------------------------------------- host names */

static void count_update(void *count)
{
    ++*(unsigned *)count;
}

START_TEST(a_legacy_form_of_an_address_is_not_a_host_name)
{
    uv_loop_t loop;
    uv_loop_init(&loop);
    unsigned updates = 0;
    struct host_cache *cache = host_cache_open(&loop, count_update, &updates);
    struct hosts_source hosts = host_cache_source(cache);
    struct host host = hosts.find("010.0.0.1", hosts.data);
    ck_assert_int_eq(host.outcome, HOST_KNOWN);
    ck_assert_ptr_null(host.addresses[0]);
    host_cache_close(cache);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

START_TEST(a_host_is_looked_up_in_the_background)
{
    uv_loop_t loop;
    unsigned updates = 0;
    uv_loop_init(&loop);
    struct host_cache *cache = host_cache_open(&loop, count_update, &updates);
    struct hosts_source hosts = host_cache_source(cache);
    while (hosts.find("localhost", hosts.data).outcome != HOST_KNOWN)
        uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_uint_ge(updates, 1);
    struct host host = hosts.find("localhost", hosts.data);
    ck_assert_int_eq(host.outcome, HOST_KNOWN);
    ck_assert(g_strv_contains(host.addresses, "127.0.0.1"));
    host_cache_close(cache);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

/* ---------------------------------------------------------------- templates */

static enum template_outcome render(const char *source, GString *text, GString *notes)
{
    struct text_template *parsed = template_new(source, strlen(source), NULL);
    ck_assert_ptr_nonnull(parsed);
    enum template_outcome outcome = template_render(parsed, &sources.members, text, notes);
    template_free(parsed);
    return outcome;
}

#define PORTLESS "member 'portless' is omitted: its ports.http is missing\n"
static const struct {
    const char *source, *text, *notes;
} renderings[] = {
    {"[{{#group web}}\"{{host}}:{{ports.http}}\"{{separator}}, {{/group}}]",
     "[\"192.0.2.1:80\", \"Node.test:80\"]", PORTLESS},
    {"{{#name db}}{{name}}{{separator}},{{else}}none{{/name}}", "db", ""},
    {"{{#group idle}}{{name}}{{separator}},{{else}}none{{/group}}", "none", ""},
    {"{{#group wbe}}{{name}}{{/group}}{{#group wbe}}{{else}}-{{/group}}{{#name bd}}{{/name}}", "-",
     "group 'wbe' not found\nname 'bd' not found\n"},
    {"{{#services}}{{service}}{{separator}} {{/services}}", "asleep db private", ""},
    {"{{#services}}\n{{service}}:\n  {{#members}}\n  {{service}}/{{name}}\n  {{/members}}\n"
     "{{separator}}\n-\n{{/services}}\n",
     "db:\n  db/db\n-\nprivate:\n  private/p-0\n", ""},
    {"{{#services}}{{service}}={{#members}}{{name}}{{else}}none{{/members}};{{/services}}",
     "asleep=none;db=db;private=p-0;", ""},
    {"{{#name db}}{{service|none}}{{/name}}", "none", ""},
};

START_TEST(a_template_is_rendered)
{
    g_autoptr(GString) text = g_string_new(NULL);
    g_autoptr(GString) notes = g_string_new(NULL);
    add_service("asleep");
    add_name("asleep", NULL);
    add_service("db");
    add_service("private");
    add(MEMBERS_OF_GROUP, "private", "p-0", "192.0.2.1");
    ck_assert_int_eq(render(renderings[_i].source, text, notes), TEMPLATE_RENDERED);
    ck_assert_str_eq(text->str, renderings[_i].text);
    ck_assert_str_eq(notes->str, renderings[_i].notes);
}
END_TEST

START_TEST(a_template_needs_all_its_services)
{
    const char *source = "{{#services}}{{#members}}{{/members}}{{/services}}";
    g_autoptr(GString) text = g_string_new(NULL);
    add_service("unknown");
    for (unsigned watches = 2; watches < LIMIT_WATCHES; watches++) {
        g_autofree char *name = g_strdup_printf("s%u", watches);
        add_service(name);
    }
    ck_assert_int_eq(render(source, text, text), TEMPLATE_WAITS);
    add_service("one-more");
    ck_assert_int_eq(render(source, text, text), TEMPLATE_TOO_MANY);
}
END_TEST

static const struct {
    const char *source, *message;
} diagnostics[] = {
    {"{{separator}}", "must be inside a section"},
    {"{{#group a}}{{else}}{{separator}}", "in this order"},
    {"{{#group a}}{{separator}}{{name}}", "a field must be inside"},
    {"{{#members}}", "must be inside {{#services}}"},
    {"{{#services}}{{else}}{{#members}}", "must be inside {{#services}}"},
    {"{{#services}}{{#members}}{{#members}}", "must be inside {{#services}}"},
    {"{{#services}}{{#group a}}", "only {{#members}}"},
    {"{{#services}}{{host}}", "only {{service}} can be used directly"},
    {"{{#services web}}", "a section must begin with"},
    {"{{#services}}{{#members}}{{/services}}", "does not match an open section"},
    {"\n{{#services}}\n{{#members}}{{/members}}", "line 2: the section is not closed"},
};

START_TEST(a_mistake_in_a_template_is_explained)
{
    g_autoptr(GError) error = NULL;
    ck_assert_ptr_null(
        template_new(diagnostics[_i].source, strlen(diagnostics[_i].source), &error));
    ck_assert_msg(strstr(error->message, diagnostics[_i].message) != NULL, "%s", error->message);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("discovery");
    TCase *all = tcase_create("all");
    SRunner *runner = srunner_create(suite);
    tcase_add_checked_fixture(all, set_up, tear_down);
    tcase_add_loop_test(all, dns_queries_get_the_expected_answers, 0, G_N_ELEMENTS(questions));
    tcase_add_test(all, a_truncated_answer_keeps_its_members_and_changes_their_order);
    tcase_add_test(all, a_legacy_form_of_an_address_is_not_a_host_name);
    tcase_add_test(all, a_host_is_looked_up_in_the_background);
    tcase_add_loop_test(all, a_template_is_rendered, 0, G_N_ELEMENTS(renderings));
    tcase_add_test(all, a_template_needs_all_its_services);
    tcase_add_loop_test(all, a_mistake_in_a_template_is_explained, 0, G_N_ELEMENTS(diagnostics));
    suite_add_tcase(suite, all);
    srunner_run_all(runner, CK_NORMAL);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
