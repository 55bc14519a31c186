/* Saved files: which saves are committed, where a child may start, and what a removal keeps. */
#include "lib/base/message.h"
#include "lib/model/chain_merges.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/store/versions.h"
#include "tests/unit/raft_fsm/service_rig.h"

#define ON_DEMAND "'count':'on_demand'"
#define KEY "web/a"

static uint64_t last_object;

static void set_up_nodes(void)
{
    state = state_new();
    DO(register_node("n1", "n1", "boot"));
    DO(register_node("n2", "n2", "boot"));
}

static void start_on(const char *name, const char *node)
{
    DO(assign(state, name, node));
    ck_assert_pstr_eq(state_child(state, name)->node, node);
    DO(report(state, name, BROOD__CHILD_STATE__RUNNING, false));
}

static void wake_on(const char *node)
{
    DO(key_request("a", false));
    start_on(KEY, node);
}

static void set_up_key(void)
{
    set_up_nodes();
    deploy(web_with(1, ON_DEMAND));
    wake_on("n1");
}

/* The next save of the child's valid copy, with a new base. */
static Brood__Command *next_save(const char *name)
{
    return commit_save(state, name, ++last_object);
}

static Brood__Command *next_difference(uint64_t parent_id)
{
    Brood__Command *command = next_save(KEY);
    MESSAGE_SET(command->commit_saves->saves[0], parent_id, parent_id);
    return command;
}

static Brood__SaveResponse__Result try_save(const Brood__Command *command)
{
    message_autofree Brood__SaveResponse *refusal =
        files_check_save(state, command->commit_saves->node, command->commit_saves->saves[0]);
    DO(message_copy(&command->base));
    return refusal != NULL ? refusal->result : SAVE_RESULT(COMMITTED);
}

/* Returns the id of its object. */
static uint64_t save(const char *name)
{
    message_autofree Brood__Command *command = next_save(name);
    ck_assert_int_eq(try_save(command), SAVE_RESULT(COMMITTED));
    return last_object;
}

static Brood__FilesVersion newest(const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    return saved_files_newest(child->files);
}

/* The node to which the child is bound, or NULL. */
static const char *bound_node(const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    return g_intern_string(child_bound_node(child));
}

static Brood__Command *with_saves(Brood__Command *command, const char *saves)
{
    Brood__ChildStatus *status = command->report->report->children[0];
    message_free(status->saves);
    status->saves = saves != NULL ? message_of(&brood__save_status__descriptor, saves) : NULL;
    return command;
}

static void end_unsaved(const char *name)
{
    DO(with_saves(report(state, name, BROOD__CHILD_STATE__COMPLETED, true), "{'error':'full'}"));
}

static void end_with_files(const char *name)
{
    Brood__Command *end = report(state, name, BROOD__CHILD_STATE__COMPLETED, true);
    MESSAGE_SET(end->report->report->children[0], keeps_files, true);
    DO(end);
}

static Brood__FilesAssignment *assigned_files(const char *name)
{
    return child_files_assignment(state_child(state, name));
}

/* What the holder of the child's valid copy would report about it. */
static Brood__FilesCopy *copy_of(const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    Brood__FilesCopy *copy = message_new(&brood__files_copy__descriptor);
    Brood__FilesVersion version = saved_files_newest(child->files);
    copy->name = g_strdup(name);
    copy->files_id = child_files_id(child);
    copy->copy_epoch = child->copy_epoch;
    MESSAGE_SET(copy, epoch, child->epoch);
    if (version.number != 0) copy->version = message_copy(&version.base);
    return copy;
}

static Brood__FilesCopy__Verdict verdict_on(const char *node, const Brood__FilesCopy *copy)
{
    message_autofree Brood__FilesCopy *response = files_judge_copy(state, node, copy);
    return response->verdict;
}

static Brood__Command *rebind(const char *name)
{
    Brood__Command *command = CHILD(name, MOVE);
    MESSAGE_SET(command->child_request, rebind, true);
    return command;
}

/* ------------------------------------------------------------------ saves */

START_TEST(a_key_starts_elsewhere_with_its_newest_version_and_its_old_copy_is_fenced)
{
    save(KEY);
    uint64_t object = save(KEY);
    message_autofree Brood__Command *late = next_save(KEY);
    message_autofree Brood__FilesCopy *copy = copy_of(KEY);
    complete(KEY);
    wake_on("n1");
    ck_assert_uint_eq(state_child(state, KEY)->copy_epoch, copy->copy_epoch);
    complete(KEY);
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(CURRENT));

    wake_on("n2");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert_uint_eq(files->version->content_id, object);
    ck_assert_uint_gt(files->copy_epoch, copy->copy_epoch);
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(STALE));
    ck_assert(files_may_read(state, "n2", KEY, files->files_id, object));
    ck_assert(!files_may_read(state, "n1", KEY, files->files_id, object));
}
END_TEST

static void lose_object(uint64_t files_id, uint64_t id)
{
    Brood__MissingObjects lost = BROOD__MISSING_OBJECTS__INIT;
    Brood__ReviewFiles review = BROOD__REVIEW_FILES__INIT;
    Brood__Command command = BROOD__COMMAND__INIT;
    lost.name = (char *)KEY;
    lost.files_id = files_id;
    lost.ids = &id;
    lost.n_ids = 1;
    review.lost = &lost;
    command.kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command.review_files = &review;
    DO(message_copy(&command.base));
}

