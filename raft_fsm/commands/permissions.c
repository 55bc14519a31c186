#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/directory_rights.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/access.h"

#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/rollout/removal.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/sealed_secrets.h"
#include <string.h>

#define READ BROOD__RULE__RIGHT__READ
#define OPERATE BROOD__RULE__RIGHT__OPERATE
#define DEPLOY BROOD__RULE__RIGHT__DEPLOY
#define ADMIN BROOD__RULE__RIGHT__ADMIN

/* ------------------------------------------------------------------ specs */

/* The authorization check of one command from a user's token. */
struct trial {
    const struct state *state;
    const Brood__Token *token;
    struct fault *fault;
    /* Groups that the token is already known to be allowed to enter; NULL: none yet. */
    GHashTable *groups;
};

static bool blame(struct trial *trial, const char *field)
{
    if (trial->fault != NULL) g_strlcpy(trial->fault->field, field, sizeof trial->fault->field);
    return false;
}

/* The field for which a spec requires the right to deploy as root, or NULL. */
static const char *find_root_field(const struct state *state, const Brood__ChildSpec *spec)
{
    if (spec_uses_default_user(spec) && !state_forbids_root_by_default(state)) return "/user";
    return spec_privileged_field(spec);
}

static bool may_run(struct trial *trial, const Brood__ChildSpec *spec,
                    const struct subject *subject)
{
    const char *privileged = find_root_field(trial->state, spec);
    const char *user = privileged != NULL ? "root" : spec->user;
    if (token_allows_user(trial->token, subject, user)) return true;
    const char *why = "";
    if (privileged != NULL && strcmp(privileged, "/user") != 0)
        why = ": this field uses the agent's privileges";
    else if (privileged != NULL && spec->user == NULL)
        why = ": without 'user', the child may run as the agent's user";
    return fault_set(trial->fault, FAULT_FORBIDDEN, privileged != NULL ? privileged : "/user",
                     "permission denied: the token '%s' lacks the right 'deploy' as the user '%s' "
                     "for the child '%s'%s",
                     trial->token->name, user ?: DEFAULT_USER_NAME, spec->name, why);
}

/* The change of the active deployment that writes this name, or NULL. */
static const struct change *pending_change(const struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    const struct step *step = change == NULL ? state_step(state, name) : NULL;
    return step != NULL ? step->change : change;
}

/* Checks the group with this name, and the object that has the name or is about to get it. */
static bool may_share_name(struct trial *trial, const char *name)
{
    const struct change *pending = pending_change(trial->state, name);
    return access_group(trial->state, trial->token, DEPLOY, name, trial->fault) &&
           access_name(trial->state, trial->token, DEPLOY, name, trial->fault) &&
           (pending == NULL || pending->target == NULL ||
            access_change(trial->state, trial->token, DEPLOY, pending, trial->fault));
}

/* DNS also reads "x.name" and "x.group" as the name and the group "x" (docs/guides/discovery.md).
 */
static bool may_share_aliases(struct trial *trial, const char *name)
{
    static const char *const suffixes[] = {".name", ".group"};
    for (size_t i = 0; i < G_N_ELEMENTS(suffixes); i++) {
        g_autofree char *longer = g_strconcat(name, suffixes[i], NULL);
        if (!may_share_name(trial, longer)) return false;
        if (!g_str_has_suffix(name, suffixes[i])) continue;
        g_autofree char *shorter = g_strndup(name, strlen(name) - strlen(suffixes[i]));
        if (!may_share_name(trial, shorter)) return false;
    }
    return true;
}

/* For a new child, service or registered name. DNS prefers it to a group of the same name. */
static bool may_claim(struct trial *trial, const char *name)
{
    return token_allows_all(trial->token, DEPLOY) ||
           (access_group(trial->state, trial->token, DEPLOY, name, trial->fault) &&
            may_share_aliases(trial, name));
}

/* The same for a child unless it exists, and for its surge replica. */
static bool may_claim_child(struct trial *trial, const char *name, bool start_first)
{
    g_autofree char *surge = start_first ? g_strconcat(name, SURGE_SUFFIX, NULL) : NULL;
    return (state_child(trial->state, name) != NULL || may_claim(trial, name)) &&
           (surge == NULL || may_claim(trial, surge));
}

/* The same for each replica of a service with this count, which may be COUNT_PER_NODE. */
static bool may_claim_replicas(struct trial *trial, const char *service, int64_t count,
                               bool start_first)
{
    if (token_allows_all(trial->token, DEPLOY)) return true;
    for (int64_t i = 0; i < MIN(count, LIMIT_MANIFEST_CHILDREN); i++) {
        g_autofree char *name = replica_name(service, (uint32_t)i);
        if (!may_claim_child(trial, name, start_first)) return false;
    }
    if (count != COUNT_PER_NODE) return true;
    for (struct node_cursor at = {0}; state_next_node(trial->state, &at);) {
        g_autofree char *name = replica_name_on_node(service, at.node->name);
        if (!may_claim_child(trial, name, start_first)) return false;
    }
    return true;
}

