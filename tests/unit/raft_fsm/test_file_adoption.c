/* After a recovery, each child gets the newest files that the store or a node has. Each test makes
 * a backup, lets the lost history happen, and notes what survives it. */
#include "lib/base/message.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/commands/key_timers.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/versions.h"
#include "tests/unit/raft_fsm/era_rig.h"
#undef DO /* both rigs define it */
#include "tests/unit/raft_fsm/service_rig.h"

#define ON_DEMAND "'count':'on_demand'"
#define KEY "web/a"
#define COPY message_autofree Brood__FilesCopy *

static GByteArray *backup;

static void set_up_store(void)
{
    state = state_new();
    Brood__Secret value = BROOD__SECRET__INIT;
    Brood__SecretEntry key = BROOD__SECRET_ENTRY__INIT;
    Brood__ObjectStoreSettings settings = BROOD__OBJECT_STORE_SETTINGS__INIT;
    MESSAGE_SET(&value, value, ((ProtobufCBinaryData){3, (uint8_t *)"key"}));
    key.key = (char *)OBJECT_KEY_NAME;
    key.value = &value;
    settings.version = 1;
    settings.key = &key;
    Brood__Command *command = put_settings("{}");
    command->put_cluster->object_store = message_copy(&settings.base);
    DO(command);
    DO(register_node("n1", "n1", "boot"));
    DO(register_node("n2", "n2", "boot"));
}

static void set_up_service(void)
{
    set_up_store();
    deploy(web_with(1, ON_DEMAND));
}

static void tear_down_backup(void)
{
    g_clear_pointer(&backup, g_byte_array_unref);
    state_free(state);
}

static void back_up(void)
{
    g_clear_pointer(&backup, g_byte_array_unref);
    backup = bytes_of(state);
}

static void recover(void)
{
    state_free(state);
    state = snapshot_restore(backup->data, backup->len, NULL);
    begin_era();
    settle_era();
}

static struct child_record *key(void)
{
    return state_child_or_sleeper(state, KEY);
}

/* What its node would report, and what the header of its newest object says. */
static Brood__FilesCopy *describe_key(void)
{
    g_autoptr(child_scope) child = key();
    Brood__FilesCopy *copy = message_new(&brood__files_copy__descriptor);
    Brood__FilesVersion version = saved_files_newest(child->files);
    copy->name = g_strdup(KEY);
    copy->files_id = child_files_id(child);
    copy->copy_epoch = child->copy_epoch;
    MESSAGE_SET(copy, epoch, child->epoch);
    MESSAGE_SET(copy, key_index, child->create_index);
    MESSAGE_SET(copy, key_number, child->rare->key_number);
    if (version.number != 0) copy->version = message_copy(&version.base);
    g_autoptr(GArray) chain = saved_files_chain(child->files, version.content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        MESSAGE_APPEND(copy, links, message_copy(&link->base));
    return copy;
}

static void save(void)
{
    DO(commit_save(state, KEY, state_index(state) << OBJECT_INDEX_SHIFT));
}

/* The key wakes on the node, saves once, and sleeps. */
static Brood__FilesCopy *use_on(const char *node)
{
    DO(key_request("a", false));
    DO(assign(state, KEY, node));
    ck_assert_pstr_eq(state_child(state, KEY)->node, node);
    DO(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false));
    save();
    complete(KEY);
    return describe_key();
}

/* `copy` may be NULL. */
static Brood__Command *store_review(const Brood__FilesCopy *copy, bool is_complete)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command->review_files = message_new(&brood__review_files__descriptor);
    if (copy != NULL) MESSAGE_APPEND(command->review_files, copies, message_copy(&copy->base));
    MESSAGE_SET(command->review_files, complete, is_complete);
    return command;
}

static void returns(const char *node)
{
    Brood__Command *command = registering(node, NULL, 0, NOTHING);
    MESSAGE_SET(command->register_node->registration->past, offers_files, true);
    DO(command);
}

