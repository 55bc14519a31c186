#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/state_patch.h"
#include "tests/unit/lib/model/model_test.h"
#include <string.h>

static struct json_text text_of(const GString *string)
{
    return (struct json_text){string->str, string->len};
}

/* Many of its characters share their first or last bytes with others. */
static void insert_random(GString *text, gssize at, GRand *random, int count)
{
    static const char *const characters[] = {"a", "b", "0", ",", "é", "è", "©", "€", "₭", "↬"};
    for (int i = 0; i < count; i++)
        g_string_insert(text, at,
                        characters[g_rand_int_range(random, 0, G_N_ELEMENTS(characters))]);
}

static gssize random_boundary(const GString *text, GRand *random)
{
    glong length = g_utf8_strlen(text->str, -1);
    return g_utf8_offset_to_pointer(text->str, g_rand_int_range(random, 0, (int)length + 1)) -
           text->str;
}

START_TEST(a_patch_reproduces_the_text_and_costs_what_has_changed)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    g_autoptr(GString) base = g_string_new(NULL);
    insert_random(base, -1, random, 10000);
    for (int round = 0; round < 50; round++) {
        g_autoptr(GString) text = g_string_new(base->str);
        int edits = g_rand_int_range(random, 0, 6);
        for (int i = 0; i < edits; i++) {
            gssize at = g_rand_boolean(random) ? random_boundary(text, random) : 0;
            if (g_rand_boolean(random) && text->str[at] != '\0')
                g_string_erase(text, at, g_utf8_next_char(text->str + at) - (text->str + at));
            insert_random(text, g_rand_int_range(random, 0, 5) > 0 ? at : -1, random,
                          g_rand_int_range(random, 0, 20));
        }
        message_autofree Brood__StatePatch *patch = state_patch_make(text_of(base), text_of(text));
        ck_assert_uint_le(brood__state_patch__get_packed_size(patch), 20 + 300 * (size_t)edits);
        g_autofree char *patched = state_patch_apply(text_of(base), patch);
        ck_assert(g_strcmp0(patched, text->str) == 0);
    }
    g_autoptr(GString) other = g_string_new(NULL);
    insert_random(other, -1, random, 10000);
    ck_assert_ptr_null(state_patch_make(text_of(base), text_of(other)));
}
END_TEST

START_TEST(a_hostile_patch_yields_a_valid_line_or_nothing)
{
    static const char *const texts[] = {NULL, "x", "\n", "\xc3", "é"};
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    g_autoptr(GString) base = g_string_new(NULL);
    insert_random(base, -1, random, 30000);
    for (int round = 0; round < 500; round++) {
        message_autofree Brood__StatePatch *patch = message_new(&brood__state_patch__descriptor);
        for (int i = g_rand_int_range(random, 0, 4); i > 0; i--) {
            Brood__PatchPiece *piece = message_new(&brood__patch_piece__descriptor);
            piece->text = g_strdup(texts[g_rand_int_range(random, 0, G_N_ELEMENTS(texts))]);
            piece->offset = (uint32_t)g_rand_int_range(random, -1000, 20000);
            piece->size = (uint32_t)g_rand_int_range(random, -1000, 50000);
            MESSAGE_APPEND(patch, pieces, piece);
        }
        g_autofree char *text = state_patch_apply(text_of(base), patch);
        if (text == NULL) continue;
        ck_assert(g_utf8_validate(text, -1, NULL) && strchr(text, '\n') == NULL);
        ck_assert(text[0] != '\0' && strlen(text) <= LIMIT_STATE_BYTES);
    }
}
END_TEST

Suite *state_patch_suite(void)
{
    Suite *suite = suite_create("state patch");
    TCase *tests = tcase_create("all");
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, a_patch_reproduces_the_text_and_costs_what_has_changed, 0, 10);
    tcase_add_loop_test(tests, a_hostile_patch_yields_a_valid_line_or_nothing, 0, 4);
    suite_add_tcase(suite, tests);
    return suite;
}