START_TEST(a_lost_version_needs_a_new_base_and_protects_stale_copies)
{
    uint64_t older = save(KEY), object = save(KEY);
    message_autofree Brood__FilesCopy *stale = copy_of(KEY);
    complete(KEY);
    wake_on("n2");
    if (_i == 1) complete(KEY);
    lose_object(stale->files_id, older);
    ck_assert(!newest(KEY).lost);
    struct files_owner owner;
    ck_assert(state_find_files(state, KEY, stale->files_id, &owner));
    ck_assert(saved_files_find(owner.files, newest(KEY).number - 1).lost);
    ck_assert_int_eq(verdict_on("n1", stale), VERDICT(STALE));

    lose_object(stale->files_id, object);
    ck_assert_uint_eq(state_sweep_index(state), state_index(state));
    ck_assert_uint_eq(state_node_wanted_index(state, "n2"), state_index(state));
    ck_assert(newest(KEY).lost);
    ck_assert_pstr_eq(bound_node(KEY), "n2");
    if (_i == 0) complete(KEY);
    message_autofree Brood__FilesCopy *sole = copy_of(KEY);
    DO(review_files(state, "n2", sole)); /* it is equal to the version, which does not help */
    ck_assert_pstr_eq(bound_node(KEY), "n2");
    ck_assert_int_eq(verdict_on("n1", stale), VERDICT(KEEP));
    message_autofree Brood__Command *difference = next_difference(object);
    ck_assert_int_eq(try_save(difference), SAVE_RESULT(NEEDS_BASE));
    save(KEY);
    ck_assert(!newest(KEY).lost);
    ck_assert_ptr_null(bound_node(KEY));
    ck_assert_int_eq(verdict_on("n1", stale), VERDICT(STALE));
}
END_TEST

START_TEST(a_save_must_follow_the_newest_version_and_its_base)
{
    message_autofree Brood__Command *first = next_save(KEY);
    ck_assert_int_eq(try_save(first), SAVE_RESULT(COMMITTED));
    ck_assert_int_eq(try_save(first), SAVE_RESULT(OUT_OF_SEQUENCE));
    message_autofree Brood__Command *orphan = next_difference(last_object + 100);
    ck_assert_int_eq(try_save(orphan), SAVE_RESULT(NEEDS_BASE));
    message_autofree Brood__Command *difference = next_difference(first->commit_saves->object_id);
    ck_assert_int_eq(try_save(difference), SAVE_RESULT(COMMITTED));
    ck_assert_uint_eq(newest(KEY).number, 2);
    ck_assert_uint_eq(newest(KEY).content_id, last_object);
    uint64_t replaced = last_object; /* the base that follows may have repaired its loss */
    save(KEY);
    message_autofree Brood__Command *outdated = next_difference(replaced);
    ck_assert_int_eq(try_save(outdated), SAVE_RESULT(NEEDS_BASE));
}
END_TEST

START_TEST(each_save_of_a_command_is_accepted_or_refused_by_itself)
{
    Brood__Command *command = next_save(KEY);
    Brood__CommitSaves *all = command->commit_saves;
    MESSAGE_APPEND(all, saves, message_copy(&all->saves[0]->base));
    MESSAGE_APPEND(all, saves, message_copy(&all->saves[0]->base));
    all->saves[0]->copy_epoch--;
    all->saves[2]->after++; /* a second version cannot have the same content */
    struct apply_result result = {0};
    state_apply(state, command, &result);
    ck_assert_int_eq(result.saves->responses[0]->result, SAVE_RESULT(FENCED));
    ck_assert_int_eq(result.saves->responses[1]->result, SAVE_RESULT(COMMITTED));
    ck_assert_int_eq(result.saves->responses[2]->result, SAVE_RESULT(DEFERRED));
    ck_assert_uint_eq(newest(KEY).number, 1);
    apply_result_clear(&result);
    message_free(command);
}
END_TEST

static Brood__Command *merge_of(Brood__ChainLink link)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_MERGE_LINKS;
    command->merge_links = message_new(&brood__merge_links__descriptor);
    command->merge_links->name = g_strdup(KEY);
    command->merge_links->files_id = child_files_id(state_child(state, KEY));
    link.object_id = ++last_object;
    command->merge_links->link = message_copy(&link.base);
    return command;
}

START_TEST(a_full_chain_defers_differences_until_it_is_merged)
{
    save(KEY);
    for (unsigned count = 1; count <= LIMIT_FILES_LINKS; count++) {
        message_autofree Brood__Command *command = next_difference(newest(KEY).content_id);
        ck_assert_int_eq(try_save(command), count < LIMIT_FILES_LINKS ? SAVE_RESULT(COMMITTED)
                                                                      : SAVE_RESULT(DEFERRED));
    }
    const Brood__FilesVersion before = newest(KEY);
    Brood__ChainLink plan = saved_files_plan_merge(state_child(state, KEY)->files,
                                                   (struct merge_bounds){.max_bytes = UINT64_MAX});
    DO(merge_of(plan));
    ck_assert(newest(KEY).number == before.number && newest(KEY).content_id == before.content_id);
    ck_assert(saved_files_has_object(state_child(state, KEY)->files, last_object));
    message_autofree Brood__Command *command = next_difference(before.content_id);
    ck_assert_int_eq(try_save(command), SAVE_RESULT(COMMITTED));
    plan.parent_id = plan.content_id - 1; /* it has just been merged away */
    ck_assert_int_eq(apply_code(state, merge_of(plan)), FAULT_CONFLICT);
}
END_TEST

START_TEST(a_save_wakes_neither_the_agent_nor_watchers)
{
    uint64_t wanted = state_node_wanted_index(state, "n1"), children = state_children_index(state);
    uint64_t events = events_end_position(state_events(state));
    save(KEY);
    ck_assert_uint_eq(state_node_wanted_index(state, "n1"), wanted);
    ck_assert_uint_eq(state_children_index(state), children);
    ck_assert_uint_eq(events_end_position(state_events(state)), events);
}
END_TEST

