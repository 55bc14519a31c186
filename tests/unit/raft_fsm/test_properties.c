/* Random sequences of commands, by seed: the invariants hold after each; two states that applied
 * the same log have the same bytes; a state that was restored half way ends like one that was not.
 */
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/restart_policy.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "tests/lib/lease_parameters.h"
#include "tests/unit/raft_fsm/build.h"
#include <string.h>

#define SEEDS 60
#define STEPS 400
#define GIB (UINT64_C(1) << 30)
#define NODE_MEMORY (3 * GIB)

/* It was told that another has its place, and answers. */
static Brood__Command *random_conflict(GRand *random, const struct state *state, const char *name)
{
    Brood__Command *command = report_handoff(
        state, name, (Brood__HandoffResponse__Kind)g_rand_int_range(random, 0, 4), "\"old\"");
    const struct child_record *child = state_child(state, name);
    Brood__ChildStatus *status = command->report->report->children[0];
    if (child == NULL || child->rare->n_overlaps == 0) return command;
    const struct node_record *node = state_node(state, child->rare->overlaps[0]->node);
    g_free(command->report->node);
    command->report->node = g_strdup(child->rare->overlaps[0]->node);
    command->report->report->session = node != NULL ? node->session : 0;
    status->epoch = child->rare->overlaps[0]->epoch;
    status->conflict = g_steal_pointer(&status->handoff);
    status->conflict->index = g_rand_boolean(random);
    return command;
}

static char *random_sum(GRand *random)
{
    return g_strnfill(64, (char)g_rand_int_range(random, 'a', 'd'));
}

/* Pushes or removes a blob, ends the child's prefetch, or drops its old binding or version. */
static Brood__Command *random_artifact_command(GRand *random, const struct state *state,
                                               const char *name)
{
    const struct child_record *child = state_child(state, name);
    if (child != NULL && child->prefetch != NULL)
        return report_fetched(state, name, g_rand_boolean(random) ? "HTTP status 404" : NULL);
    if (data_retained(state, name, "n1") != NULL)
        return forget_data("n1", name, g_rand_boolean(random));
    if (child != NULL && child->files != NULL) return drop_versions(state, name);
    g_autofree char *sum = random_sum(random);
    return g_rand_int_range(random, 0, 4) > 0 ? put_blob(sum, state_index(state))
                                              : delete_blob(sum);
}

static void add_random_placement(GRand *random, Brood__ChildSpec *spec)
{
    if (g_rand_boolean(random)) {
        spec->limits = message_new(&brood__limits__descriptor);
        MESSAGE_SET(spec->limits, memory_bytes, (uint64_t)g_rand_int_range(random, 1, 4) * GIB);
    }
    if (g_rand_int_range(random, 0, 4) > 0) return;
    if (spec->placement == NULL) spec->placement = message_new(&brood__placement__descriptor);
    spec->placement->same_node_as = g_strdup_printf("c%d", g_rand_int_range(random, 0, 4));
}

/* By a state directory, by the field, or not at all. */
static void bind_randomly(GRand *random, Brood__ChildSpec *spec)
{
    if (g_rand_int_range(random, 0, 4) == 0) {
        spec->directories = g_new(Brood__Directory *, 1);
        spec->directories[spec->n_directories++] =
            message_of(&brood__directory__descriptor, "{'type':'state','path':'db'}");
        if (g_rand_boolean(random)) MESSAGE_SET(spec->directories[0], shared, true);
    }
    if (g_rand_int_range(random, 0, 4) == 0)
        MESSAGE_SET(spec, files, g_rand_boolean(random) ? FILES(LOCAL) : FILES(DISPOSABLE));
    else if (!spec_has_local_state(spec) && g_rand_boolean(random))
        MESSAGE_SET(spec, files, FILES(SAVED));
}

