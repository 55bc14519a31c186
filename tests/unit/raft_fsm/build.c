#include "tests/unit/raft_fsm/build.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/json/json.h"
#include "lib/model/manifest/manifest.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/object_settings.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <string.h>

/* In every test program that builds commands. */
__attribute__((constructor)) static void make_defects_fatal(void)
{
    g_log_set_fatal_mask(DEFECT_LOG_DOMAIN, G_LOG_LEVEL_CRITICAL);
}

static Brood__Command *command_new(Brood__Command__KindCase kind)
{
    Brood__Command *command = g_new(Brood__Command, 1);
    brood__command__init(command);
    command->kind_case = kind;
    command->has_at_ms = true;
    command->at_ms = 1000;
    return command;
}

Brood__Command *put_child(const char *name, const char *program)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_CHILD);
    Brood__ChildSpec *spec = g_new(Brood__ChildSpec, 1);
    brood__child_spec__init(spec);
    spec->name = g_strdup(name);
    spec->n_command = 1;
    spec->command = g_new0(char *, 1);
    spec->command[0] = g_strdup(program);
    command->put_child = g_new(Brood__PutChild, 1);
    brood__put_child__init(command->put_child);
    command->put_child->spec = spec;
    return command;
}

Brood__Command *child_request(const char *name, Brood__ChildRequest__Kind kind, const char *node)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_CHILD_REQUEST);
    Brood__ChildRequest *request = command->child_request = g_new(Brood__ChildRequest, 1);
    brood__child_request__init(request);
    request->name = g_strdup(name);
    request->kind = kind;
    request->node = g_strdup(node);
    if (kind == BROOD__CHILD_REQUEST__KIND__SIGNAL) request->signal = g_strdup("SIGHUP");
    return command;
}

void *message_of(const ProtobufCMessageDescriptor *type, const char *text)
{
    g_autofree char *json = g_strdelimit(g_strdup(text), "'", '"');
    struct fault fault;
    void *message = json_decode_text(type, json, strlen(json), &fault);
    if (message == NULL) g_error("%s: %s", text, fault.detail);
    return message;
}

Brood__Command *put_settings(const char *text)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_CLUSTER);
    command->put_cluster = message_of(&brood__put_cluster__descriptor, text);
    return command;
}

Brood__Command *put_parameters(const struct state *state, Brood__LeaseParameters *parameters)
{
    Brood__Command *command = put_settings("{}");
    MESSAGE_SET(parameters, version, state_lease_parameters(state)->version);
    command->put_cluster->parameters = parameters;
    return command;
}

Brood__Command *settle_era_command(const struct state *state)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_SETTLE_ERA);
    command->settle_era = message_new(&brood__settle_era__descriptor);
    command->settle_era->number = state_era(state).number;
    return command;
}

Brood__Command *create_token(const char *text)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_CREATE_TOKEN);
    command->create_token = message_new(&brood__create_token__descriptor);
    command->create_token->token = message_of(&brood__token_request__descriptor, text);
    command->create_token->token->sha256 =
        g_compute_checksum_for_string(G_CHECKSUM_SHA256, text, -1);
    return command;
}

Brood__Command *revoke_token(const char *id)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REVOKE_TOKEN);
    command->revoke_token = message_new(&brood__revoke_token__descriptor);
    command->revoke_token->id = g_strdup(id);
    return command;
}

Brood__Command *remove_machine(const char *name, uint64_t server, bool force)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_REMOVE_MACHINE;
    command->remove_machine = message_new(&brood__remove_machine__descriptor);
    command->remove_machine->name = g_strdup(name);
    MESSAGE_SET(command->remove_machine, server, server);
    MESSAGE_SET(command->remove_machine, force, force);
    return command;
}

Brood__Command *join_node(const char *name, const char *key)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_JOIN);
    command->join = message_new(&brood__join__descriptor);
    command->join->name = g_strdup(name);
    command->join->key = g_strdup(key);
    return command;
}