/* A member receives the group's messages, and traffic from clients that look up the group. */
static bool may_enter(struct trial *trial, const char *group)
{
    if (trial->groups == NULL)
        trial->groups = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return !g_hash_table_add(trial->groups, g_strdup(group)) ||
           (may_share_name(trial, group) && may_share_aliases(trial, group));
}

/* A supervisor's strategy and its removal affect all of its children. */
static bool may_change_supervisor(struct trial *trial, const char *name)
{
    if (!access_supervisor(trial->token, DEPLOY, name, trial->fault)) return false;
    if (token_allows(trial->token, DEPLOY, &(struct subject){.supervisor = name})) return true;
    if (!access_supervised(trial->state, trial->token, DEPLOY, name, trial->fault)) return false;
    EACH_SERVICE (service, trial->state, NULL)
        if (strcmp(service->spec->supervisor, name) == 0 &&
            !access_service(trial->token, DEPLOY, service, trial->fault))
            return false;
    return true;
}

/* Whoever controls a child can use its token, and must therefore have all of its rights. */
static bool may_delegate_api(struct trial *trial, const char *name, const Brood__ApiAccess *api)
{
    if (api == NULL) return true;
    message_autofree Brood__Token *given = child_token_new(name, 0, api);
    EACH_REPEATED (const Brood__Rule, rule, given, rules) {
        if (token_allows_scope(trial->token, rule->right, rule->scope)) continue;
        g_autofree char *what = g_strdup_printf("%s, which 'api' gives to", rule->scope);
        return token_lacks(trial->token, rule->right, what, name, trial->fault);
    }
    return true;
}

/* The token must be allowed to call whatever has a listed name under the listed supervisor, now or
 * later. The current state is therefore irrelevant. */
static bool may_delegate_calls(struct trial *trial, const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_may_call; i++) {
        g_autofree char *supervisor = NULL;
        const char *name = spec_callee(spec, i, &supervisor);
        struct subject callee = {.name = name, .supervisor = supervisor};
        if (strcmp(name, spec->name) == 0 && strcmp(supervisor, spec->supervisor) == 0) continue;
        if (!token_allows(trial->token, BROOD__RULE__RIGHT__CALL, &callee))
            return token_lacks(trial->token, BROOD__RULE__RIGHT__CALL,
                               "the supervisor or a prefix of", spec->may_call[i], trial->fault);
    }
    return true;
}

/* A process beside one with this spec can use its user, its token and its channel. */
static bool may_run_beside(struct trial *trial, const char *name, const struct spec *present,
                           const struct child_record *member)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(present);
    struct subject subject = access_subject(name, present, member);
    if (!may_delegate_api(trial, name, spec->api)) return false;
    if (!may_delegate_calls(trial, spec)) return false;
    return may_run(trial, spec, &subject);
}

/* A process can read the files, secrets and token of the workload whose dynamic user it shares. The
 * files outlast that workload. */
static bool may_share_user(struct trial *trial, const Brood__ChildSpec *spec)
{
    const char *name = spec->dynamic_user_of;
    if (name == NULL) return true;
    struct workload owner;
    bool exists = state_workload(trial->state, name, &owner);
    if (!exists || strcmp(owner.newest.spec->supervisor, spec->supervisor) != 0) {
        struct subject absent = {.name = name, .supervisor = spec->supervisor};
        if (token_allows_user(trial->token, &absent, NULL)) return true;
        return token_lacks(trial->token, DEPLOY, "the workload", name, trial->fault);
    }
    const struct spec *checked = owner.newest.spec;
    if (!may_run_beside(trial, name, checked, owner.child)) return false;
    /* During a release, processes of an earlier spec have the same user. */
    g_autoptr(GPtrArray) children = workload_children(trial->state, name);
    EACH_POINTER (const struct child_record, child, children) {
        const struct spec *running = child_assigned_spec(child);
        if (spec_equal(running, checked)) continue;
        if (!may_run_beside(trial, name, running, owner.child)) return false;
        checked = running;
    }
    return true;
}

/* A new spec inherits the child's secrets and its data directory, and a rollback would hand that
 * directory back to the present user. */
static bool may_replace(struct trial *trial, const char *name, const struct spec *present,
                        const struct child_record *member)
{
    struct subject subject = access_subject(name, present, member);
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(present, &arena.allocator);
    if (!may_delegate_api(trial, name, spec->api)) return false;
    if (!may_share_user(trial, spec)) return false;
    const char *user = find_root_field(trial->state, spec) != NULL ? "root" : spec->user;
    return token_allows_user(trial->token, &subject, user) ||
           fault_set(
               trial->fault, FAULT_FORBIDDEN, "",
               "permission denied: the token '%s' lacks the right 'deploy' as the user '%s' to "
               "change the child '%s', because its current or pending spec requires that user",
               trial->token->name, user ?: DEFAULT_USER_NAME, name);
}