START_TEST(a_reinstalled_node_has_no_valid_copy)
{
    save(KEY);
    message_autofree Brood__Command *late = next_save(KEY);
    complete(KEY);
    DO(NODE("n1", LOST));
    DO(register_node("n1", "other", "boot"));
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    wake_on("n1");
    ck_assert_uint_gt(state_child(state, KEY)->copy_epoch,
                      late->commit_saves->saves[0]->copy_epoch);
}
END_TEST

START_TEST(the_version_from_before_a_release_outlasts_later_saves)
{
    DO(web_with(2, ON_DEMAND ",'saves':{'keep_ms':0}"));
    uint64_t before = save(KEY); /* the final save of the old process */
    ck_assert_uint_eq(newest(KEY).release, 1);
    settle();
    uint64_t index = state_index(state), dropped = save(KEY), kept = save(KEY);
    ck_assert_uint_eq(newest(KEY).release, 2);
    uint64_t files_id = child_files_id(state_child(state, KEY));
    ck_assert(state_object_is_referenced(state, KEY, files_id, before));
    g_autoptr(GPtrArray) changes = state_object_changes(state, index);
    ck_assert_uint_eq(changes->len, 3);
    EACH_POINTER (const struct object_change, change, changes) {
        ck_assert(change->object_id == kept || change->object_id == dropped);
        ck_assert(change->is_referenced == (change->object_id == kept));
    }
}
END_TEST

START_TEST(on_a_full_disk_the_oldest_versions_give_way_but_never_the_last_good_one)
{
    uint64_t first = save(KEY), second = save(KEY), last = save(KEY);
    uint64_t files_id = child_files_id(state_child(state, KEY));
    if (_i == 1) complete(KEY);
    uint64_t index = state_index(state);
    DO(drop_versions(state, KEY));
    g_autoptr(GPtrArray) changes = state_object_changes(state, index);
    ck_assert_uint_eq(changes->len, 2);
    ck_assert_uint_eq(((const struct object_change *)changes->pdata[0])->object_id, first);
    ck_assert(!state_object_is_referenced(state, KEY, files_id, first));
    if (_i == 2) lose_object(files_id, last);
    DO(drop_versions(state, KEY));
    DO(drop_versions(state, KEY));
    ck_assert(state_object_is_referenced(state, KEY, files_id, second) == (_i == 2));
    ck_assert(state_object_is_referenced(state, KEY, files_id, last));
}
END_TEST

/* ------------------------------------------------------------------ unsaved files */

START_TEST(a_key_whose_final_save_fails_is_bound_until_its_node_has_saved)
{
    save(KEY);
    message_autofree Brood__Command *delayed = next_save(KEY);
    end_unsaved(KEY);
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    DO(NODE("n1", DRAIN));
    g_autoptr(GPtrArray) stranded = service_stranded_keys(state, state_service(state, "web"));
    ck_assert_uint_eq(stranded->len, 1);
    DO(key_request("a", false));
    DO(assign(state, KEY, "n2"));
    ck_assert_ptr_null(state_child(state, KEY)->node);

    /* It was read while the process was still writing. */
    ck_assert_int_eq(try_save(delayed), SAVE_RESULT(COMMITTED));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    save(KEY);
    ck_assert_ptr_null(bound_node(KEY));
    start_on(KEY, "n2");
}
END_TEST

START_TEST(an_end_without_a_final_save_binds_only_if_a_process_may_have_run)
{
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__COMPLETED, true), NULL));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    wake_on("n1");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(files->unsaved && !files->adopts_directory);
    complete(KEY);
    ck_assert_ptr_null(bound_node(KEY));

    DO(key_request("a", false));
    DO(assign(state, KEY, "n2"));
    Brood__Command *end = with_saves(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true), NULL);
    end->report->report->children[0]->incarnation = 0;
    DO(end);
    ck_assert_ptr_null(bound_node(KEY));
}
END_TEST

START_TEST(a_sweep_releases_a_key_unless_it_describes_an_earlier_epoch)
{
    save(KEY);
    message_autofree Brood__FilesCopy *earlier = copy_of(KEY);
    complete(KEY);
    wake_on("n1");
    end_unsaved(KEY);
    ck_assert(!files_copy_has_news(state, "n1", earlier));
    message_autofree Brood__FilesCopy *copy = copy_of(KEY);
    ck_assert(!files_copy_has_news(state, "n2", copy));
    DO(review_files(state, "n1", copy));
    ck_assert_ptr_null(bound_node(KEY));
    ck_assert_ptr_null(state_sleeper(state, KEY)->data);

    MESSAGE_SET(copy, unsaved, true);
    copy->error = g_strdup("too large");
    DO(review_files(state, "n1", copy));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    ck_assert(!files_copy_has_news(state, "n1", copy));
}
END_TEST