Brood__Command *by_token(const char *id, Brood__Command *command)
{
    command->caller = message_of(&brood__caller__descriptor,
                                 "{'name':'token:x','from':'::1','request_id':'r-1'}");
    command->caller->token = g_strdup(id);
    return command;
}

Brood__Command *advance_keys(const char *service)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_ADVANCE_KEYS);
    command->advance_keys = message_new(&brood__advance_keys__descriptor);
    command->advance_keys->service = g_strdup(service);
    return command;
}

Brood__Command *key_request(const char *key, bool removes)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_KEY_REQUEST;
    command->key_request = message_new(&brood__key_request__descriptor);
    command->key_request->service = g_strdup("web");
    command->key_request->key = g_strdup(key);
    if (removes) command->key_request->kind = BROOD__KEY_REQUEST__KIND__REMOVE;
    return command;
}

Brood__Command *key_request_of(const char *key, Brood__KeyRequest__Kind kind)
{
    Brood__Command *command = key_request(key, false);
    command->key_request->kind = kind;
    return command;
}

Brood__Command *put_member(const char *group, const char *name, bool leave)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_MEMBER);
    command->put_member = g_new(Brood__PutMember, 1);
    brood__put_member__init(command->put_member);
    command->put_member->group = g_strdup(group);
    command->put_member->name = g_strdup(name);
    command->put_member->has_leave = true;
    command->put_member->leave = leave;
    return command;
}

Brood__Command *put_supervisor(const char *name, int max_children)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_SUPERVISOR);
    command->put_supervisor = g_new(Brood__PutSupervisor, 1);
    brood__put_supervisor__init(command->put_supervisor);
    Brood__ApplicationSettings *spec = command->put_supervisor->spec =
        g_new(Brood__ApplicationSettings, 1);
    brood__application_settings__init(spec);
    spec->name = g_strdup(name);
    spec->has_max_children = max_children >= 0;
    spec->max_children = max_children >= 0 ? (uint32_t)max_children : 0;
    return command;
}

Brood__Command *delete_supervisor(const char *name)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_DELETE_SUPERVISOR);
    command->delete_supervisor = g_new(Brood__DeleteSupervisor, 1);
    brood__delete_supervisor__init(command->delete_supervisor);
    command->delete_supervisor->name = g_strdup(name);
    MESSAGE_SET(command->delete_supervisor, force, true);
    return command;
}

Brood__Command *register_node(const char *name, const char *id, const char *boot_id)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REGISTER_NODE);
    Brood__RegisterNode *request = command->register_node = g_new(Brood__RegisterNode, 1);
    brood__register_node__init(request);
    request->name = g_strdup(name);
    Brood__AgentRegistration *registration = request->registration =
        g_new(Brood__AgentRegistration, 1);
    brood__agent_registration__init(registration);
    registration->id = g_strdup(id);
    MESSAGE_SET(registration, spec_level, SPEC_LEVEL);
    registration->boot_id = g_strdup(boot_id);
    registration->address = g_strdup("127.0.0.1");
    return command;
}

Brood__Command *node_condition(const char *node, Brood__Machine__Condition condition)
{
    Brood__Command *command = node_change(node, BROOD__NODE_CHANGE__KIND__SET_CONDITION);
    MESSAGE_SET(command->node_change, node_condition, condition);
    return command;
}

Brood__Command *sweep_command(void)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_FORGET);
    command->forget = message_of(&brood__forget__descriptor, "{'unused':true}");
    return command;
}

Brood__Command *node_change(const char *name, Brood__NodeChange__Kind kind)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_NODE_CHANGE);
    command->node_change = g_new(Brood__NodeChange, 1);
    brood__node_change__init(command->node_change);
    command->node_change->name = g_strdup(name);
    command->node_change->kind = kind;
    return command;
}

Brood__Command *forced_drain(const char *name)
{
    Brood__Command *command = node_change(name, BROOD__NODE_CHANGE__KIND__DRAIN);
    MESSAGE_SET(command->node_change, force, true);
    return command;
}

