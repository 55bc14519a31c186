#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/directory_rights.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/rollback_request.h"
#include "raft_fsm/commands/secret_rights.h"
#include "raft_fsm/store/access.h"

#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/arena.h"
#include "lib/model/auth/child_token.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/rollouts.h"
#include <string.h>

#define READ BROOD__RULE__RIGHT__READ
#define OPERATE BROOD__RULE__RIGHT__OPERATE
#define DEPLOY BROOD__RULE__RIGHT__DEPLOY
#define ADMIN BROOD__RULE__RIGHT__ADMIN

/* ------------------------------------------------------------------ specs */

/* The authorization check of one command from a user's token. */
struct auth_context {
    const struct state *state;
    const Brood__Token *token;
    struct fault *fault;
    /* Groups that the token is already known to be allowed to enter. */
    GHashTable *groups;
    struct secret_rights *secrets; /* like `groups`, only set by may_propose */
};

static bool refuse_field(struct auth_context *auth, const char *field)
{
    if (auth->fault != NULL) g_strlcpy(auth->fault->field, field, sizeof auth->fault->field);
    return false;
}

static bool may_run(struct auth_context *auth, const Brood__ChildSpec *spec,
                    const struct subject *subject)
{
    const char *privileged = spec_privileged_field(spec);
    const char *user = privileged != NULL ? "root" : spec->user;
    if (token_allows_user(auth->token, subject, user)) return true;
    const char *why = "";
    if (privileged != NULL && strcmp(privileged, "/user") != 0)
        why = ": this field uses the agent's privileges";
    else if (user == NULL) why = ": set 'user' to one that the token allows";
    return fault_set(auth->fault, FAULT_FORBIDDEN, privileged != NULL ? privileged : "/user",
                     "permission denied: the token '%s' lacks the right 'deploy' as the user '%s' "
                     "for the child '%s'%s",
                     auth->token->name, user ?: TOKEN_DEFAULT_USER, spec->name, why);
}

/* The change of the active rollout that writes this name, or NULL. */
static const struct change *pending_change(const struct state *state, const char *name)
{
    const struct change *change = state_change(state, name);
    const struct step *step = change == NULL ? state_step(state, name) : NULL;
    return step != NULL ? step->change : change;
}

/* Checks the group with this name, and the object that has the name or is about to get it. */
static bool may_share_name(struct auth_context *auth, const char *name)
{
    const struct change *pending = pending_change(auth->state, name);
    if (!access_group(auth->state, auth->token, DEPLOY, name, auth->fault)) return false;
    if (!access_name(auth->state, auth->token, DEPLOY, name, auth->fault)) return false;
    return pending == NULL || pending->to == NULL ||
           access_change(auth->state, auth->token, DEPLOY, pending, auth->fault);
}

/* DNS also reads "x.name" and "x.group" as the name and the group "x" (docs/guides/discovery.md).
 */
static bool may_share_aliases(struct auth_context *auth, const char *name)
{
    static const char *const suffixes[] = {".name", ".group"};
    for (size_t i = 0; i < G_N_ELEMENTS(suffixes); i++) {
        g_autofree char *longer = g_strconcat(name, suffixes[i], NULL);
        if (!may_share_name(auth, longer)) return false;
        if (!g_str_has_suffix(name, suffixes[i])) continue;
        g_autofree char *shorter = g_strndup(name, strlen(name) - strlen(suffixes[i]));
        if (!may_share_name(auth, shorter)) return false;
    }
    return true;
}

/* For a new child, service or registered name. DNS prefers it to a group of the same name. */
static bool may_claim(struct auth_context *auth, const char *name)
{
    return token_allows_all(auth->token, DEPLOY) ||
           (access_group(auth->state, auth->token, DEPLOY, name, auth->fault) &&
            may_share_aliases(auth, name));
}

/* The same for a child unless it exists, and for its surge replica. */
static bool may_claim_child(struct auth_context *auth, const char *name, bool start_first)
{
    g_autofree char *surge = start_first ? g_strconcat(name, SURGE_SUFFIX, NULL) : NULL;
    return (state_child(auth->state, name) != NULL || may_claim(auth, name)) &&
           (surge == NULL || may_claim(auth, surge));
}

/* The same for each replica of a service with this count, which may be COUNT_PER_NODE. */
static bool may_claim_replicas(struct auth_context *auth, const char *service, int64_t count,
                               bool start_first)
{
    if (token_allows_all(auth->token, DEPLOY)) return true;
    if (count == COUNT_SINGLE) return may_claim_child(auth, service, start_first);
    for (int64_t i = 0; i < MIN(count, LIMIT_MANIFEST_CHILDREN); i++) {
        g_autofree char *name = replica_name(service, (uint32_t)i);
        if (!may_claim_child(auth, name, start_first)) return false;
    }
    if (count != COUNT_PER_NODE) return true;
    for (struct node_cursor at = {0}; state_next_node(auth->state, &at);) {
        g_autofree char *name = replica_name_on_node(service, at.node->name);
        if (!may_claim_child(auth, name, start_first)) return false;
    }
    return true;
}

/* A member receives the group's messages, and traffic from clients that look up the group. */
static bool may_enter(struct auth_context *auth, const char *group)
{
    return !g_hash_table_add(auth->groups, g_strdup(group)) ||
           (may_share_name(auth, group) && may_share_aliases(auth, group));
}

/* A supervisor's strategy and its removal affect all of its children. */
static bool may_change_supervisor(struct auth_context *auth, const char *name)
{
    if (!access_supervisor(auth->token, DEPLOY, name, auth->fault)) return false;
    if (token_allows(auth->token, DEPLOY, &(struct subject){.application = name})) return true;
    EACH_CHILD (member, walk_supervised(auth->state, name))
        if (!access_child(auth->token, DEPLOY, member, auth->fault)) return false;
    EACH_WORKLOAD (workload, walk_workloads_of(auth->state, name, NULL))
        if (!access_name(auth->state, auth->token, DEPLOY, workload->name, auth->fault))
            return false;
    return true;
}