/* With _i == 1, it has a version. */
START_TEST(a_key_with_failing_saves_leaves_a_lost_node_only_if_it_is_rebound)
{
    if (_i == 1) save(KEY);
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false), "{'error':'full'}"));
    REFUSED(CHILD(KEY, MOVE), CONFLICT);
    REFUSED(remove_machine("n1", 0, true), CONFLICT);
    message_autofree Brood__FilesCopy *copy = copy_of(KEY);
    message_autofree Brood__Command *delayed = next_save(KEY);
    DO(NODE("n1", LOST));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    ck_assert_int_eq(try_save(delayed), SAVE_RESULT(COMMITTED));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    DO(rebind(KEY));
    start_on(KEY, "n2");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(!files->unsaved);
    ck_assert_ptr_null(state_child(state, KEY)->rare->save_error);

    complete(KEY);
    DO(register_node("n1", "n1", "boot"));
    MESSAGE_SET(copy, set_aside, true);
    DO(review_files(state, "n1", copy));
    ck_assert_ptr_nonnull(strstr(state_sleeper(state, KEY)->rare->incident, "set aside"));
    ck_assert_str_eq(state_sleeper(state, KEY)->rare->set_aside_on, "n1");
    ck_assert(!files_copy_has_news(state, "n1", copy));
    ck_assert(!files_copy_has_news(state, "n2", copy)); /* two nodes do not take turns */
}
END_TEST

START_TEST(a_failing_save_binds_a_running_key_and_asks_its_node_for_a_save)
{
    save(KEY);
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false), "{'error':'full'}"));
    ck_assert_uint_eq(state_node_wanted_index(state, "n1"), state_index(state));
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(files->unsaved);
    DO(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false)); /* its agent has restarted */
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    save(KEY);
    ck_assert_ptr_null(bound_node(KEY));
    ck_assert_uint_eq(state_node_wanted_index(state, "n1"), state_index(state));
}
END_TEST

/* With _i == 1, its responses are durable. */
START_TEST(a_lost_node_causes_a_warning_only_if_a_visitor_may_have_seen_a_lost_change)
{
    if (_i == 1) deploy(web_with(1, ON_DEMAND ",'channel':true"));
    else deploy(web_with(1, ON_DEMAND));
    wake_on("n1");
    save(KEY);
    DO(NODE("n1", LOST));
    ck_assert_ptr_null(bound_node(KEY));
    ck_assert_int_eq(state_child(state, KEY)->rare->incident == NULL, _i == 1);
}
END_TEST

START_TEST(a_node_with_the_only_copy_is_removed_only_if_that_is_abandoned)
{
    save(KEY);
    end_unsaved(KEY);
    DO(NODE("n1", LOST));
    DO(put_settings("{'node_retention_ms':60000}"));
    Brood__Command *command = sweep_command();
    MESSAGE_SET(command, at_ms, MUCH_LATER_MS);
    DO(command);
    REFUSED(NODE("n1", REMOVE_NODE), CONFLICT);
    REFUSED(remove_machine("n1", 0, false), CONFLICT);
    command = remove_machine("n1", 0, false);
    MESSAGE_SET(command->remove_machine, abandon_data, true);
    DO(command);
    ck_assert_ptr_null(state_node(state, "n1"));
    wake_on("n2");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(files->version != NULL && !files->unsaved);
}
END_TEST

/* With _i == 1, the operator gives up instead. */
START_TEST(the_removal_of_a_machine_waits_for_a_save_that_fails_during_its_drain)
{
    DO(remove_machine("n1", 0, false));
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true), "{'error':'full'}"));
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(DRAINING));
    Brood__Command *command = _i == 0 ? next_save(KEY) : remove_machine("n1", 0, false);
    if (_i == 1) MESSAGE_SET(command->remove_machine, abandon_data, true);
    DO(command);
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(REVOKED));
    DO(NODE("n1", LOST));
    start_on(KEY, "n2");
}
END_TEST

/* ------------------------------------------------------------------ failing restores */

static void report_unstarted(Brood__ChildState reported, bool ended)
{
    Brood__Command *command = with_saves(report(state, KEY, reported, ended), NULL);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_pid = status->has_started_at = false;
    status->pid = 0;
    if (!ended) {
        MESSAGE_SET(status, failure, BROOD__CHILD_STATUS__FAILURE__DATA_MISSING);
        status->reason = g_strdup("damaged");
    }
    DO(command);
}

static void fail_restore(void)
{
    report_unstarted(BROOD__CHILD_STATE__STARTING, false);
}

static void end_restore(void)
{
    report_unstarted(BROOD__CHILD_STATE__STOPPED, true);
}

/* Returns the copy on n1. */
static Brood__FilesCopy *begin_restore_on_n2(void)
{
    save(KEY);
    complete(KEY);
    Brood__FilesCopy *former = copy_of(KEY);
    DO(key_request("a", false));
    DO(assign(state, KEY, "n2"));
    ck_assert_int_eq(verdict_on("n1", former), VERDICT(KEEP));
    return former;
}

/* The former node is ready (_i == 0), drained (1), drained with a deadline (2) or lost (3). */
START_TEST(a_move_that_cannot_restore_is_undone_once_the_former_node_is_available)
{
    message_autofree Brood__FilesCopy *former = begin_restore_on_n2();
    message_autofree Brood__Command *late = next_save(KEY);
    if (_i > 0) {
        Brood__Command *change = _i == 3 ? NODE("n1", LOST) : NODE("n1", DRAIN);
        if (_i == 2) MESSAGE_SET(change->node_change, deadline_ms, 60000);
        DO(change);
    }
    fail_restore();
    ck_assert_int_eq(state_child(state, KEY)->want_down, _i < 2);
    REFUSED(remove_machine("n1", 0, false), CONFLICT);
    if (_i >= 2) DO(_i == 2 ? NODE("n1", UNCORDON) : register_node("n1", "n1", "boot"));
    ck_assert(state_child(state, KEY)->want_down);
    end_restore();
    ck_assert_pstr_eq(state_child(state, KEY)->rare->move_to, "n1");
    REFUSED(remove_machine("n1", 0, false), CONFLICT);
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    start_on(KEY, "n1");
    ck_assert_uint_eq(state_child(state, KEY)->copy_epoch, former->copy_epoch);
    ck_assert_ptr_null(state_child(state, KEY)->rare->restore_error);
}
END_TEST

