#include "tests/simulation/file_checks.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/chain_merges.h"
#include "raft_fsm/commands/files.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/object_settings.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/inbox_checks.h"
#include "tests/simulation/server.h"
#include "tests/simulation/state_checks.h"
#include "tests/simulation/version_checks.h"
#include "tests/simulation/workload.h"
#include <inttypes.h>

enum object_state { OBJECT_UPLOADED, OBJECT_COMMITTED, OBJECT_COLLECTED };

struct object {
    uint64_t contents;
    enum object_state state;
    /* Once it is committed. The header of a merged object is that of its content. */
    Brood__FilesCopy *header;
    uint64_t parent_id;
    uint64_t merged_id; /* the next object with the same content, or 0 */
};

/* What the next process of one name must find. */
struct promise {
    uint64_t files_id;
    uint64_t
        stopped; /* the contents at the last end or failure that its agent has reported, or 0 */
    uint64_t stopped_epoch;
    unsigned stopped_on;
    /* The first contents that the store has refused in the newest epoch with a refusal: */
    uint64_t refused, refused_epoch;
    unsigned refused_on;
    /* The last write of the newest epoch that has written: */
    uint64_t written, written_epoch;
    unsigned written_on;
    uint64_t restored; /* the number of its last version that has repeated an earlier one */
    uint64_t restored_files_id;
    uint64_t requested; /* the contents of a requested restore that no save has followed; else 0 */
    const Brood__FilesCopy *committed; /* the header of its last version, or NULL */
    uint64_t purged_index;             /* of the last purge before any recovery, or 0 */
};

static struct {
    GArray *parents;      /* uint64_t, by contents */
    GArray *objects;      /* struct object, by the counter in their id */
    GHashTable *promises; /* name → struct promise */
    uint64_t index;       /* of the last command */
    unsigned recoveries;
    bool copy_lacks_store; /* the last one was made before the store had its key */
    moment replacements_until;
} files;

void file_checks_open(void)
{
    memset(&files, 0, sizeof files);
    files.parents = g_array_set_size(g_array_new(FALSE, TRUE, sizeof(uint64_t)), 1);
    files.objects = g_array_set_size(g_array_new(FALSE, TRUE, sizeof(struct object)), 1);
    files.promises = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
}

void file_checks_close(void)
{
    g_array_unref(files.parents);
    EACH_ELEMENT (struct object, object, files.objects)
        message_free(object->header);
    g_array_unref(files.objects);
    g_hash_table_unref(files.promises);
}

/* ---- objects */

static struct object *object_of(uint64_t id)
{
    return &g_array_index(files.objects, struct object, id % (1u << OBJECT_INDEX_SHIFT));
}

uint64_t objects_put(uint64_t contents)
{
    struct object object = {.contents = contents, .state = OBJECT_UPLOADED};
    g_array_append_val(files.objects, object);
    return files.index << OBJECT_INDEX_SHIFT | (files.objects->len - 1);
}

uint64_t objects_contents(const Brood__FilesVersion *version)
{
    if (version == NULL) return 0;
    return object_of(version->content_id)->contents;
}

/* Returns whether the store has a chain for the content, and appends it to `copy` unless that is
 * NULL. */
static bool find_chain(uint64_t content_id, Brood__FilesCopy *copy)
{
    if (content_id == 0) return true;
    for (uint64_t id = content_id; id != 0; id = object_of(id)->merged_id) {
        Brood__ChainLink link = BROOD__CHAIN_LINK__INIT;
        link.content_id = content_id;
        link.parent_id = object_of(id)->parent_id;
        link.object_id = id;
        if (object_of(id)->state == OBJECT_COLLECTED || !find_chain(link.parent_id, copy)) continue;
        if (copy != NULL) MESSAGE_APPEND(copy, links, message_copy(&link.base));
        return true;
    }
    return false;
}

bool objects_have(const Brood__FilesVersion *version)
{
    return find_chain(version->content_id, NULL);
}