static void add_random_schedule(GRand *random, Brood__ChildSpec *spec)
{
    spec->schedule = message_of(&brood__schedule__descriptor, "{}");
    MESSAGE_SET(spec->schedule, every_ms, g_rand_int_range(random, 1, 3) * 1000);
    MESSAGE_SET(spec->schedule, overlap, (Brood__Schedule__Overlap)g_rand_int_range(random, 0, 3));
    MESSAGE_SET(spec, restart, BROOD__RESTART_POLICY__TEMPORARY);
}

/* A request, or due times of which some are stale or out of order. */
static Brood__Command *random_schedule_command(GRand *random, const struct child_record *child)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    int kind = BROOD__CHILD_REQUEST__KIND__TRIGGER + g_rand_int_range(random, 0, 8);
    if (kind <= BROOD__CHILD_REQUEST__KIND__RESUME)
        return child_request(child->name, (Brood__ChildRequest__Kind)kind, NULL);
    Brood__AdvanceSchedules__Item *item = message_new(&brood__advance_schedules__item__descriptor);
    item->name = g_strdup(child->name);
    item->version = record->version - (g_rand_int_range(random, 0, 8) == 0);
    item->older_count = (uint64_t)g_rand_int_range(random, 0, 2);
    item->older_first_at = item->older_last_at = record->handled_until_at + 1;
    item->due_at = record->handled_until_at + (uint64_t)g_rand_int_range(random, 0, 9);
    item->next_due_at = item->due_at + (uint64_t)g_rand_int_range(random, 0, 9);
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_ADVANCE_SCHEDULES;
    command->advance_schedules = message_new(&brood__advance_schedules__descriptor);
    command->advance_schedules->items = g_memdup2(&item, sizeof item);
    command->advance_schedules->n_items = 1;
    return command;
}

static const char *random_key(GRand *random)
{
    static const char *const keys[] = {"first", "second", "third"};
    return keys[g_rand_int_range(random, 0, G_N_ELEMENTS(keys))];
}

/* A plain one is refused once another has been sealed. */
static void add_random_secret(GRand *random, Brood__Command *put)
{
    g_autofree char *text =
        g_strdup_printf("{'secrets':{'KEY':'value-%d'}}", g_rand_int_range(random, 0, 3));
    message_autofree Brood__ChildSpec *given = message_of(&brood__child_spec__descriptor, text);
    secrets_swap(put->put_child->spec, given);
    if (g_rand_boolean(random)) sealed_by(random_key(random), put);
}

/* It may leave some out, as when they do not fit into one command or cannot be opened. */
static Brood__Command *random_reseal(GRand *random, const struct state *state)
{
    Brood__Command *command = reseal_stored(state, random_key(random));
    Brood__ResealSecrets *reseal = command->reseal_secrets;
    while (reseal->n_items > 0 && g_rand_int_range(random, 0, 3) > 0)
        message_free(reseal->items[--reseal->n_items]);
    return command;
}

static Brood__Command *random_rotation(GRand *random, const char *name)
{
    Brood__Command *command =
        put_secrets(name, g_rand_boolean(random) ? "'KEY':'new'" : "'KEY':null");
    return sealed_by(random_key(random), command);
}

