/* The pure parts of the object store: names, encryption, listings, settings and collection. */
#include "controlplane/objects/bucket_xml.h"
#include "controlplane/objects/object_cipher.h"
#include "controlplane/objects/object_collection.h"
#include "controlplane/objects/object_pins.h"
#include "controlplane/objects/object_references.h"
#include "lib/base/error.h"
#include "lib/base/files/memory_file.h"
#include "lib/base/message.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>
#include <unistd.h>

#define DO(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)
#define RECORD OBJECT_RECORD_BYTES
#define SEALED_RECORD (RECORD + 16)
#define KEY "an object key"
#define BUCKET "https://s3.example/files"

static const struct object_name alice = {"notes/alice", 7, 9 << 20};
static struct state *state;

/* ------------------------------------------------------------------ names */

START_TEST(the_longest_name_fits_a_file_name_and_can_be_read_back)
{
    g_autofree char *service = g_strnfill(LIMIT_ON_DEMAND_NAME_SIZE, 's');
    g_autofree char *key = g_strnfill(LIMIT_KEY_BYTES, '?');
    g_autofree char *child = g_strconcat(service, "/", key, NULL);
    struct object_name parsed, name = object_name_of(child, LIMIT_INDEX, UINT64_MAX);
    ck_assert(object_name_parse(object_text_of(&name).text, &parsed));
    ck_assert_str_eq(parsed.child, child);
    ck_assert(parsed.files_id == LIMIT_INDEX && parsed.id == UINT64_MAX);
    ck_assert(!object_name_parse("web.7.900000", &parsed));
    ck_assert(!object_name_parse("../web.0000000007.0000000000900000", &parsed));
}

/* ------------------------------------------------------------------ encryption */

static GByteArray *content_new(size_t size)
{
    GByteArray *content = g_byte_array_sized_new((guint)size + 1);
    g_byte_array_set_size(content, (guint)size);
    for (size_t i = 0; i < size; i++)
        content->data[i] = (uint8_t)(i % 251);
    return content;
}

static GByteArray *seal(const GByteArray *content)
{
    message_autofree Brood__ObjectHeader *header = message_new(&brood__object_header__descriptor);
    header->era_id = 42;
    header->copy = message_new(&brood__files_copy__descriptor);
    header->copy->name = g_strdup(alice.child);
    header->copy->version = message_new(&brood__files_version__descriptor);
    GByteArray *sealed = g_byte_array_new();
    struct object_sealer *sealer = object_sealer_new(KEY, &alice, header, sealed, NULL);
    for (size_t at = 0; at < content->len; at += 50000)
        object_sealer_add(sealer, content->data + at, MIN(content->len - at, 50000), sealed);
    object_sealer_finish(sealer, sealed);
    object_sealer_free(sealer);
    return sealed;
}

/* Whether the first `size` bytes can be read to their end. Whatever is read must be `content`. */
static bool opens(const GByteArray *sealed, size_t size, const char *key,
                  const struct object_name *name, const GByteArray *content)
{
    g_autoptr(GError) error = NULL;
    int file = memory_file_open("object", sealed->data, size);
    struct object_reader *reader = object_reader_open(file, key, name, &error);
    size_t at = 0;
    for (ssize_t count = 1; reader != NULL && count > 0; at += (size_t)MAX(count, 0)) {
        uint8_t piece[30000];
        count = object_reader_read(reader, piece, sizeof piece, at, &error);
        ck_assert(count < 0 || at + (size_t)count <= content->len);
        ck_assert(count < 0 || memcmp(piece, content->data + at, (size_t)count) == 0);
    }
    if (error == NULL) {
        ck_assert(at == content->len && object_reader_size(reader) == at);
        ck_assert_uint_eq(object_reader_header(reader)->era_id, 42);
    }
    ck_assert(error == NULL || error_is(error, ERROR_DAMAGED));
    object_reader_close(reader);
    close(file);
    return error == NULL;
}

static const size_t sizes[] = {0, 1, RECORD - 1, RECORD, RECORD + 1, 3 * RECORD};