/* A server that follows only the journal must have exactly the objects that the lists name. */
static void check_objects(const struct state *state)
{
    g_autoptr(GHashTable) listed = g_hash_table_new(NULL, NULL);
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(state, &after, SIZE_MAX);
    EACH_POINTER (const struct named_files, list, lists) {
        g_autoptr(GArray) links = saved_files_links(list->files);
        EACH_ELEMENT (const Brood__ChainLink, link, links) {
            const struct object *object = object_of(link->object_id);
            if (object->contents != object_of(link->content_id)->contents)
                world_fail("a link of %s has the object of another content", list->name);
            g_hash_table_add(listed, (void *)object);
            if (object->state != OBJECT_COMMITTED)
                world_fail("a version of %s has an object that was collected, or not announced",
                           list->name);
        }
    }
    EACH_ELEMENT (const struct object, object, files.objects)
        if (object->state == OBJECT_COMMITTED && !g_hash_table_contains(listed, object))
            world_fail("an object belongs to no version, but was not released");
}

static void collect_objects(const struct state *state)
{
    g_autoptr(GPtrArray) changes = state_object_changes(state, state_index(state) - 1);
    EACH_POINTER (const struct object_change, change, changes) {
        struct object *object = object_of(change->object_id);
        if (!change->is_referenced) coverage_count(COVERED_OBJECT_COLLECTED);
        if (!change->is_referenced) object->state = OBJECT_COLLECTED;
        else if (object->state == OBJECT_UPLOADED) object->state = OBJECT_COMMITTED;
    }
    if (changes->len > 0 || state_index(state) % 16 == 0) check_objects(state);
}

static bool store_survives(void)
{
    return world_seed() % 2 == 0 && !files.copy_lacks_store;
}

bool objects_have_survived(void)
{
    return files.recoveries == 1 && store_survives();
}

/* The backup has the objects of the newest version. */
static void review_list(Brood__ReviewFiles *review, const struct named_files *list)
{
    Brood__FilesVersion newest = saved_files_newest(list->files);
    Brood__MissingObjects *missing = message_new(&brood__missing_objects__descriptor);
    g_autoptr(GArray) links = saved_files_links(list->files);
    g_autoptr(GArray) chain = saved_files_chain(list->files, newest.content_id);
    missing->name = g_strdup(list->name);
    missing->files_id = saved_files_id(list->files);
    EACH_ELEMENT (const Brood__ChainLink, link, links)
        if (!store_survives()) object_of(link->object_id)->state = OBJECT_COLLECTED;
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        object_of(link->object_id)->state = OBJECT_COMMITTED;
    EACH_ELEMENT (const Brood__ChainLink, link, links)
        if (object_of(link->object_id)->state == OBJECT_COLLECTED)
            MESSAGE_APPEND(missing, ids, link->object_id);
    MESSAGE_APPEND(review, missing, missing);
}

Brood__Command *objects_review(const struct state *state)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    Brood__ReviewFiles *review = message_new(&brood__review_files__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command->review_files = review;
    MESSAGE_SET(review, complete, true);
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(state, &after, SIZE_MAX);
    EACH_POINTER (const struct named_files, list, lists)
        review_list(review, list);
    EACH_ELEMENT (const struct object, object, files.objects) {
        if (!store_survives() || object->header == NULL) continue;
        message_autofree Brood__FilesCopy *claim = message_copy(&object->header->base);
        if (find_chain(claim->version->content_id, claim))
            MESSAGE_APPEND(review, copies, g_steal_pointer(&claim));
    }
    return command;
}

/* ---- contents */

static struct promise *promise_of(const char *name)
{
    if (!g_hash_table_contains(files.promises, name))
        g_hash_table_insert(files.promises, g_strdup(name), g_new0(struct promise, 1));
    return g_hash_table_lookup(files.promises, name);
}

static uint64_t contents_new(uint64_t parent)
{
    g_array_append_val(files.parents, parent);
    return files.parents->len - 1;
}

static bool descends_from(uint64_t contents, uint64_t ancestor)
{
    while (contents > ancestor)
        contents = g_array_index(files.parents, uint64_t, contents);
    return contents == ancestor;
}

uint64_t file_checks_write(const struct task *task, uint64_t contents)
{
    struct promise *promise = promise_of(task->name);
    uint64_t written = contents_new(contents);
    if (task->epoch < promise->written_epoch) return written;
    promise->written = written;
    promise->written_epoch = task->epoch;
    promise->written_on = task->node;
    return written;
}