/* The node reports its condition after the failure (_i == 0) or before it. */
START_TEST(a_key_whose_files_a_broken_node_cannot_prepare_starts_on_another)
{
    save(KEY);
    complete(KEY);
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    if (_i == 0) fail_restore();
    ck_assert(!state_child(state, KEY)->want_down);
    DO(node_condition("n1", BROOD__MACHINE__CONDITION__READ_ONLY));
    if (_i == 1) fail_restore();
    ck_assert(state_child(state, KEY)->want_down);
    end_restore();
    ck_assert_ptr_null(bound_node(KEY));
    start_on(KEY, "n2");
}
END_TEST

/* The new node has only been assigned (_i == 0), has started (1), or has saved unannounced (2). */
START_TEST(the_former_copy_outlasts_a_lost_node_that_has_not_used_the_files)
{
    message_autofree Brood__FilesCopy *former = begin_restore_on_n2();
    if (_i == 1) DO(report(state, KEY, BROOD__CHILD_STATE__RUNNING, false));
    if (_i == 2) save(KEY);
    DO(NODE("n2", LOST));
    ck_assert_int_eq(verdict_on("n1", former), _i == 0 ? VERDICT(CURRENT) : VERDICT(STALE));
}
END_TEST

START_TEST(a_drained_node_saves_a_version_that_is_lost_during_the_move)
{
    message_autofree Brood__FilesCopy *former = begin_restore_on_n2();
    DO(remove_machine("n1", 0, false));
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(DRAINING));
    lose_object(former->files_id, last_object);
    fail_restore();
    end_restore();
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    ck_assert_uint_eq(state_sweep_index(state), state_index(state));
    ck_assert_int_eq(verdict_on("n1", former), VERDICT(CURRENT));
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(DRAINING));
    save(KEY);
    start_on(KEY, "n2");
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(REVOKED));
}
END_TEST

START_TEST(a_node_without_a_copy_of_the_lost_version_does_not_hold_the_key)
{
    uint64_t object = save(KEY), files_id = child_files_id(state_child(state, KEY));
    complete(KEY);
    lose_object(files_id, object);
    DO(key_request("a", false));
    DO(assign(state, KEY, "n1"));
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(!files->unsaved);
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    fail_restore();
    ck_assert_ptr_null(bound_node(KEY));
}
END_TEST

START_TEST(a_key_that_cannot_be_restored_is_listed_while_it_sleeps)
{
    message_autofree Brood__FilesCopy *former = begin_restore_on_n2();
    fail_restore();
    DO(CHILD(KEY, STOP));
    end_restore();
    ck_assert_ptr_null(bound_node(KEY));
    struct record_walk keys = walk_last_keys(state, "web", KEYS_WITH_FILE_ERROR);
    ck_assert_ptr_eq(keys.next(&keys), state_sleeper(state, KEY));
    ck_assert_int_eq(verdict_on("n1", former), VERDICT(CURRENT));
    REFUSED(remove_machine("n1", 0, false), CONFLICT);
    DO(replace_files(state, KEY, ++last_object));
    ck_assert_int_eq(verdict_on("n1", former), VERDICT(STALE));
    keys = walk_last_keys(state, "web", KEYS_WITH_FILE_ERROR);
    ck_assert_ptr_null(keys.next(&keys));
    DO(remove_machine("n1", 0, false));
}
END_TEST

START_TEST(a_machine_that_is_being_removed_is_not_revoked_while_a_key_returns_to_it)
{
    message_free(begin_restore_on_n2());
    DO(remove_machine("n1", 0, false));
    fail_restore();
    if (_i == 1) DO(CHILD(KEY, STOP));
    end_restore();
    ck_assert_int_eq(state_machine_removal(state, "n1"), REMOVAL(DRAINING));
}
END_TEST

/* ------------------------------------------------------------------ replacements */

START_TEST(a_replacement_stops_the_process_fences_it_and_keeps_the_last_version)
{
    save(KEY);
    save(KEY);
    message_autofree Brood__Command *late = next_save(KEY);
    uint64_t restored = ++last_object;
    DO(replace_files(state, KEY, restored));
    ck_assert(state_child(state, KEY)->want_down);
    message_autofree Brood__FilesAssignment *stopping = assigned_files(KEY);
    ck_assert_uint_eq(stopping->copy_epoch, late->commit_saves->saves[0]->copy_epoch);
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true), "{'error':'fenced'}"));
    ck_assert_ptr_null(bound_node(KEY));

    start_on(KEY, "n1");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert_uint_gt(files->copy_epoch, stopping->copy_epoch);
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    ck_assert(files->version->number == 3 && files->version->content_id == restored);
    ck_assert(saved_files_find(state_child(state, KEY)->files, 2).held_ms != 0);
}
END_TEST

START_TEST(an_upload_creates_a_sleeping_key_but_overwrites_no_unsaved_files)
{
    Brood__Command *upload = replace_files(state, "web/b", ++last_object);
    uint64_t files_id = upload->replace_files->files_id;
    DO(upload);
    ck_assert_ptr_nonnull(state_sleeper(state, "web/b"));
    ck_assert(state_object_is_referenced(state, "web/b", files_id, last_object));
    REFUSED(replace_files(state, "nothing/b", 1), NOT_FOUND);

    end_unsaved(KEY);
    upload = replace_files(state, KEY, ++last_object);
    REFUSED(message_copy(&upload->base), CONFLICT);
    MESSAGE_SET(upload->replace_files, abandon_data, true);
    g_autofree char *token = token_with("{'right':'operate','scope':'all'}");
    REFUSED(by_token(token, message_copy(&upload->base)), FORBIDDEN);
    DO(upload);
    ck_assert_ptr_null(bound_node(KEY));
}
END_TEST