START_TEST(an_object_opens_only_whole_and_with_its_key_and_name)
{
    g_autoptr(GByteArray) content = content_new(sizes[_i]);
    g_autoptr(GByteArray) sealed = seal(content);
    size_t size = sealed->len;
    ck_assert(opens(sealed, size, KEY, &alice, content));
    ck_assert(!opens(sealed, size, "another key", &alice, content));
    const struct object_name others[] = {
        {"notes/bob", 7, 9 << 20}, {"notes/alice", 8, 9 << 20}, {"notes/alice", 7, 9 << 20 | 1}};
    EACH_IN (const struct object_name, other, others, G_N_ELEMENTS(others))
        ck_assert(!opens(sealed, size, KEY, other, content));
    /* The cuts include the end of each record. */
    for (size_t rest = sizes[_i] % RECORD; rest < size; rest += SEALED_RECORD)
        for (size_t cut = MAX(rest, 1); cut <= MIN(rest + 33, size); cut++)
            ck_assert(!opens(sealed, size - cut, KEY, &alice, content));
    for (size_t at = 0; at < size; at += at < 120 ? 1 : 9973) {
        sealed->data[at] ^= 1;
        ck_assert(!opens(sealed, size, KEY, &alice, content));
        sealed->data[at] ^= 1;
    }
    g_byte_array_append(sealed, (const guint8 *)"", 1);
    ck_assert(!opens(sealed, size + 1, KEY, &alice, content));
}

START_TEST(records_cannot_be_moved_and_equal_contents_look_different)
{
    g_autoptr(GByteArray) content = content_new(2 * RECORD);
    g_autoptr(GByteArray) sealed = seal(content);
    g_autoptr(GByteArray) again = seal(content);
    uint8_t *second = sealed->data + sealed->len - 16 - SEALED_RECORD;
    ck_assert(memcmp(second, again->data + (second - sealed->data), RECORD) != 0);
    memcpy(second - SEALED_RECORD, second, SEALED_RECORD);
    ck_assert(!opens(sealed, sealed->len, KEY, &alice, content));
}

/* ------------------------------------------------------------------ buckets */

#define TRUNCATED "<IsTruncated>true</IsTruncated>"
#define TOKEN "<NextContinuationToken>next</NextContinuationToken>"

static GPtrArray *read_listing(const char *inner, char **token)
{
    g_autofree char *text = g_strdup_printf("<ListBucketResult>%s</ListBucketResult>", inner);
    return bucket_xml_read_listing(text, strlen(text), token, NULL);
}

START_TEST(a_listing_must_say_whether_it_is_complete)
{
    g_autofree char *token = NULL;
    ck_assert_ptr_null(read_listing("<Contents><Key>a</Key></Contents>", &token));
    ck_assert_ptr_null(read_listing(TRUNCATED TOKEN, &token));
    ck_assert_ptr_null(read_listing("<Contents><Key>a</Key></Contents>" TRUNCATED, &token));
    ck_assert_ptr_null(read_listing("<IsTruncated>false</IsTruncated><Contents>", &token));
    g_autoptr(GPtrArray) keys = read_listing(
        "<Key>no</Key><Contents><Key>a&amp;b</Key></Contents>" TRUNCATED TOKEN, &token);
    ck_assert_uint_eq(keys->len, 1);
    ck_assert_str_eq(keys->pdata[0], "a&b");
    ck_assert_str_eq(token, "next");
}

START_TEST(a_url_that_could_not_be_signed_or_has_a_password_is_refused)
{
    static const char *const urls[] = {"s3://files",    "https://host",    "https://host//a",
                                       "http:///a",     "https://u:p@h/a", "https://h/a/../b",
                                       "https://h/a?b", "https://h/a b",   "https://h/a%20b"};
    for (size_t i = 0; i < G_N_ELEMENTS(urls); i++)
        ck_assert_int_eq(apply_code(state, select_store(state, urls[i])), FAULT_INVALID);
    DO(select_store(state, "http://[::1]:9000/files/a.b/c"));
}

/* ------------------------------------------------------------------ the state */

static void set_up(void)
{
    state = state_new();
    DO(select_store(state, NULL));
    DO(register_node("n1", "one", "first"));
    Brood__Command *put = put_child("notes", "/bin/notes");
    MESSAGE_SET(put->put_child->spec, files, BROOD__CHILD_SPEC__FILES__SAVED);
    DO(put);
    DO(assign(state, "notes", "n1"));
}

static void tear_down(void)
{
    state_free(state);
}

static struct object_name begin_upload(void)
{
    return object_name_of("notes", child_files_id(state_child(state, "notes")),
                          state_index(state) << OBJECT_INDEX_SHIFT);
}

static enum fault_code commit(const struct object_name *name)
{
    DO(commit_save(state, "notes", name->id));
    return object_is_referenced(state, name) ? FAULT_NONE : FAULT_UNAVAILABLE;
}

/* The leader's own change of the settings. */
static Brood__Command *update(uint64_t since_index, bool migrating)
{
    Brood__Command *command = put_settings("{}");
    Brood__ObjectStoreSettings *next = message_copy(&state_object_settings(state)->base);
    next->version += 1;
    next->since_index = since_index;
    MESSAGE_SET(next, migrating, migrating);
    command->put_cluster->object_store = next;
    return command;
}