void file_checks_save_failed(const Brood__FilesCopy *copy, unsigned node, uint64_t contents)
{
    struct promise *promise = promise_of(copy->name);
    if (copy->epoch <= promise->refused_epoch) return;
    promise->refused = contents;
    promise->refused_epoch = copy->epoch;
    promise->refused_on = node;
}

/* After a second recovery, the copy may be from before the first. */
static void check_recovered_start(const struct child_record *child, const struct task *task,
                                  uint64_t contents)
{
    const Brood__FilesCopy *last = promise_of(task->name)->committed;
    if (!objects_have_survived() || last == NULL || last->files_id != child_files_id(child) ||
        !objects_have(last->version))
        return;
    Brood__FilesVersion newest = saved_files_newest(child->files);
    /* For the end of a trial, or to match the recovered state. A new state may have followed. */
    bool is_restored =
        saved_files_past(child->files).last_request != 0 && newest.number > last->version->number;
    /* The store does not know of a restore, but the node that has run the child since does. */
    uint64_t requested = promise_of(task->name)->requested;
    if (requested != 0 && descends_from(contents, requested)) return;
    if (!is_restored && !descends_from(contents, objects_contents(last->version)))
        world_fail("after the recovery, %s starts on n%u with the contents %" PRIu64
                   ", although the store has %" PRIu64,
                   task->name, task->node, contents, objects_contents(last->version));
}

void file_checks_started(const struct state *state, const struct task *task, uint64_t contents)
{
    const struct child_record *child = state_child(state, task->name);
    if (child == NULL || child->node == NULL || child->want_down || child->epoch != task->epoch ||
        child->assigned->saves_release == 0)
        return;
    Brood__FilesVersion newest = saved_files_newest(child->files);
    if (files.recoveries > 0) {
        check_recovered_start(child, task, contents);
        return;
    }
    if (!descends_from(contents, objects_contents(&newest)))
        world_fail("%s starts on n%u with the contents %" PRIu64 ", which lack those of its newest "
                   "version, %" PRIu64,
                   task->name, task->node, contents, objects_contents(&newest));
    const struct promise *promise = promise_of(task->name);
    /* A key that is created anew starts empty, and has the removed one's files as a version. */
    if (trader_named(task->name) != NOBODY && promise->stopped_epoch < child->create_index) return;
    if (promise->files_id == child_files_id(child) && !descends_from(contents, promise->stopped))
        world_fail("%s starts on n%u with the contents %" PRIu64 ", but had %" PRIu64
                   " when it was stopped on n%u",
                   task->name, task->node, contents, promise->stopped, promise->stopped_on);
    if (child_has_unsaved_files(child)) coverage_count(COVERED_BACK_AT_UNSAVED_FILES);
    if (child->copy_epoch < child->rare->undone_index) coverage_count(COVERED_MOVE_UNDONE);
}

void file_checks_bound(const struct state *state, const Brood__FilesCopy *copy, uint64_t contents,
                       uint64_t flushed)
{
    const Brood__FilesVersion *version = copy->version;
    if (version == NULL) return;
    uint64_t index = version->content_id >> OBJECT_INDEX_SHIFT;
    if (index >= state_era(state).index) return; /* that save has released the child again */
    uint64_t saved = objects_contents(version);
    if (descends_from(contents, saved) && !descends_from(flushed, saved))
        world_fail("%s is bound to a copy that a loss of power could set back behind its version",
                   copy->name);
}

void file_checks_power_off(unsigned node)
{
    EACH_HASH_VALUE (struct promise, promise, files.promises) {
        if (promise->stopped_on == node) promise->stopped = 0;
        if (promise->written_on == node) promise->written = 0;
        if (promise->refused_on == node) promise->refused = 0;
    }
}

void file_checks_forget_history(void)
{
    files.recoveries++;
}

bool file_checks_was_purged(const struct child_record *child)
{
    return child->copy_epoch != 0 && child->copy_epoch < promise_of(child->name)->purged_index;
}

/* ---- commands */