/* Does what the route does. Returns false if the sweep is refused. */
static bool sweeps(const char *node, const Brood__FilesCopy *copy, bool is_complete)
{
    message_autofree Brood__Sweep *sweep = message_new(&brood__sweep__descriptor);
    if (copy != NULL) MESSAGE_APPEND(sweep, copies, message_copy(&copy->base));
    MESSAGE_SET(sweep, complete, is_complete);
    Brood__ReviewFiles *review;
    if (!files_review_sweep(state, node, sweep, &review, &(struct fault){0})) return false;
    if (review == NULL) return true;
    Brood__Command *command = store_review(NULL, false);
    message_free(command->review_files);
    command->review_files = review;
    DO(command);
    return true;
}

static void reports(const char *node, const Brood__FilesCopy *copy)
{
    returns(node);
    ck_assert(sweeps(node, copy, true));
}

/* The store, n1 and n2 have these, each of which may be NULL. */
static void recover_with(const Brood__FilesCopy *stored, const Brood__FilesCopy *on_n1,
                         const Brood__FilesCopy *on_n2)
{
    recover();
    DO(store_review(stored, true));
    reports("n1", on_n1);
    reports("n2", on_n2);
    confirm_nodes();
    ck_assert(state_knows_all_versions(state));
    restore_from_snapshot();
}

static Brood__FilesCopy__Verdict verdict_on(const char *node, const Brood__FilesCopy *copy)
{
    message_autofree Brood__FilesCopy *response = files_judge_copy(state, node, copy);
    return response->verdict;
}

/* `node` is the one to which it is bound, or NULL. */
static void expect_key(const Brood__FilesCopy *newest, const char *node)
{
    g_autoptr(child_scope) child = key();
    ck_assert_ptr_nonnull(child);
    ck_assert_uint_eq(saved_files_newest(child->files).content_id,
                      newest != NULL ? newest->version->content_id : 0);
    ck_assert_pstr_eq(child_bound_node(child), node);
}

static void expect_identity(const Brood__FilesCopy *copy)
{
    g_autoptr(child_scope) child = key();
    ck_assert_uint_eq(child_files_id(child), copy->files_id);
    ck_assert_uint_eq(child->create_index, copy->key_index);
    ck_assert_uint_eq(child->rare->key_number, copy->key_number);
}

/* ------------------------------------------------------------------ the newest files */

START_TEST(the_latest_copy_wins_in_whichever_order_the_nodes_report)
{
    COPY old = use_on("n1");
    back_up();
    COPY first = use_on(_i == 0 ? "n1" : "n2");
    const char *last_node = _i == 0 ? "n2" : "n1";
    COPY last = use_on(last_node);
    recover_with(NULL, _i == 0 ? first : last, _i == 0 ? last : first);
    expect_key(old, last_node);
    ck_assert_int_eq(verdict_on(last_node, last), VERDICT(CURRENT));
    ck_assert_int_ne(verdict_on(_i == 0 ? "n1" : "n2", first), VERDICT(CURRENT));
    save();
    COPY saved = describe_key();
    expect_key(saved, NULL);
}
END_TEST

START_TEST(a_version_in_the_store_beats_an_earlier_copy_but_not_the_copy_that_saved_it)
{
    message_free(use_on("n1"));
    back_up();
    COPY on_n1 = use_on("n1");
    COPY stored = use_on("n2");
    COPY on_n2 = use_on("n2");
    recover_with(stored, on_n1, NULL);
    expect_key(stored, NULL);
    ck_assert_int_eq(verdict_on("n1", on_n1), VERDICT(STALE));
    recover_with(stored, on_n1, stored);
    expect_key(stored, NULL);
    ck_assert_int_eq(verdict_on("n2", stored), VERDICT(CURRENT));
    recover_with(stored, on_n1, on_n2);
    expect_key(stored, "n2");
}
END_TEST