/* ------------------------------------------------------------------ restores */

static void end_stop(void)
{
    DO(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true));
}

/* The final save succeeds (_i == 0), fails (1), or fails and is given up (2). */
START_TEST(a_restore_waits_for_the_final_save_and_keeps_it)
{
    uint64_t first = save(KEY);
    save(KEY);
    DO(restore_versions(KEY, "{'version':1,'abandon_data':%s}", _i == 2 ? "true" : "false"));
    uint64_t id = state_index(state);
    ck_assert(state_child(state, KEY)->want_down);
    for (int count = 0; count < 20; count++) /* they would displace it from the last ten */
        save(KEY);
    uint64_t last = last_object;
    if (_i == 0) end_stop();
    else DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true), "{'error':'full'}"));
    const struct child_record *child = state_child(state, KEY);
    ck_assert_uint_eq(newest(KEY).content_id, _i == 1 ? last : first);
    ck_assert_int_eq(child->rare->restore != NULL && child->rare->restore->error != NULL, _i == 1);
    ck_assert_pstr_eq(bound_node(KEY), _i == 1 ? "n1" : NULL);
    if (_i == 1) return;
    DO(restore_versions(KEY, "{'undo':%" G_GUINT64_FORMAT "}", id));
    ck_assert_uint_eq(newest(KEY).content_id, last);
}
END_TEST

START_TEST(a_restore_that_still_waits_does_not_overwrite_a_later_upload)
{
    save(KEY);
    save(KEY);
    DO(restore_versions(KEY, "{'version':1}"));
    DO(replace_files(state, KEY, ++last_object));
    end_stop();
    ck_assert_uint_eq(newest(KEY).content_id, last_object);
    ck_assert_ptr_nonnull(state_child(state, KEY)->rare->restore->error);
}
END_TEST

/* The key ends (_i == 0), is removed (1), or gets another restore (2). */
START_TEST(the_restore_of_a_service_accounts_for_each_key_that_it_has_stopped)
{
    save(KEY);
    deploy(web_with(2, ON_DEMAND));
    save(KEY);
    DO(replace_files(state, "web/b", ++last_object));
    REFUSED(restore_versions("web", "{'before_release':3}"), NOT_FOUND);
    DO(restore_versions("web", "{'before_release':2}"));
    REFUSED(restore_versions("web", "{'before_release':2}"), CONFLICT);
    DO(advance_keys("web"));
    const Brood__Restore *restore = state_service_restore(state, "web");
    ck_assert(restore->after == NULL && restore->waiting == 1 && restore->skipped == 1);
    if (_i == 0) end_stop();
    else DO(_i == 1 ? key_request("a", true) : restore_versions(KEY, "{'version':2}"));
    restore = state_service_restore(state, "web");
    ck_assert(!restore_is_running(restore));
    ck_assert_uint_eq(_i == 0 ? restore->restored : restore->failed, 1);
    ck_assert_ptr_nonnull(state_sleeper(state, "web/b"));
}
END_TEST

/* ------------------------------------------------------------------ removals */

static size_t count_lists(void)
{
    size_t count = 0;
    g_autofree char *after = NULL;
    do {
        g_autoptr(GPtrArray) page = state_files_page(state, &after, 1);
        count += page->len;
    } while (after != NULL);
    return count;
}

START_TEST(a_purged_key_is_erased_and_its_successor_starts_empty)
{
    DO(replace_files(state, "web/b", ++last_object));
    uint64_t object = save(KEY), index = state_index(state);
    ck_assert_uint_eq(count_lists(), 2);
    message_autofree Brood__FilesCopy *copy = copy_of(KEY);
    message_autofree Brood__Command *late = next_save(KEY);
    DO(PURGE_KEY("a"));
    ck_assert_uint_gt(state_sweep_index(state), index);
    ck_assert_uint_eq(state_purge_index(state), state_index(state));
    DO(key_request("a", false));
    ck_assert_int_eq(try_save(late), SAVE_RESULT(FENCED));
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__STOPPED, true), NULL));
    ck_assert_ptr_null(bound_node(KEY));
    ck_assert_uint_eq(newest(KEY).number, 0);
    ck_assert(!state_object_is_referenced(state, KEY, copy->files_id, object));
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(ERASE));
    ck_assert_uint_eq(count_lists(), 1);

    index = state_index(state);
    DO(PURGE_KEY("b"));
    g_autoptr(GPtrArray) changes = state_object_changes(state, index);
    ck_assert_uint_eq(changes->len, 1);

    copy->files_id = copy->copy_epoch = state_index(state) + 1; /* this server lags */
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(KEEP));
}
END_TEST

static const struct {
    const char *fields, *name;
} workloads[] = {
    {ON_DEMAND, KEY}, {"'files':'saved'", "web"}, {"'files':'saved','count':1", "web-0"}};