Brood__Command *assign(const struct state *state, const char *name, const char *node)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_ASSIGN);
    const struct child_record *child = state_child(state, name);
    const struct node_record *record = node != NULL ? state_node(state, node) : NULL;
    Brood__Assign__Item *item = g_new(Brood__Assign__Item, 1);
    brood__assign__item__init(item);
    item->name = g_strdup(name);
    item->generation = child != NULL ? child->generation : 0;
    item->decided_at = child != NULL ? child->modify_index : 0;
    item->node = g_strdup(node);
    item->has_session = record != NULL;
    item->session = record != NULL ? record->session : 0;
    if (node == NULL) {
        item->reason = g_strdup("no node fits");
        MESSAGE_SET(item, no_node_fits, true);
    }
    command->assign = g_new(Brood__Assign, 1);
    brood__assign__init(command->assign);
    command->assign->n_items = 1;
    command->assign->items = g_new0(Brood__Assign__Item *, 1);
    command->assign->items[0] = item;
    return command;
}

Brood__Command *report(const struct state *state, const char *name, Brood__ChildState reported,
                       bool ended)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REPORT);
    const struct child_record *child = state_child(state, name);
    const struct node_record *node =
        child != NULL && child->node != NULL ? state_node(state, child->node) : NULL;
    command->report = g_new(Brood__Report, 1);
    brood__report__init(command->report);
    command->report->node = g_strdup(node != NULL ? node->name : "nowhere");
    Brood__AgentReport *body = command->report->report = g_new(Brood__AgentReport, 1);
    brood__agent_report__init(body);
    body->has_session = true;
    body->session = node != NULL ? node->session : 0;
    Brood__ChildStatus *status = g_new(Brood__ChildStatus, 1);
    brood__child_status__init(status);
    status->name = g_strdup(name);
    status->has_epoch = status->has_incarnation = status->has_state = status->has_pid = true;
    status->epoch = child != NULL ? child->epoch : 0;
    status->incarnation = child != NULL ? child->incarnation + 1 : 1;
    status->state = reported;
    status->pid = ended ? 0 : 100;
    status->has_ended = true;
    status->ended = ended;
    if (child != NULL && child->assigned->saves_release != 0)
        status->saves = message_of(&brood__save_status__descriptor, "{'complete':true}");
    body->n_children = 1;
    body->children = g_new0(Brood__ChildStatus *, 1);
    body->children[0] = status;
    return command;
}

Brood__Command *report_spent(const struct state *state, const char *name)
{
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__BACKOFF, true);
    Brood__ChildStatus *status = command->report->report->children[0];
    status->has_limit_reached = status->limit_reached = true;
    status->has_failure = true;
    status->failure = BROOD__CHILD_STATUS__FAILURE__CRASH;
    return command;
}

Brood__Command *commit_save(const struct state *state, const char *name, uint64_t object_id)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_COMMIT_SAVES);
    Brood__CommitSaves *saves = command->commit_saves =
        message_new(&brood__commit_saves__descriptor);
    Brood__CommitSave *save = message_new(&brood__commit_save__descriptor);
    MESSAGE_APPEND(saves, saves, save);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    bool has_copy = child != NULL && child->copy_epoch != 0;
    save->name = g_strdup(name);
    saves->node = g_strdup(has_copy ? child->rare->copy_on : "nowhere");
    MESSAGE_SET(saves, object_id, object_id);
    MESSAGE_SET(save, size_bytes, object_id);
    MESSAGE_SET(save, object_bytes, 1);
    if (!has_copy) return command;
    save->files_id = child_files_id(child);
    save->copy_epoch = child->copy_epoch;
    save->after = saved_files_newest(child->files).number;
    MESSAGE_SET(save, epoch, child->epoch);
    MESSAGE_SET(save, is_final, child->node == NULL);
    return command;
}

Brood__Command *replace_files(const struct state *state, const char *name, uint64_t object_id)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REPLACE_FILES);
    Brood__ReplaceFiles *replace = message_new(&brood__replace_files__descriptor);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    replace->name = g_strdup(name);
    replace->origin = ORIGIN(UPLOAD);
    MESSAGE_SET(replace, files_id, child != NULL ? child_files_id(child) : state_index(state));
    MESSAGE_SET(replace, base_id, object_id);
    command->replace_files = replace;
    return command;
}