/* A loss of power has taken the last changes of the node's record, and perhaps of its files. */
START_TEST(a_copy_that_is_behind_the_store_does_not_bind_its_key)
{
    message_free(use_on("n1"));
    back_up();
    const char *node = _i == 0 ? "n1" : "n2";
    COPY behind = use_on(node);
    COPY stored = use_on(node);
    behind->epoch = stored->epoch;
    recover_with(stored, _i == 0 ? behind : NULL, _i == 0 ? NULL : behind);
    expect_key(stored, NULL);
}
END_TEST

START_TEST(a_key_is_released_when_the_copy_that_binds_it_is_set_aside)
{
    COPY old = use_on("n1");
    back_up();
    COPY copy = use_on("n1");
    recover_with(NULL, copy, NULL);
    if (_i == 1) {
        DO(key_request("a", false));
        DO(assign(state, KEY, "n1"));
    }
    MESSAGE_SET(copy, set_aside, true);
    ck_assert(sweeps("n2", copy, false));
    expect_key(old, "n1");
    copy->epoch--;
    ck_assert(sweeps("n1", copy, false));
    expect_key(old, "n1");
    copy->epoch += 1 + _i; /* the backup may know only of an earlier failure */
    ck_assert(sweeps("n1", copy, false));
    expect_key(old, NULL);
    g_autoptr(child_scope) child = key();
    ck_assert_ptr_nonnull(strstr(child->rare->incident, "set aside"));
    if (_i == 1) ck_assert_uint_eq(child->wanted_index, state_index(state));
}
END_TEST

/* The key is bound when the backup is made. Its node's copy may be damaged by now. */
START_TEST(a_save_since_the_backup_releases_a_key_unless_the_node_has_changes_again)
{
    COPY failed = use_on("n1");
    MESSAGE_SET(failed, unsaved, true);
    failed->error = g_strdup("the store is full");
    ck_assert(sweeps("n1", failed, false));
    expect_key(failed, "n1");
    back_up();
    COPY stored = use_on("n1");
    COPY on_n1 = describe_key();
    MESSAGE_SET(on_n1, unsaved, _i == 1);
    recover_with(stored, on_n1, NULL);
    expect_key(stored, _i == 1 ? "n1" : NULL);
}
END_TEST

START_TEST(a_replacement_in_the_backup_is_not_undone)
{
    COPY replaced = use_on("n1");
    DO(replace_files(state, KEY, state_index(state) << OBJECT_INDEX_SHIFT));
    COPY upload = describe_key();
    back_up();
    MESSAGE_SET(replaced, unsaved, true);
    replaced->version->number = 9;
    recover_with(replaced, replaced, NULL);
    expect_key(upload, NULL);
}
END_TEST

START_TEST(a_replacement_that_began_before_the_backup_beats_the_copy_that_it_replaced)
{
    COPY replaced = use_on("n1");
    uint64_t began = state_index(state);
    DO(put_settings("{}"));
    DO(put_settings("{}"));
    back_up();
    DO(replace_files(state, KEY, began << OBJECT_INDEX_SHIFT));
    COPY upload = describe_key();
    upload->copy_epoch = began + 1;
    if (_i == 1) replaced->epoch = state_index(state); /* it woke during the upload */
    recover_with(upload, replaced, NULL);
    expect_key(upload, NULL);
    ck_assert_int_ne(verdict_on("n1", replaced), VERDICT(CURRENT));
    g_autoptr(child_scope) child = key();
    ck_assert(saved_files_find(child->files, replaced->version->number).held_ms != 0);
}
END_TEST

START_TEST(a_node_cannot_read_a_version_by_claiming_a_copy)
{
    COPY stored = use_on("n1");
    back_up();
    COPY claim = use_on("n2");
    recover_with(NULL, NULL, claim);
    ck_assert_int_eq(verdict_on("n2", claim), VERDICT(CURRENT));
    ck_assert(!files_may_read(state, "n2", KEY, stored->files_id, stored->version->content_id));
}
END_TEST

