#include "proxy/decide/response_hold.h"
#include "tests/unit/cli/suites.h"

START_TEST(a_head_and_a_body_that_arrive_apart_share_one_save)
{
    struct response_hold *hold = response_hold_new();
    g_autoptr(GString) output = g_string_new(NULL);
    uint64_t wait_ms = 0;
    g_string_append(hold->collected, "head");
    ck_assert(!response_hold_advance(hold, REST_SIZED, 1000, &wait_ms));
    ck_assert_uint_eq(wait_ms, HOLD_SIZED_MS);
    g_string_append(hold->collected, "body");
    ck_assert(response_hold_advance(hold, REST_NONE, 1040, &wait_ms));
    response_hold_release(hold, output);
    ck_assert_str_eq(output->str, "headbody");
    ck_assert(!response_hold_advance(hold, REST_NONE, 1050, &wait_ms));
    ck_assert_int_eq(hold->state, HOLD_FINISHED);
    response_hold_free(hold);
}
END_TEST

/* A response of random parts, and the save that is in progress for it. */
struct trial {
    struct response_hold *hold;
    GString *sent, *output;
    enum hold_rest rest;
    uint64_t now_ms;
    bool is_saving, covers_end;
    size_t covered; /* bytes that had arrived when the save was requested */
};

static void send_part(struct trial *trial, GRand *random)
{
    if (trial->rest == REST_NONE || response_hold_is_full(trial->hold)) return;
    g_autofree char *part = g_strnfill((gsize)g_rand_int_range(random, 0, 3) * 30000,
                                       (char)g_rand_int_range(random, 'a', 'z'));
    g_string_append(trial->hold->collected, part);
    g_string_append(trial->sent, part);
    if (g_rand_int_range(random, 0, 12) == 0) trial->rest = REST_NONE;
}

static void finish_save(struct trial *trial)
{
    if (!trial->is_saving) return;
    trial->is_saving = false;
    response_hold_release(trial->hold, trial->output);
    ck_assert_uint_eq(trial->output->len, trial->covered);
    ck_assert_int_eq(trial->hold->state == HOLD_FINISHED, trial->covers_end);
}

static void advance(struct trial *trial)
{
    uint64_t wait_ms = 0;
    if (response_hold_advance(trial->hold, trial->rest, trial->now_ms, &wait_ms)) {
        ck_assert(!trial->is_saving);
        trial->is_saving = true;
        trial->covered = trial->sent->len;
        trial->covers_end = trial->rest == REST_NONE;
    }
    bool holds_bytes = trial->output->len < trial->sent->len;
    if (holds_bytes && !trial->is_saving) ck_assert(wait_ms > 0 && trial->rest != REST_STREAM);
}

START_TEST(each_byte_and_the_end_wait_for_a_save_that_was_requested_after_them)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (unsigned round = 0; round < 30; round++) {
        struct trial trial = {.hold = response_hold_new(),
                              .sent = g_string_new(NULL),
                              .output = g_string_new(NULL),
                              .rest = (enum hold_rest)_i};
        while (trial.hold->state != HOLD_FINISHED) {
            int event = g_rand_int_range(random, 0, 5);
            if (event == 0) finish_save(&trial);
            else if (event == 1) trial.now_ms += (uint64_t)g_rand_int_range(random, 0, 30);
            else send_part(&trial, random);
            advance(&trial);
        }
        ck_assert(g_string_equal(trial.output, trial.sent));
        response_hold_free(trial.hold);
        g_string_free(trial.sent, true);
        g_string_free(trial.output, true);
    }
}
END_TEST

Suite *response_hold_suite(void)
{
    Suite *suite = suite_create("response_hold");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_test(all, a_head_and_a_body_that_arrive_apart_share_one_save);
    tcase_add_loop_test(all, each_byte_and_the_end_wait_for_a_save_that_was_requested_after_them,
                        REST_STREAM, REST_NONE);
    suite_add_tcase(suite, all);
    return suite;
}