/* A write would abort the rollout, and inherit the secrets that the rollout was about to set. */
static bool may_preempt(struct trial *trial, const char *name)
{
    const struct change *pending = pending_change(trial->state, name);
    return pending == NULL || pending->target == NULL ||
           (access_change(trial->state, trial->token, DEPLOY, pending, trial->fault) &&
            may_replace(trial, name, pending->target, state_child(trial->state, name)));
}

/* The service or child of that name, and replicas that still have an earlier spec. */
static bool may_replace_all(struct trial *trial, const char *name)
{
    const struct service_record *service = state_service(trial->state, name);
    g_autoptr(child_scope) child = state_child_or_sleeper(trial->state, name);
    if ((child != NULL && !may_replace(trial, name, child->spec, child)) ||
        (service != NULL && !may_replace(trial, name, service->spec, NULL)))
        return false;
    if (service == NULL) return true;
    g_autoptr(GPtrArray) replicas = workload_children(trial->state, name);
    const struct spec *checked = service->spec;
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (spec_equal(replica->spec, checked) || spec_equal(replica->spec, service->spec))
            continue;
        checked = replica->spec;
        if (!may_replace(trial, replica->name, checked, replica)) return false;
    }
    return true;
}

/* A follower reveals its target's node, and influences which node the target prefers. If the
 * target's name is unused, the token must be allowed to use that name itself. */
static bool may_follow(struct trial *trial, const Brood__ChildSpec *spec,
                       const struct spec *present)
{
    const char *target = spec->placement != NULL ? spec->placement->same_node_as : NULL;
    if (target == NULL || (present != NULL && g_strcmp0(present->follows, target) == 0))
        return true;
    if (state_child(trial->state, target) != NULL)
        return access_name(trial->state, trial->token, OPERATE, target, trial->fault);
    struct subject subject = {target, spec->supervisor, spec->groups, spec->n_groups, NULL, 0};
    return token_allows(trial->token, OPERATE, &subject) ||
           token_lacks(trial->token, OPERATE, "the child", target, trial->fault);
}

static bool may_take_directories(struct trial *trial, const Brood__ChildSpec *spec,
                                 const struct subject *subject)
{
    const Brood__Directory *directory = directories_find_privileged(trial->state, spec);
    if (directory == NULL || token_allows_user(trial->token, subject, "root")) return true;
    return fault_set(
        trial->fault, FAULT_FORBIDDEN, "/directories",
        "permission denied: the token '%s' lacks the right 'deploy' as the user 'root' "
        "for the child '%s': it may add only confined directories, and no writable configuration "
        "directory",
        trial->token->name, spec->name);
}

/* The service or child must be in scope both as it is and as it would be. */
static bool may_put(struct trial *trial, const Brood__ChildSpec *spec)
{
    if (!access_name(trial->state, trial->token, DEPLOY, spec->name, trial->fault) ||
        !may_preempt(trial, spec->name))
        return false;
    struct workload old;
    bool exists = state_workload(trial->state, spec->name, &old);
    const struct child_record *member = spec->service == NULL ? old.child : NULL;
    struct subject subject = {spec->name,
                              spec->supervisor,
                              spec->groups,
                              spec->n_groups,
                              member != NULL ? member->rare->joined : NULL,
                              member != NULL ? member->rare->n_joined : 0};
    /* A child that crashes can have its siblings restarted or stopped. */
    bool enters = !exists || strcmp(old.newest.spec->supervisor, spec->supervisor) != 0;
    if (enters && strcmp(spec->supervisor, "default") != 0 &&
        !access_supervisor(trial->token, DEPLOY, spec->supervisor, trial->fault))
        return blame(trial, "/supervisor");
    if (!token_allows(trial->token, DEPLOY, &subject)) {
        g_autofree char *what =
            g_strdup_printf("the %s '%s' in the supervisor",
                            spec->service != NULL ? "service" : "child", spec->name);
        return token_lacks(trial->token, DEPLOY, what, spec->supervisor, trial->fault);
    }
    for (size_t i = 0; i < spec->n_groups; i++) {
        bool is_member = member != NULL ? child_in_group(member, spec->groups[i])
                                        : exists && spec_in_group(old.newest.spec, spec->groups[i]);
        if (!is_member && !may_enter(trial, spec->groups[i])) return blame(trial, "/groups");
    }
    if (!may_follow(trial, spec, exists ? old.newest.spec : NULL))
        return blame(trial, "/placement/same_node_as");
    if (!may_delegate_calls(trial, spec)) return blame(trial, "/may_call");
    if (!may_delegate_api(trial, spec->name, spec->api)) return blame(trial, "/api");
    if (!may_share_user(trial, spec)) return blame(trial, "/dynamic_user_of");
    if (!may_take_directories(trial, spec, &subject)) return false;
    /* The replicas of a service are found in the group of its name. */
    if (spec->service != NULL && state_service(trial->state, spec->name) == NULL &&
        !may_enter(trial, spec->name))
        return blame(trial, "/name");
    if (!exists && !may_claim(trial, spec->name)) return blame(trial, "/name");
    return may_run(trial, spec, &subject) && may_replace_all(trial, spec->name);
}