START_TEST(an_undone_removal_brings_back_the_final_save_and_a_purge_erases_it)
{
    const char *name = workloads[_i].name;
    deploy(web_with(1, workloads[_i].fields));
    if (_i == 0) wake_on("n1");
    save(name);
    message_autofree Brood__FilesCopy *copy = copy_of(name);
    message_autofree Brood__Command *last = next_save(name);
    uint64_t object = last_object;
    DO(WEB("'remove'"));
    ck_assert_int_eq(try_save(last), SAVE_RESULT(COMMITTED));
    DO(with_saves(report(state, name, BROOD__CHILD_STATE__STOPPED, true), "{'error':'full'}"));
    ck_assert(state_object_is_referenced(state, name, copy->files_id, object));
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(CURRENT));
    ck_assert_uint_eq(count_lists(), 1);
    REFUSED(remove_machine("n1", 0, true), CONFLICT);

    Brood__Command *undo = rollback_request("shop", 0);
    MESSAGE_SET(undo->rollout_request, discard_state, true);
    deploy(undo);
    ck_assert_uint_eq(newest(name).content_id, object);
    ck_assert_pstr_eq(bound_node(name), "n1");
    DO(WEB("'remove','purge':true"));
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(ERASE));
    ck_assert_uint_eq(count_lists(), 0);
}
END_TEST

START_TEST(a_child_that_is_removed_during_its_trial_leaves_the_earlier_files)
{
    deploy(web_with(1, "'files':'saved','channel':true,'count':2"));
    uint64_t object = save("web-1");
    deploy(web_with(1, "'files':'saved','channel':true,'count':1"));
    DO(web_with(2, "'files':'saved','channel':true,'count':2"));
    bring_up("web-1");
    save("web-1");
    DO(rollout_request(current, REQUEST(ROLLBACK)));
    pass("web-0");
    DO(report(state, "web-1", BROOD__CHILD_STATE__STOPPED, true));
    settle();
    deploy(web_with(1, "'files':'saved','channel':true,'count':2"));
    ck_assert_uint_eq(newest("web-1").content_id, object);
}
END_TEST

START_TEST(a_replica_that_was_scaled_away_returns_to_its_files)
{
    deploy(web_with(1, "'files':'saved','count':2"));
    uint64_t object = save("web-1");
    deploy(web_with(1, "'files':'saved','count':1"));
    ck_assert_ptr_null(state_child(state, "web-1"));
    if (_i == 1) {
        DO(WEB("'remove'"));
        bring_up("web-0");
        deploy(rollback_request("shop", 0));
    }
    deploy(web_with(1, "'files':'saved','count':2"));
    message_autofree Brood__FilesAssignment *files = assigned_files("web-1");
    ck_assert(state_object_is_referenced(state, "web-1", files->files_id, object));
    ck_assert_uint_eq(files->version->content_id, object);
    REFUSED(web_with(1, "'files':'saved'"), CONFLICT);
}
END_TEST

/* ------------------------------------------------------------------ other modes */

static const char *const unsaved_modes[] = {ON_DEMAND ",'files':'local'",
                                            ON_DEMAND ",'files':'disposable'"};

START_TEST(files_from_before_saves_bind_the_key_until_they_are_saved)
{
    deploy(web_with(1, unsaved_modes[_i]));
    wake_on("n1");
    ck_assert_ptr_null(state_child(state, KEY)->assigned->files);
    end_with_files(KEY);
    deploy(web_with(1, ON_DEMAND));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    REFUSED(remove_machine("n1", 0, false), CONFLICT);
    DO(key_request("a", false));
    bring_up(KEY);
    /* It ends before the agent has adopted the directory. */
    DO(with_saves(report(state, KEY, BROOD__CHILD_STATE__COMPLETED, true), "{'complete':false}"));
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    wake_on("n1");
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert(files->adopts_directory && files->unsaved);
    save(KEY);
    ck_assert_ptr_null(bound_node(KEY));
}
END_TEST

START_TEST(a_key_whose_files_become_local_starts_with_its_newest_version)
{
    uint64_t object = save(KEY);
    deploy(web_with(1, unsaved_modes[0]));
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert_uint_eq(files->version->content_id, object);
    ck_assert_pstr_eq(bound_node(KEY), "n1");
    message_autofree Brood__FilesCopy *copy = copy_of(KEY);
    end_with_files(KEY);
    ck_assert_int_eq(verdict_on("n1", copy), VERDICT(KEEP));
}
END_TEST

/* With _i == 1, it has begun afresh on another node. */
START_TEST(a_rollback_from_disposable_files_continues_them_only_on_the_same_node)
{
    uint64_t object = save(KEY);
    deploy(web_with(1, unsaved_modes[1]));
    end_with_files(KEY);
    wake_on(_i == 0 ? "n1" : "n2");
    end_with_files(KEY);
    deploy(web_with(1, ON_DEMAND));
    ck_assert_pstr_eq(bound_node(KEY), _i == 0 ? "n1" : NULL);
    DO(key_request("a", false));
    bring_up(KEY);
    message_autofree Brood__FilesAssignment *files = assigned_files(KEY);
    ck_assert_uint_eq(files->version->content_id, object);
    ck_assert(files->unsaved == (_i == 0));
}
END_TEST

START_TEST(a_plan_warns_if_files_become_disposable)
{
    struct apply_result result = apply(state, web_with(1, unsaved_modes[1]));
    const Brood__PlanStep *step = result.plan->pdata[0];
    ck_assert_uint_eq(step->n_warnings, 1);
    ck_assert_ptr_nonnull(strstr(step->warnings[0], "saved files become disposable"));
    apply_result_clear(&result);
}
END_TEST

static const struct {
    const char *fields;
    size_t warnings; /* one is that it is not isolated */
} disk_limits[] = {
    {ON_DEMAND ",'limits':{'disk_bytes':17179869184}", 1},
    {"'count':1,'files':'saved','limits':{'disk_bytes':17179869184}", 1},
    {ON_DEMAND ",'limits':{'disk_bytes':17179869185}", 2},
    {ON_DEMAND ",'limits':{'disk_bytes':17179869185},'saves':{'exclude':['cache']}", 1},
};