/* Once the servers know that saves fail, not even a lost node costs the changes until then. */
static void follow_failure(const struct child_record *child, const Brood__ChildStatus *status)
{
    struct promise *promise = promise_of(status->name);
    if (child == NULL || child->node == NULL || child->epoch != status->epoch ||
        child->rare->save_error == NULL || status->saves == NULL || status->saves->error == NULL ||
        promise->refused_epoch != status->epoch || promise->refused <= promise->stopped)
        return;
    coverage_count(COVERED_BOUND_WHILE_RUNNING);
    promise->files_id = child_files_id(child);
    promise->stopped = promise->refused;
    promise->stopped_epoch = status->epoch;
    promise->stopped_on = promise->refused_on;
}

/* An end counts once, in the command that takes the child off its node. */
static void follow_report(const struct state *state, const Brood__Report *report)
{
    EACH_REPEATED (const Brood__ChildStatus, status, report->report, children) {
        g_autoptr(child_scope) child = state_child_or_sleeper(state, status->name);
        struct promise *promise = promise_of(status->name);
        follow_failure(child, status);
        if (!status->ended || child == NULL || child->modify_index != state_index(state) ||
            child->epoch != status->epoch || promise->written_epoch != status->epoch ||
            child->copy_epoch == 0 || child->copy_epoch > status->epoch)
            continue;
        promise->files_id = child_files_id(child);
        promise->stopped = promise->written;
        promise->stopped_epoch = status->epoch;
        promise->stopped_on = promise->written_on;
    }
}

static void abandon(const char *name)
{
    promise_of(name)->stopped = promise_of(name)->written = promise_of(name)->refused = 0;
    promise_of(name)->written_epoch = promise_of(name)->refused_epoch = files.index;
}

/* Unless an operator has asked for it, only the end of a trial returns to an earlier version. */
static void follow_restore(const struct state *state, const struct named_files *list)
{
    struct promise *promise = promise_of(list->name);
    Brood__FilesVersion newest = saved_files_newest(list->files);
    uint64_t files_id = saved_files_id(list->files);
    if (newest.origin != ORIGIN(RESTORE) ||
        (promise->restored == newest.number && promise->restored_files_id == files_id))
        return;
    promise->restored = newest.number;
    promise->restored_files_id = files_id;
    if (version_checks_is_requested(list->files)) {
        promise->requested = objects_contents(&newest);
        abandon(list->name);
        return;
    }
    g_autoptr(child_scope) child = state_child_or_sleeper(state, list->name);
    const struct trial_start *start = child != NULL ? state_checks_discarded(state, child) : NULL;
    if (start == NULL) return;
    coverage_count(COVERED_FILES_DISCARDED);
    if (objects_contents(&newest) != objects_contents(&start->files))
        world_fail("%s has not returned to the files that its trial has found", list->name);
    abandon(list->name);
}

static void follow_restores(const struct state *state)
{
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(state, &after, SIZE_MAX);
    EACH_POINTER (const struct named_files, list, lists)
        follow_restore(state, list);
}

/* Gives the last object of the child's new version its header. */
static void follow_commit(const struct state *state, const char *name, uint64_t files_id,
                          uint64_t copy_epoch, uint64_t parent_id)
{
    struct files_owner owner;
    promise_of(name)->committed = NULL;
    promise_of(name)->requested = 0;
    if (!state_find_files(state, name, files_id, &owner)) return;
    Brood__FilesVersion newest = saved_files_newest(owner.files);
    struct object *object = object_of(newest.content_id);
    if (object->header != NULL) return;
    object->parent_id = parent_id;
    Brood__FilesCopy *header = object->header = message_new(&brood__files_copy__descriptor);
    header->name = g_strdup(name);
    header->files_id = files_id;
    header->copy_epoch = copy_epoch;
    header->version = message_copy(&newest.base);
    trace("version %" PRIu64 " of the files of %s is committed", newest.number, name);
    /* Unlike a real leader, the simulation lets a replacement overlap a save. */
    if (newest.origin == ORIGIN(SAVE)) promise_of(name)->committed = header;
}