/* For a change that writes no spec: a removal, a rebind, or the groups that it has joined. */
static bool may_alter(struct trial *trial, const char *name)
{
    return access_name(trial->state, trial->token, DEPLOY, name, trial->fault) &&
           may_replace_all(trial, name);
}

/* `spec` is NULL for a removal. */
static bool may_write(struct trial *trial, const char *name, const struct spec *spec)
{
    if (spec == NULL) return may_alter(trial, name);
    ARENA_SCOPE(arena);
    return may_put(trial, spec_unpack_in(spec, &arena.allocator));
}

/* A service takes over the children that have the names of its replicas. */
static bool may_adopt(struct trial *trial, const Brood__EntryRule *rule)
{
    int32_t count = entry_count(trial->state, rule);
    for (int32_t i = 0; i < MIN(count, LIMIT_MANIFEST_CHILDREN); i++) {
        g_autofree char *name = replica_name(rule->name, (uint32_t)i);
        const struct child_record *child = state_child(trial->state, name);
        if (child != NULL && g_strcmp0(child->spec->service, rule->name) == 0) continue;
        if (child != NULL && (!access_child(trial->token, DEPLOY, child, trial->fault) ||
                              !may_replace(trial, name, child->spec, child)))
            return false;
        if (!may_preempt(trial, name)) return false;
    }
    return true;
}

static bool may_follow_rule(struct trial *trial, const Brood__EntryRule *rule)
{
    if (!may_adopt(trial, rule)) return false;
    return (rule->has_count ? may_claim_replicas(trial, rule->name, entry_count(trial->state, rule),
                                                 rule->start_first)
                            : may_claim_child(trial, rule->name, rule->start_first)) ||
           blame(trial, "/name");
}

/* The failure of any entry with that policy, which is the default, rolls back the whole release. */
static bool rolls_back_by_itself(const Brood__ApplyManifest *manifest)
{
    if (manifest->update != NULL && manifest->update->has_on_failure)
        return manifest->update->on_failure == ON_FAILURE(ROLLBACK);
    for (size_t i = 0; i < manifest->n_rules; i++) {
        const Brood__UpdatePolicy *update = manifest->rules[i]->update;
        if (update == NULL || update->on_failure == ON_FAILURE(ROLLBACK)) return true;
    }
    return manifest->n_rules < manifest->n_children;
}

/* The author of a release can make it fail, and so effectively writes the fallback spec too. */
static bool may_fall_back(struct trial *trial, const char *name)
{
    struct workload now;
    if (!state_workload(trial->state, name, &now)) return true;
    struct change fallback = {.name = (char *)name};
    change_set_fallback(trial->state, &fallback);
    bool allowed =
        spec_equal(fallback.before, now.newest.spec) || may_write(trial, name, fallback.before);
    spec_unref(fallback.before);
    if (allowed) return true;
    if (trial->fault != NULL)
        g_strlcat(trial->fault->detail, " (needed to restore the previous spec in a rollback)",
                  sizeof trial->fault->detail);
    return blame(trial, "/update/on_failure");
}

/* The deployment is listed under that supervisor, even if it changes nothing. */
static bool may_name_supervisor(struct trial *trial, const Brood__ApplyManifest *manifest,
                                const char *supervisor)
{
    if (supervisor == NULL) return true;
    for (size_t i = 0; i < manifest->n_children; i++)
        if (strcmp(manifest->children[i]->supervisor, supervisor) == 0) return true;
    return access_supervisor(trial->token, DEPLOY, supervisor, trial->fault) ||
           blame(trial, "/supervisor");
}

/* Only the plan says what is pruned, and whether the supervisor changes. */
static bool may_follow_plan(struct trial *trial, const Brood__Command *command)
{
    struct apply_result plan;
    state_try(trial->state, command, &plan);
    bool allowed = true;
    for (guint i = 0; allowed && plan.supervisors != NULL && i < plan.supervisors->len; i++) {
        const Brood__SupervisorStep *step = plan.supervisors->pdata[i];
        allowed = strcmp(step->action, "none") == 0 || may_change_supervisor(trial, step->name);
    }
    bool prunes = plan.plan != NULL && plan.plan->len > command->apply_manifest->n_children;
    bool may_return = prunes || rolls_back_by_itself(command->apply_manifest);
    for (guint i = 0; allowed && plan.plan != NULL && i < plan.plan->len; i++) {
        const Brood__PlanStep *step = plan.plan->pdata[i];
        bool is_pruned = i >= command->apply_manifest->n_children;
        allowed = !is_pruned || may_alter(trial, step->name) || blame(trial, "/prune");
        if (allowed && may_return) allowed = may_fall_back(trial, step->name);
    }
    apply_result_clear(&plan);
    return allowed;
}