Brood__Command *review_files(const struct state *state, const char *node,
                             const Brood__FilesCopy *copy)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REVIEW_FILES);
    Brood__ReviewFiles *review = message_new(&brood__review_files__descriptor);
    review->node = g_strdup(node);
    if (state_node(state, node) != NULL)
        MESSAGE_SET(review, session, state_node(state, node)->session);
    MESSAGE_APPEND(review, copies, message_copy(&copy->base));
    command->review_files = review;
    return command;
}

Brood__Command *put_name(const char *name, const char *address, int64_t ttl_ms)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_NAME);
    Brood__PutName *put = command->put_name = g_new(Brood__PutName, 1);
    brood__put_name__init(put);
    put->name = g_strdup(name);
    put->spec = g_new(Brood__NameSpec, 1);
    brood__name_spec__init(put->spec);
    put->spec->address = g_strdup(address);
    put->spec->has_ttl_ms = true;
    put->spec->ttl_ms = ttl_ms;
    return command;
}

Brood__Command *delete_name(const char *name)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_DELETE_NAME);
    command->delete_name = g_new(Brood__DeleteName, 1);
    brood__delete_name__init(command->delete_name);
    command->delete_name->name = g_strdup(name);
    return command;
}

Brood__Command *expire_name(const struct state *state, const char *name)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_EXPIRE_NAMES);
    uint64_t index = 0;
    EACH_REFRESH (refresh, state, 0)
        if (strcmp(refresh->record->name, name) == 0) index = refresh->index;
    Brood__ExpireNames *expire = command->expire_names = g_new(Brood__ExpireNames, 1);
    brood__expire_names__init(expire);
    expire->n_items = 1;
    expire->items = g_new0(Brood__ExpireNames__Item *, 1);
    expire->items[0] = g_new(Brood__ExpireNames__Item, 1);
    brood__expire_names__item__init(expire->items[0]);
    expire->items[0]->name = g_strdup(name);
    expire->items[0]->refreshed_index = index;
    return command;
}

Brood__Command *rebalance_command(const struct state *state, bool done)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_REBALANCE);
    command->rebalance = g_new(Brood__Rebalance, 1);
    brood__rebalance__init(command->rebalance);
    command->rebalance->has_done = command->rebalance->has_request_index = true;
    command->rebalance->done = done;
    command->rebalance->request_index = state_rebalance_index(state);
    return command;
}

static Brood__SecretEntry *plain_secret_new(const char *name)
{
    Brood__SecretEntry *entry = message_new(&brood__secret_entry__descriptor);
    entry->key = g_strdup(name);
    entry->value = message_new(&brood__secret__descriptor);
    secret_set_value(entry->value, g_strdup("secret"), strlen("secret"));
    return entry;
}

Brood__Command *select_store(const struct state *state, const char *url)
{
    Brood__Command *command = put_settings("{}");
    Brood__PutCluster *put = command->put_cluster;
    const Brood__ObjectStoreSettings *current = state_object_settings(state);
    if (current == NULL) {
        put->object_store = message_new(&brood__object_store_settings__descriptor);
        put->object_store->version = 1;
        put->object_store->key = plain_secret_new(OBJECT_KEY_NAME);
        return command;
    }
    message_autofree Brood__SecretEntry *secret = plain_secret_new(BUCKET_SECRET_NAME);
    Brood__Bucket bucket = BROOD__BUCKET__INIT;
    bucket.url = (char *)url;
    bucket.region = bucket.access_key_id = (char *)"a";
    bucket.secret_access_key = secret;
    put->object_store = object_settings_select(current, url != NULL ? &bucket : NULL, false, NULL);
    return command;
}

