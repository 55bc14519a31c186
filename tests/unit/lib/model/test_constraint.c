/* test_constraint.c — constraints on a node's labels. */
#include "lib/model/limits.h"
#include "lib/model/spec/constraint.h"
#include "tests/unit/lib/model/model_test.h"

START_TEST(constraints_are_read)
{
    static const struct {
        const char *text;
        enum constraint_kind kind;
        const char *label, *value;
    } good[] = {
        {"zone == a", CONSTRAINT_EQUAL, "zone", "a"},
        {"zone==a", CONSTRAINT_EQUAL, "zone", "a"},
        {"  zone\t!=  a b  ", CONSTRAINT_NOT_EQUAL, "zone", "a b"},
        {"ssd", CONSTRAINT_PRESENT, "ssd", ""},
        {" ssd ", CONSTRAINT_PRESENT, "ssd", ""},
        {"!ssd", CONSTRAINT_ABSENT, "ssd", ""},
        {"! ssd ", CONSTRAINT_ABSENT, "ssd", ""},
        {"example.com/Rack_1-x == 7!=8", CONSTRAINT_EQUAL, "example.com/Rack_1-x", "7!=8"},
        {"zone == \xc3\xa9", CONSTRAINT_EQUAL, "zone", "\xc3\xa9"},
        {"cores >= 8", CONSTRAINT_AT_LEAST, "cores", "8"},
        {"cores<8", CONSTRAINT_LESS, "cores", "8"},
        {"cores <=8", CONSTRAINT_AT_MOST, "cores", "8"},
        {"kernel > 6.1", CONSTRAINT_MORE, "kernel", "6.1"},
        {"zone in (a, b )", CONSTRAINT_IN, "zone", "a, b "},
        {"zone in(a)", CONSTRAINT_IN, "zone", "a"},
        {"in == a", CONSTRAINT_EQUAL, "in", "a"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(good); i++) {
        struct constraint constraint;
        ck_assert_msg(constraint_parse(good[i].text, &constraint), "%s", good[i].text);
        ck_assert_int_eq(constraint.kind, good[i].kind);
        ck_assert_str_eq(constraint.label, good[i].label);
        ck_assert_str_eq(constraint.value, good[i].value);
    }
}
END_TEST

START_TEST(malformed_constraints_are_rejected)
{
    g_autofree char *long_label = g_strnfill(64, 'a');
    g_autofree char *long_value = g_strnfill(262, 'a');
    memcpy(long_value, "a == ", 5);
    const char *bad[] = {"",
                         " ",
                         "!",
                         "==",
                         "== a",
                         "zone = a",
                         "zone ==",
                         "zone == ",
                         "zone a",
                         "!zone == a",
                         "zone === a",
                         "zone =! a",
                         "zone =< 8",
                         "zone => 8",
                         "zone <",
                         "!zone < 8",
                         "zone in",
                         "zone in a",
                         "zone in ()",
                         "zone in (a",
                         "zone in (a,,b)",
                         "zone in (a) b",
                         "zone inside (a)",
                         "z\xc3\xa9 == a",
                         "zone == a\n",
                         "!!zone",
                         "a,b",
                         "zone=",
                         long_label,
                         long_value};
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        struct constraint constraint = {.label = "untouched"};
        ck_assert_msg(!constraint_parse(bad[i], &constraint), "%s", bad[i]);
        ck_assert_str_eq(constraint.label, "untouched");
    }
    long_label[63] = '\0';
    long_value[260] = '\0';
    struct constraint constraint;
    ck_assert(constraint_parse(long_label, &constraint));
    ck_assert(constraint_parse(long_value, &constraint));
    ck_assert_uint_eq(strlen(constraint.value), 255);
}
END_TEST