START_TEST(a_node_that_claims_a_process_reads_its_files_only_if_it_could_have_been_given_it)
{
    deploy(web_with(2, ON_DEMAND ",'placement':{'require':['node == n1']}"));
    COPY stored = use_on("n1");
    DO(key_request("a", false));
    back_up();
    const char *node = _i == 0 ? "n1" : "n2";
    uint64_t epoch = state_index(state) + 1;
    state_free(state);
    state = snapshot_restore(backup->data, backup->len, NULL);
    begin_era();
    Brood__Command *command = registering(node, KEY, epoch, LIVES);
    Brood__FilesAssignment *files = message_new(&brood__files_assignment__descriptor);
    files->files_id = stored->files_id;
    files->copy_epoch = epoch;
    Brood__LiveChild *live = command->register_node->registration->children[0];
    MESSAGE_SET(live, spec_digest, spec_digest(state_child(state, KEY)->spec));
    live->files = files;
    DO(command);
    ck_assert_pstr_eq(state_child(state, KEY)->node, node);
    ck_assert_int_eq(
        files_may_read(state, node, KEY, stored->files_id, stored->version->content_id), _i == 0);
}
END_TEST

START_TEST(a_key_gets_its_later_versions_although_the_backup_has_its_worker_being_removed)
{
    message_free(use_on("n1"));
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    DO(WEB("'remove'"));
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    ck_assert(state_child(state, KEY)->removing);
    back_up();
    complete(KEY);
    settle();
    COPY stored = use_on("n2");
    recover_with(stored, NULL, NULL);
    settle();
    expect_key(stored, NULL);
}
END_TEST

START_TEST(an_assignment_in_the_backup_ends_when_a_later_copy_is_reported)
{
    DO(key_request("a", false));
    DO(assign(state, KEY, "n2"));
    back_up();
    complete(KEY);
    COPY later = use_on("n1");
    recover_with(NULL, later, NULL);
    expect_key(NULL, "n1");
}
END_TEST

/* ------------------------------------------------------------------ new keys */

START_TEST(a_key_that_was_created_again_gets_the_files_of_its_last_life)
{
    COPY former = use_on("n1");
    back_up();
    DO(PURGE_KEY("a"));
    COPY latest = use_on("n2");
    recover_with(_i == 0 ? latest : NULL, former, _i == 0 ? NULL : latest);
    expect_key(_i == 0 ? latest : NULL, _i == 0 ? NULL : "n2");
    expect_identity(latest);
    ck_assert_ptr_nonnull(state_sleeper(state, KEY));
    ck_assert_int_eq(verdict_on("n1", former), VERDICT(ERASE));
}
END_TEST

/* The backup is from before the removal or after it, and the key is created anew or brought back.
 */
START_TEST(a_removed_key_that_has_run_again_gets_its_newest_files)
{
    COPY former = use_on("n1");
    if ((_i & 1) == 0) back_up();
    DO(key_request("a", true));
    if (_i & 1) back_up();
    if (_i & 2) DO(BRING_BACK("a"));
    COPY latest = use_on("n2");
    recover_with(latest, former, NULL);
    expect_key(latest, NULL);
    expect_identity(latest);
}
END_TEST

START_TEST(a_key_that_is_requested_early_waits_for_the_store_and_all_nodes)
{
    back_up();
    COPY copy = use_on("n2");
    recover();
    DO(key_request("a", false));
    returns("n1");
    returns("n2");
    ck_assert(!sweeps("n1", NULL, true));
    ck_assert(!placed(KEY, "n1"));
    DO(store_review(NULL, true));
    ck_assert(sweeps("n1", NULL, true));
    ck_assert(!placed(KEY, "n1") && !state_knows_all_versions(state));
    REFUSED(replace_files(state, KEY, state_index(state) << OBJECT_INDEX_SHIFT), CONFLICT);
    ck_assert(sweeps("n2", copy, true));
    ck_assert(!placed(KEY, "n1"));
    ck_assert(placed(KEY, "n2"));
    expect_identity(copy);
}
END_TEST