START_TEST(a_plan_warns_if_the_disk_limit_is_more_than_can_be_saved)
{
    state_free(state);
    set_up_nodes();
    struct apply_result result = apply(state, web_with(1, disk_limits[_i].fields));
    const Brood__PlanStep *step = result.plan->pdata[0];
    ck_assert_uint_eq(step->n_warnings, disk_limits[_i].warnings);
    ck_assert_int_eq(strstr(step->warnings[0], "16 GiB that can be saved") != NULL, _i == 2);
    apply_result_clear(&result);
}
END_TEST

Suite *suite_files(void)
{
    Suite *suite = suite_create("files");
    TCase *tests = tcase_create("a key with saved files");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up_key, tear_down);
    tcase_add_test(tests,
                   a_key_starts_elsewhere_with_its_newest_version_and_its_old_copy_is_fenced);
    tcase_add_loop_test(
        tests, on_a_full_disk_the_oldest_versions_give_way_but_never_the_last_good_one, 0, 3);
    tcase_add_test(tests, a_save_must_follow_the_newest_version_and_its_base);
    tcase_add_test(tests, each_save_of_a_command_is_accepted_or_refused_by_itself);
    tcase_add_test(tests, a_full_chain_defers_differences_until_it_is_merged);
    tcase_add_loop_test(tests, a_lost_version_needs_a_new_base_and_protects_stale_copies, 0, 2);
    tcase_add_test(tests, a_save_wakes_neither_the_agent_nor_watchers);
    tcase_add_test(tests, a_reinstalled_node_has_no_valid_copy);
    tcase_add_test(tests, the_version_from_before_a_release_outlasts_later_saves);
    tcase_add_test(tests, a_key_whose_final_save_fails_is_bound_until_its_node_has_saved);
    tcase_add_test(tests, an_end_without_a_final_save_binds_only_if_a_process_may_have_run);
    tcase_add_test(tests, a_sweep_releases_a_key_unless_it_describes_an_earlier_epoch);
    tcase_add_loop_test(tests, a_key_with_failing_saves_leaves_a_lost_node_only_if_it_is_rebound, 0,
                        2);
    tcase_add_test(tests, a_node_with_the_only_copy_is_removed_only_if_that_is_abandoned);
    tcase_add_loop_test(
        tests, the_removal_of_a_machine_waits_for_a_save_that_fails_during_its_drain, 0, 2);
    tcase_add_test(tests, a_failing_save_binds_a_running_key_and_asks_its_node_for_a_save);
    tcase_add_loop_test(
        tests, a_move_that_cannot_restore_is_undone_once_the_former_node_is_available, 0, 4);
    tcase_add_loop_test(tests, a_key_whose_files_a_broken_node_cannot_prepare_starts_on_another, 0,
                        2);
    tcase_add_loop_test(tests, the_former_copy_outlasts_a_lost_node_that_has_not_used_the_files, 0,
                        3);
    tcase_add_test(tests, a_drained_node_saves_a_version_that_is_lost_during_the_move);
    tcase_add_test(tests, a_node_without_a_copy_of_the_lost_version_does_not_hold_the_key);
    tcase_add_test(tests, a_key_that_cannot_be_restored_is_listed_while_it_sleeps);
    tcase_add_loop_test(
        tests, a_machine_that_is_being_removed_is_not_revoked_while_a_key_returns_to_it, 0, 2);
    tcase_add_test(tests, a_replacement_stops_the_process_fences_it_and_keeps_the_last_version);
    tcase_add_test(tests, an_upload_creates_a_sleeping_key_but_overwrites_no_unsaved_files);
    tcase_add_test(tests, a_restore_that_still_waits_does_not_overwrite_a_later_upload);
    tcase_add_loop_test(tests, a_restore_waits_for_the_final_save_and_keeps_it, 0, 3);
    tcase_add_loop_test(tests, the_restore_of_a_service_accounts_for_each_key_that_it_has_stopped,
                        0, 3);
    tcase_add_test(tests, a_purged_key_is_erased_and_its_successor_starts_empty);
    tcase_add_test(tests, a_key_whose_files_become_local_starts_with_its_newest_version);
    tcase_add_loop_test(
        tests, a_rollback_from_disposable_files_continues_them_only_on_the_same_node, 0, 2);
    tcase_add_test(tests, a_plan_warns_if_files_become_disposable);
    tcase_add_loop_test(tests, a_plan_warns_if_the_disk_limit_is_more_than_can_be_saved, 0,
                        G_N_ELEMENTS(disk_limits));
    suite_add_tcase(suite, tests);
    tests = tcase_create("other workloads with saved files");
    tcase_set_timeout(tests, 120);
    tcase_add_checked_fixture(tests, set_up_nodes, tear_down);
    tcase_add_loop_test(tests, an_undone_removal_brings_back_the_final_save_and_a_purge_erases_it,
                        0, G_N_ELEMENTS(workloads));
    tcase_add_loop_test(
        tests, a_lost_node_causes_a_warning_only_if_a_visitor_may_have_seen_a_lost_change, 0, 2);
    tcase_add_test(tests, a_child_that_is_removed_during_its_trial_leaves_the_earlier_files);
    tcase_add_loop_test(tests, a_replica_that_was_scaled_away_returns_to_its_files, 0, 2);
    tcase_add_loop_test(tests, files_from_before_saves_bind_the_key_until_they_are_saved, 0,
                        G_N_ELEMENTS(unsaved_modes));
    suite_add_tcase(suite, tests);
    return suite;
}