/* Whoever controls a child can use its token, and must therefore have all of its rights. */
static bool may_delegate_api(struct auth_context *auth, const char *name,
                             const Brood__ApiAccess *api)
{
    if (api == NULL) return true;
    message_autofree Brood__Token *given = child_token_new(name, 0, api);
    EACH_REPEATED (const Brood__Rule, rule, given, rules) {
        if (token_allows_scope(auth->token, rule->right, rule->scope)) continue;
        g_autofree char *what = g_strdup_printf("%s, which 'api' gives to", rule->scope);
        return token_lacks(auth->token, rule->right, what, name, auth->fault);
    }
    return true;
}

/* The token must be allowed to call whatever has a listed name in the listed application, now or
 * later. The current state is therefore irrelevant. */
static bool may_delegate_calls(struct auth_context *auth, const Brood__ChildSpec *spec)
{
    for (size_t i = 0; i < spec->n_may_call; i++) {
        g_autofree char *application = NULL;
        const char *name = spec_callee(spec, i, &application);
        struct subject callee = {.name = name, .application = application};
        if (strcmp(name, spec->name) == 0 && strcmp(application, spec_application(spec)) == 0)
            continue;
        if (!token_allows(auth->token, BROOD__RULE__RIGHT__CALL, &callee))
            return token_lacks(auth->token, BROOD__RULE__RIGHT__CALL,
                               "the application or a prefix of", spec->may_call[i], auth->fault);
    }
    return true;
}

/* A process beside one with this spec can use its user, its token and its channel. */
static bool may_run_beside(struct auth_context *auth, const char *name, const struct spec *present,
                           const struct child_record *member)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(present);
    struct subject subject = access_subject(name, present, member);
    if (!may_delegate_api(auth, name, spec->api)) return false;
    if (!may_delegate_calls(auth, spec)) return false;
    return may_run(auth, spec, &subject);
}

/* The application of a workload that is created with this name and the `application` of `spec`. */
static const char *application_beside(const Brood__ChildSpec *spec, const char *name)
{
    return application_is_named(spec->application) ? spec->application : name;
}

/* A process can read the files, secrets and token of the workload whose dynamic user it shares. The
 * files outlast that workload. */
static bool may_share_user(struct auth_context *auth, const Brood__ChildSpec *spec)
{
    const char *name = spec->user_of;
    if (name == NULL) return true;
    const struct workload *owner = state_workload(auth->state, name);
    bool exists = owner != NULL;
    if (!exists || strcmp(owner->wanted->spec->application, spec->application) != 0) {
        struct subject absent = {.name = name, .application = application_beside(spec, name)};
        if (token_allows_user(auth->token, &absent, NULL)) return true;
        return token_lacks(auth->token, DEPLOY, "the workload", name, auth->fault);
    }
    const struct spec *checked = owner->wanted->spec;
    if (!may_run_beside(auth, name, checked, state_single_child(auth->state, name))) return false;
    /* During a release, processes of an earlier spec have the same user. */
    g_autoptr(GPtrArray) children = workload_children(auth->state, name);
    EACH_POINTER (const struct child_record, child, children) {
        const struct spec *running = child_assigned_spec(child);
        if (spec_equal(running, checked)) continue;
        if (!may_run_beside(auth, name, running, state_single_child(auth->state, name)))
            return false;
        checked = running;
    }
    return true;
}

/* A new spec inherits the child's secrets and its data directory, and a rollback would hand that
 * directory back to the present user. */
static bool may_replace(struct auth_context *auth, const char *name, const struct spec *present,
                        const struct child_record *member)
{
    struct subject subject = access_subject(name, present, member);
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *spec = spec_unpack_in(present, &arena.allocator);
    if (!may_delegate_api(auth, name, spec->api)) return false;
    if (!may_share_user(auth, spec)) return false;
    const char *user = spec_privileged_field(spec) != NULL ? "root" : spec->user;
    if (token_allows_user(auth->token, &subject, user)) return true;
    return fault_set(
        auth->fault, FAULT_FORBIDDEN, "",
        "permission denied: the token '%s' lacks the right 'deploy' as the user '%s' to "
        "change the child '%s', because its current or pending spec requires that user",
        auth->token->name, user ?: TOKEN_DEFAULT_USER, name);
}

/* A write would abort the rollout, and inherit the secrets that the rollout was about to set. */
static bool may_preempt(struct auth_context *auth, const char *name)
{
    const struct change *pending = pending_change(auth->state, name);
    return pending == NULL || pending->to == NULL ||
           (access_change(auth->state, auth->token, DEPLOY, pending, auth->fault) &&
            may_replace(auth, name, revision_spec(pending->to), state_child(auth->state, name)));
}

/* The service or child of that name, and replicas that still have an earlier spec. */
static bool may_replace_all(struct auth_context *auth, const char *name)
{
    const struct workload *service = state_workload(auth->state, name);
    g_autoptr(child_scope) child = state_child_or_sleeper(auth->state, name);
    if (child != NULL && !may_replace(auth, name, child->spec, child)) return false;
    if (service == NULL) return true;
    const struct spec *wanted = service->wanted->spec;
    if ((child == NULL || !spec_equal(child->spec, wanted)) &&
        !may_replace(auth, name, wanted, wanted->service == NULL ? child : NULL))
        return false;
    g_autoptr(GPtrArray) replicas = workload_children(auth->state, name);
    const struct spec *checked = service->wanted->spec;
    EACH_POINTER (const struct child_record, replica, replicas) {
        if (spec_equal(replica->spec, checked) || spec_equal(replica->spec, service->wanted->spec))
            continue;
        checked = replica->spec;
        if (!may_replace(auth, replica->name, checked, replica)) return false;
    }
    return true;
}