START_TEST(a_running_key_gets_its_earlier_versions_and_continues_to_save)
{
    back_up();
    COPY stored = use_on("n1");
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    const struct child_record *worker = state_child(state, KEY);
    Brood__Command *command = registering("n1", KEY, worker->epoch, LIVES);
    Brood__LiveChild *live = command->register_node->registration->children[0];
    MESSAGE_SET(live, spec_digest, spec_digest(worker->spec));
    MESSAGE_SET(live, key_index, worker->create_index);
    live->files = message_copy(&worker->assigned->files->base);
    recover();
    if (_i == 0) DO(store_review(stored, true));
    DO(command);
    if (_i == 1) DO(store_review(stored, true));
    ck_assert_pstr_eq(state_child(state, KEY)->node, "n1");
    expect_key(stored, NULL);
    save();
    ck_assert_uint_eq(saved_files_newest(state_child(state, KEY)->files).number, 2);
}
END_TEST

START_TEST(files_are_kept_until_their_workload_is_applied_again)
{
    back_up();
    deploy(web_with(1, ON_DEMAND));
    COPY copy = use_on("n1");
    COPY single = message_copy(&copy->base);
    string_set(&single->name, "db");
    recover();
    DO(store_review(single, false));
    DO(store_review(copy, true));
    reports("n1", NULL);
    reports("n2", NULL);
    confirm_nodes();
    restore_from_snapshot();
    ck_assert(state_object_is_referenced(state, KEY, copy->files_id, copy->version->content_id));

    deploy(web_with(1, ON_DEMAND));
    g_autoptr(GPtrArray) due = key_timers_due(state, 0, 0);
    ck_assert_uint_eq(due->len, 1);
    DO(advance_keys("web"));
    expect_key(copy, NULL);
    expect_identity(copy);
    DO(apply_manifest("{'children':[{'name':'db','command':['/db'],'files':'saved'}]}"));
    ck_assert(saved_files_has_object(state_child(state, "db")->files, copy->version->content_id));
    g_autoptr(GArray) found = state_found_files(state);
    ck_assert_uint_eq(found->len, 0);
}
END_TEST

START_TEST(a_key_with_local_files_returns_to_its_directory)
{
    deploy(web_with(1, ON_DEMAND ",'files':'local'"));
    back_up();
    DO(key_request("a", false));
    COPY directory = message_new(&brood__files_copy__descriptor);
    directory->name = g_strdup(KEY);
    directory->files_id = state_index(state);
    MESSAGE_SET(directory, key_index, state_index(state));
    MESSAGE_SET(directory, is_local, true);
    recover_with(NULL, NULL, directory);
    expect_key(NULL, "n2");
    ck_assert_uint_eq(state_sleeper(state, KEY)->create_index, directory->key_index);
}
END_TEST

START_TEST(an_adoption_that_a_backup_has_interrupted_is_repeated)
{
    back_up();
    COPY copy = use_on("n1");
    recover();
    if (_i == 1) recover_with(NULL, NULL, NULL);
    back_up();
    recover_with(copy, NULL, NULL);
    ck_assert((state_sleeper(state, KEY) != NULL) == (_i == 0));
}
END_TEST

/* ------------------------------------------------------------------ missing objects */

static Brood__FilesCopy *use_with_state(const char *text)
{
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    DO(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false));
    save();
    DO(report_state(state, KEY, text));
    complete(KEY);
    return describe_key();
}

START_TEST(a_key_whose_objects_are_missing_gets_the_state_of_the_files_that_it_falls_back_to)
{
    deploy(web_with(1, ON_DEMAND ",'channel':true"));
    COPY first = use_with_state("1");
    COPY second = use_with_state("2");
    back_up();
    recover();
    Brood__MissingObjects *missing = message_new(&brood__missing_objects__descriptor);
    missing->name = g_strdup(KEY);
    missing->files_id = first->files_id;
    missing->ids = g_memdup2(&second->version->content_id, sizeof(uint64_t));
    missing->n_ids = 1;
    Brood__Command *command = store_review(NULL, true);
    MESSAGE_APPEND(command->review_files, missing, missing);
    DO(command);
    expect_key(first, NULL);
    g_autoptr(child_scope) child = key();
    ck_assert_pstr_eq(stored_state_text(child->stored), "1");
    g_autofree char *later =
        saved_files_state(child->files, saved_files_current(child->files).number - 1);
    ck_assert_pstr_eq(later, "2");
}
END_TEST

