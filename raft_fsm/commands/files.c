/* files.c — commits saves, replaces a child's files, and reviews the copies that nodes have. */
#include "raft_fsm/commands/files.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/child/state_writes.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/versions.h"
#include <inttypes.h>

/* The newest spec for the owner's files, for message_free. NULL if their workload is removed. */
static Brood__ChildSpec *unpack_spec(const struct state *state, const struct files_owner *owner)
{
    if (owner->child != NULL) return spec_unpack(owner->child->spec);
    const struct workload *service = state_service(state, owner->table->head->workload);
    return service != NULL ? spec_unpack(service->wanted->spec) : NULL;
}

/* For message_free; NULL if there are no versions. */
static Brood__FilesVersion *newest_version_new(const struct saved_files *files)
{
    Brood__FilesVersion newest = saved_files_newest(files);
    return newest.number != 0 ? message_copy(&newest.base) : NULL;
}

static bool is_assigned_to(const struct files_owner *owner, const char *node)
{
    return owner->child != NULL && g_strcmp0(owner->child->node, node) == 0;
}

/* The last epoch whose changes are among the owner's unsaved files. */
static uint64_t unsaved_epoch(const struct files_owner *owner)
{
    return owner->unsaved_on != NULL && owner->data != NULL ? owner->data->index : 0;
}

/* -------------------------------------------------------------------- saves */

static Brood__SaveResponse *save_response_new(Brood__SaveResponse__Result result,
                                              const struct saved_files *files)
{
    Brood__SaveResponse *response = message_new(&brood__save_response__descriptor);
    response->result = result;
    response->version = newest_version_new(files);
    return response;
}

Brood__SaveResponse *files_defer_save(const char *reason)
{
    Brood__SaveResponse *response = save_response_new(SAVE_RESULT(DEFERRED), NULL);
    response->reason = g_strdup(reason);
    return response;
}

/* Only the chain of the newest version is known to be sound, unless that is lost. While objects are
 * being moved, nobody knows whether the previous store will ever supply them. */
static bool can_supply(const struct state *state, const struct saved_files *files,
                       uint64_t content_id)
{
    const Brood__FilesVersion newest = saved_files_newest(files);
    g_autoptr(GArray) chain = saved_files_chain(files, newest.content_id);
    while (chain->len > 0 && g_array_index(chain, Brood__ChainLink, 0).content_id != content_id)
        g_array_remove_index(chain, 0);
    if (chain->len == 0 || newest.lost) return false;
    const Brood__ObjectStoreSettings *settings = state_object_settings(state);
    if (settings == NULL || object_settings_phase(settings) != STORE_COPYING) return true;
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        if (!state_accepts_object(state, link->object_id)) return false;
    return true;
}

Brood__SaveResponse *files_check_save(const struct state *state, const char *node,
                                      const Brood__CommitSave *save)
{
    struct files_owner owner;
    if (!state_find_files(state, save->name, save->files_id, &owner) ||
        !files_copy_is_valid(state, &owner, node, save->copy_epoch))
        return save_response_new(SAVE_RESULT(FENCED), NULL);
    if (save->object_bytes == 0 || save->after != saved_files_newest(owner.files).number) {
        Brood__SaveResponse *response =
            save_response_new(SAVE_RESULT(OUT_OF_SEQUENCE), owner.files);
        if (owner.unsaved_on != NULL && owner.copy.state != FILE_COPY(SOLE))
            MESSAGE_SET(response, unsaved, true);
        return response;
    }
    if (save->parent_id == 0) return NULL;
    if (!can_supply(state, owner.files, save->parent_id))
        return save_response_new(SAVE_RESULT(NEEDS_BASE), owner.files);
    g_autoptr(GArray) links = saved_files_links(owner.files);
    if (links->len < LIMIT_FILES_LINKS) return NULL;
    return files_defer_save("the leader has not merged its earlier saves yet");
}