static enum object_fate fate(const struct object_name *name, enum object_place place)
{
    return object_fate_of(state, name, place, false);
}

START_TEST(an_object_is_collected_only_once_its_commit_would_be_refused)
{
    struct object_name early = begin_upload();
    DO(put_settings("{}"));
    struct object_name late = begin_upload(), future = late;
    future.id += 100 << OBJECT_INDEX_SHIFT;
    ck_assert_int_eq(fate(&early, PLACE_DISK), FATE_UNDECIDED);
    DO(update(state_index(state), false));
    DO(update(0, false)); /* it never falls */
    ck_assert_int_eq(fate(&early, PLACE_DISK), FATE_DELETE);
    ck_assert_int_eq(commit(&early), FAULT_UNAVAILABLE);
    ck_assert_int_eq(fate(&late, PLACE_DISK), FATE_UNDECIDED);
    ck_assert_int_eq(commit(&late), FAULT_NONE);
    DO(update(UINT64_MAX, false));
    ck_assert_int_eq(fate(&late, PLACE_DISK), FATE_KEEP);
    ck_assert_int_eq(object_fate_of(state, &future, PLACE_DISK, true), FATE_KEEP);
}

START_TEST(a_blob_keeps_only_the_object_of_its_last_push)
{
    g_autofree char *sum = g_strnfill(64, 'a');
    uint64_t index = state_index(state);
    struct object_name first,
        second = object_name_of(sum, BLOB_FILES_ID, index << OBJECT_INDEX_SHIFT);
    ck_assert(object_name_parse(object_text_of(&second).text, &first));
    ck_assert(object_name_is_blob(&first));
    DO(put_blob(sum, index));
    DO(update(state_index(state), false));
    ck_assert_int_eq(fate(&first, PLACE_DISK), FATE_KEEP);
    ck_assert_int_eq(apply_code(state, put_blob(sum, index)), FAULT_UNAVAILABLE);
    index = state_index(state);
    second.id = index << OBJECT_INDEX_SHIFT;
    DO(put_blob(sum, index));
    g_autoptr(GPtrArray) changes = state_object_changes(state, index);
    ck_assert_uint_eq(changes->len, 2);
    ck_assert_int_eq(fate(&first, PLACE_DISK), FATE_DELETE);
    ck_assert_int_eq(object_fate_of(state, &second, PLACE_DISK, true), FATE_KEEP);
    DO(delete_blob(sum));
    ck_assert_int_eq(object_fate_of(state, &second, PLACE_DISK, true), FATE_DELETE);
}

START_TEST(a_pin_covers_only_the_objects_of_its_snapshot_and_lapses)
{
    const uint64_t old = 3 << OBJECT_INDEX_SHIFT, needed = 9 << OBJECT_INDEX_SHIFT;
    struct object_pins *pins = object_pins_new();
    ck_assert(object_pins_renew(pins, 7, 10, 1000, 1));
    ck_assert(object_pins_cover(pins, old, 1) && object_pins_cover(pins, needed, 1));
    ck_assert(!object_pins_cover(pins, 10 << OBJECT_INDEX_SHIFT, 1));
    ck_assert(!object_pins_have_shrunk(pins, 1));
    object_pins_narrow(pins, 7, 10,
                       g_array_append_val(g_array_new(FALSE, FALSE, sizeof needed), needed));
    ck_assert(object_pins_have_shrunk(pins, 1));
    ck_assert(object_pins_renew(pins, 7, 10, 1000, 500));
    ck_assert(!object_pins_cover(pins, old, 1499) && object_pins_cover(pins, needed, 1499));
    ck_assert(!object_pins_have_shrunk(pins, 1499));
    ck_assert(!object_pins_cover(pins, needed, 1500));
    ck_assert(object_pins_have_shrunk(pins, 1500));
    for (uint64_t holder = 0; holder <= OBJECT_PINS_MAX; holder++)
        ck_assert(object_pins_renew(pins, holder, 10, 1000, 2000) == (holder < OBJECT_PINS_MAX));
    object_pins_free(pins);
}