START_TEST(the_files_that_belong_to_the_recovered_state_do_not_expire_while_the_key_sleeps)
{
    deploy(web_with(1, ON_DEMAND ",'channel':true"));
    COPY first = use_with_state("1");
    back_up();
    COPY second = use_with_state("2");
    recover_with(second, second, NULL);
    struct files_owner owner;
    ck_assert(state_find_files(state, KEY, first->files_id, &owner));
    struct version_rule rule = owner_version_rule(state, &owner);
    rule.steady_ms += 1000 * VERSION_HOLD_MS;
    g_autoptr(saved_files_scope) rest = versions_expire(owner.files, &rule);
    ck_assert_uint_ne(
        saved_files_find_content(rest ?: owner.files, first->version->content_id).number, 0);

    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    const struct child_record *child = state_child(state, KEY);
    ck_assert_uint_eq(saved_files_newest(child->files).content_id, first->version->content_id);
    ck_assert_pstr_eq(stored_state_text(child->stored), "1");
    ck_assert_uint_ne(saved_files_find_content(child->files, second->version->content_id).held_ms,
                      0);
}
END_TEST

START_TEST(a_key_that_returns_to_the_files_of_the_backup_keeps_the_replies_in_its_receipts)
{
    deploy(web_with(1, ON_DEMAND ",'channel':true"));
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    Brood__Command *write = report_state(state, KEY, "1");
    Brood__StoredState *change = write->report->report->states[0]->change;
    change->receipts = g_strdup_printf("%0*datrue\n", RECEIPT_RECORD_SIZE - 1, 9);
    MESSAGE_SET(change, receipt_total, 1);
    DO(write);
    complete(KEY);
    COPY first = use_with_state("1");
    back_up();
    COPY second = use_with_state("2");
    recover_with(second, second, NULL);

    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    expect_key(first, NULL);
    g_autofree char *id = g_strnfill(RECEIPT_ID_SIZE, '0');
    ck_assert_int_eq(stored_state_find_receipt(state_child(state, KEY)->stored, id).kind,
                     RECEIPT_REPLY);
}
END_TEST

/* The lost history has undone the removal in the first run. The second has no recovery, and its
 * rollback finds nothing to restore, because both keys have the same data. */
START_TEST(a_key_that_has_deleted_itself_is_not_deleted_again_when_it_returns)
{
    deploy(web_with(1, ON_DEMAND ",'channel':true"));
    if (_i == 0) message_free(use_on("n1"));
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    DO(report_state(state, KEY, "0"));
    DO(report_state(state, KEY, "1"));
    complete(KEY);
    DO(key_request("a", true));
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    Brood__Command *write = report_state(state, KEY, "1");
    MESSAGE_SET(write->report->report->states[0]->change, deletes_key, true);
    DO(write);
    complete(KEY);
    back_up();
    DO(BRING_BACK("a"));
    if (_i == 0) {
        COPY latest = use_on("n2");
        recover_with(NULL, NULL, latest);
    }

    DO(key_request("a", false));
    ck_assert(!state_child(state, KEY)->stored->deletes_key);
}
END_TEST