/* An upload can be delayed until later processes have changed the copy again. */
static bool covers_unsaved_files(const struct files_owner *owner, const char *node,
                                 const Brood__CommitSave *save)
{
    if (owner->unsaved_on == NULL) return true;
    if (owner->copy.state == FILE_COPY(SOLE)) return true;
    if (save->has_epoch && save->epoch != unsaved_epoch(owner))
        return save->epoch > unsaved_epoch(owner);
    if (save->is_final) return copy_has_failed(owner->copy.state);
    return !save->has_epoch && is_assigned_to(owner, node) &&
           owner->child->assigned->saves_release != 0;
}

/* The child may already have the spec of its next process. */
static uint64_t writing_release(const struct state *state, const struct files_owner *owner,
                                const Brood__CommitSave *save)
{
    const struct child_record *process = state_child(state, save->name);
    if (process != NULL && process->assigned->saves_release != 0 &&
        process->assigned->files->copy_epoch == save->copy_epoch)
        return process->assigned->saves_release;
    if (owner->key != NULL) return owner->key->release;
    Brood__FilesVersion newest = saved_files_newest(owner->files);
    return newest.number != 0 ? newest.release : owner->child->release;
}

static const struct stored_state *owner_stored(const struct files_owner *owner)
{
    return owner->child != NULL ? owner->child->stored : key_table_stored(owner->table, owner->key);
}

static Brood__SaveResponse *commit_save(struct state *state, const Brood__CommitSaves *command,
                                        const Brood__CommitSave *save)
{
    const char *node = command->node != NULL ? command->node : "";
    Brood__SaveResponse *response = files_check_save(state, node, save);
    if (response != NULL) return response;
    struct fault fault;
    if (!state_check_new_object(state, command->object_id, &fault))
        return files_defer_save(fault.detail);
    struct files_owner owner;
    state_find_files(state, save->name, save->files_id, &owner);
    Brood__ChainLink link = BROOD__CHAIN_LINK__INIT, *links = &link;
    link.content_id = link.object_id = command->object_id;
    link.parent_id = save->parent_id;
    link.bytes = save->bytes;
    link.whole_bytes = save->whole_bytes;
    const struct version_change change = {.release = writing_release(state, &owner, save),
                                          .files_number = save->after + 1,
                                          .content_id = link.content_id,
                                          .size_bytes = save->size_bytes,
                                          .links = &links,
                                          .link_count = 1};
    const struct version_rule rule = owner_version_rule(state, &owner);
    g_autoptr(saved_files_scope) old =
        owner.files != NULL ? saved_files_ref(owner.files) : saved_files_new(save->files_id);
    struct saved_files *files = NULL;
    if (!saved_files_has_content(owner.files, link.content_id))
        files = versions_add(old, owner_stored(&owner), &change, &rule);
    if (files == NULL) return files_defer_save("its object does not fit the earlier ones");
    response = save_response_new(SAVE_RESULT(COMMITTED), files);
    owner_record_save(state, &owner, files, covers_unsaved_files(&owner, node, save));
    return response;
}

void apply_commit_saves(struct state *state, const Brood__CommitSaves *command,
                        struct apply_result *result)
{
    result->saves = message_new(&brood__save_responses__descriptor);
    EACH_REPEATED (const Brood__CommitSave, save, command, saves) {
        Brood__SaveResponse *response = commit_save(state, command, save);
        result->changed |= response->result == SAVE_RESULT(COMMITTED);
        MESSAGE_APPEND(result->saves, responses, response);
    }
}

void apply_merge_links(struct state *state, const Brood__MergeLinks *command,
                       struct apply_result *result)
{
    if (!state_check_new_object(state, command->link->object_id, &result->fault)) return;
    struct files_owner owner;
    struct saved_files *files = NULL;
    if (state_find_files(state, command->name, command->files_id, &owner) &&
        saved_files_has_content(owner.files, command->link->content_id))
        files = saved_files_relink(owner.files, &command->link, 1);
    result->changed = files != NULL;
    if (files != NULL) owner_record_save(state, &owner, files, false);
    else fault_set(&result->fault, FAULT_CONFLICT, "", "no version needs these links any more");
}

/* ------------------------------------------------------------- replacements */

/* Checks that the name is that of a key which may be created with the command's parameters. */
static bool check_new_key(const struct state *state, const Brood__ReplaceFiles *command,
                          char *service, struct fault *fault)
{
    if (service == NULL) return state_no_child(state, command->name, "", fault);
    Brood__KeyRequest request = BROOD__KEY_REQUEST__INIT;
    request.service = service;
    request.key = (char *)key_name_key(command->name);
    MESSAGE_BORROW(&request, parameters, command);
    return check_key_creation(state, &request, fault);
}