/* A sidecar reveals its target's node, and influences which node the target prefers. If the
 * target's name is unused, the token must be allowed to use that name itself. */
static bool may_follow(struct auth_context *auth, const Brood__ChildSpec *spec,
                       const struct spec *present)
{
    const char *target = spec->placement != NULL ? spec->placement->same_node_as : NULL;
    if (target == NULL || (present != NULL && g_strcmp0(present->rare->follows, target) == 0))
        return true;
    if (state_child(auth->state, target) != NULL)
        return access_name(auth->state, auth->token, OPERATE, target, auth->fault);
    struct subject subject = {target, application_beside(spec, target), spec->groups,
                              .group_count = spec->n_groups};
    if (token_allows(auth->token, OPERATE, &subject)) return true;
    return token_lacks(auth->token, OPERATE, "the child", target, auth->fault);
}

static bool may_take_directories(struct auth_context *auth, const Brood__ChildSpec *spec,
                                 const struct subject *subject)
{
    const Brood__Directory *directory = directories_find_privileged(auth->state, spec);
    if (directory == NULL || token_allows_user(auth->token, subject, "root")) return true;
    return fault_set(
        auth->fault, FAULT_FORBIDDEN, "/directories",
        "permission denied: the token '%s' lacks the right 'deploy' as the user 'root' "
        "for the child '%s': it may add only confined directories, and no writable configuration "
        "directory",
        auth->token->name, spec->name);
}

/* A spec_control. */
static bool controls_spec(const struct state *state, const Brood__Token *token,
                          const char *workload, const struct spec *spec)
{
    struct auth_context silent = {.state = state, .token = token};
    if (!access_name(state, token, DEPLOY, workload, NULL)) return false;
    if (!may_replace_all(&silent, workload)) return false;
    return may_replace(&silent, workload, spec, state_child(state, workload));
}

static bool may_use_secrets(struct auth_context *auth, const char *application,
                            const char *workload, const Brood__ChildSpec *spec)
{
    if (spec == NULL || spec->n_secrets == 0) return true;
    return secret_rights_check_spec(auth->secrets, application, workload, spec, auth->fault);
}

/* Whoever gets or purges the data of a removed workload must be allowed to change its last spec. A
 * NULL `application` means all, and includes the files that a recovery has found. */
static bool may_take_data(struct auth_context *auth, const char *name, const char *application)
{
    g_autoptr(GPtrArray) tables = key_tables_named(auth->state, name);
    EACH_POINTER (const struct key_table, table, tables) {
        const Brood__KeyTable *head = table->head;
        if (head->kind == TABLE(SLEEPERS) || table == removed_keys_of(auth->state, name)) continue;
        if (application != NULL && strcmp(head->application, application) != 0) continue;
        if (head->kind == TABLE(FOUND_FILES)) {
            if (state_workload(auth->state, name) != NULL || token_allows_all(auth->token, DEPLOY))
                continue;
            return token_lacks(auth->token, DEPLOY, "the recovered files of", name, auth->fault);
        }
        g_autoptr(spec_scope) spec = spec_from_packed(head->spec.data, head->spec.len);
        struct subject former = access_subject(name, spec, NULL);
        if (!token_allows(auth->token, DEPLOY, &former))
            return token_lacks(auth->token, DEPLOY, "the data of the removed workload", name,
                               auth->fault);
        if (!may_replace(auth, name, spec, NULL)) return false;
    }
    return true;
}

/* A removed lone workload is an application that can be restored while its name is unused. */
static bool may_displace_removed(struct auth_context *auth, const char *name)
{
    const struct application *removed = state_application(auth->state, name);
    if (removed == NULL || application_has_supervisor(auth->state, name)) return true;
    EACH_REPEATED (const struct release_entry, entry, removed, entries) {
        if (entry->revision == NULL) continue;
        struct subject former = access_subject(name, entry_spec(entry), NULL);
        if (token_allows(auth->token, DEPLOY, &former)) return true;
    }
    return token_lacks(auth->token, DEPLOY, "the removed application", name, auth->fault);
}

/* The service or child must be in scope both as it is and as it would be. */
static bool may_put(struct auth_context *auth, const Brood__ChildSpec *spec)
{
    if (!access_name(auth->state, auth->token, DEPLOY, spec->name, auth->fault)) return false;
    if (!may_preempt(auth, spec->name)) return false;
    const struct workload *old = state_workload(auth->state, spec->name);
    bool exists = old != NULL;
    const struct child_record *member =
        spec->service == NULL ? state_single_child(auth->state, spec->name) : NULL;
    struct subject subject = {spec->name,
                              spec_application(spec),
                              spec->groups,
                              spec->n_groups,
                              member != NULL ? member->rare->joined : NULL,
                              .joined_count = member != NULL ? member->rare->n_joined : 0};
    /* A child that crashes can have its siblings restarted or stopped. */
    bool enters = !exists || strcmp(old->wanted->spec->application, spec->application) != 0;
    if (enters && application_is_named(spec->application) &&
        !access_supervisor(auth->token, DEPLOY, spec->application, auth->fault))
        return refuse_field(auth, "/application");
    if (!token_allows(auth->token, DEPLOY, &subject)) {
        g_autofree char *what =
            g_strdup_printf("the %s '%s' in the application",
                            spec->service != NULL ? "service" : "child", spec->name);
        return token_lacks(auth->token, DEPLOY, what, subject.application, auth->fault);
    }
    for (size_t i = 0; i < spec->n_groups; i++) {
        bool is_member = member != NULL
                             ? child_in_group(member, spec->groups[i])
                             : exists && spec_in_group(old->wanted->spec, spec->groups[i]);
        if (!is_member && !may_enter(auth, spec->groups[i])) return refuse_field(auth, "/groups");
    }
    if (!may_follow(auth, spec, exists ? old->wanted->spec : NULL))
        return refuse_field(auth, "/placement/same_node_as");
    if (!may_delegate_calls(auth, spec)) return refuse_field(auth, "/may_call");
    if (!may_delegate_api(auth, spec->name, spec->api)) return refuse_field(auth, "/api");
    if (!may_share_user(auth, spec)) return refuse_field(auth, "/user_of");
    if (!may_take_directories(auth, spec, &subject)) return false;
    /* The replicas of a service are found in the group of its name. */
    if (spec->service != NULL && state_service(auth->state, spec->name) == NULL &&
        !may_enter(auth, spec->name))
        return refuse_field(auth, "/name");
    if (!exists && !may_claim(auth, spec->name)) return refuse_field(auth, "/name");
    if (!exists && !may_displace_removed(auth, spec->name)) return refuse_field(auth, "/name");
    if (!may_run(auth, spec, &subject)) return false;
    if (!exists && !may_take_data(auth, spec->name, spec->application)) return false;
    if (!may_replace_all(auth, spec->name)) return false;
    return may_use_secrets(auth, spec->application, spec->name, spec);
}