static bool may_apply(struct trial *trial, const Brood__Command *command)
{
    const Brood__ApplyManifest *manifest = command->apply_manifest;
    for (size_t i = 0; i < manifest->n_children; i++)
        if (!may_put(trial, manifest->children[i])) return false;
    if (!check_release_size(trial->state, manifest, trial->fault)) return false;
    for (size_t i = 0; i < manifest->n_rules; i++)
        if (!may_follow_rule(trial, manifest->rules[i])) return false;
    EACH_ACTIVE_DEPLOYMENT (older, trial->state)
        if (manifest_prunes_rollout(manifest, older) &&
            !access_deployment(trial->state, trial->token, DEPLOY, older->head->create_index,
                               trial->fault))
            return blame(trial, "/prune");
    for (size_t i = 0; i < manifest->n_parts; i++)
        if (!may_name_supervisor(trial, manifest, manifest->parts[i]->supervisor)) return false;
    return may_follow_plan(trial, command);
}

static bool may_restore_supervisors(struct trial *trial, const struct deployment *deployment)
{
    EACH_POINTER (const Brood__SupervisorSpec, spec, deployment->supervisors_before) {
        if (!may_change_supervisor(trial, spec->name)) return false;
    }
    return true;
}

/* Running a deployment, forwards or as a rollback, counts as writing the resulting specs. */
static bool may_carry_out(struct trial *trial, const struct deployment *deployment, bool returns)
{
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        const struct spec *spec = returns ? change->before : change->target;
        if (!may_write(trial, change->name, spec)) return false;
        if (spec != NULL && spec->service != NULL &&
            !may_claim_replicas(trial, change->name, returns ? change->count_before : change->count,
                                change->rule != NULL && change->rule->start_first))
            return false;
    }
    return !returns || may_restore_supervisors(trial, deployment);
}

/* Frees the draft of a rollback. Without one, the command is refused anyway. */
static bool may_begin_rollback(struct trial *trial, struct deployment *draft)
{
    bool allowed = draft == NULL ||
                   (may_carry_out(trial, draft, false) && may_restore_supervisors(trial, draft));
    deployment_unref(draft);
    return allowed;
}

static bool may_halt(struct trial *trial, const struct deployment *deployment)
{
    for (size_t i = 0; i < deployment->change_count; i++)
        if (!access_name(trial->state, trial->token, DEPLOY, deployment->changes[i].name,
                         trial->fault))
            return false;
    return true;
}

/* The later releases are aborted, and the runs of their jobs are withdrawn. */
static bool may_return_to(struct trial *trial, const struct deployment *ended,
                          const struct release_filter *filter)
{
    g_autoptr(GPtrArray) later = releases_after(trial->state, filter, ended->head->create_index);
    EACH_POINTER (const struct deployment, undone, later) {
        if (!access_deployment(trial->state, trial->token, DEPLOY, undone->head->create_index,
                               trial->fault) ||
            !may_halt(trial, undone))
            return false;
    }
    return may_begin_rollback(
        trial, rollback_to_deployment(trial->state, ended, filter, NULL, &(struct fault){0}));
}

static bool may_steer(struct trial *trial, const Brood__Command *command)
{
    const Brood__DeploymentRequest *request = command->deployment_request;
    struct release_filter filter = release_filter_of(trial->state, request, trial->token);
    const struct deployment *deployment = request->deployment != 0
                                              ? state_deployment(trial->state, request->deployment)
                                              : release_latest(trial->state, &filter);
    if (deployment == NULL) return true;
    if (!access_deployment(trial->state, trial->token, DEPLOY, deployment->head->create_index,
                           trial->fault))
        return false;
    switch (request->kind) {
    case BROOD__DEPLOYMENT_REQUEST__KIND__ROLLBACK: return may_carry_out(trial, deployment, true);
    case BROOD__DEPLOYMENT_REQUEST__KIND__RESTORE: return may_return_to(trial, deployment, &filter);
    case BROOD__DEPLOYMENT_REQUEST__KIND__RESUME:
    case BROOD__DEPLOYMENT_REQUEST__KIND__PROMOTE: return may_carry_out(trial, deployment, false);
    default: return may_halt(trial, deployment);
    }
}

/* A workload that has been removed is in the scope of the specs that it had. */
static bool may_purge(struct trial *trial, const char *name)
{
    g_autoptr(GPtrArray) changes = workload_stored_changes(trial->state, name);
    EACH_POINTER (const struct change, change, changes) {
        const struct spec *spec = change->target != NULL ? change->target : change->before;
        if (!access_change(trial->state, trial->token, DEPLOY, change, trial->fault) ||
            (spec != NULL && !may_replace(trial, name, spec, state_child(trial->state, name))))
            return false;
    }
    return true;
}