/* A reference to the child or sleeper whose files are replaced, or NULL if there is none. */
static struct child_record *find_replaced(const struct state *state, const char *name)
{
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) return key_as_child(state, sleeper);
    const struct child_record *child = state_child(state, name);
    return child != NULL && !child->removing ? child_ref(child) : NULL;
}

static bool check_source(const Brood__ReplaceFiles *command, const struct spec *spec,
                         struct fault *fault)
{
    bool has_origin = command->origin == ORIGIN(UPLOAD) || command->origin == ORIGIN(COPY);
    if (!has_origin || command->files_id == 0)
        return fault_set(fault, FAULT_INVALID, "", "the new files have not been stored");
    uint64_t max_bytes = spec_files_space(spec, strchr(command->name, '/') != NULL);
    if (command->size_bytes > max_bytes)
        return fault_set(fault, FAULT_LIMIT, "",
                         "the files have %" PRIu64 " bytes, but limits.disk of '%s' is %" PRIu64,
                         command->size_bytes, command->name, max_bytes);
    return true;
}

/* A child whose files are disposable can still get a state. */
static bool check_saved(const Brood__ReplaceFiles *command, const struct spec *spec,
                        const struct child_record *child, struct fault *fault)
{
    bool had_files = child != NULL && saved_files_has_versions(child->files);
    if (spec->saved || (spec->channel && !spec->bound && command->base_id == 0 && !had_files))
        return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "the files of '%s' are not saved: set 'files: saved' in its spec",
                     command->name);
}

static bool check_state(const struct state *state, const Brood__ReplaceFiles *command,
                        const struct spec *spec, const struct child_record *child,
                        struct fault *fault)
{
    if (command->state == NULL && command->alarm_at == 0) return true;
    if (!spec->channel)
        return fault_set(
            fault, FAULT_CONFLICT, "",
            "'%s' cannot get a stored state or an alarm: set 'channel: true' in its spec",
            command->name);
    return command->state == NULL ||
           state_replacement_check(state, spec, child != NULL ? child->stored : NULL,
                                   command->state, fault);
}

/* The objects were stored under a files_id before the command was proposed. */
static bool check_files_id(const struct state *state, const Brood__ReplaceFiles *command,
                           const struct child_record *child, struct fault *fault)
{
    struct files_owner other;
    uint64_t own_id =
        child != NULL ? child_files_id(child) : state_inherited_files_id(state, command->name);
    bool is_usable = own_id != 0
                         ? command->files_id == own_id
                         : command->files_id <= state->index &&
                               !state_find_files(state, command->name, command->files_id, &other);
    if (is_usable) return true;
    fault_set(fault, FAULT_CONFLICT, "", "'%s' was created or removed while its files were stored",
              command->name);
    fault->retryable = true;
    return false;
}

static bool check_existing(const struct state *state, const Brood__ReplaceFiles *command,
                           const struct child_record *child, struct fault *fault)
{
    if (command->n_parameters > 0)
        return fault_set(fault, FAULT_CONFLICT, "/parameters",
                         "'%s' exists, so it cannot be given parameters here", child->name);
    if (child_is_asleep(child) &&
        !key_check_record(state, state_service_of(state, child), child_key(child), fault))
        return false;
    const char *node = child_has_unsaved_files(child) ? child_files_on(child) : NULL;
    if (node == NULL || command->abandon_data) return true;
    fault_set(fault, FAULT_CONFLICT, "/abandon_data", "'%s' has files on '%s' that are not saved",
              child->name, node);
    return fault_advise(fault, ADVICE_ABANDON_DATA, NULL, NULL);
}