/* For a change that writes no spec: a removal, a rebind, or the groups that it has joined. */
static bool may_alter(struct auth_context *auth, const char *name)
{
    return access_name(auth->state, auth->token, DEPLOY, name, auth->fault) &&
           may_replace_all(auth, name);
}

/* `spec` is NULL for a removal. */
static bool may_write(struct auth_context *auth, const char *name, const struct spec *spec)
{
    if (spec == NULL) return may_alter(auth, name);
    ARENA_SCOPE(arena);
    return may_put(auth, spec_unpack_in(spec, &arena.allocator));
}

/* A service takes over the children that have the names of its replicas. */
static bool may_adopt(struct auth_context *auth, const Brood__EntryRule *rule)
{
    int32_t count = entry_count(auth->state, rule);
    for (int32_t i = 0; i < MIN(count, LIMIT_MANIFEST_CHILDREN); i++) {
        g_autofree char *name = replica_name(rule->name, (uint32_t)i);
        const struct child_record *child = state_child(auth->state, name);
        if (child != NULL && g_strcmp0(child->spec->service, rule->name) == 0) continue;
        if (child != NULL && (!access_child(auth->token, DEPLOY, child, auth->fault) ||
                              !may_replace(auth, name, child->spec, child)))
            return false;
        if (!may_preempt(auth, name)) return false;
    }
    return true;
}

static bool may_follow_rule(struct auth_context *auth, const Brood__EntryRule *rule)
{
    if (!may_adopt(auth, rule)) return false;
    bool start_first = rule->update != NULL && rule->update->start_first;
    if (may_claim_replicas(auth, rule->name, entry_count(auth->state, rule), start_first))
        return true;
    return refuse_field(auth, "/name");
}

/* The failure of any entry with that policy, which is the default, rolls back the whole release. */
static bool rolls_back_by_itself(const Brood__ApplyManifest *manifest)
{
    if (manifest->update != NULL && manifest->update->has_on_failure)
        return manifest->update->on_failure == ON_FAILURE(ROLLBACK);
    EACH_REPEATED (const Brood__EntryRule, rule, manifest, rules)
        if (rule->update == NULL || rule->update->on_failure == ON_FAILURE(ROLLBACK)) return true;
    return manifest->n_rules < manifest->n_children;
}

/* The author of a release can make it fail, and so effectively writes the fallback spec too. */
static bool may_fall_back(struct auth_context *auth, const char *name)
{
    const struct spec *fallback = revision_spec(workload_fallback(auth->state, name));
    if (fallback == NULL || spec_equal(fallback, state_workload(auth->state, name)->wanted->spec) ||
        may_write(auth, name, fallback))
        return true;
    if (auth->fault != NULL)
        g_strlcat(auth->fault->detail, " (needed to restore the previous spec in a rollback)",
                  sizeof auth->fault->detail);
    return refuse_field(auth, "/update/on_failure");
}

/* The rollout is listed under that application, even if it changes nothing. */
static bool may_name_supervisor(struct auth_context *auth, const Brood__ApplyManifest *manifest,
                                const char *application)
{
    if (application == NULL) return true;
    for (size_t i = 0; i < manifest->n_children; i++)
        if (strcmp(manifest->children[i]->application, application) == 0) return true;
    if (access_supervisor(auth->token, DEPLOY, application, auth->fault)) return true;
    return refuse_field(auth, "/application");
}

/* Only the plan says what is pruned, and whether the supervisor changes. */
static bool may_follow_plan(struct auth_context *auth, const Brood__Command *command)
{
    struct apply_result plan;
    state_try(auth->state, command, &plan);
    bool allowed = true;
    for (guint i = 0; allowed && plan.supervisors != NULL && i < plan.supervisors->len; i++) {
        const Brood__ApplicationStep *step = plan.supervisors->pdata[i];
        allowed = strcmp(step->action, "none") == 0 || may_change_supervisor(auth, step->name);
    }
    bool prunes = plan.plan != NULL && plan.plan->len > command->apply_manifest->n_children;
    bool may_return = prunes || rolls_back_by_itself(command->apply_manifest);
    for (guint i = 0; allowed && plan.plan != NULL && i < plan.plan->len; i++) {
        const Brood__PlanStep *step = plan.plan->pdata[i];
        bool is_pruned = i >= command->apply_manifest->n_children;
        if (is_pruned && !may_alter(auth, step->name)) allowed = refuse_field(auth, "/prune");
        if (allowed && may_return) allowed = may_fall_back(auth, step->name);
    }
    apply_result_clear(&plan);
    return allowed;
}