Brood__Command *put_blob(const char *sum, uint64_t index)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_BLOB);
    command->put_blob = message_new(&brood__put_blob__descriptor);
    command->put_blob->sha256 = g_strdup(sum);
    command->put_blob->size_bytes = 100;
    MESSAGE_SET(command->put_blob, object_id, index << OBJECT_INDEX_SHIFT);
    return command;
}

Brood__Command *drop_versions(const struct state *state, const char *name)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_DROP_VERSIONS);
    Brood__DropVersions__Files *files = message_new(&brood__drop_versions__files__descriptor);
    files->name = g_strdup(name);
    files->files_id = child != NULL ? child_files_id(child) : 1;
    command->drop_versions = message_new(&brood__drop_versions__descriptor);
    MESSAGE_APPEND(command->drop_versions, files, files);
    MESSAGE_SET(command->drop_versions, disks_are_full, true);
    return command;
}

Brood__Command *restore_versions(const char *name, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *request = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_RESTORE_VERSIONS);
    command->restore_versions = message_new(&brood__restore_versions__descriptor);
    command->restore_versions->name = g_strdup(name);
    command->restore_versions->request = message_of(&brood__restore_request__descriptor, request);
    return command;
}

Brood__Command *forget_data(const char *node, const char *name, bool force)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_FORGET_DATA);
    command->forget_data = message_new(&brood__forget_data__descriptor);
    command->forget_data->node = g_strdup(node);
    command->forget_data->name = g_strdup(name);
    command->forget_data->force = force;
    return command;
}

Brood__Command *delete_blob(const char *sum)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_DELETE_BLOB);
    command->delete_blob = message_new(&brood__delete_blob__descriptor);
    command->delete_blob->sha256 = g_strdup(sum);
    return command;
}

Brood__Command *with_blob(Brood__Command *put, const char *sum)
{
    Brood__Artifact *artifact = message_new(&brood__artifact__descriptor);
    artifact->blob = g_strdup(sum);
    artifact->to = g_strdup("run");
    put->put_child->spec->artifacts = g_memdup2(&artifact, sizeof artifact);
    put->put_child->spec->n_artifacts = 1;
    return put;
}

Brood__Command *report_fetched(const struct state *state, const char *name, const char *trouble)
{
    Brood__Command *command = report(state, name, BROOD__CHILD_STATE__RUNNING, false);
    Brood__ChildStatus *status = command->report->report->children[0];
    MESSAGE_SET(status, fetched, state_child(state, name)->prefetch->index);
    status->fetch_error = g_strdup(trouble);
    return command;
}

Brood__Command *apply_manifest(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    cJSON *json = cJSON_Parse(g_strdelimit(text, "'", '"'));
    struct manifest manifest;
    struct fault fault;
    if (!manifest_from_json(json, &manifest, &fault)) g_error("%s: %s", text, fault.detail);
    Brood__ApplyManifest borrowed = BROOD__APPLY_MANIFEST__INIT;
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_APPLY_MANIFEST);
    manifest_to_command(&manifest, &borrowed);
    command->apply_manifest = message_copy(&borrowed.base);
    manifest_clear(&manifest);
    cJSON_Delete(json);
    return command;
}

Brood__Command *rollout_request(uint64_t rollout, Brood__RolloutRequest__Kind kind)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_ROLLOUT_REQUEST);
    command->rollout_request = message_new(&brood__rollout_request__descriptor);
    command->rollout_request->rollout = rollout;
    command->rollout_request->kind = kind;
    return command;
}

Brood__Command *rollback_request(const char *name, uint64_t to)
{
    Brood__Command *command = rollout_request(0, BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK);
    command->rollout_request->application = g_strdup(name);
    if (to != 0) MESSAGE_SET(command->rollout_request, to, to);
    return command;
}

Brood__Command *workload_request(const char *json)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_WORKLOAD_REQUEST);
    command->workload_request = message_of(&brood__workload_request__descriptor, json);
    return command;
}

Brood__Command *service_request(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    g_assert(g_str_has_prefix(text, "{'name':"));
    g_auto(GStrv) parts = g_strsplit(text + strlen("{'name':"), ",", 2);
    g_autofree char *json = g_strdup_printf("{'names':[%s],%s", parts[0], parts[1]);
    return workload_request(json);
}