static bool holds(const char *text)
{
    Brood__StringEntry zone = BROOD__STRING_ENTRY__INIT, ssd = BROOD__STRING_ENTRY__INIT;
    zone.key = "zone", zone.value = "a";
    ssd.key = "ssd", ssd.value = "";
    Brood__StringEntry *labels[] = {&ssd, &zone};
    struct constraint constraint;
    ck_assert(constraint_parse(text, &constraint));
    return constraint_holds(&constraint, "n1", labels, G_N_ELEMENTS(labels));
}

START_TEST(equality_and_presence_constraints_match_labels)
{
    ck_assert(holds("zone == a"));
    ck_assert(!holds("zone == b"));
    ck_assert(!holds("disk == a"));
    ck_assert(!holds("zone != a"));
    ck_assert(holds("zone != b"));
    ck_assert(holds("disk != a")); /* a label that is not there has no value */
    ck_assert(holds("ssd"));
    ck_assert(!holds("disk"));
    ck_assert(!holds("!ssd"));
    ck_assert(holds("!disk"));
    struct constraint absent = {.kind = CONSTRAINT_ABSENT, .label = "zone"};
    ck_assert(constraint_holds(&absent, "n1", NULL, 0));
}
END_TEST

START_TEST(the_label_node_is_the_name_and_cannot_be_forged)
{
    ck_assert(holds("node == n1") && holds("node != n2") && holds("node in (n2, n1)"));
    ck_assert(!holds("node == n2") && !holds("node != n1") && !holds("!node"));
    Brood__StringEntry forged = BROOD__STRING_ENTRY__INIT, *labels[] = {&forged};
    forged.key = "node", forged.value = "n2";
    struct constraint constraint;
    struct fault fault;
    ck_assert(constraint_parse("node == n2", &constraint));
    ck_assert(!constraint_holds(&constraint, "n1", labels, 1));
    ck_assert(!labels_check("n1", labels, 1, &fault));
    ck_assert_str_eq(fault.field, "/labels/node");
    ck_assert(labels_check("n2", labels, 1, NULL));
}
END_TEST

static bool holds_for(const char *value, const char *text)
{
    Brood__StringEntry label = BROOD__STRING_ENTRY__INIT;
    label.key = "x", label.value = (char *)value;
    Brood__StringEntry *labels[] = {&label};
    struct constraint constraint;
    ck_assert_msg(constraint_parse(text, &constraint), "%s", text);
    return constraint_holds(&constraint, "n1", labels, 1);
}

START_TEST(values_are_compared_as_numbers_or_versions)
{
    /* Each is less than the next one. */
    static const char *const numbers[] = {"-10",
                                          "-9.5",
                                          "-1",
                                          "-0.05",
                                          "0",
                                          "0.05",
                                          "0.5",
                                          "2",
                                          "2.5",
                                          "10",
                                          "10.25",
                                          "99999999999999999999999",
                                          "100000000000000000000000"};
    static const char *const versions[] = {"0.9.1", "1.2.3", "1.2.10", "1.10.0", "2.0.0.1"};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
        for (size_t j = 0; j < G_N_ELEMENTS(numbers); j++) {
            g_autofree char *less = g_strdup_printf("x < %s", numbers[j]);
            g_autofree char *least = g_strdup_printf("x >= %s", numbers[j]);
            ck_assert_msg(holds_for(numbers[i], less) == (i < j), "%s %s", numbers[i], less);
            ck_assert_msg(holds_for(numbers[i], least) == (i >= j), "%s %s", numbers[i], least);
        }
    }
    for (size_t i = 0; i + 1 < G_N_ELEMENTS(versions); i++) {
        g_autofree char *more = g_strdup_printf("x > %s", versions[i]);
        ck_assert_msg(holds_for(versions[i + 1], more), "%s", more);
        ck_assert_msg(!holds_for(versions[i], more), "%s", more);
    }
    ck_assert(holds_for("1.10", "x > 1.9.2")); /* one of them is a version, so both are */
    ck_assert(holds_for("1.10", "x < 1.9"));   /* two numbers */
    ck_assert(holds_for("6.10", "x > v6.1"));  /* a version, because it says so */
    ck_assert(holds_for("v6.10", "x >= 6.9"));
    ck_assert(holds_for("v2", "x >= v1.9"));
    ck_assert(!holds_for("vm", "x >= v1")); /* no version at all */
    ck_assert(holds_for("1.0.0", "x <= 1"));
    ck_assert(holds_for("007", "x <= 7") && holds_for("7", "x >= 007.0"));
    ck_assert(holds_for("-0", "x >= 0"));
}
END_TEST