/* The child's list with the new version, for saved_files_unref. */
static struct saved_files *replace_version(const struct state *state,
                                           const struct child_record *child,
                                           const Brood__ReplaceFiles *command, bool *is_held)
{
    Brood__ChainLink link = BROOD__CHAIN_LINK__INIT, *links = &link;
    link.content_id = link.object_id = command->base_id;
    link.bytes = link.whole_bytes = command->size_bytes;
    const struct version_change change = {.origin = command->origin,
                                          .release = child_release_label(state, child).number,
                                          .files_number = saved_files_newest(child->files).number +
                                                          child->spec->saved,
                                          .content_id = link.content_id,
                                          .size_bytes = command->size_bytes,
                                          .links = &links,
                                          .link_count = command->base_id != 0,
                                          .held_ms = VERSION_HOLD_MS};
    return child_replace_version(state, child, change, is_held);
}

static bool check_held(const struct state *state, const Brood__ReplaceFiles *command,
                       const struct child_record *child, struct fault *fault)
{
    bool is_held;
    saved_files_unref(replace_version(state, child, command, &is_held));
    return is_held || command->abandon_data || restore_refuse_unheld(child, fault);
}

bool check_replace_files(const struct state *state, const Brood__ReplaceFiles *command,
                         struct apply_result *result)
{
    struct fault *fault = &result->fault;
    if (!restore_check_adopted(state, command->name, fault)) return false;
    g_autoptr(child_scope) child = find_replaced(state, command->name);
    g_autofree char *service = key_name_service(command->name);
    if (child == NULL && !check_new_key(state, command, service, fault)) return false;
    const struct spec *spec =
        child != NULL ? child->spec : state_service(state, service)->wanted->spec;
    if (!check_saved(command, spec, child, fault)) return false;
    uint64_t newest = child != NULL ? saved_files_current(child->files).number : 0;
    if (!check_condition(command->condition, newest, fault)) return false;
    if (!check_source(command, spec, fault)) return false;
    if (!check_files_id(state, command, child, fault)) return false;
    if (command->base_id != 0 && !state_check_new_object(state, command->base_id, fault))
        return false;
    if (!check_state(state, command, spec, child, fault)) return false;
    if (child != NULL && !check_existing(state, command, child, fault)) return false;
    if (child != NULL && !check_held(state, command, child, fault)) return false;
    result->created = child == NULL;
    result->changed = true;
    return true;
}

void apply_replace_files(struct state *state, const Brood__ReplaceFiles *command,
                         struct apply_result *result)
{
    if (!check_replace_files(state, command, result)) return;
    g_autofree char *service = key_name_service(command->name);
    if (result->created)
        child_create(state, command->name, state_workload(state, service)->wanted,
                     &(struct child_origin){.parameters = PARAMETERS_OF(command), .stopped = true});
    struct child_record *next = child_copy(sleeper_load(state, command->name));
    if (next->files == NULL) next->files = saved_files_new(command->files_id);
    child_set_versions(state, next, replace_version(state, next, command, NULL));
    child_set_stored(next,
                     child_replaced_state(state, next->stored, command->state, command->alarm_at));
    g_autofree char *text =
        g_strdup_printf("version %" PRIu64 " was %s", saved_files_current(next->files).number,
                        command->origin == ORIGIN(COPY) ? "copied" : "uploaded");
    state_record_child(state, next, "updated", text);
    if (next->spec->saved) child_revoke_copy(next);
    bool restarts = next->node != NULL && !next->want_down;
    child_abandon_state(state, next, "its data were replaced");
    child_store(state, next, restarts ? "restart" : NULL);
    result->child = child_ref(state_child(state, command->name));
}

/* ------------------------------------------------------------------- sweeps */

/* Whether a child of this name relies on the node's directory without saving it. Any record of a
 * copy there is from an earlier spec or child, and does not describe the directory. */
static bool has_other_use(const struct state *state, const char *node, const char *name)
{
    if (data_retained(state, name, node) != NULL) return true;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL) return false;
    if (!child->spec->saved)
        return !copy_has_failed(child->rare->copy_state) && data_is_in_use(state, name, node);
    return !copy_is_issued(child->rare->copy_state) && child_has_unsaved_files(child) &&
           g_str_equal(child_files_on(child), node);
}

static bool owes_report(const struct state *state, const char *node)
{
    const struct node_record *record = state_node(state, node);
    return record != NULL && record->files_report != FILES_REPORT(DONE);
}