static bool may_apply(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__ApplyManifest *manifest = command->apply_manifest;
    for (size_t i = 0; i < manifest->n_children; i++)
        if (!may_put(auth, manifest->children[i])) return false;
    if (!check_release_size(auth->state, manifest, auth->fault)) return false;
    for (size_t i = 0; i < manifest->n_rules; i++)
        if (!may_follow_rule(auth, manifest->rules[i])) return false;
    EACH_ACTIVE_ROLLOUT (older, auth->state)
        if (manifest_prunes_rollout(manifest, older) &&
            !access_rollout(auth->state, auth->token, DEPLOY, older->head->create_index,
                            auth->fault))
            return refuse_field(auth, "/prune");
    for (size_t i = 0; i < manifest->n_parts; i++)
        if (!may_name_supervisor(auth, manifest, manifest->parts[i]->application)) return false;
    return may_follow_plan(auth, command);
}

/* Running a rollout counts as writing the resulting specs. */
static bool may_carry_out(struct auth_context *auth, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!may_write(auth, change->name, revision_spec(change->to))) return false;
        if (change->to != NULL &&
            !may_claim_replicas(auth, change->name, change->to->count, change_starts_first(change)))
            return false;
    }
    return true;
}

static bool may_halt(struct auth_context *auth, const struct rollout *rollout)
{
    for (size_t i = 0; i < rollout->change_count; i++)
        if (!access_name(auth->state, auth->token, DEPLOY, rollout->changes[i].name, auth->fault))
            return false;
    return true;
}

/* Whether a present or former spec of this workload, or of a workload of this application, is in
 * scope. Checked first, because any other refusal would describe the releases. */
static bool may_know_releases(struct auth_context *auth, const char *name)
{
    const struct application *application =
        state_application(auth->state, application_named_by(auth->state, name));
    if (application == NULL)
        return access_name(auth->state, auth->token, DEPLOY, name, auth->fault);
    bool names_workload = strcmp(name, application->name) != 0;
    if (token_allows(auth->token, DEPLOY, &(struct subject){.application = application->name}))
        return true;
    EACH_REPEATED (const struct release_entry, entry, application, entries) {
        if (entry->revision == NULL || (names_workload && strcmp(entry->name, name) != 0)) continue;
        struct subject subject =
            access_subject(entry->name, entry_spec(entry), state_child(auth->state, entry->name));
        if (token_allows(auth->token, DEPLOY, &subject)) return true;
    }
    return token_lacks(auth->token, DEPLOY, "the releases of", name, auth->fault);
}

static bool may_control(struct auth_context *auth, uint64_t rollout)
{
    return access_rollout(auth->state, auth->token, DEPLOY, rollout, auth->fault);
}

static bool may_roll_back(struct auth_context *auth, const Brood__RolloutRequest *request)
{
    if (request->application != NULL && !may_know_releases(auth, request->application))
        return false;
    rollback_autoclear struct rollback plan = {0};
    if (!rollback_plan(auth->state, request, &plan, &(struct fault){0}))
        return true; /* the command is refused anyway */
    if (plan.draft == NULL) {
        if (!may_control(auth, plan.existing->head->create_index)) return false;
        return may_carry_out(auth, plan.existing);
    }
    /* These rollouts are aborted, and the runs of their jobs are withdrawn. */
    EACH_ELEMENT (const uint64_t, undone, plan.undone) {
        if (!may_control(auth, *undone)) return false;
        if (!may_halt(auth, state_rollout(auth->state, *undone))) return false;
    }
    if (!may_carry_out(auth, plan.draft)) return false;
    EACH_POINTER (const Brood__ApplicationSettings, spec, plan.settings)
        if (!may_change_supervisor(auth, spec->name)) return false;
    return true;
}

static bool may_steer(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__RolloutRequest *request = command->rollout_request;
    if (!may_control(auth, request->rollout)) return false;
    if (request->kind == BROOD__ROLLOUT_REQUEST__KIND__ROLLBACK)
        return may_roll_back(auth, request);
    const struct rollout *rollout = state_rollout(auth->state, request->rollout);
    if (rollout == NULL) return true;
    switch (request->kind) {
    case BROOD__ROLLOUT_REQUEST__KIND__RESUME:
    case BROOD__ROLLOUT_REQUEST__KIND__PROMOTE: return may_carry_out(auth, rollout);
    default: return may_halt(auth, rollout);
    }
}

/* Releases are kept longer than their rollouts. */
static bool may_erase_history(struct auth_context *auth, const char *name, const struct spec *own)
{
    const struct child_record *member = state_child(auth->state, name);
    g_autoptr(GPtrArray) applications = applications_listing(auth->state, name);
    EACH_POINTER (const struct application, application, applications) {
        if (purge_spares(application, name, own)) continue;
        g_autoptr(GPtrArray) entries = workload_entries(application, name);
        EACH_POINTER (const struct release_entry, entry, entries) {
            if (entry->revision == NULL) continue;
            struct subject former = access_subject(name, entry_spec(entry), member);
            if (!token_allows(auth->token, DEPLOY, &former))
                return token_lacks(auth->token, DEPLOY, "the releases of", name, auth->fault);
            if (!may_replace(auth, name, entry_spec(entry), member)) return false;
        }
    }
    return true;
}