START_TEST(ordering_constraints_fail_for_non_numeric_values)
{
    static const char *const odd[] = {"",    "a",  "1a",  "1.", ".5",  "1..2",
                                      "--1", "+1", "1e3", " 1", "0x1", "-"};
    for (size_t i = 0; i < G_N_ELEMENTS(odd); i++)
        ck_assert_msg(!holds_for(odd[i], "x < 5") && !holds_for(odd[i], "x >= 5"), "%s", odd[i]);
    ck_assert(!holds_for("5", "x <= many") && !holds_for("5", "x > many"));
    ck_assert(!holds("cores < 5")); /* nor what is not there */
}
END_TEST

START_TEST(a_value_may_be_one_of_a_list)
{
    ck_assert(holds("zone in (a)") && holds("zone in (b, a)") && holds("zone in ( b ,a )"));
    ck_assert(!holds("zone in (b, c)") && !holds("disk in (a)"));
    ck_assert(holds_for("8.0", "x in (8.0)") && !holds_for("8", "x in (8.0)"));
}
END_TEST

START_TEST(labels_are_keys_that_constraints_can_name)
{
    Brood__StringEntry entry = BROOD__STRING_ENTRY__INIT;
    Brood__StringEntry *labels[LIMIT_LABELS + 1];
    char long_key[65] = "", long_value[257] = "";
    struct fault fault;
    memset(long_key, 'k', 64);
    memset(long_value, 'v', 256);
    for (size_t i = 0; i < G_N_ELEMENTS(labels); i++)
        labels[i] = &entry;
    entry.key = "topology.example/zone_1-A", entry.value = long_value + 1;
    ck_assert(labels_check("n1", labels, LIMIT_LABELS, NULL));
    ck_assert(!labels_check("n1", labels, LIMIT_LABELS + 1, &fault));
    ck_assert_str_eq(fault.field, "/labels");
    entry.value = long_value;
    ck_assert(!labels_check("n1", labels, 1, &fault));
    ck_assert_str_eq(fault.field, "/labels/topology.example~1zone_1-A");
    entry.value = "";
    ck_assert(labels_check("n1", labels, 1, NULL));
    static const char *const bad[] = {"", "a b", "a=b", "é", "!a"};
    for (size_t i = 0; i < G_N_ELEMENTS(bad); i++) {
        entry.key = (char *)bad[i];
        ck_assert_msg(!labels_check("n1", labels, 1, &fault), "'%s'", bad[i]);
        ck_assert(fault.code == FAULT_INVALID);
    }
    entry.key = long_key;
    ck_assert(!label_is_valid(long_key));
    ck_assert(label_is_valid(long_key + 1));
}
END_TEST

Suite *constraint_suite(void)
{
    Suite *suite = suite_create("constraint");
    TCase *cases = tcase_create("constraint");
    tcase_add_test(cases, constraints_are_read);
    tcase_add_test(cases, malformed_constraints_are_rejected);
    tcase_add_test(cases, equality_and_presence_constraints_match_labels);
    tcase_add_test(cases, the_label_node_is_the_name_and_cannot_be_forged);
    tcase_add_test(cases, values_are_compared_as_numbers_or_versions);
    tcase_add_test(cases, ordering_constraints_fail_for_non_numeric_values);
    tcase_add_test(cases, a_value_may_be_one_of_a_list);
    tcase_add_test(cases, labels_are_keys_that_constraints_can_name);
    suite_add_tcase(suite, cases);
    return suite;
}
