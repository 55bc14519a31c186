#include "agent/checks/decide/notify_message.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <string.h>

static struct notify_message parse(const char *text)
{
    struct notify_message message;
    notify_message_parse(&message, text, strlen(text));
    return message;
}

static const struct {
    const char *bytes;
    struct notify_message message;
} parsed[] = {
    {"", {.ready = false}},
    {"\n\n\n", {.ready = false}},
    {"READY=1", {.ready = true}},
    {"READY=1\n", {.ready = true}},
    {"READY=0", {.ready = false}},
    {"READY=1x", {.ready = false}},
    {" READY=1", {.ready = false}},
    {"STOPPING=1", {.stopping = true}},
    {"WATCHDOG=1", {.alive = true}},
    {"WATCHDOG=trigger", {.trigger = true}},
    {"MAINPID=1\nREADY=1\nSTATUS=up\nX_OWN=2",
     {.ready = true, .has_text = true, .main_pid = 1, .text = "up"}},
    {"MAINPID=-1\nMAINPID=0\nMAINPID=7x\nMAINPID=4294967298", {.main_pid = 0}},
    {"STATUS=", {.has_text = true, .text = ""}},
    {"STATUS=a\tb\x7f", {.has_text = true, .text = "a b "}},
    {"STATUS=first\nSTATUS=second", {.has_text = true, .text = "second"}},
    {"STATUS=\xff", {.has_text = true, .text = "\xef\xbf\xbd"}},
    {"EXTEND_TIMEOUT_USEC=1500000", {.extend_ms = 1500}},
    {"EXTEND_TIMEOUT_USEC=99999999999999999999999", {.extend_ms = 24 * 3600 * 1000}},
    {"EXTEND_TIMEOUT_USEC=soon", {.extend_ms = 0}},
};

START_TEST(sd_notify_assignments_are_parsed)
{
    struct notify_message message = parse(parsed[_i].bytes);
    const struct notify_message *wanted = &parsed[_i].message;
    ck_assert_int_eq(message.ready, wanted->ready);
    ck_assert_int_eq(message.stopping, wanted->stopping);
    ck_assert_int_eq(message.alive, wanted->alive);
    ck_assert_int_eq(message.trigger, wanted->trigger);
    ck_assert_int_eq(message.has_text, wanted->has_text);
    ck_assert_uint_eq(message.extend_ms, wanted->extend_ms);
    ck_assert_int_eq(message.main_pid, wanted->main_pid);
    ck_assert_str_eq(message.text, wanted->text);
}
END_TEST

START_TEST(merged_datagrams_keep_every_flag_and_the_newest_values)
{
    static const char later[] = "STATUS=b\nWATCHDOG=1\nWATCHDOG=trigger\nSTOPPING=1";
    struct notify_message message = parse("READY=1\nSTATUS=a\nMAINPID=7\nEXTEND_TIMEOUT_USEC=2000");
    notify_message_merge(&message, later, strlen(later));
    g_autofree char *text = notify_message_format(&message);
    ck_assert_str_eq(text, "READY=1\nSTOPPING=1\nWATCHDOG=1\nWATCHDOG=trigger\nSTATUS=b\n"
                           "EXTEND_TIMEOUT_USEC=2000\n");
}
END_TEST

START_TEST(a_long_status_is_cut_between_two_letters)
{
    GString *text = g_string_new("STATUS=x");
    for (int i = 0; i < 500; i++)
        g_string_append(text, "ü"); /* two bytes each */
    struct notify_message message = parse(text->str);
    ck_assert_uint_eq(strlen(message.text), NOTIFY_TEXT_SIZE - 1);
    ck_assert(g_utf8_validate(message.text, -1, NULL));
    g_string_free(text, TRUE);
}
END_TEST

START_TEST(garbage_in_a_notification_is_harmless)
{
    char bytes[NOTIFY_MESSAGE_SIZE_MAX * 2];
    uint32_t random = 7;
    for (int round = 0; round < 200; round++) {
        for (size_t i = 0; i < sizeof bytes; i++) {
            random = random * 1664525u + 1013904223u;
            bytes[i] = (char)(random >> 24);
        }
        memcpy(bytes, "STATUS=", 7);
        struct notify_message message;
        notify_message_parse(&message, bytes, sizeof bytes);
        ck_assert(g_utf8_validate(message.text, -1, NULL));
    }
}
END_TEST

Suite *suite_notify_message(void)
{
    Suite *suite = suite_create("notify message");
    TCase *tests = tcase_create("notify message");
    tcase_add_loop_test(tests, sd_notify_assignments_are_parsed, 0, (int)G_N_ELEMENTS(parsed));
    tcase_add_test(tests, a_long_status_is_cut_between_two_letters);
    tcase_add_test(tests, garbage_in_a_notification_is_harmless);
    tcase_add_test(tests, merged_datagrams_keep_every_flag_and_the_newest_values);
    suite_add_tcase(suite, tests);
    return suite;
}