Brood__Command *rollout_timeout(uint64_t rollout, uint64_t stable_index, uint64_t deadline_index)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_ROLLOUT_TIMEOUT);
    command->rollout_timeout = message_new(&brood__rollout_timeout__descriptor);
    command->rollout_timeout->rollout = rollout;
    MESSAGE_SET(command->rollout_timeout, stable_index, stable_index);
    MESSAGE_SET(command->rollout_timeout, deadline_index, deadline_index);
    return command;
}

#define TAG "0123456789abcdef" /* SECRET_TAG_BYTES */

Brood__Command *sealed_by(const char *key, Brood__Command *command)
{
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; key != NULL && i < count; i++) {
        Brood__Secret *secret = specs[i]->n_secrets > 0 ? specs[i]->secrets[0]->value : NULL;
        if (secret == NULL || !secret_is_plain(secret)) continue;
        g_autofree char *plain = secret_text(secret);
        char *value = g_strconcat(plain, TAG, NULL);
        secret_set_value(secret, value, strlen(value));
        secret->sealed_with = g_strdup(key);
    }
    return command;
}

static void add_resealed(const char *name, const Brood__SecretEntry *secret, void *data)
{
    Brood__ResealSecrets *reseal = data;
    (void)name;
    Brood__ResealSecrets__Item *item = message_new(&brood__reseal_secrets__item__descriptor);
    char *value =
        g_strdup_printf("%.*s%s", (int)secret_size(secret->value), secret->value->value.data, TAG);
    item->digest = secret_digest(secret);
    item->value = (ProtobufCBinaryData){strlen(value), (uint8_t *)value};
    reseal->items = g_renew(Brood__ResealSecrets__Item *, reseal->items, reseal->n_items + 1);
    reseal->items[reseal->n_items++] = item;
}

Brood__Command *put_secrets(const char *name, const char *entries)
{
    g_autofree char *text =
        g_strdup_printf("{'name':'%s','spec':{'name':'%s','secrets':{%s}}}", name, name, entries);
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_PUT_SECRETS);
    command->put_secrets = message_of(&brood__put_secrets__descriptor, text);
    return command;
}

Brood__Command *reseal_stored(const struct state *state, const char *key)
{
    Brood__Command *command = command_new(BROOD__COMMAND__KIND_RESEAL_SECRETS);
    command->reseal_secrets = message_new(&brood__reseal_secrets__descriptor);
    command->reseal_secrets->key = g_strdup(key);
    state_each_secret(state, add_resealed, command->reseal_secrets);
    return command;
}

Brood__Command *put_channel_child(const char *name)
{
    Brood__Command *command = put_child(name, "/bin/true");
    MESSAGE_SET(command->put_child->spec, channel, true);
    MESSAGE_SET(command->put_child->spec, handoff_timeout_ms, 5000);
    return command;
}

/* As before, in the same incarnation. */
static Brood__Command *report_again(const struct state *state, const char *name,
                                    Brood__ChildStatus **status)
{
    const struct child_record *child = state_child(state, name);
    Brood__Command *command = report(
        state, name, child != NULL ? child->reported_state : BROOD__CHILD_STATE__RUNNING, false);
    *status = command->report->report->children[0];
    if (child != NULL) (*status)->incarnation = child->incarnation;
    return command;
}

static Brood__StateRequest *add_state_write(Brood__Command *command, const char *text)
{
    Brood__AgentReport *body = command->report->report;
    Brood__StateRequest *request = message_new(&brood__state_request__descriptor);
    request->name = g_strdup(body->children[0]->name);
    MESSAGE_SET(request, epoch, body->children[0]->epoch);
    request->change = message_new(&brood__stored_state__descriptor);
    request->change->text = g_strdup(text);
    MESSAGE_APPEND(body, states, request);
    return request;
}