START_TEST(a_state_that_was_written_between_two_recoveries_keeps_its_own_files)
{
    deploy(web_with(1, ON_DEMAND ",'channel':true"));
    COPY first = use_with_state("1");
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    DO(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false));
    uint64_t epoch = state_child(state, KEY)->epoch;
    back_up();
    recover();
    DO(store_review(first, true));
    DO(registering("n1", KEY, epoch, LIVES));
    save();
    DO(report_state(state, KEY, "2"));
    complete(KEY);
    COPY second = describe_key();
    ck_assert(!state_has_adopted_files(state));
    back_up();
    recover_with(second, second, NULL);

    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    const struct child_record *child = state_child(state, KEY);
    ck_assert_uint_eq(saved_files_newest(child->files).content_id, second->version->content_id);
    ck_assert_pstr_eq(stored_state_text(child->stored), "2");
}
END_TEST

START_TEST(a_key_whose_objects_are_missing_falls_back_but_never_starts_empty)
{
    COPY first = use_on("n1");
    COPY second = use_on("n1");
    back_up();
    recover();
    if (_i == 2) DO(NODE("n1", CONFIRM_DEAD));
    if (_i == 2) DO(NODE("n1", REMOVE_NODE));
    const uint64_t ids[] = {second->version->content_id, first->version->content_id};
    Brood__MissingObjects *missing = message_new(&brood__missing_objects__descriptor);
    missing->name = g_strdup(KEY);
    missing->files_id = first->files_id;
    missing->ids = g_memdup2(ids, sizeof ids);
    missing->n_ids = _i == 0 ? 1 : 2;
    Brood__Command *command = store_review(NULL, true);
    MESSAGE_APPEND(command->review_files, missing, missing);
    DO(command);
    const Brood__FilesCopy *const newest[] = {first, NULL, second};
    expect_key(newest[_i], _i == 1 ? "n1" : NULL);
    const Brood__ChildRare *rare = state_sleeper(state, KEY)->rare;
    const char *const texts[] = {rare->incident, rare->save_error, rare->restore_error};
    ck_assert_ptr_nonnull(strstr(texts[_i], "in the backup or the store"));
}
END_TEST

/* ------------------------------------------------------------------ trust */

START_TEST(a_late_node_has_its_newer_copy_set_aside)
{
    COPY old = use_on("n1");
    back_up();
    COPY newer = use_on("n2");
    recover();
    DO(store_review(NULL, true));
    reports("n1", old);
    DO(NODE("n2", CONFIRM_DEAD));
    confirm_nodes();
    const char *late = _i == 0 ? "n2" : "n3";
    returns(late);
    ck_assert(sweeps(late, newer, false));
    COPY response = files_judge_copy(state, late, newer);
    ck_assert(response->verdict == VERDICT(STALE) && response->unsaved);
    expect_key(old, NULL);
}
END_TEST

START_TEST(a_node_is_believed_once_and_only_about_the_lost_history)
{
    COPY old = use_on("n1");
    back_up();
    COPY newer = use_on("n2");
    ck_assert(!files_copy_has_news(state, "n1", newer));
    recover();
    DO(store_review(NULL, true));
    returns("n2");
    const uint64_t epochs[] = {old->copy_epoch, state_index(state), UINT64_MAX};
    EACH_IN (const uint64_t, epoch, epochs, G_N_ELEMENTS(epochs)) {
        COPY claim = message_copy(&newer->base);
        claim->copy_epoch = claim->epoch = *epoch;
        DO(review_files(state, "n2", claim));
        expect_key(old, NULL);
    }
    ck_assert(sweeps("n2", NULL, true));
    returns("n2");
    DO(review_files(state, "n2", newer));
    DO(store_review(newer, true));
    expect_key(old, NULL);
}
END_TEST

START_TEST(a_node_cannot_invent_workloads_without_limit)
{
    back_up();
    COPY copy = use_on("n1");
    recover();
    DO(store_review(NULL, true));
    returns("n1");
    Brood__Command *command = review_files(state, "n1", copy);
    for (unsigned i = 0; i <= FOUND_WORKLOADS_MAX; i++) {
        g_free(copy->name);
        copy->name = g_strdup_printf("made-up-%u", i);
        MESSAGE_APPEND(command->review_files, copies, message_copy(&copy->base));
    }
    DO(command);
    g_autoptr(GArray) found = state_found_files(state);
    ck_assert_uint_eq(found->len, FOUND_WORKLOADS_MAX);
}
END_TEST

