/* Lists of versions: their packed form, and which versions they keep. */
#include "lib/base/each.h"
#include "lib/model/saved_files.h"
#include "tests/unit/lib/model/model_test.h"

#define START_MS UINT64_C(1800000000000)
#define INTERVAL_MS 10000
#define DAY_MS (24 * 3600 * UINT64_C(1000))

#define WHOLE_BYTES 10000000

/* Adds a version whose link has `bytes`, and is a difference from the newest one if there is one.
 */
static void add_link(struct saved_files **files, uint64_t number, uint64_t interval_ms,
                     uint64_t bytes)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
    version.number = number;
    version.saved_at = START_MS + number * interval_ms;
    version.size_bytes = own.whole_bytes = WHOLE_BYTES;
    version.release = 3;
    version.content_id = own.content_id = own.object_id = (5000000 + number * 1000) << 16 | 2;
    own.parent_id = saved_files_newest(*files).content_id;
    own.bytes = own.parent_id != 0 ? bytes : WHOLE_BYTES;
    struct saved_files *next = saved_files_add(*files, &version, &link, 1, 5);
    if (next != NULL) saved_files_set(files, next);
}

/* As the leader would, if no two saves changed the same block. Returns the bytes that it writes. */
static uint64_t merge_all(struct saved_files **files, uint64_t old_id)
{
    for (uint64_t written = 0;;) {
        Brood__ChainLink plan = saved_files_plan_merge(
                             *files, (struct merge_bounds){0, old_id, UINT64_MAX, false}),
                         *link = &plan;
        if (plan.content_id == 0) return written;
        plan.object_id = plan.content_id + 2;
        plan.bytes = MIN(plan.bytes, WHOLE_BYTES);
        written += plan.bytes;
        saved_files_set(files, saved_files_add(*files, NULL, &link, 1, 0));
        ck_assert_ptr_nonnull(*files);
    }
}

/* Adds the save that a busy cluster would commit after `number` intervals. */
static void add_save(struct saved_files **files, uint64_t number, uint64_t interval_ms)
{
    add_link(files, number, interval_ms, 8192);
    merge_all(files, 0);
}

static uint64_t random_number(GRand *random)
{
    uint64_t bits = (uint64_t)g_rand_int(random) << 32 | g_rand_int(random);
    return bits >> g_rand_int_range(random, 0, 64);
}

static void ck_same_version(Brood__FilesVersion got, const Brood__FilesVersion *added)
{
    ck_assert(got.saved_at == added->saved_at && got.size_bytes == added->size_bytes);
    ck_assert(got.release == added->release && got.origin == added->origin);
    ck_assert(got.content_id == added->content_id);
}

START_TEST(random_versions_survive_packing_and_stay_within_the_limits)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    uint64_t files_id = random_number(random);
    g_autoptr(saved_files_scope) files = saved_files_new(files_id);
    Brood__FilesVersion added[100], listed[SAVED_FILES_MAX];
    for (size_t i = 0; i < G_N_ELEMENTS(added); i++) {
        brood__files_version__init(&added[i]);
        added[i].number = i + 1;
        added[i].saved_at = random_number(random);
        added[i].size_bytes = random_number(random);
        added[i].release = random_number(random) % 3;
        added[i].origin = (Brood__FilesVersion__Origin)g_rand_int_range(random, 0, 4);
        Brood__ChainLink own = BROOD__CHAIN_LINK__INIT, *link = &own;
        own.parent_id = i % 3 != 0 ? added[i - 1].content_id : 0;
        own.content_id = (i > 0 ? added[i - 1].content_id : 0) + 1 + (random_number(random) >> 8);
        own.object_id = random_number(random);
        own.bytes = random_number(random);
        own.whole_bytes = random_number(random);
        added[i].content_id = own.content_id;
        uint32_t keep =
            _i % 2 == 0 ? LIMIT_FILES_VERSIONS : (uint32_t)g_rand_int_range(random, 1, 9);
        saved_files_set(&files, saved_files_add(files, &added[i], &link, 1, keep));
        g_autoptr(GArray) chain = saved_files_chain(files, own.content_id);
        const Brood__ChainLink *top = &g_array_index(chain, Brood__ChainLink, 0);
        ck_assert(chain->len == 1 + i % 3 && top->object_id == own.object_id);
        ck_assert(top->bytes == own.bytes && top->whole_bytes == own.whole_bytes);
        size_t count = saved_files_list(files, listed), ordinary = 0;
        ck_assert_uint_eq(listed[0].number, i + 1);
        for (size_t j = 0; j < count; j++) {
            ck_same_version(listed[j], &added[listed[j].number - 1]);
            ck_assert(saved_files_has_content(files, listed[j].content_id));
            ordinary += !listed[j].retained;
        }
        ck_assert_uint_eq(MIN(ordinary, keep), ordinary);
        if (g_rand_int_range(random, 0, 9) == 0)
            saved_files_set(&files, saved_files_retain_newest(files));
        saved_files_set(&files, saved_files_from_bytes(saved_files_bytes(files)));
        ck_assert_uint_eq(saved_files_id(files), files_id);
    }
}
END_TEST

