/* Lists of versions: their packed form, and which versions they keep. */
#include "lib/base/each.h"
#include "lib/model/chain_merges.h"
#include "lib/model/version_rule.h"
#include "tests/unit/lib/model/model_test.h"
#include <stdio.h>

#define START_MS UINT64_C(1800000000000)
#define INTERVAL_MS 10000
#define MINUTE_MS UINT64_C(60000)
#define HOUR_MS (60 * MINUTE_MS)
#define DAY_MS (24 * HOUR_MS)
#define WEEK_MS (7 * DAY_MS)

#define WHOLE_BYTES 10000000

static struct version_rule rule_at(uint64_t elapsed_ms)
{
    return (struct version_rule){.keep_ms = WEEK_MS,
                                 .files_bytes = 1 << 30,
                                 .state_bytes = LIMIT_VERSION_STATE_BYTES,
                                 .date_ms = START_MS + elapsed_ms,
                                 .steady_ms = elapsed_ms};
}

/* Adds a version whose link has `bytes`, and is a difference from the newest one if there is one.
 */
static void save_under(struct saved_files **files, const struct stored_state *stored,
                       uint64_t bytes, const struct version_rule *rule)
{
    const Brood__FilesVersion newest = saved_files_newest(*files);
    Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
    own.content_id = own.object_id = (5001000 + newest.number * 1000) << 16 | 2;
    own.parent_id = newest.content_id;
    own.whole_bytes = WHOLE_BYTES;
    own.bytes = own.parent_id != 0 ? bytes : WHOLE_BYTES;
    const struct version_change change = {.release = 3,
                                          .files_number = newest.number + 1,
                                          .content_id = own.content_id,
                                          .size_bytes = WHOLE_BYTES,
                                          .links = &link,
                                          .link_count = 1};
    struct saved_files *next = versions_add(*files, stored, &change, rule);
    if (next != NULL) saved_files_set(files, next);
}

static void add_link(struct saved_files **files, uint64_t number, uint64_t interval_ms,
                     uint64_t bytes)
{
    const struct version_rule rule = rule_at(1 + number * interval_ms);
    save_under(files, NULL, bytes, &rule);
}

/* As the leader would, if no two saves changed the same block. Returns the bytes that it writes. */
static uint64_t merge_within(struct saved_files **files, uint64_t old_id, uint64_t space_bytes)
{
    const struct merge_bounds bounds = {0, old_id, UINT64_MAX, space_bytes, false};
    for (uint64_t written = 0;;) {
        Brood__ChainLink plan = saved_files_plan_merge(*files, bounds), *link = &plan;
        if (plan.content_id == 0) return written;
        plan.object_id = plan.content_id + 2;
        plan.bytes = MIN(plan.bytes, WHOLE_BYTES);
        written += plan.bytes;
        saved_files_set(files, saved_files_relink(*files, &link, 1));
        ck_assert_ptr_nonnull(*files);
    }
}

static uint64_t merge_all(struct saved_files **files, uint64_t old_id)
{
    return merge_within(files, old_id, 1 << 30);
}

/* Adds the save that a busy cluster would commit after `number` intervals. */
static void add_save(struct saved_files **files, uint64_t number, uint64_t interval_ms)
{
    add_link(files, number, interval_ms, 8192);
    merge_all(files, 0);
}

static void expire(struct saved_files **files, struct version_rule rule)
{
    struct saved_files *rest = versions_expire(*files, &rule);
    if (rest != NULL) saved_files_set(files, rest);
}

/* ------------------------------------------------------------------ the promise */

/* What a key had from `at_ms` on. */
struct moment {
    uint64_t at_ms, content_id, alarm_at;
    char *text;
};

static void moment_clear(void *data)
{
    g_free(((struct moment *)data)->text);
}

struct key {
    struct saved_files *files;
    struct stored_state *stored;
    GArray *moments;
    uint64_t now_ms; /* since START_MS */
};