/* A workload that has been removed is in the scope of the specs that it had. */
static bool may_purge(struct auth_context *auth, const char *name)
{
    const struct workload *workload = state_workload(auth->state, name);
    const struct spec *own = workload != NULL ? workload->wanted->spec : NULL;
    EACH_ROLLOUT (rollout, auth->state, UINT64_MAX) {
        const struct change *change = rollout_find_change(rollout, name);
        const struct spec *spec = change != NULL ? change_spec(change) : NULL;
        if (change == NULL || purge_spares_spec(auth->state, spec, name, own)) continue;
        if (!access_change(auth->state, auth->token, DEPLOY, change, auth->fault)) return false;
        if (spec != NULL && !may_replace(auth, name, spec, state_child(auth->state, name)))
            return false;
    }
    return may_erase_history(auth, name, own) &&
           may_take_data(auth, name, own != NULL ? own->application : NULL);
}

static bool may_put_secrets(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__PutSecrets *put = command->put_secrets;
    struct secret_scope scope;
    if (!state_secret_scope(auth->state, put->name, &scope)) return true; /* it will be refused */
    bool is_supervisor = scope.workload[0] == '\0' && strcmp(scope.application, put->name) == 0;
    if (is_supervisor && !access_supervisor(auth->token, DEPLOY, put->name, auth->fault))
        return false;
    if (!is_supervisor && !may_alter(auth, put->name)) return false;
    if (!is_supervisor && !may_preempt(auth, put->name)) return false;
    struct secret_rights *rights = auth->secrets;
    EACH_REPEATED (const Brood__SecretEntry, entry, put->spec, secrets)
        if (!secret_rights_check_change(rights, scope, entry->key, auth->fault)) return false;
    return true;
}

static bool may_request_one(struct auth_context *auth, const Brood__WorkloadRequest *request,
                            const char *name)
{
    const struct workload *workload = state_workload(auth->state, name);
    switch (request->kind) {
    case BROOD__WORKLOAD_REQUEST__KIND__REMOVE:
        return may_alter(auth, name) && (!request->purge || may_purge(auth, name));
    case BROOD__WORKLOAD_REQUEST__KIND__SCALE:
        if (state_service(auth->state, name) == NULL) return may_alter(auth, name);
        return may_write(auth, name, workload->wanted->spec) &&
               may_claim_replicas(auth, name, request->count,
                                  revision_starts_first(workload->wanted));
    case BROOD__WORKLOAD_REQUEST__KIND__SECRETS:
        if (workload == NULL) return may_alter(auth, name);
        return may_write(auth, name, workload->wanted->spec) &&
               may_use_secrets(auth, workload->wanted->spec->application, name, request->spec);
    case BROOD__WORKLOAD_REQUEST__KIND__RESTART:
        if (!access_name(auth->state, auth->token, OPERATE, name, auth->fault)) return false;
        /* If its first release has not created the child, a restart would carry that out. */
        return workload == NULL || workload->wanted->count != COUNT_SINGLE ||
               state_child(auth->state, name) != NULL ||
               may_write(auth, name, workload->wanted->spec);
    default: return access_name(auth->state, auth->token, OPERATE, name, auth->fault);
    }
}

static bool may_request(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__WorkloadRequest *request = command->workload_request;
    g_autoptr(GPtrArray) names = request_workloads(auth->state, request, &(struct fault){0});
    EACH_POINTER (const char, name, names) {
        /* The refusal must not reveal what another tenant's application consists of. */
        if (!strings_contain(request->names, request->n_names, name) &&
            !access_name(auth->state, auth->token, READ, name, NULL))
            return token_lacks(auth->token, OPERATE, "all workloads of the application", NULL,
                               auth->fault);
        if (!may_request_one(auth, request, name)) return false;
    }
    return true;
}

/* ------------------------------------------------------------------ commands */

static bool may_all(struct auth_context *auth, Brood__Rule__Right right)
{
    if (token_allows_all(auth->token, right)) return true;
    return token_lacks(auth->token, right, "all", NULL, auth->fault);
}

static bool may_register(struct auth_context *auth, const Brood__Command *command)
{
    const char *name = command->put_name->name;
    return access_registered(auth->token, DEPLOY, name, auth->fault) &&
           (state_name(auth->state, name) != NULL || may_claim(auth, name));
}

static bool may_remove_supervisor(struct auth_context *auth, const Brood__Command *command)
{
    const char *name = command->delete_supervisor->name;
    if (!may_change_supervisor(auth, name)) return false;
    const struct spec *allowed = NULL;
    EACH_CHILD (child, walk_supervised(auth->state, name)) {
        if (child->spec == allowed) continue;
        if (!may_replace(auth, child->name, child->spec, child)) return false;
        /* As in may_replace_all, the check of the service below covers its current replicas. */
        const struct workload *service = state_service_of(auth->state, child);
        if (service != NULL && spec_equal(service->wanted->spec, child->spec))
            allowed = child->spec;
    }
    EACH_WORKLOAD (workload, walk_workloads_of(auth->state, name, NULL))
        if (!may_replace(auth, workload->name, workload->wanted->spec,
                         state_single_child(auth->state, workload->name)))
            return false;
    return true;
}

static bool may_administer(struct auth_context *auth, Brood__Rule *const *rules, size_t count)
{
    if (!token_check_rules(rules, count, auth->fault)) return false;
    if (token_administers(auth->token, rules, count)) return true;
    return token_lacks(auth->token, ADMIN, "every scope and user of the other token", NULL,
                       auth->fault);
}

/* Events and rollouts identify a token by name, so a new token must not impersonate another. */
static bool may_create(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__TokenRequest *requested = command->create_token->token;
    EACH_TOKEN (other, auth->state) {
        if (strcmp(other->token->name, requested->name) == 0 &&
            !token_administers(auth->token, other->token->rules, other->token->n_rules))
            return token_lacks(auth->token, ADMIN, "the existing token named", requested->name,
                               auth->fault);
    }
    return may_administer(auth, requested->rules, requested->n_rules);
}