Brood__Command *report_state(const struct state *state, const char *name, const char *text)
{
    Brood__ChildStatus *status;
    Brood__Command *command = report_again(state, name, &status);
    add_state_write(command, text);
    command->report->report->n_children = 0;
    message_free(status);
    return command;
}

Brood__Command *report_handoff(const struct state *state, const char *name,
                               Brood__HandoffResponse__Kind kind, const char *text)
{
    const struct child_record *child = state_child(state, name);
    Brood__ChildStatus *status;
    Brood__Command *command = report_again(state, name, &status);
    Brood__HandoffResponse *result = message_new(&brood__handoff_response__descriptor);
    status->handoff = result;
    MESSAGE_SET(result, kind, kind);
    if (child == NULL || (!child->is_worker && !child_stop_has_begun(child))) return command;
    MESSAGE_SET(result, at, state_index(state));
    MESSAGE_SET(result, cause,
                child_stop_has_begun(child) ? child_stop(child)->cause : STOP_FOR(IDLE));
    if (child_stop_is_offered(child)) MESSAGE_SET(result, index, child_stop(child)->index);
    bool has_failed = kind == BROOD__HANDOFF_RESPONSE__KIND__IGNORE ||
                      kind == BROOD__HANDOFF_RESPONSE__KIND__NOTHING;
    MESSAGE_SET(result, cancelled, has_failed && !child->want_down);
    if (text != NULL) {
        Brood__StateRequest *request = add_state_write(command, text);
        MESSAGE_SET(request, handoff, true);
    }
    return command;
}

Brood__Command *report_delivered(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    Brood__ChildStatus *status;
    Brood__Command *command = report_again(state, name, &status);
    status->has_conflict_delivered = true;
    if (child != NULL && child->rare->conflict_state != NULL)
        status->conflict_delivered = child->rare->conflict_state->index;
    return command;
}

void (*after_apply)(const struct state *state);

/* Unless the test says otherwise, every earlier process of the epoch has failed after a short run.
 */
static void count_failures(const struct state *state, Brood__ChildStatus *status)
{
    const struct child_record *child = state_child(state, status->name);
    if (child == NULL || status->has_failures || status->incarnation == 0) return;
    bool has_failed = status->state == BROOD__CHILD_STATE__BACKOFF;
    MESSAGE_SET(status, failures, has_failed ? status->incarnation : status->incarnation - 1);
    uint32_t added = status->failures - MIN(child->rare->failed_exits, status->failures);
    if (!status->has_streak) MESSAGE_SET(status, streak, child->rare->streak + added);
}

struct apply_result apply(struct state *state, Brood__Command *command)
{
    struct apply_result result;
    if (command->kind_case == BROOD__COMMAND__KIND_REPORT)
        EACH_REPEATED (Brood__ChildStatus, status, command->report->report, children)
            count_failures(state, status);
    state_apply(state, command, &result);
    brood__command__free_unpacked(command, NULL);
    ck_assert_msg(state_check_invariants(state) == NULL, "%s", state_check_invariants(state));
    if (after_apply != NULL) after_apply(state);
    return result;
}

enum fault_code apply_code(struct state *state, Brood__Command *command)
{
    struct apply_result result = apply(state, command);
    enum fault_code code = result.fault.code;
    apply_result_clear(&result);
    return code;
}

GByteArray *bytes_of(const struct state *state)
{
    struct snapshot *snapshot = snapshot_take(state);
    GByteArray *bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    return bytes;
}

int seed_count(int all)
{
    return g_getenv("FEWER_SEEDS") != NULL ? all / 4 : all;
}

void run_child(struct state *state, const char *name, const char *node)
{
    if (state_node(state, node) == NULL)
        ck_assert_int_eq(apply_code(state, register_node(node, node, "boot")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, put_child(name, "/bin/true")), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, assign(state, name, node)), FAULT_NONE);
    ck_assert_int_eq(apply_code(state, report(state, name, BROOD__CHILD_STATE__RUNNING, false)),
                     FAULT_NONE);
    ck_assert_int_eq((int)state_child(state, name)->state, BROOD__CHILD_STATE__RUNNING);
}