static void note_moment(struct key *key)
{
    struct moment moment = {START_MS + key->now_ms, saved_files_current(key->files).content_id,
                            key->stored != NULL ? key->stored->alarm_at_ms : 0,
                            g_strdup(stored_state_text(key->stored))};
    g_array_append_val(key->moments, moment);
}

/* Mostly a small edit of a long text, so that patches are used; sometimes a short or equal one. */
static void write_state(struct key *key, GRand *random)
{
    const struct version_rule rule = rule_at(key->now_ms);
    g_autoptr(GString) text = g_string_new("[");
    for (int i = 0, count = g_rand_int_range(random, 0, 9) == 0 ? 1 : 200; i < count; i++)
        g_string_append_printf(text, "%d,", g_rand_int_range(random, 0, 150) == 0 ? -i : 1000 + i);
    g_string_append(text, "0]");
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = text->str;
    change.has_alarm_at = change.has_changed_at = true;
    change.alarm_at = g_rand_boolean(random) ? g_rand_int(random) : 0;
    change.changed_at = rule.date_ms;
    if (!versions_absorb_state(key->files, key->stored, rule.date_ms, false))
        saved_files_set(&key->files, versions_follow_state(key->files, key->stored, 3, &rule));
    stored_state_update(&key->stored, &change);
}

static const struct moment *moment_at(const struct key *key, uint64_t at_ms)
{
    for (guint i = key->moments->len; i-- > 0;)
        if (g_array_index(key->moments, struct moment, i).at_ms <= at_ms)
            return &g_array_index(key->moments, struct moment, i);
    return NULL;
}

static bool has_data_of(const struct key *key, const struct version *version,
                        const struct moment *moment)
{
    g_autofree char *text = version->replaced_at != 0
                                ? saved_files_state(key->files, version->number)
                                : g_strdup(stored_state_text(key->stored));
    return version->content_id == moment->content_id && version->alarm_at == moment->alarm_at &&
           g_strcmp0(text, moment->text) == 0;
}

/* Each version has the data of its moment, and a restore to any time within the period gets data
 * that the key had at the preceding mark or later. */
static void check_promise(const struct key *key, uint64_t mark_ms, uint64_t period_ms)
{
    g_autoptr(GArray) versions = versions_list(key->files, key->stored, LIMIT_VERSIONS);
    EACH_ELEMENT (const struct version, version, versions)
        ck_assert(has_data_of(key, version, moment_at(key, version->saved_at)));
    uint64_t now_ms = START_MS + key->now_ms;
    for (uint64_t at_ms = now_ms - period_ms; at_ms <= now_ms; at_ms += mark_ms / 3) {
        /* A save is completed by the state that follows it within a second. */
        const struct moment *wanted = moment_at(key, at_ms / mark_ms * mark_ms - 1001);
        if (wanted == NULL) continue;
        guint i = 0;
        while (i < versions->len && g_array_index(versions, struct version, i).saved_at > at_ms)
            i++;
        ck_assert_uint_lt(i, versions->len);
        ck_assert_uint_ge(g_array_index(versions, struct version, i).saved_at, wanted->at_ms);
    }
}