/* Whether the state cannot know what has become of the copy. */
static bool is_unknown(const struct state *state, const Brood__FilesCopy *copy)
{
    return !state_has_reviewed_store(state) || MAX(copy->files_id, copy->copy_epoch) > state->index;
}

/* NULL for most keys. */
static const Brood__ChildRare *owner_rare(const struct files_owner *owner)
{
    if (owner->child != NULL) return owner->child->rare;
    return owner->key != NULL ? owner->key->rare : NULL;
}

/* Sets `*owner` if it finds one, as it always does for CURRENT and STALE. */
static Brood__FilesCopy__Verdict find_verdict(const struct state *state, const char *node,
                                              const Brood__FilesCopy *copy,
                                              struct files_owner *owner)
{
    if (is_unknown(state, copy)) return VERDICT(KEEP);
    if (!copy->set_aside && has_other_use(state, node, copy->name)) return VERDICT(KEEP);
    bool is_adopted = state_has_adopted_files(state);
    if (!state_find_files(state, copy->name, copy->files_id, owner))
        return is_adopted && !state_files_may_be_lost(state, copy->files_id) ? VERDICT(ERASE)
                                                                             : VERDICT(KEEP);
    if (copy->set_aside) return VERDICT(STALE);
    if (files_copy_is_valid(state, owner, node, copy->copy_epoch)) return VERDICT(CURRENT);
    if (!is_adopted) return VERDICT(KEEP);
    if (owner->child != NULL && g_strcmp0(child_former_copy_on(owner->child), node) == 0)
        return VERDICT(KEEP);
    /* It may be newer than the recovered versions, or be all that a removed child has. */
    if (state_index_is_lost(state, copy->copy_epoch) && owner->copy.epoch < copy->copy_epoch)
        return VERDICT(KEEP);
    /* If the store cannot supply the newest version, a stale copy may be the best that is left. */
    if (saved_files_newest(owner->files).lost) return VERDICT(KEEP);
    if (owner_rare(owner) != NULL && owner_rare(owner)->restore_error != NULL) return VERDICT(KEEP);
    return g_strcmp0(owner->unsaved_on, node) == 0 ? VERDICT(KEEP) : VERDICT(STALE);
}

/* Whether the copy must be set aside when it becomes stale, even if its responses were durable. */
static bool is_irreplaceable(const struct files_owner *owner, const Brood__FilesCopy *copy)
{
    if (!copy->unsaved || copy->set_aside) return false;
    if (copy->version != NULL &&
        saved_files_find_content(owner->files, copy->version->content_id).lost)
        return true;
    return owner->copy.state == FILE_COPY(STRANDED) && owner->copy.epoch == copy->copy_epoch &&
           copy->error != NULL;
}

Brood__FilesCopy *files_judge_copy(const struct state *state, const char *node,
                                   const Brood__FilesCopy *copy)
{
    struct files_owner owner = {0};
    Brood__FilesCopy *response = message_new(&brood__files_copy__descriptor);
    response->name = g_strdup(copy->name);
    response->files_id = copy->files_id;
    response->copy_epoch = copy->copy_epoch;
    if (copy->set_aside) MESSAGE_SET(response, set_aside, true);
    MESSAGE_SET(response, verdict, find_verdict(state, node, copy, &owner));
    if (file_adoption_has_missed(state, node, copy) && !has_other_use(state, node, copy->name)) {
        response->verdict = VERDICT(STALE);
        MESSAGE_SET(response, unsaved, true);
    }
    if (is_irreplaceable(&owner, copy)) MESSAGE_SET(response, unsaved, true);
    response->version = newest_version_new(owner.files);
    if (response->verdict != VERDICT(CURRENT)) return response;
    message_autofree Brood__ChildSpec *spec = unpack_spec(state, &owner);
    if (spec != NULL) response->saves = message_copy(&spec_saves(spec)->base);
    return response;
}

enum copy_news { NEWS_NONE, NEWS_SAVED, NEWS_UNSAVED, NEWS_SET_ASIDE, NEWS_DAMAGED };