Suite *suite_file_adoption(void)
{
    Suite *suite = suite_create("file adoption");
    TCase *tests = tcase_create("with the service in the backup");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up_service, tear_down_backup);
    tcase_add_loop_test(tests, the_latest_copy_wins_in_whichever_order_the_nodes_report, 0, 2);
    tcase_add_test(tests,
                   a_version_in_the_store_beats_an_earlier_copy_but_not_the_copy_that_saved_it);
    tcase_add_loop_test(tests, a_copy_that_is_behind_the_store_does_not_bind_its_key, 0, 2);
    tcase_add_loop_test(tests, a_key_is_released_when_the_copy_that_binds_it_is_set_aside, 0, 2);
    tcase_add_loop_test(
        tests, a_save_since_the_backup_releases_a_key_unless_the_node_has_changes_again, 0, 2);
    tcase_add_test(tests, a_replacement_in_the_backup_is_not_undone);
    tcase_add_loop_test(
        tests, a_replacement_that_began_before_the_backup_beats_the_copy_that_it_replaced, 0, 2);
    tcase_add_test(tests, a_node_cannot_read_a_version_by_claiming_a_copy);
    tcase_add_loop_test(
        tests, a_node_that_claims_a_process_reads_its_files_only_if_it_could_have_been_given_it, 0,
        2);
    tcase_add_test(tests,
                   a_key_gets_its_later_versions_although_the_backup_has_its_worker_being_removed);
    tcase_add_test(tests, an_assignment_in_the_backup_ends_when_a_later_copy_is_reported);
    tcase_add_loop_test(tests, a_key_that_was_created_again_gets_the_files_of_its_last_life, 0, 2);
    tcase_add_loop_test(tests, a_removed_key_that_has_run_again_gets_its_newest_files, 0, 4);
    tcase_add_test(tests, a_key_that_is_requested_early_waits_for_the_store_and_all_nodes);
    tcase_add_loop_test(tests, a_running_key_gets_its_earlier_versions_and_continues_to_save, 0, 2);
    tcase_add_loop_test(tests, an_adoption_that_a_backup_has_interrupted_is_repeated, 0, 2);
    tcase_add_loop_test(tests, a_key_whose_objects_are_missing_falls_back_but_never_starts_empty, 0,
                        3);
    tcase_add_loop_test(tests, a_late_node_has_its_newer_copy_set_aside, 0, 2);
    tcase_add_test(tests, a_node_is_believed_once_and_only_about_the_lost_history);
    suite_add_tcase(suite, tests);
    tests = tcase_create("with other workloads");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up_store, tear_down_backup);
    tcase_add_test(
        tests, a_key_whose_objects_are_missing_gets_the_state_of_the_files_that_it_falls_back_to);
    tcase_add_test(tests,
                   the_files_that_belong_to_the_recovered_state_do_not_expire_while_the_key_sleeps);
    tcase_add_test(tests,
                   a_key_that_returns_to_the_files_of_the_backup_keeps_the_replies_in_its_receipts);
    tcase_add_loop_test(tests, a_key_that_has_deleted_itself_is_not_deleted_again_when_it_returns,
                        0, 2);
    tcase_add_test(tests, a_state_that_was_written_between_two_recoveries_keeps_its_own_files);
    tcase_add_test(tests, files_are_kept_until_their_workload_is_applied_again);
    tcase_add_test(tests, a_key_with_local_files_returns_to_its_directory);
    suite_add_tcase(suite, tests);
    tests = tcase_create("at the limit");
    tcase_set_timeout(tests, 300);
    tcase_add_checked_fixture(tests, set_up_service, tear_down_backup);
    tcase_add_test(tests, a_node_cannot_invent_workloads_without_limit);
    suite_add_tcase(suite, tests);
    return suite;
}