static Brood__Command *random_put(GRand *random, const char *name)
{
    char program[16];
    g_snprintf(program, sizeof program, "/bin/%d", g_rand_int_range(random, 0, 3));
    Brood__Command *command = put_child(name, program);
    g_autofree char *sum = random_sum(random);
    if (g_rand_int_range(random, 0, 3) == 0) with_blob(command, sum);
    if (g_rand_int_range(random, 0, 3) < 2)
        command->put_child->spec->application = g_strdup("shop");
    if (g_rand_int_range(random, 0, 4) == 0) {
        command->put_child->spec->has_restart = true;
        command->put_child->spec->restart = (Brood__RestartPolicy)g_rand_int_range(random, 0, 3);
        MESSAGE_SET(command->put_child, begins_run, g_rand_int_range(random, 0, 3) == 0);
        MESSAGE_SET(command->put_child->spec, keep_runs, 2);
        if (command->put_child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
            MESSAGE_SET(command->put_child->spec, retries, 1);
    }
    if (g_rand_int_range(random, 0, 3) == 0) {
        command->put_child->spec->n_groups = 1;
        command->put_child->spec->groups = g_new0(char *, 1);
        command->put_child->spec->groups[0] = g_strdup("red");
    }
    if (g_rand_int_range(random, 0, 4) == 0) {
        command->put_child->spec->has_partition = true;
        command->put_child->spec->partition = g_rand_boolean(random)
                                                  ? BROOD__PARTITION_POLICY__HOLD
                                                  : BROOD__PARTITION_POLICY__OVERLAP;
    }
    if (g_rand_boolean(random)) {
        command->put_child->spec->has_channel = true;
        command->put_child->spec->channel = true;
        MESSAGE_SET(command->put_child->spec, handoff_timeout_ms, 5000);
    }
    if (g_rand_int_range(random, 0, 5) == 0) add_random_schedule(random, command->put_child->spec);
    command->put_child->spec->backoff =
        message_of(&brood__backoff__descriptor,
                   g_rand_boolean(random) ? "{'max_ms':300,'initial_ms':280}" : "{'max_ms':900}");
    add_random_placement(random, command->put_child->spec);
    bind_randomly(random, command->put_child->spec);
    MESSAGE_SET(command->put_child, adopt, true);
    if (g_rand_int_range(random, 0, 3) == 0) add_random_secret(random, command);
    if (g_rand_int_range(random, 0, 5) == 0)
        command->idempotency_key = g_strdup_printf("k%d", g_rand_int_range(random, 0, 9));
    return command;
}

static Brood__Command *random_child_command(GRand *random, const struct state *state,
                                            const char *name)
{
    if (g_rand_int_range(random, 0, 10) == 0) return random_artifact_command(random, state, name);
    switch (g_rand_int_range(random, 0, 10)) {
    case 0:
    case 1: return random_put(random, name);
    case 7:
        return report_handoff(state, name,
                              (Brood__HandoffResponse__Kind)g_rand_int_range(random, 0, 4),
                              g_rand_boolean(random) ? "{\"count\":1}" : NULL);
    case 8: return report_delivered(state, name);
    case 9: return random_conflict(random, state, name);
    case 6:
        return put_member(g_rand_boolean(random) ? "red" : "blue", name, g_rand_boolean(random));
    case 2: {
        char node[4];
        g_snprintf(node, sizeof node, "n%d", g_rand_int_range(random, 1, 5));
        Brood__ChildRequest__Kind kind = (Brood__ChildRequest__Kind)g_rand_int_range(random, 0, 6);
        if (kind == BROOD__CHILD_REQUEST__KIND__SIGNAL && g_rand_boolean(random))
            kind = BROOD__CHILD_REQUEST__KIND__DISMISS;
        else if (g_rand_int_range(random, 0, 8) == 0)
            kind = BROOD__CHILD_REQUEST__KIND__REPLACE_STATE;
        Brood__Command *command = child_request(name, kind, g_rand_boolean(random) ? node : NULL);
        MESSAGE_SET(command->child_request, rebind, g_rand_boolean(random));
        if (g_rand_boolean(random)) command->child_request->state = g_strdup("[7]");
        return command;
    }
    case 3:
    case 4: {
        char node[4];
        g_snprintf(node, sizeof node, "n%d", g_rand_int_range(random, 1, 5));
        return assign(state, name, g_rand_int_range(random, 0, 8) == 0 ? NULL : node);
    }
    default: {
        static const Brood__ChildState states[] = {
            BROOD__CHILD_STATE__RUNNING, BROOD__CHILD_STATE__BACKOFF, BROOD__CHILD_STATE__STARTING};
        static const Brood__ChildState ends[] = {
            BROOD__CHILD_STATE__STOPPED, BROOD__CHILD_STATE__COMPLETED, BROOD__CHILD_STATE__FAILED,
            BROOD__CHILD_STATE__BACKOFF};
        bool ended = g_rand_boolean(random);
        Brood__ChildState reported =
            ended ? ends[g_rand_int_range(random, 0, 4)] : states[g_rand_int_range(random, 0, 3)];
        Brood__Command *command = report(state, name, reported, ended);
        if (reported == BROOD__CHILD_STATE__BACKOFF && ended) {
            command->report->report->children[0]->has_limit_reached = true;
            command->report->report->children[0]->limit_reached = true;
        }
        Brood__ChildStatus *status = command->report->report->children[0];
        MESSAGE_SET(status, failures, (uint32_t)g_rand_int_range(random, 0, 9));
        MESSAGE_SET(status, streak, (uint32_t)g_rand_int_range(random, 0, 20));
        MESSAGE_SET(status, keeps_files, g_rand_boolean(random));
        if (reported == BROOD__CHILD_STATE__FAILED) {
            status->has_failure = true;
            status->failure = (Brood__ChildStatus__Failure)g_rand_int_range(random, 0, 7);
        } else if (reported == BROOD__CHILD_STATE__STARTING && g_rand_boolean(random)) {
            MESSAGE_SET(status, failure, BROOD__CHILD_STATUS__FAILURE__DATA_MISSING);
            status->runner = message_of(&brood__runner_report__descriptor,
                                        "{'data_wait_round':1,'storage_warning':'undeclared',"
                                        "'marks':[{'path_hash':1,'mark':'a','filled':true}]}");
        } else if (!ended && g_rand_boolean(random)) {
            status->user = g_strdup("former-default");
            MESSAGE_SET(status, awaits_admission, reported == BROOD__CHILD_STATE__STARTING);
            status->limits_in_force = g_new0(char *, 1);
            status->limits_in_force[status->n_limits_in_force++] = g_strdup("memory:cgroup1");
            status->replaced_file = g_strdup("/usr/lib/libz.so.1");
        }
        return command;
    }
    }
}

/* A save, a replacement, a sweep, or a report of a failure. Some are outdated. */
static Brood__Command *random_files_command(GRand *random, const struct state *state,
                                            const struct child_record *child)
{
    Brood__Command *command = commit_save(state, child->name, state_index(state));
    Brood__CommitSave *save = command->commit_saves->saves[0];
    save->epoch -= g_rand_int_range(random, 0, 4) == 0;
    int kind = g_rand_int_range(random, -2, 6);
    if (kind > 2) return command;
    message_autofree Brood__Command *model = command;
    if (kind == -2) {
        command = restore_versions(child->name, "{'version':%d}", g_rand_int_range(random, 1, 4));
    } else if (kind == -1) {
        command = restore_versions(child_workload_name(child), "{'before_release':%u}",
                                   child->release ?: 1);
    } else if (kind == 0) {
        command = replace_files(state, child->name, state_index(state));
        MESSAGE_SET(command->replace_files, abandon_data, g_rand_boolean(random));
    } else if (kind == 1) {
        Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
        copy.name = save->name;
        copy.files_id = save->files_id;
        copy.copy_epoch = save->copy_epoch - (g_rand_int_range(random, 0, 4) == 0);
        MESSAGE_SET(&copy, epoch, save->epoch);
        MESSAGE_SET(&copy, unsaved, g_rand_boolean(random));
        copy.error = copy.unsaved ? (char *)"too large" : NULL;
        command = review_files(state, model->commit_saves->node, &copy);
    } else {
        bool ends = g_rand_boolean(random);
        command = report(state, child->name,
                         ends ? BROOD__CHILD_STATE__STOPPED : BROOD__CHILD_STATE__RUNNING, ends);
        Brood__ChildStatus *status = command->report->report->children[0];
        message_free(status->saves);
        status->saves = message_of(&brood__save_status__descriptor, "{'error':'full'}");
    }
    return command;
}

static Brood__Command *random_supervisor(GRand *random)
{
    Brood__Command *command = put_supervisor("shop", g_rand_int_range(random, -1, 8));
    Brood__ApplicationSettings *spec = command->put_supervisor->spec;
    spec->has_strategy = spec->has_on_limit = true;
    spec->strategy = (Brood__ApplicationSettings__Strategy)g_rand_int_range(random, 0, 3);
    spec->on_limit = (Brood__ApplicationSettings__OnLimit)g_rand_int_range(random, 0, 2);
    spec->has_max_restarts = spec->has_max_seconds = g_rand_int_range(random, 0, 3) > 0;
    if (spec->has_max_restarts) {
        spec->max_restarts = (uint32_t)g_rand_int_range(random, 0, 5);
        spec->max_seconds = (uint32_t)g_rand_int_range(random, 1, 60);
    }
    return command;
}

static Brood__Command *random_token_command(GRand *random)
{
    int node = g_rand_int_range(random, 1, 5), kind = g_rand_int_range(random, 0, 3);
    g_autofree char *id = g_strdup_printf("node-n%d", node);
    g_autofree char *text = g_strdup_printf("{'name':'n%d','kind':'join'}", node);
    if (kind == 2) return join_node(id + strlen("node-"), g_rand_boolean(random) ? "a" : "b");
    return kind == 0 ? revoke_token(id) : create_token(text);
}

static Brood__Command *random_name_command(GRand *random, const struct state *state,
                                           const char *name)
{
    switch (g_rand_int_range(random, 0, 6)) {
    case 5: return random_token_command(random);
    case 0: return delete_name(name);
    case 1: return expire_name(state, name);
    case 2: {
        Brood__Command *late = expire_name(state, name);
        late->expire_names->items[0]->refreshed_index -= 1;
        return late;
    }
    default:
        return put_name(name, g_rand_boolean(random) ? "10.0.0.1" : "10.0.0.2",
                        g_rand_int_range(random, 0, 5) * 1000);
    }
}

/* An older epoch of the child lives on the node that registers, where that may be so. */
static void add_live(Brood__Command *command, const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    Brood__AgentRegistration *registration = command->register_node->registration;
    if (child == NULL) return;
    registration->n_children = 1;
    registration->children = g_new0(Brood__LiveChild *, 1);
    registration->children[0] = g_new(Brood__LiveChild, 1);
    brood__live_child__init(registration->children[0]);
    registration->children[0]->name = g_strdup(name);
    registration->children[0]->has_epoch = true;
    registration->children[0]->epoch = child_overlap_on(child, command->register_node->name);
}

static Brood__Command *random_server_settings(GRand *random, const struct state *state)
{
    static const char *const changes[] = {
        "{'settings':{'snapshot_dir':'/a'}}",
        "{'settings':{'snapshot_dir':''}}",
        "{'settings':{'snapshot_dir':'/b','snapshot_keep':0}}",
        "{'settings':{'api_names':['a.example'],'sets_api_names':true}}",
        "{'settings':{'node_networks':['203.0.113.0/24'],'sets_node_networks':true}}",
        "{'initial_settings':{'snapshot_dir':'/c','snapshot_keep':2}}"};
    if (g_rand_int_range(random, 0, 3) == 0)
        return select_store(state, g_rand_boolean(random) ? "http://s3.example/files" : NULL);
    return put_settings(changes[g_rand_int_range(random, 0, G_N_ELEMENTS(changes))]);
}

/* Some of the settings are out of range, and some of the parameters were planned from older ones.
 */
static Brood__Command *random_lease_command(GRand *random, const struct state *state)
{
    static const char *const settings[] = {"lease_ms", "max_outage_ms", "maintenance_ms",
                                           "retention_ms", "node_retention_ms"};
    static const char *const sets[] = {NULL, "a", "abcde", "ba"};
    if (g_rand_int_range(random, 0, 4) == 0) return sweep_command();
    if (g_rand_int_range(random, 0, 8) == 0) return random_server_settings(random, state);
    if (g_rand_boolean(random)) {
        const char *setting = settings[g_rand_int_range(random, 0, G_N_ELEMENTS(settings))];
        g_autofree char *text =
            g_strdup_printf("{'%s':%d}", setting, g_rand_int_range(random, -1, 8) * 5000);
        return put_settings(text);
    }
    const char *witnesses = sets[g_rand_int_range(random, 0, 4)];
    Brood__Command *command = put_parameters(
        state, parameters_new(4000, witnesses, sets[g_rand_int_range(random, 0, 3)]));
    if (g_rand_int_range(random, 0, 4) == 0) command->put_cluster->parameters->version = 1;
    return command;
}

static Brood__Command *random_command(GRand *random, const struct state *state)
{
    char child[8], node[4];
    g_snprintf(child, sizeof child, "c%d", g_rand_int_range(random, 0, 12));
    g_snprintf(node, sizeof node, "n%d", g_rand_int_range(random, 1, 5));
    int dice = g_rand_int_range(random, 0, 20);
    if (dice < 2) {
        const char *ids[] = {"one", "two"}, *boots[] = {"first", "second", "third"};
        Brood__Command *command = register_node(node, ids[g_rand_int_range(random, 0, 2)],
                                                boots[g_rand_int_range(random, 0, 3)]);
        MESSAGE_SET(command->register_node->registration, memory_bytes, NODE_MEMORY);
        if (g_rand_boolean(random)) add_live(command, state, child);
        return command;
    }
    if (dice < 4) {
        int kind = g_rand_int_range(random, 0, 12);
        if (kind == 11) return remove_machine(node, 0, g_rand_boolean(random));
        if (kind < 9) return node_change(node, (Brood__NodeChange__Kind)kind);
        return node_condition(node, kind == 9 ? MACHINE(READ_ONLY) : MACHINE(NONE));
    }
    if (dice == 4) {
        int kind = g_rand_int_range(random, 0, 6);
        if (kind == 1) return workload_request("{'kind':'remove','applications':['shop']}");
        return kind == 0 ? delete_supervisor("shop") : random_supervisor(random);
    }
    if (dice == 5) return random_name_command(random, state, child);
    if (dice == 6 && g_rand_int_range(random, 0, 4) == 0)
        return rebalance_command(state, g_rand_boolean(random));
    if (dice == 7 && g_rand_boolean(random)) return random_lease_command(random, state);
    if (dice == 8 && g_rand_boolean(random)) return random_reseal(random, state);
    if (dice == 8 && g_rand_boolean(random)) return random_rotation(random, child);
    const struct child_record *found = state_child(state, child);
    if (found != NULL && found->spec->scheduled && dice < 12)
        return random_schedule_command(random, found);
    if (found != NULL && found->spec->saved && dice >= 16)
        return random_files_command(random, state, found);
    return random_child_command(random, state, child);
}

static void apply_packed(struct state *state, const uint8_t *packed, size_t size)
{
    struct apply_result result;
    Brood__Command *command = brood__command__unpack(NULL, size, packed);
    ck_assert_ptr_nonnull(command);
    state_apply(state, command, &result);
    apply_result_clear(&result);
    brood__command__free_unpacked(command, NULL);
}

static void ck_same_bytes(const struct state *a, const struct state *b, unsigned seed, int step)
{
    g_autoptr(GByteArray) left = bytes_of(a);
    g_autoptr(GByteArray) right = bytes_of(b);
    ck_assert_msg(left->len == right->len && memcmp(left->data, right->data, left->len) == 0,
                  "seed %u, step %d: the states differ", seed, step);
}

/* A sidecar that was left behind is on its way, unless something else decides about it. */
static void find_stray_sidecar(const struct child_record *child, const struct state *state)
{
    if (!sidecar_is_left_behind(state, child)) return;
    ck_assert_msg(child_stop_has_begun(child) || child->assigned->misplaced != NULL ||
                      child->rare->turn == TURN(WAITS),
                  "'%s' does not follow its target", child->name);
}

static void ck_placements(const struct state *state)
{
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        ck_assert_uint_le(state_node_memory(state, at.node).assigned, NODE_MEMORY);
    EACH_CHILD (child, walk_children(state, NULL))
        find_stray_sidecar(child, state);
}

/* A sibling waits for the back-off of the child that exited, which may have the higher maximum. */
static void ck_delays(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (child->node != NULL || child->state != BROOD__CHILD_STATE__BACKOFF) continue;
        message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
        int64_t max_ms = child->ordered ? 900 : restart_backoff(spec)->max_ms;
        ck_assert_uint_le(child->rare->not_before_ms, state_steady_ms(state) + (uint64_t)max_ms);
    }
}