/* The copy stays until an operator deletes it, and each sweep reports it again. */
static bool lacks_incident(const struct state *state, const struct files_owner *owner,
                           const char *node)
{
    if (owner->key != NULL && state_sleeper(state, owner->key->name) != owner->key) return false;
    if (owner->key != NULL && state_child(state, owner->key->name) != NULL) return false;
    const Brood__ChildRare *rare = owner_rare(owner);
    if (rare == NULL || rare->set_aside_on == NULL) return true;
    /* It replaces the warning that changes may be lost, but two nodes must not take turns. */
    return !g_str_equal(rare->set_aside_on, node) &&
           state->steady_ms >= rare->incident_ms + RECENT_MS;
}

/* A recovery has bound the owner to this copy, which its node has since found to be damaged. */
static bool is_damaged_binding(const struct state *state, const struct files_owner *owner,
                               const char *node, const Brood__FilesCopy *copy)
{
    if (!copy->set_aside || g_strcmp0(owner->unsaved_on, node) != 0) return false;
    if (copy->copy_epoch != owner->copy.epoch) return false;
    Brood__FilesVersion newest = saved_files_newest(owner->files);
    return copy->epoch >= unsaved_epoch(owner) && copy->epoch < state->era.index &&
           files_version_is_later(copy->version, &newest);
}

/* Sets `*owner` unless there is no news. */
static enum copy_news find_news(const struct state *state, const char *node,
                                const Brood__FilesCopy *copy, struct files_owner *owner)
{
    Brood__FilesCopy__Verdict verdict = find_verdict(state, node, copy, owner);
    /* The key that a late node has had may since have been created again, without those files. */
    if (verdict == VERDICT(KEEP) && copy->set_aside &&
        state_files_may_be_lost(state, copy->files_id)) {
        g_autoptr(child_scope) child = state_child_or_sleeper(state, copy->name);
        if (child != NULL && state_find_files(state, copy->name, child_files_id(child), owner))
            verdict = VERDICT(STALE);
    }
    if (verdict == VERDICT(STALE) && is_damaged_binding(state, owner, node, copy))
        return NEWS_DAMAGED;
    if (verdict == VERDICT(STALE))
        return copy->set_aside && lacks_incident(state, owner, node) ? NEWS_SET_ASIDE : NEWS_NONE;
    if (verdict != VERDICT(CURRENT) || is_assigned_to(owner, node)) return NEWS_NONE;
    if (copy->epoch < unsaved_epoch(owner) || copy->epoch > state->index) return NEWS_NONE;
    if (copy->unsaved && copy->error != NULL) {
        g_autofree char *error = copy_bound_text(copy->error);
        return g_strcmp0(error, owner->copy.error) != 0 ? NEWS_UNSAVED : NEWS_NONE;
    }
    uint64_t number = copy->version != NULL ? copy->version->number : 0;
    Brood__FilesVersion newest = saved_files_newest(owner->files);
    bool is_saved = !copy->unsaved && number == newest.number && !newest.lost;
    return is_saved && copy_has_failed(owner->copy.state) ? NEWS_SAVED : NEWS_NONE;
}

bool files_copy_has_news(const struct state *state, const char *node, const Brood__FilesCopy *copy)
{
    struct files_owner owner;
    if (owes_report(state, node)) return file_adoption_has_news(state, node, copy);
    return find_news(state, node, copy, &owner) != NEWS_NONE;
}

bool files_review_sweep(const struct state *state, const char *node, const Brood__Sweep *sweep,
                        Brood__ReviewFiles **review, struct fault *fault)
{
    const struct node_record *record = state_node(state, node);
    *review = NULL;
    if (record == NULL || (sweep->n_copies == 0 && !sweep->complete)) return true;
    if (owes_report(state, node) && !state_has_reviewed_store(state))
        return fault_set(fault, FAULT_UNAVAILABLE, "", REASON_STORE_UNREVIEWED);
    message_autofree Brood__ReviewFiles *news = message_new(&brood__review_files__descriptor);
    news->node = g_strdup(node);
    MESSAGE_SET(news, session, sweep->has_session ? sweep->session : record->session);
    if (sweep->complete && owes_report(state, node)) MESSAGE_SET(news, complete, true);
    EACH_REPEATED (const Brood__FilesCopy, copy, sweep, copies)
        if (files_copy_has_news(state, node, copy))
            MESSAGE_APPEND(news, copies, message_copy(&copy->base));
    if (news->n_copies > 0 || news->complete) *review = g_steal_pointer(&news);
    return true;
}

