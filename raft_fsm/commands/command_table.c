#include "raft_fsm/commands/command_table.h"
#include "lib/base/message.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/commands/secrets.h"
#include <string.h>

/* Each function below expands the table into a switch, so a missing row does not compile. Their
 * default case is a command of a newer version, which all servers reject in the same way. */
#pragma GCC diagnostic error "-Wswitch-enum"
#define UNKNOWN_KIND                                                                               \
    case BROOD__COMMAND__KIND__NOT_SET:                                                            \
    case INT_MAX: /* protobuf-c adds this value to every enum */                                   \
        default

#define NEEDS_SPACE false
#define USES_RESERVE true

static void no_dry_run(const struct state *state G_GNUC_UNUSED, const void *command G_GNUC_UNUSED,
                       struct apply_result *result)
{
    fault_set(&result->fault, FAULT_UNSUPPORTED, "", "this command does not support a dry run");
}

static void always_valid(const struct state *state G_GNUC_UNUSED, const void *command G_GNUC_UNUSED,
                         struct apply_result *result G_GNUC_UNUSED)
{
}

static Brood__ChildSpec **no_specs(const void *command G_GNUC_UNUSED, size_t *count)
{
    *count = 0;
    return NULL;
}

static Brood__ChildSpec **child_spec(Brood__PutChild *command, size_t *count)
{
    *count = 1;
    return &command->spec;
}

static Brood__ChildSpec **manifest_specs(Brood__ApplyManifest *command, size_t *count)
{
    *count = command->n_children;
    return command->children;
}

static Brood__ChildSpec **service_spec(Brood__WorkloadRequest *command, size_t *count)
{
    *count = command->spec != NULL;
    return &command->spec;
}

static Brood__ChildSpec **secrets_spec(Brood__PutSecrets *command, size_t *count)
{
    *count = 1;
    return &command->spec;
}

static void command_check(const struct state *state, const Brood__Command *command,
                          struct apply_result *result)
{
#define ROW(KIND, member, apply, dry_run, disk, access, secrets)                                   \
    case BROOD__COMMAND__KIND_##KIND: dry_run(state, command->member, result); break;
    switch (command->kind_case) {
        COMMANDS(ROW)
    UNKNOWN_KIND:
        no_dry_run(state, command, result);
    }
#undef ROW
    if (result->fault.code == FAULT_NONE) check_aborts_no_release(state, command, &result->fault);
}

void command_apply(struct state *state, const Brood__Command *command, struct apply_result *result)
{
    if (!check_aborts_no_release(state, command, NULL)) {
        /* Any other fault comes first, because a confirmation would not help then. */
        command_check(state, command, result);
        return;
    }
#define ROW(KIND, member, apply, dry_run, disk, access, secrets)                                   \
    case BROOD__COMMAND__KIND_##KIND: apply(state, command->member, result); break;
    switch (command->kind_case) {
        COMMANDS(ROW)
    UNKNOWN_KIND:
        fault_set(&result->fault, FAULT_UNSUPPORTED, "", "unknown kind of command");
    }
#undef ROW
}

/* What fills a disk can only be stopped or removed by a write. */
static bool stops_or_removes(const Brood__Command *command)
{
    if (command->kind_case == BROOD__COMMAND__KIND_CHILD_REQUEST)
        return command->child_request->kind == BROOD__CHILD_REQUEST__KIND__STOP ||
               command->child_request->kind == BROOD__CHILD_REQUEST__KIND__REMOVE;
    if (command->kind_case == BROOD__COMMAND__KIND_WORKLOAD_REQUEST)
        return command->workload_request->kind == BROOD__WORKLOAD_REQUEST__KIND__STOP ||
               command->workload_request->kind == BROOD__WORKLOAD_REQUEST__KIND__REMOVE;
    return command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST &&
           (command->key_request->kind == BROOD__KEY_REQUEST__KIND__REMOVE ||
            command->key_request->kind == BROOD__KEY_REQUEST__KIND__PURGE);
}

bool command_may_use_disk_reserve(const Brood__Command *command)
{
    if (stops_or_removes(command)) return true;
#define ROW(KIND, member, apply, dry_run, disk, access, secrets)                                   \
    case BROOD__COMMAND__KIND_##KIND: return disk;
    switch (command->kind_case) {
        COMMANDS(ROW)
    UNKNOWN_KIND:
        return false;
    }
#undef ROW
}

const struct permission *command_permission(const Brood__Command *command)
{
#define ROW(KIND, member, apply, dry_run, disk, access, secrets)                                   \
    case BROOD__COMMAND__KIND_##KIND: return &access;
    switch (command->kind_case) {
        COMMANDS(ROW)
    UNKNOWN_KIND:
        return &permit_admin;
    }
#undef ROW
}

Brood__ChildSpec **command_specs(const Brood__Command *command, size_t *count)
{
#define ROW(KIND, member, apply, dry_run, disk, access, secrets)                                   \
    case BROOD__COMMAND__KIND_##KIND: return secrets(command->member, count);
    switch (command->kind_case) {
        COMMANDS(ROW)
    UNKNOWN_KIND:
        return no_specs(command, count);
    }
#undef ROW
}

void state_try(const struct state *state, const Brood__Command *command,
               struct apply_result *result)
{
    memset(result, 0, sizeof *result);
    result->index = state->index;
    result->caller = command->caller;
    result->is_preview = access_is_preview(state, command);
    message_autofree Brood__Command *merged = NULL;
    if (command_merge_secrets(state, command, &merged, result))
        command_check(state, merged != NULL ? merged : command, result);
}