START_TEST(every_moment_of_the_last_week_has_the_version_that_the_rule_promises)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    struct key key = {saved_files_new(7),
                      .moments = g_array_new(FALSE, FALSE, sizeof(struct moment))};
    g_array_set_clear_func(key.moments, moment_clear);
    for (int step = 0; step < 1500; step++) {
        /* From a millisecond to three days, so that it has bursts and long sleeps. */
        key.now_ms +=
            1 + (g_rand_int(random) >> g_rand_int_range(random, step % 20 == 0 ? 4 : 10, 32));
        const struct version_rule rule = rule_at(key.now_ms);
        int action = g_rand_int_range(random, 0, 20);
        if (action < 9) save_under(&key.files, key.stored, 8192, &rule);
        else if (action < 18) write_state(&key, random);
        else if (action < 19) expire(&key.files, rule);
        else if (saved_files_count(key.files) > 0 && step % 8 == 0)
            saved_files_set(&key.files, versions_checkpoint(key.files, (uint64_t)step));
        if (action < 18) note_moment(&key);
        merge_all(&key.files, 0);
        if (step % 25 != 0) continue;
        saved_files_set(&key.files, saved_files_from_bytes(saved_files_bytes(key.files)));
        ck_assert_uint_eq(saved_files_id(key.files), 7);
        check_promise(&key, 5 * MINUTE_MS, 2 * HOUR_MS);
        check_promise(&key, HOUR_MS, DAY_MS);
        check_promise(&key, DAY_MS, WEEK_MS);
    }
    expire(&key.files, rule_at(key.now_ms + WEEK_MS + DAY_MS));
    ck_assert_uint_eq(saved_files_count(key.files), 1);
    saved_files_unref(key.files);
    stored_state_unref(key.stored);
    g_array_unref(key.moments);
}
END_TEST

static void print_versions(const char *title, const struct saved_files *files, uint64_t now_ms)
{
    g_autoptr(GArray) versions = saved_files_list(files), links = saved_files_links(files);
    uint64_t bytes = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, links)
        bytes += link->bytes;
    printf("%s: %u versions, %u objects, %.2f times the directory, %zu bytes of memory. Ages in "
           "minutes:",
           title, versions->len, links->len, (double)bytes / WHOLE_BYTES,
           saved_files_bytes(files).len);
    EACH_ELEMENT (const struct version, version, versions)
        printf(" %.0f", (double)(START_MS + now_ms - version->saved_at) / MINUTE_MS);
    printf("\n");
}

static size_t count_older(const struct saved_files *files, uint64_t date_ms)
{
    g_autoptr(GArray) versions = saved_files_list(files);
    size_t count = 0;
    EACH_ELEMENT (const struct version, version, versions)
        count += version->saved_at < date_ms;
    return count;
}

/* Each save of 8 KiB overwrites other blocks of the 10 MB, which is the worst case. */
START_TEST(a_key_that_is_used_for_an_hour_a_day_has_a_version_of_each_day_of_the_last_week)
{
    g_autoptr(saved_files_scope) files = saved_files_new(5000000);
    uint64_t now_ms = 0;
    for (uint64_t day = 0; day < 60; day++) {
        for (uint64_t number = 1; number <= HOUR_MS / INTERVAL_MS; number++) {
            now_ms = day * DAY_MS + 20 * MINUTE_MS + number * INTERVAL_MS;
            add_save(&files, 1, now_ms);
        }
    }
    merge_all(&files, UINT64_MAX);
    print_versions("an hour a day, after its use", files, now_ms + 1);
    for (uint64_t day = 1; day <= 7; day++)
        ck_assert_uint_gt(count_older(files, START_MS + now_ms - day * DAY_MS + HOUR_MS),
                          count_older(files, START_MS + now_ms - day * DAY_MS - HOUR_MS));
    ck_assert_uint_eq(count_older(files, START_MS + now_ms - 10 * DAY_MS), 0);
    expire(&files, rule_at(now_ms + 12 * HOUR_MS));
    merge_all(&files, UINT64_MAX);
    print_versions("an hour a day, asleep for 12 hours", files, now_ms + 12 * HOUR_MS);
    ck_assert_uint_le(saved_files_count(files), 12);
}
END_TEST

/* It saves each second for the last three hours, and each minute before, to keep the test short.
 * WRITE_EACH_SECOND=1 makes it do so throughout. */