static void record_set_aside(struct state *state, const char *node, const char *name)
{
    const struct child_record *child = sleeper_load(state, name);
    if (child == NULL) return;
    struct child_record *next = child_copy(child);
    copy_record_set_aside(state, next, node);
    child_store(state, next, NULL);
}

/* Returns whether the state has changed. */
static bool review_copy(struct state *state, const char *node, const Brood__FilesCopy *copy)
{
    struct files_owner owner;
    g_autofree char *error = copy->error != NULL ? copy_bound_text(copy->error) : NULL;
    switch (find_news(state, node, copy, &owner)) {
    case NEWS_NONE: return false;
    case NEWS_SAVED: owner_record_save(state, &owner, NULL, true); break;
    case NEWS_UNSAVED: owner_record_unsaved(state, &owner, copy->epoch, error); break;
    case NEWS_SET_ASIDE: record_set_aside(state, node, copy->name); break;
    case NEWS_DAMAGED:
        owner_record_save(state, &owner, NULL, true);
        if (find_news(state, node, copy, &owner) == NEWS_SET_ASIDE)
            record_set_aside(state, node, copy->name);
        break;
    }
    return true;
}

/* ------------------------------------------------------------ lost versions */

/* The owner's list without the earlier versions that were left in an abandoned bucket, for
 * saved_files_unref; or NULL if that changes nothing. */
static struct saved_files *without_abandoned(const struct state *state,
                                             const struct files_owner *owner,
                                             const Brood__MissingObjects *lost)
{
    EACH_IN (const uint64_t, id, lost->ids, lost->n_ids)
        if (!state_has_abandoned_object(state, *id) || !saved_files_has_object(owner->files, *id))
            return NULL;
    if (lost->n_ids == 0) return NULL;
    g_autoptr(saved_files_scope) rest = saved_files_without(owner->files, lost->ids, lost->n_ids);
    bool keeps_newest = saved_files_newest(rest).number == saved_files_newest(owner->files).number;
    return keeps_newest ? g_steal_pointer(&rest) : NULL;
}

bool files_loss_is_news(const struct state *state, const Brood__MissingObjects *lost)
{
    struct files_owner owner;
    if (!state_find_files(state, lost->name, lost->files_id, &owner)) return false;
    g_autoptr(saved_files_scope) rest = without_abandoned(state, &owner, lost);
    if (rest == NULL) rest = saved_files_lose(owner.files, lost->ids, lost->n_ids);
    return rest != NULL;
}

/* The newest version stays in the list, because its object may be put back, and because the child
 * must not return to an earlier one unnoticed. */
static bool record_loss(struct state *state, const Brood__MissingObjects *lost)
{
    if (!files_loss_is_news(state, lost)) return false;
    struct files_owner owner;
    state_find_files(state, lost->name, lost->files_id, &owner);
    struct saved_files *rest = without_abandoned(state, &owner, lost);
    if (rest == NULL) rest = saved_files_lose(owner.files, lost->ids, lost->n_ids);
    if (saved_files_newest(rest).lost && !saved_files_newest(owner.files).lost)
        owner_record_loss(state, &owner, rest);
    else owner_record_save(state, &owner, rest, false);
    return true;
}

void apply_review_files(struct state *state, const Brood__ReviewFiles *command,
                        struct apply_result *result)
{
    if (command->lost != NULL) {
        result->changed = record_loss(state, command->lost);
        return;
    }
    const struct node_record *node =
        command->node != NULL ? state_node(state, command->node) : NULL;
    if (command->node != NULL && (node == NULL || node->session != command->session)) {
        fault_set(&result->fault, FAULT_CONFLICT, "/session",
                  "this session of the node has ended: register again");
        return;
    }
    if (node == NULL || owes_report(state, node->name)) {
        file_adoption_review(state, command);
        EACH_REPEATED (const Brood__FilesCopy, copy, command, copies)
            key_admit_found(state, copy->name);
        result->changed = true;
        return;
    }
    EACH_REPEATED (const Brood__FilesCopy, copy, command, copies)
        result->changed |= review_copy(state, command->node, copy);
}
