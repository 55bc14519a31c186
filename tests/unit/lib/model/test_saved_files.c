/* Lists of versions: their packed form, and which versions they keep. */
#include "lib/model/saved_files.h"
#include "tests/unit/lib/model/model_test.h"

#define START_MS UINT64_C(1800000000000)
#define INTERVAL_MS 10000
#define DAY_MS (24 * 3600 * UINT64_C(1000))

/* Adds the save that a busy cluster would commit after `number` intervals. */
static void add_save(struct saved_files **files, uint64_t number, uint64_t interval_ms)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    version.number = number;
    version.saved_at = START_MS + number * interval_ms;
    version.size_bytes = 10000000 + number * 4096;
    version.release = 3;
    version.base_id = (5000000 + number / 100 * 100000) << 20 | 1;
    version.has_difference_id = true;
    version.difference_id = (5000000 + number * 1000) << 20 | 2;
    saved_files_set(files, saved_files_add(*files, &version, 5));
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
    ck_assert(got.base_id == added->base_id && got.difference_id == added->difference_id);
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
        added[i].base_id = i % 3 != 0 ? added[i - 1].base_id : random_number(random);
        added[i].has_difference_id = g_rand_boolean(random);
        if (added[i].has_difference_id) added[i].difference_id = random_number(random);
        uint32_t keep =
            _i % 2 == 0 ? LIMIT_FILES_VERSIONS : (uint32_t)g_rand_int_range(random, 1, 9);
        saved_files_set(&files, saved_files_add(files, &added[i], keep));
        size_t count = saved_files_list(files, listed), ordinary = 0;
        ck_assert_uint_eq(listed[0].number, i + 1);
        for (size_t j = 0; j < count; j++) {
            ck_same_version(listed[j], &added[listed[j].number - 1]);
            ck_assert(saved_files_has_object(files, listed[j].base_id));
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
        if (read != NULL) add_save(&read, saved_files_newest(read).number + 1, INTERVAL_MS);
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
    ck_assert_uint_le(saved_files_bytes(files).len, 100);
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
    tcase_add_test(tests, only_retained_versions_are_kept_for_ever);
    suite_add_tcase(suite, tests);
    return suite;
}