START_TEST(a_key_that_always_writes_has_a_bounded_number_of_versions)
{
    g_autoptr(saved_files_scope) files = saved_files_new(5000000);
    const uint64_t end_ms = 9 * DAY_MS + 17 * MINUTE_MS;
    const uint64_t busy_ms = g_getenv("WRITE_EACH_SECOND") != NULL ? 0 : end_ms - 3 * HOUR_MS;
    for (uint64_t now_ms = 0, step_ms; now_ms <= end_ms; now_ms += step_ms) {
        step_ms = now_ms < busy_ms ? MINUTE_MS : 1000;
        add_link(&files, 1, now_ms, 8192 * step_ms / 1000);
        merge_all(&files, 0);
        ck_assert_uint_le(saved_files_count(files), 70);
    }
    merge_all(&files, UINT64_MAX);
    print_versions("each second", files, end_ms + 1);
    ck_assert_uint_ge(count_older(files, START_MS + end_ms - WEEK_MS), 1);
}
END_TEST

START_TEST(a_version_ages_from_its_replacement_and_in_steady_time)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    add_save(&files, 1, 1);
    add_save(&files, 1, 100 * DAY_MS);
    struct version_rule rule = rule_at(100 * DAY_MS + WEEK_MS);
    rule.date_ms += 1000 * DAY_MS; /* a wrong clock */
    ck_assert_ptr_null(versions_expire(files, &rule));
    rule = rule_at(100 * DAY_MS + 3 * HOUR_MS);
    rule.keep_ms = HOUR_MS;
    expire(&files, rule);
    ck_assert_uint_eq(saved_files_count(files), 1);
}
END_TEST

/* ------------------------------------------------------------------ space */

/* Replaces all files, as an upload does. */
static void replace_held(struct saved_files **files, const struct version_rule *rule)
{
    Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
    uint64_t number = saved_files_newest(*files).number;
    own.content_id = own.object_id = (5001000 + number * 1000) << 16;
    own.bytes = own.whole_bytes = WHOLE_BYTES;
    const struct version_change change = {.origin = ORIGIN(UPLOAD),
                                          .files_number = number + 1,
                                          .content_id = own.content_id,
                                          .links = &link,
                                          .link_count = 1,
                                          .held_ms = VERSION_HOLD_MS,
                                          .replaced_by = 9};
    saved_files_set(files, versions_add(*files, NULL, &change, rule));
}

START_TEST(the_oldest_versions_give_way_but_not_those_that_are_held)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = 4 * WHOLE_BYTES;
    save_under(&files, NULL, 0, &rule);
    replace_held(&files, &rule);
    saved_files_set(&files, versions_checkpoint(files, 4));
    for (int count = 0; count < 5; count++)
        save_under(&files, NULL, WHOLE_BYTES, &rule);
    for (uint64_t number = 1; number <= 7; number++)
        ck_assert_int_eq(saved_files_find(files, number).number != 0, number != 3);
    rule.steady_ms += VERSION_HOLD_MS;
    rule.files_bytes = WHOLE_BYTES;
    expire(&files, rule);
    ck_assert_uint_eq(saved_files_count(files), 2);
    ck_assert_uint_eq(saved_files_find(files, 2).last_checkpoint, 4);
}
END_TEST

START_TEST(the_checkpoint_of_a_release_that_rewrites_a_full_key_outlasts_later_releases)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = WHOLE_BYTES + WHOLE_BYTES / 10;
    save_under(&files, NULL, 0, &rule);
    for (uint64_t release = 4; release < 8; release++) {
        saved_files_set(&files, versions_checkpoint(files, release));
        rule.steady_ms += DAY_MS;
        save_under(&files, NULL, release == 4 ? WHOLE_BYTES : 100, &rule);
    }
    ck_assert_uint_eq(saved_files_find(files, 1).last_checkpoint, 4);
    save_under(&files, NULL, WHOLE_BYTES, &rule);
    ck_assert_uint_le(saved_files_used_bytes(files), 2 * rule.files_bytes);
}
END_TEST

static void save_base(struct saved_files **files, uint64_t bytes, const struct version_rule *rule)
{
    uint64_t number = saved_files_newest(*files).number + 1;
    Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
    own.content_id = own.object_id = (5001000 + number * 1000) << 16 | 2;
    own.bytes = own.whole_bytes = bytes;
    const struct version_change change = {.release = 3,
                                          .files_number = number,
                                          .content_id = own.content_id,
                                          .size_bytes = bytes,
                                          .links = &link,
                                          .link_count = 1};
    saved_files_set(files, versions_add(*files, NULL, &change, rule));
}