START_TEST(damaged_bytes_are_refused_or_yield_a_usable_list)
{
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number < 9; number++)
        add_save(&files, number, INTERVAL_MS);
    ProtobufCBinaryData good = saved_files_bytes(files);
    ck_assert_ptr_null(saved_files_from_bytes((ProtobufCBinaryData){good.len - 1, good.data}));
    for (int round = 0; round < 2000; round++) {
        g_autofree uint8_t *bytes = g_memdup2(good.data, good.len);
        bytes[g_rand_int(random) % good.len] = (uint8_t)g_rand_int(random);
        g_autoptr(saved_files_scope) read =
            saved_files_from_bytes((ProtobufCBinaryData){good.len, bytes});
        if (read == NULL) continue;
        add_link(&read, saved_files_newest(read).number + 1, INTERVAL_MS, 1);
        saved_files_plan_merge(read, MERGE_UNBOUNDED);
    }
}
END_TEST

START_TEST(a_day_of_saves_leaves_recent_and_old_versions_in_little_space)
{
    g_autoptr(saved_files_scope) files = saved_files_new(5000000);
    for (uint64_t number = 1; number <= DAY_MS / INTERVAL_MS; number++)
        add_save(&files, number, INTERVAL_MS);
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    ck_assert_uint_eq(saved_files_list(files, versions), 5);
    ck_assert_uint_le(versions[0].saved_at - versions[1].saved_at, 30 * 60000);
    ck_assert_uint_le(versions[0].saved_at - versions[2].saved_at, DAY_MS / 4);
    ck_assert_uint_ge(versions[0].saved_at - versions[4].saved_at, DAY_MS / 2);
    merge_all(&files, UINT64_MAX);
    ck_assert_uint_le(saved_files_bytes(files).len, 250);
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
    ck_assert_uint_eq(links->len, 5);
}
END_TEST

START_TEST(a_merge_leaves_alone_what_another_is_reading)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t number = 1; number <= 300; number++)
        add_link(&files, number, 1, 100000);
    Brood__ChainLink base = saved_files_plan_merge(files,
                                                   (struct merge_bounds){.max_bytes = UINT64_MAX}),
                     *link = &base;
    ck_assert(base.content_id == saved_files_newest(files).content_id && base.parent_id == 0);
    ck_assert_uint_eq(
        saved_files_plan_merge(
            files, (struct merge_bounds){base.content_id, UINT64_MAX, UINT64_MAX, false})
            .content_id,
        0);
    for (uint64_t number = 301; number <= 400; number++)
        add_link(&files, number, 1, 100000);
    Brood__ChainLink later = saved_files_plan_merge(
                         files, (struct merge_bounds){base.content_id, 0, UINT64_MAX, false}),
                     *other = &later;
    ck_assert(later.content_id != 0 && later.parent_id >= base.content_id);
    saved_files_set(&files, saved_files_add(files, NULL, &other, 1, 0));
    saved_files_set(&files, saved_files_add(files, NULL, &link, 1, 0));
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
            saved_files_set(&files, saved_files_add(files, NULL, &link, 1, 0));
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
    ck_assert_ptr_null(saved_files_without_oldest(files, false));
    for (struct saved_files *rest; (rest = saved_files_without_oldest(files, true)) != NULL;)
        saved_files_set(&files, rest);
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    ck_assert_uint_eq(saved_files_list(files, versions), _i == 0 ? 1 : 4);
    const struct merge_bounds bounds = {.max_bytes = UINT64_MAX, .is_short = true};
    const Brood__ChainLink plan = saved_files_plan_merge(files, bounds);
    ck_assert_uint_eq(plan.content_id, _i == 0 ? versions[0].content_id : 0);
    ck_assert_uint_eq(plan.parent_id, 0);
}
END_TEST

START_TEST(only_retained_versions_are_kept_for_ever)
{
    g_autoptr(saved_files_scope) files = saved_files_new(7);
    for (uint64_t day = 1; day <= 365; day++) {
        add_save(&files, day, DAY_MS);
        if (day <= LIMIT_FILES_RETAINED + 1)
            saved_files_set(&files, saved_files_retain_newest(files));
    }
    ck_assert_uint_eq(saved_files_find(files, 1).number, 0);
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions);
    ck_assert_uint_eq(count, 5 + LIMIT_FILES_RETAINED);
    for (size_t i = 0; i < count; i++)
        ck_assert(versions[i].retained ? versions[i].number <= 4 : versions[i].number > 300);
}
END_TEST

Suite *saved_files_suite(void)
{
    Suite *suite = suite_create("saved_files");
    TCase *tests = tcase_create("saved_files");
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, random_versions_survive_packing_and_stay_within_the_limits, 0, 6);
    tcase_add_test(tests, damaged_bytes_are_refused_or_yield_a_usable_list);
    tcase_add_test(tests, a_day_of_saves_leaves_recent_and_old_versions_in_little_space);
    tcase_add_loop_test(tests, chains_stay_short_and_merges_cost_a_few_times_the_saves, 0, 3);
    tcase_add_test(tests, files_that_are_rewritten_leave_no_more_than_their_versions_need);
    tcase_add_test(tests, a_merge_leaves_alone_what_another_is_reading);
    tcase_add_test(tests, a_chain_stays_short_while_no_base_can_be_stored);
    tcase_add_loop_test(
        tests, on_a_full_disk_a_chain_loses_its_versions_only_if_a_merge_frees_space, 0, 2);
    tcase_add_test(tests, only_retained_versions_are_kept_for_ever);
    suite_add_tcase(suite, tests);
    return suite;
}