static void follow_merge(const Brood__ChainLink *link)
{
    struct object *first = object_of(link->content_id), *merged = object_of(link->object_id);
    if (merged->state != OBJECT_UPLOADED || first->merged_id == link->object_id) return;
    coverage_count(COVERED_LINKS_MERGED);
    merged->parent_id = link->parent_id;
    merged->merged_id = first->merged_id;
    first->merged_id = link->object_id;
}

static void follow_versions(const struct state *state, const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_COMMIT_SAVES) {
        const Brood__CommitSave *save = command->commit_saves->saves[0];
        follow_commit(state, save->name, save->files_id, save->copy_epoch, save->parent_id);
    } else if (command->kind_case == BROOD__COMMAND__KIND_REPLACE_FILES) {
        follow_commit(state, command->replace_files->name, command->replace_files->files_id,
                      state_index(state), 0);
    } else if (command->kind_case == BROOD__COMMAND__KIND_MERGE_LINKS) {
        follow_merge(command->merge_links->link);
    }
}

/* Most children never start again after a recovery, so their versions are checked too. */
static void check_adopted_versions(const struct state *state)
{
    EACH_HASH_VALUE (const struct promise, promise, files.promises) {
        const Brood__FilesCopy *last = promise->committed;
        struct files_owner owner;
        if (last == NULL || !objects_have(last->version) ||
            !state_find_files(state, last->name, last->files_id, &owner))
            continue;
        if (!saved_files_has_content(owner.files, last->version->content_id))
            world_fail("the recovery has missed version %" PRIu64 " of %s, which the store has",
                       last->version->number, last->name);
    }
}

/* A key that is deleted during a recovery loses the versions that it has already got back. */
static void follow_removal(const Brood__KeyRequest *request)
{
    if (request->kind != BROOD__KEY_REQUEST__KIND__REMOVE &&
        request->kind != BROOD__KEY_REQUEST__KIND__PURGE)
        return;
    g_autofree char *name = key_name(request->service, request->key);
    promise_of(name)->committed = NULL;
}

/* A key that is brought back must have its last writes, whereas a new one starts empty. */
static void follow_creation(const Brood__KeyRequest *request)
{
    g_autofree char *name = key_name(request->service, request->key);
    if (request->kind == BROOD__KEY_REQUEST__KIND__BRING_BACK)
        coverage_count(COVERED_KEY_BROUGHT_BACK);
    else abandon(name);
}

static void follow_purge(const Brood__KeyRequest *request)
{
    if (request->kind != BROOD__KEY_REQUEST__KIND__PURGE) return;
    g_autofree char *name = key_name(request->service, request->key);
    promise_of(name)->purged_index = files.index;
}

static void count_save(const struct state *state, const Brood__CommitSave *save)
{
    struct files_owner owner;
    coverage_count(COVERED_SAVE_COMMITTED);
    if (!state_find_files(state, save->name, save->files_id, &owner)) return;
    if (!saved_files_find(owner.files, saved_files_current(owner.files).number - 1).lost) return;
    coverage_count(COVERED_LOST_VERSION_SAVED);
    if (save->parent_id != 0) world_fail("%s has saved a difference from a lost base", save->name);
}

void file_checks_applied(const struct state *state, const Brood__Command *command,
                         const struct apply_result *result)
{
    files.index = state_index(state);
    if (command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA)
        files.copy_lacks_store = state_object_settings(state) == NULL;
    bool is_applied =
        result->fault.code == FAULT_NONE && result->changed && result->original_index == 0;
    if (is_applied) follow_versions(state, command);
    if (command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST && files.recoveries > 0 &&
        result->fault.code == FAULT_NONE)
        follow_removal(command->key_request);
    if (objects_have_survived() && state_era(state).files_known_index == files.index)
        check_adopted_versions(state);
    if (files.recoveries > 0) return;
    collect_objects(state);
    switch (command->kind_case) {
    case BROOD__COMMAND__KIND_REPORT: follow_report(state, command->report); break;
    case BROOD__COMMAND__KIND_CHILD_REQUEST:
        if (command->child_request->rebind) abandon(command->child_request->name);
        break;
    case BROOD__COMMAND__KIND_KEY_REQUEST:
        if (is_applied && result->created) follow_creation(command->key_request);
        if (is_applied) follow_purge(command->key_request);
        break;
    case BROOD__COMMAND__KIND_REPLACE_FILES:
        if (!is_applied) break;
        coverage_count(COVERED_FILES_REPLACED);
        abandon(command->replace_files->name);
        break;
    case BROOD__COMMAND__KIND_COMMIT_SAVES:
        if (is_applied) count_save(state, command->commit_saves->saves[0]);
        if (result->saves->responses[0]->result == SAVE_RESULT(FENCED))
            coverage_count(COVERED_SAVE_FENCED);
        break;
    default: break;
    }
    follow_restores(state);
}