START_TEST(a_save_above_the_disk_limit_does_not_displace_the_history)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = WHOLE_BYTES;
    save_base(&files, 1000, &rule);
    save_base(&files, 3 * WHOLE_BYTES, &rule);
    ck_assert_uint_eq(saved_files_count(files), 2);
    save_base(&files, 1000, &rule);
    ck_assert_uint_eq(saved_files_count(files), 3);
    rule.steady_ms += VERSION_HOLD_MS;
    rule.keep_ms = VERSION_KEEP_ALL;
    expire(&files, rule);
    for (uint64_t number = 1; number <= 3; number++)
        ck_assert_int_eq(saved_files_find(files, number).number != 0, number != 2);
}
END_TEST

/* Just above the limit, as with a quota, and far above it. */
START_TEST(a_large_deletion_can_be_undone_for_a_day)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = (uint64_t[]){WHOLE_BYTES - 4096, WHOLE_BYTES / 2}[_i];
    for (int count = 0; count < 3; count++)
        save_under(&files, NULL, 8192, &rule);
    save_base(&files, 1000, &rule);
    ck_assert_uint_eq(saved_files_count(files), 4);

    rule.steady_ms += VERSION_HOLD_MS - 1;
    for (int count = 0; count < 30; count++)
        save_base(&files, rule.files_bytes / 5, &rule);
    ck_assert_uint_eq(saved_files_find(files, 3).size_bytes, WHOLE_BYTES);
    rule.steady_ms += 1;
    expire(&files, rule);
    ck_assert_uint_le(saved_files_used_bytes(files), rule.files_bytes);
}
END_TEST

START_TEST(of_many_large_deletions_only_one_exceeds_the_space)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = WHOLE_BYTES;
    for (uint64_t number = 1; number < 40; number += 2) {
        save_base(&files, 3 * WHOLE_BYTES, &rule);
        save_base(&files, 1000, &rule);
        ck_assert_uint_eq(saved_files_find(files, number).number, number);
        ck_assert_uint_le(saved_files_used_bytes(files), 4 * WHOLE_BYTES);
    }
}
END_TEST

START_TEST(one_replacement_of_a_full_directory_can_be_held_but_not_two)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct version_rule rule = rule_at(1);
    rule.files_bytes = WHOLE_BYTES - 100;
    save_under(&files, NULL, 0, &rule);
    replace_held(&files, &rule);
    ck_assert(versions_can_be_held(files, &rule, LIMIT_VERSIONS));
    replace_held(&files, &rule);
    ck_assert(!versions_can_be_held(files, &rule, LIMIT_VERSIONS));
}
END_TEST

START_TEST(a_new_base_is_not_made_at_the_cost_of_the_history)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t hour = 1; hour <= 20; hour++) {
        struct version_rule rule = rule_at(hour * HOUR_MS);
        rule.files_bytes = 2 * WHOLE_BYTES;
        save_under(&files, NULL, WHOLE_BYTES / 20, &rule);
        merge_within(&files, UINT64_MAX, rule.files_bytes);
        ck_assert_uint_eq(saved_files_count(files), hour);
    }
}
END_TEST

START_TEST(many_releases_do_not_exceed_the_number_of_versions)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t release = 4; release < 2 * LIMIT_VERSIONS; release++) {
        add_save(&files, release, 1);
        saved_files_set(&files, versions_checkpoint(files, release));
    }
    ck_assert_uint_eq(saved_files_count(files), LIMIT_VERSIONS);
    ck_assert(saved_files_ran_release(files, 2 * LIMIT_VERSIONS - 64));
    ck_assert(!saved_files_ran_release(files, 2 * LIMIT_VERSIONS));
}
END_TEST