static bool may_revoke(struct auth_context *auth, const Brood__Command *command)
{
    const char *id = command->revoke_token->id;
    const struct token_record *record = state_token(auth->state, id);
    if (record == NULL) return !g_str_has_prefix(id, TOKEN_NODE_PREFIX) || may_all(auth, ADMIN);
    if (!may_administer(auth, record->token->rules, record->token->n_rules)) return false;
    if (token_outlasts(auth->token, record->token)) return true;
    return fault_set(auth->fault, FAULT_FORBIDDEN, "",
                     "permission denied: the token '%s' cannot revoke another token that expires "
                     "after it does",
                     auth->token->name);
}

/* A confirmation applies to all tokens, so the caller must be able to list them. */
static bool may_confirm_tokens(struct auth_context *auth)
{
    EACH_TOKEN (other, auth->state) {
        if (token_create_index(other->token) < state_era(auth->state).index &&
            !token_outlasts(auth->token, other->token))
            return fault_set(auth->fault, FAULT_FORBIDDEN, "/confirm_tokens",
                             "permission denied: the token '%s' cannot confirm another token that "
                             "expires after it does",
                             auth->token->name);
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

/* In another application, the names that a job inherits refer to that one's secrets. */
static bool may_inherit_secrets(struct auth_context *auth, const Brood__ChildSpec *job,
                                const char *like)
{
    const struct workload *source = state_workload(auth->state, like);
    if (!application_is_named(job->application)) return true; /* the values are copied */
    const struct spec *accepted = canary_accepted(auth->state, source)->spec;
    message_autofree Brood__ChildSpec *inherited = spec_unpack(accepted);
    return may_use_secrets(auth, job->application, job->name, inherited);
}

static bool may_put_child(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__PutChild *put = command->put_child;
    if (put->like == NULL) return may_put(auth, put->spec);
    /* The job can print the workload's secrets, as a new spec for the workload could. */
    if (!may_alter(auth, put->like)) return refuse_field(auth, "/like");
    message_autofree Brood__ChildSpec *job =
        put_child_inherit(auth->state, put, &(struct fault){0});
    if (job == NULL) return true; /* without a spec, the command is refused anyway */
    return may_put(auth, job) && may_inherit_secrets(auth, job, put->like);
}

/* During a rollout, a worker may still start with the spec from before it. */
static bool may_name_blob(const struct state *state, const struct workload *service,
                          const char *parameter)
{
    const struct change *change = state_change(state, service->name);
    const struct spec *specs[] = {service->wanted->spec,
                                  change != NULL ? revision_spec(change->from) : NULL};
    for (size_t i = 0; i < G_N_ELEMENTS(specs) && specs[i] != NULL; i++) {
        message_autofree Brood__ChildSpec *spec = spec_unpack(specs[i]);
        if (parameter_names_blob(spec, parameter)) return true;
    }
    return false;
}

/* Whoever chooses an artifact runs a program with the service's user and secrets. Any other new
 * value restarts the worker. Neither applies to values that the key already has. */
static bool may_give_parameters(struct auth_context *auth, const char *name,
                                struct parameters given)
{
    if (given.count == 0) return true;
    g_autofree char *service = key_name_service(name);
    const struct workload *record = service != NULL ? state_service(auth->state, service) : NULL;
    if (record == NULL) return true; /* the command will fail */
    bool exists = key_exists(auth->state, name);
    for (size_t i = 0; i < given.count; i++) {
        struct parameters one = {given.entries + i, 1};
        if (exists && !key_parameters_differ(auth->state, name, one)) continue;
        if (exists && !access_name(auth->state, auth->token, OPERATE, name, auth->fault))
            return refuse_field(auth, "/parameters");
        if (may_name_blob(auth->state, record, given.entries[i]->key) && !may_alter(auth, service))
            return refuse_field(auth, "/parameters");
    }
    return true;
}

static bool may_request_child(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__ChildRequest *request = command->child_request;
    if (request->kind == BROOD__CHILD_REQUEST__KIND__REMOVE || request->rebind)
        return may_alter(auth, request->name);
    if (!access_name(auth->state, auth->token, OPERATE, request->name, auth->fault)) return false;
    return may_give_parameters(auth, request->name, PARAMETERS_OF(request));
}

static bool may_request_key(struct auth_context *auth, const Brood__Command *command)
{
    const Brood__KeyRequest *request = command->key_request;
    bool is_visit = request->visitor && !request->undelivered && request->n_parameters == 0;
    Brood__Rule__Right right = request->kind == BROOD__KEY_REQUEST__KIND__WAKE
                                   ? access_right_to_wake(auth->state, request->service, is_visit)
                                   : OPERATE;
    if (!access_name(auth->state, auth->token, right, request->service, auth->fault)) return false;
    if (request->kind == BROOD__KEY_REQUEST__KIND__PURGE &&
        state_key_table(auth->state, request->service) == NULL)
        return may_take_data(auth, request->service, NULL);
    g_autofree char *name = key_name(request->service, request->key);
    return may_give_parameters(auth, name, PARAMETERS_OF(request));
}

static bool may_change_inbox(struct auth_context *auth, const Brood__Command *command)
{
    return access_name(auth->state, auth->token, OPERATE, command->inbox_request->name,
                       auth->fault);
}

/* A program may execute its files, so they need the same rights as its spec. */
static bool may_replace_files(struct auth_context *auth, const Brood__Command *command)
{
    const char *name = command->kind_case == BROOD__COMMAND__KIND_REPLACE_FILES
                           ? command->replace_files->name
                           : command->restore_versions->name;
    g_autofree char *service = key_name_service(name);
    return may_alter(auth, service != NULL ? service : name);
}

static bool may_put_supervisor(struct auth_context *auth, const Brood__Command *command)
{
    return may_change_supervisor(auth, command->put_supervisor->spec->name);
}

static bool may_put_member(struct auth_context *auth, const Brood__Command *command)
{
    return may_alter(auth, command->put_member->name) &&
           (command->put_member->leave || may_enter(auth, command->put_member->group));
}

static bool may_delete_name(struct auth_context *auth, const Brood__Command *command)
{
    return access_registered(auth->token, DEPLOY, command->delete_name->name, auth->fault);
}

static bool may_change_node(struct auth_context *auth, const Brood__Command *command)
{
    return may_all(auth, drains_or_cordons(command->node_change) ? OPERATE : ADMIN);
}

static bool is_operator(struct auth_context *auth, const Brood__Command *command)
{
    (void)command;
    return may_all(auth, OPERATE);
}

static bool is_admin(struct auth_context *auth, const Brood__Command *command)
{
    (void)command;
    return may_all(auth, ADMIN);
}

static bool may_put_blob(struct auth_context *auth, const Brood__Command *command)
{
    (void)command;
    return token_allows_anywhere(auth->token, DEPLOY) || may_all(auth, DEPLOY);
}

static bool may_put_cluster(struct auth_context *auth, const Brood__Command *command)
{
    return may_all(auth, ADMIN) &&
           (!command->put_cluster->confirm_tokens || may_confirm_tokens(auth));
}

static const char *registering_node(const Brood__Command *command)
{
    return command->register_node->name;
}

static const char *reporting_node(const Brood__Command *command)
{
    return command->report->node;
}

static const char *saving_node(const Brood__Command *command)
{
    return command->commit_saves->node != NULL ? command->commit_saves->node : "";
}

static const char *sweeping_node(const Brood__Command *command)
{
    return command->review_files->node != NULL ? command->review_files->node : "";
}

struct permission {
    /* Whether a user's token may send the command. */
    bool (*user)(struct auth_context *auth, const Brood__Command *command);
    /* The name of the node whose agent sends it. NULL if agents do not. */
    const char *(*node)(const Brood__Command *command);
    bool deploys;          /* it always needs `deploy`, and has a preview that needs only `read` */
    bool restricts_admins; /* `user` applies even to a token with all rights */
};

const struct permission permit_admin = {.user = is_admin};
const struct permission permit_apply_manifest = {.user = may_apply, .deploys = true};
const struct permission permit_child_request = {.user = may_request_child};
const struct permission permit_commit_saves = {.user = is_admin, .node = saving_node};
const struct permission permit_create_token = {.user = may_create};
const struct permission permit_delete_name = {.user = may_delete_name};
const struct permission permit_delete_supervisor = {.user = may_remove_supervisor};
const struct permission permit_rollout_request = {.user = may_steer};
const struct permission permit_inbox_request = {.user = may_change_inbox};
const struct permission permit_join = {.user = is_admin};
const struct permission permit_node_change = {.user = may_change_node};
const struct permission permit_operator = {.user = is_operator};
const struct permission permit_put_blob = {.user = may_put_blob};
const struct permission permit_put_child = {.user = may_put_child};
const struct permission permit_put_cluster = {.user = may_put_cluster, .restricts_admins = true};
const struct permission permit_put_member = {.user = may_put_member};
const struct permission permit_put_name = {.user = may_register};
const struct permission permit_put_secrets = {.user = may_put_secrets};
const struct permission permit_put_supervisor = {.user = may_put_supervisor};
const struct permission permit_register_node = {.user = is_admin, .node = registering_node};
const struct permission permit_replace_files = {.user = may_replace_files};
const struct permission permit_report = {.user = is_admin, .node = reporting_node};
const struct permission permit_restore_versions = {.user = may_replace_files};
const struct permission permit_review_files = {.user = is_admin, .node = sweeping_node};
const struct permission permit_revoke_token = {.user = may_revoke, .restricts_admins = true};
const struct permission permit_workload_request = {.user = may_request};
const struct permission permit_key_request = {.user = may_request_key};

/* The role must match in both directions, so that an operator who wants a server does not get only
 * a node. */
static bool may_join(const Brood__Token *token, const Brood__Command *command, struct fault *fault)
{
    bool for_server = token->kind == BROOD__TOKEN__KIND__SERVER_JOIN;
    if (command_permission(command) == &permit_join &&
        for_server == (command->join->server != NULL))
        return true;
    fault_set(fault, FAULT_FORBIDDEN, "", "permission denied: this join token can only add %s",
              for_server ? "servers" : "nodes");
    if (for_server) return fault_advise(fault, ADVICE_NODE_JOIN_TOKEN, NULL, NULL);
    return fault_advise(fault, ADVICE_SERVER_JOIN_TOKEN, NULL, NULL);
}

/* A command that refers to no existing object, such as an empty manifest, passes all scope
 * checks. */
static bool may_propose(const struct state *state, const Brood__Token *token,
                        const Brood__Command *command, struct fault *fault)
{
    Brood__Rule__Right least = command_permission(command)->deploys ? DEPLOY : OPERATE;
    if (command_permission(command) == &permit_key_request) least = BROOD__RULE__RIGHT__VISIT;
    g_autoptr(GHashTable) groups = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    struct secret_rights *secrets = secret_rights_new(state, token, controls_spec);
    struct auth_context auth = {state, token, fault, groups, secrets};
    bool allowed =
        command_permission(command)->user(&auth, command) &&
        (token_allows_anywhere(token, least) || token_lacks(token, least, "this", NULL, fault));
    secret_rights_free(secrets);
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
    struct auth_context auth = {.state = state, .token = token, .fault = fault};
    if (!may_alter(&auth, child->name)) return false;
    /* While artifacts are fetched, the process still has the previous spec. */
    const struct spec *running = child_assigned_spec(child);
    if (!may_replace(&auth, child->name, running, child)) return false;
    return may_run_beside(&auth, child->name, running, child);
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