/* ---- the operator */

static Brood__Command *upload_new(const struct named_files *list)
{
    Brood__ReplaceFiles *replace = message_new(&brood__replace_files__descriptor);
    replace->name = g_strdup(list->name);
    replace->origin = ORIGIN(UPLOAD);
    MESSAGE_SET(replace, files_id, saved_files_id(list->files));
    MESSAGE_SET(replace, base_id, objects_put(contents_new(0)));
    MESSAGE_SET(replace, abandon_data, random_happens(RANDOM_FILES, 500));
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REPLACE_FILES;
    command->replace_files = replace;
    command->idempotency_key =
        g_strdup_printf("replace the files of %s (%u)", list->name, files.objects->len);
    return command;
}

/* The object stays readable, as if it had been put back, so every other promise must still hold. */
static Brood__Command *loss_new(const struct named_files *list)
{
    g_autoptr(GArray) chain =
        saved_files_chain(list->files, saved_files_newest(list->files).content_id);
    uint64_t id =
        g_array_index(chain, Brood__ChainLink, random_below(RANDOM_FILES, chain->len)).object_id;
    Brood__MissingObjects *lost = message_new(&brood__missing_objects__descriptor);
    lost->name = g_strdup(list->name);
    lost->files_id = saved_files_id(list->files);
    lost->ids = g_memdup2(&id, sizeof id);
    lost->n_ids = 1;
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REVIEW_FILES;
    command->review_files = message_new(&brood__review_files__descriptor);
    command->review_files->lost = lost;
    command->idempotency_key =
        g_strdup_printf("lose a version of %s (%u)", list->name, files.objects->len);
    return command;
}

/* As the leader would. The command may be applied after later saves, or other merges. */
static void merge_links(const struct named_files *list)
{
    Brood__ChainLink link = saved_files_plan_merge(list->files, MERGE_UNBOUNDED);
    if (link.content_id == 0) return;
    link.object_id = objects_put(object_of(link.content_id)->contents);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_MERGE_LINKS;
    command->merge_links = message_new(&brood__merge_links__descriptor);
    command->merge_links->name = g_strdup(list->name);
    command->merge_links->files_id = saved_files_id(list->files);
    command->merge_links->link = message_copy(&link.base);
    command->idempotency_key = g_strdup_printf("merge links (%u)", files.objects->len);
    workload_submit(command, NULL, NULL);
}

static void replace_some(void *data)
{
    if (world_now() >= files.replacements_until) return;
    world_in(random_below(RANDOM_FILES, 40 * SECOND), NULL, replace_some, NULL, data);
    if (servers_leader() == NULL) return;
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(server_state(servers_leader()), &after, SIZE_MAX);
    for (guint i = lists->len; i-- > 0;)
        if (saved_files_current(((const struct named_files *)lists->pdata[i])->files).content_id ==
            0)
            g_ptr_array_remove_index(lists, i);
    if (lists->len == 0) return;
    EACH_POINTER (const struct named_files, list, lists)
        merge_links(list);
    /* An upload deletes the state, which the checks of counters and traders would take for a loss.
     */
    const struct named_files *target = lists->pdata[random_below(RANDOM_FILES, lists->len)];
    if (!callers_use(target->name) && trader_named(target->name) == NOBODY)
        workload_submit(upload_new(target), NULL, NULL);
    workload_submit(loss_new(lists->pdata[random_below(RANDOM_FILES, lists->len)]), NULL, NULL);
}

void file_checks_begin_replacements(moment until)
{
    files.replacements_until = until;
    world_in(10 * SECOND, NULL, replace_some, NULL, NULL);
}