/* Checked first, because any other refusal would describe the removed spec. */
static bool may_undo_removal(struct trial *trial, const char *name)
{
    if (state_workload(trial->state, name, &(struct workload){0})) return true;
    g_autoptr(GPtrArray) changes = workload_stored_changes(trial->state, name);
    return changes->len == 0 ||
           access_change(trial->state, trial->token, DEPLOY, changes->pdata[0], trial->fault);
}

static bool may_request(struct trial *trial, const Brood__Command *command)
{
    const Brood__ServiceRequest *request = command->service_request;
    const struct state *state = trial->state;
    const struct service_record *service = state_service(state, request->name);
    switch (request->kind) {
    case BROOD__SERVICE_REQUEST__KIND__REMOVE:
        return may_alter(trial, request->name) &&
               (!request->purge || may_purge(trial, request->name));
    case BROOD__SERVICE_REQUEST__KIND__SCALE:
        if (service == NULL) return may_alter(trial, request->name);
        return may_write(trial, request->name, service->spec) &&
               may_claim_replicas(trial, request->name, request->count, service->start_first);
    case BROOD__SERVICE_REQUEST__KIND__SECRETS: {
        struct workload workload;
        state_workload(state, request->name, &workload);
        /* The secrets go into a spec that the child may not have been given yet. */
        const struct change *change = state_change(state, request->name);
        g_auto(generation_scope) latest = workload_latest(state, request->name);
        return may_write(trial, request->name, workload.newest.spec) &&
               may_write(trial, request->name, latest.spec) &&
               (change == NULL || may_write(trial, request->name, change->target));
    }
    case BROOD__SERVICE_REQUEST__KIND__ROLLBACK: {
        const struct deployment *active = service_request_reverses(state, request);
        if (!may_write(trial, request->name, NULL) || !may_undo_removal(trial, request->name))
            return false;
        if (active != NULL) return may_carry_out(trial, active, !deployment_is_rollback(active));
        return may_begin_rollback(trial, rollback_of_workload(state, request, &(struct fault){0}));
    }
    default: return access_name(state, trial->token, OPERATE, request->name, trial->fault);
    }
}

/* ------------------------------------------------------------------ commands */

static bool may_all(struct trial *trial, Brood__Rule__Right right)
{
    return token_allows_all(trial->token, right) ||
           token_lacks(trial->token, right, "all", NULL, trial->fault);
}

static bool may_register(struct trial *trial, const Brood__Command *command)
{
    const char *name = command->put_name->name;
    return access_registered(trial->token, DEPLOY, name, trial->fault) &&
           (state_name(trial->state, name) != NULL || may_claim(trial, name));
}

static bool may_remove_supervisor(struct trial *trial, const Brood__Command *command)
{
    const char *name = command->delete_supervisor->name;
    if (!may_change_supervisor(trial, name)) return false;
    const struct spec *allowed = NULL;
    EACH_CHILD (child, walk_supervised(trial->state, name)) {
        if (child->spec == allowed) continue;
        if (!may_replace(trial, child->name, child->spec, child)) return false;
        /* As in may_replace_all, the check of the service below covers its current replicas. */
        const struct service_record *service = state_service_of(trial->state, child);
        if (service != NULL && spec_equal(service->spec, child->spec)) allowed = child->spec;
    }
    EACH_SERVICE (service, trial->state, NULL)
        if (strcmp(service->spec->supervisor, name) == 0 &&
            !may_replace(trial, service->name, service->spec, NULL))
            return false;
    return true;
}

static bool may_administer(struct trial *trial, Brood__Rule *const *rules, size_t count)
{
    return token_check_rules(rules, count, trial->fault) &&
           (token_administers(trial->token, rules, count) ||
            token_lacks(trial->token, ADMIN, "every scope and user of the other token", NULL,
                        trial->fault));
}

/* Events and deployments identify a token by name, so a new token must not impersonate another. */
static bool may_create(struct trial *trial, const Brood__Command *command)
{
    const Brood__TokenRequest *requested = command->create_token->token;
    EACH_TOKEN (other, trial->state) {
        if (strcmp(other->token->name, requested->name) == 0 &&
            !token_administers(trial->token, other->token->rules, other->token->n_rules))
            return token_lacks(trial->token, ADMIN, "the existing token named", requested->name,
                               trial->fault);
    }
    return may_administer(trial, requested->rules, requested->n_rules);
}

static bool may_revoke(struct trial *trial, const Brood__Command *command)
{
    const char *id = command->revoke_token->id;
    const struct token_record *record = state_token(trial->state, id);
    if (record == NULL) return !g_str_has_prefix(id, TOKEN_NODE_PREFIX) || may_all(trial, ADMIN);
    return may_administer(trial, record->token->rules, record->token->n_rules) &&
           (token_outlasts(trial->token, record->token) ||
            fault_set(trial->fault, FAULT_FORBIDDEN, "",
                      "permission denied: the token '%s' cannot revoke another token that expires "
                      "after it does",
                      trial->token->name));
}

