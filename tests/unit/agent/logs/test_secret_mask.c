/* test_secret_mask.c — secrets in a child's output, however the reads cut it. */
#include "agent/logs/decide/secret_mask.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "tests/unit/agent/suites.h"
#include <string.h>

static Brood__ChildSpec *new_spec(void)
{
    static const char text[] =
        "{\"secrets\":{\"A\":\"hunter2\",\"B\":\"db://u:hunter2@host\","
        "\"C\":\"first line\\nsecond line\\n\",\"D\":\"on\",\"E\":\"r2-and-more\"}}";
    return (Brood__ChildSpec *)json_decode_text(&brood__child_spec__descriptor, text, strlen(text),
                                                NULL);
}

static const char *const outputs[][2] = {
    {"a hunter2 b\n", "a *** b\n"},
    {"huhunter2, hunter3", "hu***, hunter3"},
    {"at db://u:hunter2@host.", "at ***."},
    {"db://u:hunter2@home", "db://u:***@home"},
    {"hunter2-and-more!", "***!"},
    {"first line second line", "*** ***"},
    {"on a hunt", "on a hunt"},
    {"cut: second l", "cut: ***"},
};

START_TEST(masking_does_not_depend_on_the_chunk_size)
{
    message_autofree Brood__ChildSpec *spec = new_spec();
    const char *output = outputs[_i][0];
    for (size_t size = strlen(output), piece = 1; piece <= size; piece++) {
        struct secret_mask *mask = secret_mask_new(spec);
        g_autoptr(GString) all = g_string_new(NULL);
        for (size_t at = 0; at < size; at += piece) {
            g_autoptr(GString) shown =
                secret_mask_pass(mask, output + at, MIN(piece, size - at), at + piece >= size);
            g_string_append(all, shown->str);
        }
        ck_assert_str_eq(all->str, outputs[_i][1]);
        secret_mask_free(mask);
    }
}
END_TEST

START_TEST(a_reason_that_was_cut_within_a_secret_is_masked)
{
    message_autofree Brood__ChildSpec *spec = new_spec();
    char text[] = "no db://u:hun…; caused by: hunter2";
    secret_mask_text(spec, text);
    ck_assert_str_eq(text, "no ***…; caused by: ***");
}
END_TEST

Suite *suite_secret_mask(void)
{
    Suite *suite = suite_create("secret_mask");
    TCase *cases = tcase_create("secret_mask");
    tcase_add_loop_test(cases, masking_does_not_depend_on_the_chunk_size, 0,
                        (int)G_N_ELEMENTS(outputs));
    tcase_add_test(cases, a_reason_that_was_cut_within_a_secret_is_masked);
    suite_add_tcase(suite, cases);
    return suite;
}