/* A process with saved files runs only on the node of the valid copy, and of any unsaved files. */
static void ck_copies(const struct state *state)
{
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (!child->spec->saved || child->node == NULL || child->want_down ||
            child->prefetch != NULL)
            continue;
        ck_assert_pstr_eq(child->rare->copy_on, child->node);
        ck_assert_uint_eq(child->assigned->files->copy_epoch, child->copy_epoch);
        if (child_has_unsaved_files(child))
            ck_assert_str_eq(child_binding(child)->node, child->node);
    }
}

/* The alarm about a missing key relies on this. */
static void ck_key_is_noted(const char *name, const Brood__SecretEntry *secret, void *state)
{
    const char *key = secret->value->sealed_with;
    ck_assert_msg(key == NULL ||
                      g_strv_contains((const char *const *)state_secrets_keys(state), key),
                  "the state does not list the key that '%s' needs", name);
}

START_TEST(random_commands_preserve_invariants_and_determinism)
{
    unsigned seed = (unsigned)_i;
    g_autoptr(GRand) random = g_rand_new_with_seed(seed);
    struct state *first = state_new(), *second = state_new();
    uint64_t epochs[12] = {0};
    for (int step = 0; step < STEPS; step++) {
        Brood__Command *command = random_command(random, first);
        command->at_ms = (uint64_t)step * 700;
        size_t size = brood__command__get_packed_size(command);
        g_autofree uint8_t *packed = g_malloc(size + 1);
        brood__command__pack(command, packed);
        brood__command__free_unpacked(command, NULL);
        apply_packed(first, packed, size);
        apply_packed(second, packed, size);
        const char *fault = state_check_invariants(first);
        ck_assert_msg(fault == NULL, "seed %u, step %d: %s", seed, step, fault);
        ck_placements(first);
        ck_delays(first);
        ck_copies(first);
        state_each_secret(first, ck_key_is_noted, first);
        for (int i = 0; i < 12; i++) { /* an epoch of a name never falls */
            char name[8];
            g_snprintf(name, sizeof name, "c%d", i);
            const struct child_record *child = state_child(first, name);
            if (child == NULL || child->epoch == 0) continue;
            ck_assert_msg(child->epoch >= epochs[i], "seed %u, step %d: an epoch fell", seed, step);
            epochs[i] = child->epoch;
        }
        if (step % 97 == 0) {
            ck_snapshot_is_complete(first);
            g_autoptr(GByteArray) bytes = bytes_of(second);
            g_autoptr(GError) error = NULL;
            struct state *restored = snapshot_restore(bytes->data, bytes->len, &error);
            ck_assert_msg(restored != NULL, "seed %u, step %d: %s", seed, step,
                          error != NULL ? error->message : "");
            state_free(second);
            second = restored;
            ck_same_bytes(first, second, seed, step);
        }
    }
    ck_same_bytes(first, second, seed, STEPS);
    state_free(first);
    state_free(second);
}
END_TEST

Suite *suite_properties(void)
{
    Suite *suite = suite_create("properties");
    TCase *tests = tcase_create("properties");
    tcase_set_timeout(tests, 120);
    tcase_add_loop_test(tests, random_commands_preserve_invariants_and_determinism, 0,
                        seed_count(SEEDS));
    suite_add_tcase(suite, tests);
    return suite;
}