/* ------------------------------------------------------------------ packing and merges */

START_TEST(damaged_bytes_are_refused_or_yield_a_usable_list)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    struct key key = {.files = g_steal_pointer(&files)};
    for (; key.now_ms < 9 * INTERVAL_MS; key.now_ms += INTERVAL_MS) {
        const struct version_rule rule = rule_at(key.now_ms);
        save_under(&key.files, key.stored, 8192, &rule);
        write_state(&key, random);
    }
    files = key.files;
    stored_state_unref(key.stored);
    ProtobufCBinaryData good = saved_files_bytes(files);
    ck_assert_ptr_null(saved_files_from_bytes((ProtobufCBinaryData){good.len - 1, good.data}));
    for (int round = 0; round < 2000; round++) {
        g_autofree uint8_t *bytes = g_memdup2(good.data, good.len);
        bytes[g_rand_int(random) % good.len] = (uint8_t)g_rand_int(random);
        g_autoptr(saved_files_scope) read =
            saved_files_from_bytes((ProtobufCBinaryData){good.len, bytes});
        if (read == NULL) continue;
        add_link(&read, 1000, INTERVAL_MS, 1);
        saved_files_plan_merge(read, MERGE_UNBOUNDED);
    }
}
END_TEST

/* Saves of 8 KiB, of 100 KiB and of 2 MB. */
START_TEST(chains_stay_short_and_merges_cost_a_few_times_the_saves)
{
    const uint64_t bytes = (uint64_t[]){8192, 100 << 10, 2000000}[_i], count = 5000;
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    uint64_t merged_bytes = 0;
    for (uint64_t number = 1; number <= count; number++) {
        add_link(&files, number, 100, bytes);
        merged_bytes += merge_all(&files, 0);
        g_autoptr(GArray) links = saved_files_links(files);
        g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
        uint64_t chain_bytes = 0;
        EACH_ELEMENT (const Brood__ChainLink, link, chain)
            chain_bytes += link->bytes;
        ck_assert(links->len < LIMIT_FILES_LINKS / 3 && chain_bytes < 2 * WHOLE_BYTES);
    }
    ck_assert_uint_lt(merged_bytes, 8 * count * bytes);
}
END_TEST

START_TEST(files_that_are_rewritten_leave_no_more_than_their_versions_need)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number <= 20; number++)
        add_link(&files, number, 100, WHOLE_BYTES);
    merge_all(&files, 0);
    g_autoptr(GArray) links = saved_files_links(files);
    ck_assert_uint_eq(links->len, saved_files_count(files));
}
END_TEST

START_TEST(a_merge_leaves_alone_what_another_is_reading)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number <= 300; number++)
        add_link(&files, number, 1, 100000);
    Brood__ChainLink base = saved_files_plan_merge(
                         files,
                         (struct merge_bounds){.max_bytes = UINT64_MAX, .space_bytes = UINT64_MAX}),
                     *link = &base;
    ck_assert(base.content_id == saved_files_newest(files).content_id && base.parent_id == 0);
    ck_assert_uint_eq(
        saved_files_plan_merge(files, (struct merge_bounds){base.content_id, UINT64_MAX, UINT64_MAX,
                                                            UINT64_MAX, false})
            .content_id,
        0);
    for (uint64_t number = 301; number <= 400; number++)
        add_link(&files, number, 1, 100000);
    Brood__ChainLink later = saved_files_plan_merge(
                         files,
                         (struct merge_bounds){base.content_id, 0, UINT64_MAX, UINT64_MAX, false}),
                     *other = &later;
    ck_assert(later.content_id != 0 && later.parent_id >= base.content_id);
    saved_files_set(&files, saved_files_relink(files, &other, 1));
    saved_files_set(&files, saved_files_relink(files, &link, 1));
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    ck_assert_uint_eq(g_array_index(chain, Brood__ChainLink, chain->len - 1).content_id,
                      base.content_id);
}
END_TEST