/* A confirmation applies to all tokens, so the caller must be able to list them. */
static bool may_confirm_tokens(struct trial *trial)
{
    EACH_TOKEN (other, trial->state) {
        if (token_revision(other->token) < state_era(trial->state).index &&
            !token_outlasts(trial->token, other->token))
            return fault_set(trial->fault, FAULT_FORBIDDEN, "/confirm_tokens",
                             "permission denied: the token '%s' cannot confirm another token that "
                             "expires after it does",
                             trial->token->name);
    }
    return true;
}

static bool drains_or_cordons(const Brood__NodeChange *change)
{
    if (change->kind == BROOD__NODE_CHANGE__KIND__PATCH)
        return change->patch != NULL && change->patch->n_labels == 0 && !change->clears_labels &&
               !change->patch->has_weight;
    return change->kind == BROOD__NODE_CHANGE__KIND__DRAIN ||
           change->kind == BROOD__NODE_CHANGE__KIND__UNCORDON;
}

static bool may_put_child(struct trial *trial, const Brood__Command *command)
{
    const Brood__PutChild *put = command->put_child;
    if (put->like == NULL) return may_put(trial, put->spec);
    /* The job can print the workload's secrets, as a new spec for the workload could. */
    if (!may_alter(trial, put->like)) return blame(trial, "/like");
    message_autofree Brood__ChildSpec *job =
        put_child_inherit(trial->state, put, &(struct fault){0});
    return job == NULL || may_put(trial, job); /* without a spec, the command is refused anyway */
}

static bool may_request_child(struct trial *trial, const Brood__Command *command)
{
    const Brood__ChildRequest *request = command->child_request;
    bool deploys = request->kind == BROOD__CHILD_REQUEST__KIND__REMOVE || request->rebind;
    return deploys ? may_alter(trial, request->name)
                   : access_name(trial->state, trial->token, OPERATE, request->name, trial->fault);
}

static bool may_request_worker(struct trial *trial, const Brood__Command *command)
{
    const Brood__WorkerRequest *request = command->worker_request;
    return access_name(
        trial->state, trial->token,
        request->kind != BROOD__WORKER_REQUEST__KIND__WAKE ? OPERATE : BROOD__RULE__RIGHT__CALL,
        request->service, trial->fault);
}

static bool may_put_supervisor(struct trial *trial, const Brood__Command *command)
{
    return may_change_supervisor(trial, command->put_supervisor->spec->name);
}

static bool may_put_member(struct trial *trial, const Brood__Command *command)
{
    return may_alter(trial, command->put_member->name) &&
           (command->put_member->leave || may_enter(trial, command->put_member->group));
}

static bool may_delete_name(struct trial *trial, const Brood__Command *command)
{
    return access_registered(trial->token, DEPLOY, command->delete_name->name, trial->fault);
}

static bool may_change_node(struct trial *trial, const Brood__Command *command)
{
    return may_all(trial, drains_or_cordons(command->node_change) ? OPERATE : ADMIN);
}

static bool is_operator(struct trial *trial, const Brood__Command *command)
{
    (void)command;
    return may_all(trial, OPERATE);
}

static bool is_admin(struct trial *trial, const Brood__Command *command)
{
    (void)command;
    return may_all(trial, ADMIN);
}

static bool may_put_blob(struct trial *trial, const Brood__Command *command)
{
    (void)command;
    return token_allows_anywhere(trial->token, DEPLOY) || may_all(trial, DEPLOY);
}

static bool may_put_cluster(struct trial *trial, const Brood__Command *command)
{
    return may_all(trial, ADMIN) &&
           (!command->put_cluster->confirm_tokens || may_confirm_tokens(trial));
}

static const char *registering_node(const Brood__Command *command)
{
    return command->register_node->name;
}

static const char *reporting_node(const Brood__Command *command)
{
    return command->report->node;
}

struct permission {
    /* Whether a user's token may send the command. */
    bool (*user)(struct trial *trial, const Brood__Command *command);
    /* The name of the node whose agent sends it. NULL if agents do not. */
    const char *(*node)(const Brood__Command *command);
    bool deploys;          /* it always needs `deploy`, and has a preview that needs only `read` */
    bool restricts_admins; /* `user` applies even to a token with all rights */
};

