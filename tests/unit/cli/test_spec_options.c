/* The options that describe a child. */
#include "cli/options/spec_options.h"
#include "tests/unit/cli/suites.h"

START_TEST(pairs_and_ports_of_options_are_read)
{
    cJSON *object = cJSON_CreateObject();
    ck_assert(spec_add_pair(object, "A=x=y"));
    ck_assert(spec_add_pair(object, "B="));
    ck_assert(spec_add_pair(object, "A=z"));
    ck_assert(!spec_add_pair(object, "=x"));
    ck_assert(!spec_add_pair(object, "A"));
    ck_assert(spec_add_port(object, "http"));
    ck_assert(spec_add_port(object, "admin=8080"));
    ck_assert(!spec_add_port(object, "admin=65536"));
    ck_assert(!spec_add_port(object, "admin=-1"));
    ck_assert(!spec_add_port(object, "admin=x"));
    ck_assert(!spec_add_port(object, "=1"));
    ck_assert(!spec_add_port(object, ""));
    char *text = cJSON_PrintUnformatted(object);
    ck_assert_str_eq(text, "{\"B\":\"\",\"A\":\"z\",\"http\":0,\"admin\":8080}");
    g_free(text);
    cJSON_Delete(object);
}
END_TEST

Suite *spec_options_suite(void)
{
    Suite *suite = suite_create("spec_options");
    TCase *all = tcase_create("all");
    tcase_add_test(all, pairs_and_ports_of_options_are_read);
    suite_add_tcase(suite, all);
    return suite;
}