START_TEST(a_chain_stays_short_while_no_base_can_be_stored)
{
    const struct merge_bounds bounds = {.max_bytes = WHOLE_BYTES / 2};
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number <= 5000; number++) {
        add_link(&files, number, 1, 20000);
        ck_assert_uint_eq(saved_files_newest(files).number, number);
        for (Brood__ChainLink plan, *link = &plan;
             (plan = saved_files_plan_merge(files, bounds)).content_id != 0;) {
            ck_assert_uint_le(saved_files_merged_bytes(&plan), bounds.max_bytes);
            saved_files_set(&files, saved_files_relink(files, &link, 1));
        }
    }
    ck_assert_uint_eq(saved_files_plan_merge(files, MERGE_UNBOUNDED).parent_id, 0);
}
END_TEST

/* Each save overwrites a tenth of the files (_i == 0), or next to nothing (1). */
START_TEST(on_a_full_disk_a_chain_loses_its_versions_only_if_a_merge_frees_space)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number <= 4; number++)
        add_link(&files, number, 1, _i == 0 ? WHOLE_BYTES / 10 : 100);
    const struct version_rule rule = rule_at(9);
    ck_assert_ptr_null(versions_without_oldest(files, &rule, false));
    for (struct saved_files *rest; (rest = versions_without_oldest(files, &rule, true)) != NULL;)
        saved_files_set(&files, rest);
    ck_assert_uint_eq(saved_files_count(files), _i == 0 ? 1 : 4);
    const struct merge_bounds bounds = {.max_bytes = UINT64_MAX, .is_short = true};
    const Brood__ChainLink plan = saved_files_plan_merge(files, bounds);
    ck_assert_uint_eq(plan.content_id, _i == 0 ? saved_files_current(files).content_id : 0);
    ck_assert_uint_eq(plan.parent_id, 0);
}
END_TEST

Suite *saved_files_suite(void)
{
    Suite *suite = suite_create("saved_files");
    TCase *tests = tcase_create("saved_files");
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, every_moment_of_the_last_week_has_the_version_that_the_rule_promises,
                        0, 4);
    tcase_add_test(tests,
                   a_key_that_is_used_for_an_hour_a_day_has_a_version_of_each_day_of_the_last_week);
    tcase_add_test(tests, a_save_above_the_disk_limit_does_not_displace_the_history);
    tcase_add_loop_test(tests, a_large_deletion_can_be_undone_for_a_day, 0, 2);
    tcase_add_test(tests, of_many_large_deletions_only_one_exceeds_the_space);
    tcase_add_test(tests, a_key_that_always_writes_has_a_bounded_number_of_versions);
    tcase_add_test(tests, a_version_ages_from_its_replacement_and_in_steady_time);
    tcase_add_test(tests, the_oldest_versions_give_way_but_not_those_that_are_held);
    tcase_add_test(tests,
                   the_checkpoint_of_a_release_that_rewrites_a_full_key_outlasts_later_releases);
    tcase_add_test(tests, one_replacement_of_a_full_directory_can_be_held_but_not_two);
    tcase_add_test(tests, a_new_base_is_not_made_at_the_cost_of_the_history);
    tcase_add_test(tests, many_releases_do_not_exceed_the_number_of_versions);
    tcase_add_test(tests, damaged_bytes_are_refused_or_yield_a_usable_list);
    tcase_add_loop_test(tests, chains_stay_short_and_merges_cost_a_few_times_the_saves, 0, 3);
    tcase_add_test(tests, files_that_are_rewritten_leave_no_more_than_their_versions_need);
    tcase_add_test(tests, a_merge_leaves_alone_what_another_is_reading);
    tcase_add_test(tests, a_chain_stays_short_while_no_base_can_be_stored);
    tcase_add_loop_test(
        tests, on_a_full_disk_a_chain_loses_its_versions_only_if_a_merge_frees_space, 0, 2);
    suite_add_tcase(suite, tests);
    return suite;
}