START_TEST(the_disks_are_emptied_only_after_a_move_that_has_missed_no_upload)
{
    struct object_name saved = begin_upload();
    ck_assert_int_eq(commit(&saved), FAULT_NONE);
    struct object_name in_flight = begin_upload();
    Brood__Command *outdated = update(0, false);
    DO(select_store(state, BUCKET));
    ck_assert_int_eq(apply_code(state, outdated), FAULT_CONFLICT);
    ck_assert_int_eq(commit(&in_flight), FAULT_UNAVAILABLE);
    ck_assert_int_eq(fate(&saved, PLACE_DISK), FATE_KEEP);
    DO(update(0, false));
    ck_assert_int_eq(fate(&saved, PLACE_DISK), FATE_DELETE);
    ck_assert_int_eq(fate(&saved, PLACE_BUCKET), FATE_KEEP);
    DO(select_store(state, NULL));
    ck_assert_int_eq(fate(&saved, PLACE_DISK), FATE_KEEP);
}

/* A backup from that time is restored to the disks, although both stores are buckets. */
START_TEST(the_disks_keep_their_objects_during_a_move_between_buckets)
{
    DO(select_store(state, BUCKET));
    DO(update(0, false));
    struct object_name saved = begin_upload();
    ck_assert_int_eq(commit(&saved), FAULT_NONE);
    DO(select_store(state, BUCKET "/other"));
    ck_assert_int_eq(fate(&saved, PLACE_DISK), FATE_KEEP);
    DO(update(0, false));
    ck_assert_int_eq(fate(&saved, PLACE_DISK), FATE_DELETE);
}

START_TEST(nothing_is_deleted_while_a_recovery_awaits_a_node)
{
    DO(select_store(state, BUCKET));
    DO(update(0, false));
    struct object_name unknown = begin_upload();
    DO(era_command_new(state, 2000000000000, NULL));
    ck_assert_int_eq(object_settings_phase(state_object_settings(state)), STORE_COPYING);
    ck_assert_int_eq(fate(&unknown, PLACE_DISK), FATE_KEEP);
    DO(settle_era_command(state));
    DO(put_settings("{'confirm_nodes':true}"));
    ck_assert_int_eq(fate(&unknown, PLACE_DISK), FATE_KEEP);
    ck_assert_int_eq(fate(&unknown, PLACE_BUCKET), FATE_KEEP);
    ck_assert(!state_owns_bucket(state));
}

START_TEST(a_rehearsal_deletes_from_the_bucket_only_what_it_has_released)
{
    DO(select_store(state, BUCKET));
    DO(update(0, false));
    struct object_name real = begin_upload();
    DO(era_command_new(state, 2000000000000, NULL));
    DO(settle_era_command(state));
    DO(put_settings("{'confirm_nodes':true}"));
    DO(node_change("n1", BROOD__NODE_CHANGE__KIND__CONFIRM_DEAD));
    struct object_name own = begin_upload();
    ck_assert_int_eq(object_fate_of(state, &own, PLACE_BUCKET, true), FATE_KEEP);
    Brood__Command *review = message_new(&brood__command__descriptor);
    review->kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    review->review_files = message_new(&brood__review_files__descriptor);
    MESSAGE_SET(review->review_files, complete, true);
    DO(review);
    ck_assert_int_eq(object_fate_of(state, &own, PLACE_BUCKET, true), FATE_DELETE);
    ck_assert_int_eq(object_fate_of(state, &own, PLACE_BUCKET, false), FATE_KEEP);
    ck_assert_int_eq(object_fate_of(state, &real, PLACE_BUCKET, true), FATE_KEEP);
}

int main(void)
{
    Suite *suite = suite_create("objects");
    TCase *tests = tcase_create("objects");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, the_longest_name_fits_a_file_name_and_can_be_read_back);
    tcase_add_loop_test(tests, an_object_opens_only_whole_and_with_its_key_and_name, 0,
                        G_N_ELEMENTS(sizes));
    tcase_add_test(tests, records_cannot_be_moved_and_equal_contents_look_different);
    tcase_add_test(tests, a_listing_must_say_whether_it_is_complete);
    tcase_add_test(tests, a_url_that_could_not_be_signed_or_has_a_password_is_refused);
    tcase_add_test(tests, an_object_is_collected_only_once_its_commit_would_be_refused);
    tcase_add_test(tests, a_blob_keeps_only_the_object_of_its_last_push);
    tcase_add_test(tests, a_pin_covers_only_the_objects_of_its_snapshot_and_lapses);
    tcase_add_test(tests, the_disks_are_emptied_only_after_a_move_that_has_missed_no_upload);
    tcase_add_test(tests, the_disks_keep_their_objects_during_a_move_between_buckets);
    tcase_add_test(tests, nothing_is_deleted_while_a_recovery_awaits_a_node);
    tcase_add_test(tests, a_rehearsal_deletes_from_the_bucket_only_what_it_has_released);
    suite_add_tcase(suite, tests);
    SRunner *runner = srunner_create(suite);
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