const struct permission permit_admin = {.user = is_admin};
const struct permission permit_apply_manifest = {.user = may_apply, .deploys = true};
const struct permission permit_child_request = {.user = may_request_child};
const struct permission permit_create_token = {.user = may_create};
const struct permission permit_delete_name = {.user = may_delete_name};
const struct permission permit_delete_supervisor = {.user = may_remove_supervisor};
const struct permission permit_deployment_request = {.user = may_steer};
const struct permission permit_join = {.user = is_admin};
const struct permission permit_node_change = {.user = may_change_node};
const struct permission permit_operator = {.user = is_operator};
const struct permission permit_put_blob = {.user = may_put_blob};
const struct permission permit_put_child = {.user = may_put_child};
const struct permission permit_put_cluster = {.user = may_put_cluster, .restricts_admins = true};
const struct permission permit_put_member = {.user = may_put_member};
const struct permission permit_put_name = {.user = may_register};
const struct permission permit_put_supervisor = {.user = may_put_supervisor};
const struct permission permit_register_node = {.user = is_admin, .node = registering_node};
const struct permission permit_report = {.user = is_admin, .node = reporting_node};
const struct permission permit_revoke_token = {.user = may_revoke, .restricts_admins = true};
const struct permission permit_service_request = {.user = may_request};
const struct permission permit_worker_request = {.user = may_request_worker};

/* The role must match in both directions, so that an operator who wants a server does not get only
 * a node. */
static bool may_join(const Brood__Token *token, const Brood__Command *command, struct fault *fault)
{
    bool for_server = token->kind == BROOD__TOKEN__KIND__SERVER_JOIN;
    if (command_permission(command) == &permit_join &&
        for_server == (command->join->server != NULL))
        return true;
    return fault_set(fault, FAULT_FORBIDDEN, "",
                     "permission denied: this join token can only add %s",
                     for_server ? "servers; a node requires one from 'brood token join'"
                                : "nodes; a server requires one from 'brood token join --server'");
}

/* A command that refers to no existing object, such as an empty manifest, passes all scope
 * checks. */
static bool may_propose(const struct state *state, const Brood__Token *token,
                        const Brood__Command *command, struct fault *fault)
{
    Brood__Rule__Right least = command_permission(command)->deploys ? DEPLOY : OPERATE;
    if (command_permission(command) == &permit_worker_request) least = BROOD__RULE__RIGHT__CALL;
    struct trial trial = {state, token, fault, NULL};
    bool allowed =
        command_permission(command)->user(&trial, command) &&
        (token_allows_anywhere(token, least) || token_lacks(token, least, "this", NULL, fault));
    g_clear_pointer(&trial.groups, g_hash_table_unref);
    return allowed;
}

bool access_command(const struct state *state, const Brood__Command *command, struct fault *fault)
{
    const Brood__Caller *caller = command->caller;
    if (caller == NULL) return true;
    if (caller->token == NULL) {
        const struct permission *permission = command_permission(command);
        return !caller->has_certified_at || permission->node == NULL ||
               state_check_certificate(state, permission->node(command), caller->key,
                                       caller->certified_at, fault);
    }
    g_autoptr(token_scope) record = state_caller_token(state, caller->token);
    if (record == NULL || record->token->kind == BROOD__TOKEN__KIND__NODE)
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "the token has been revoked");
    const Brood__Token *token = record->token;
    if (token->kind != BROOD__TOKEN__KIND__USER) return may_join(token, command, fault);
    if (token_allows_all(token, ADMIN) && !command_permission(command)->restricts_admins)
        return true;
    return may_propose(state, token, command, fault);
}

bool access_exec(const struct state *state, const Brood__Token *token,
                 const struct child_record *child, struct fault *fault)
{
    if (token == NULL) return true;
    struct trial trial = {state, token, fault, NULL};
    if (!may_alter(&trial, child->name)) return false;
    /* While artifacts are fetched, the process still has the previous spec. */
    const struct spec *running = child_assigned_spec(child);
    if (!may_replace(&trial, child->name, running, child)) return false;
    return may_run_beside(&trial, child->name, running, child);
}

bool access_is_preview(const struct state *state, const Brood__Command *command)
{
    if (command->caller == NULL || command->caller->token == NULL) return false;
    g_autoptr(token_scope) record = state_caller_token(state, command->caller->token);
    return record == NULL || !token_allows_anywhere(record->token, DEPLOY);
}

/* Uses the same checks as the write, so that a plan reveals nothing outside their scope. */
bool access_dry_run(const struct state *state, const Brood__Command *command, struct fault *fault)
{
    bool is_preview = command_permission(command)->deploys && access_is_preview(state, command);
    g_autoptr(token_scope) record =
        is_preview ? state_caller_token(state, command->caller->token) : NULL;
    if (record == NULL || record->token->kind != BROOD__TOKEN__KIND__USER)
        return access_command(state, command, fault);
    message_autofree Brood__Token *deployer = message_copy(&record->token->base);
    EACH_REPEATED (Brood__Rule, rule, deployer, rules) {
        if (!token_rule_grants(rule, READ)) continue;
        rule->right = DEPLOY;
        MESSAGE_APPEND(rule, users, g_strdup("root"));
    }
    bool allowed = may_propose(state, deployer, command, fault);
    if (!allowed && fault != NULL)
        g_strlcat(fault->detail, " (for a dry run, 'read' is enough)", sizeof fault->detail);
    return allowed;
}
