#include "raft_fsm/store/access.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/keys.h"
#include <string.h>

#define READ BROOD__RULE__RIGHT__READ
#define ADMIN BROOD__RULE__RIGHT__ADMIN

struct subject access_subject(const char *name, const struct spec *spec,
                              const struct child_record *member)
{
    struct subject subject = {.name = name,
                              .application = application_name(spec->service ?: name, spec),
                              .groups = spec->rare->groups,
                              .group_count = spec->rare->group_count};
    if (member != NULL) {
        subject.joined = member->rare->joined;
        subject.joined_count = member->rare->n_joined;
        if (member->rare->surge && subject.application == name && is_surge_name(name))
            subject.application_size = strlen(name) - strlen(SURGE_SUFFIX);
    }
    return subject;
}

bool access_child(const Brood__Token *token, Brood__Rule__Right right,
                  const struct child_record *child, struct fault *fault)
{
    if (token == NULL) return true;
    struct subject subject = access_subject(child->name, child->spec, child);
    if (token_allows(token, right, &subject)) return true;
    return token_lacks(token, right, "the child", child->name, fault);
}

bool access_service(const Brood__Token *token, Brood__Rule__Right right,
                    const struct workload *service, struct fault *fault)
{
    struct subject subject = access_subject(service->name, service->wanted->spec, NULL);
    if (token_allows(token, right, &subject)) return true;
    return token_lacks(token, right, "the service", service->name, fault);
}

bool access_registered(const Brood__Token *token, Brood__Rule__Right right, const char *name,
                       struct fault *fault)
{
    if (token_allows(token, right, &(struct subject){.name = name})) return true;
    return token_lacks(token, right, "a prefix of", name, fault);
}

bool access_name(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                 const char *name, struct fault *fault)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child != NULL && !access_child(token, right, child, fault)) return false;
    const struct workload *workload = token != NULL ? state_workload(state, name) : NULL;
    if (workload != NULL) {
        bool is_single = workload->wanted->count == COUNT_SINGLE;
        struct subject subject =
            access_subject(name, workload->wanted->spec, is_single ? child : NULL);
        if (!token_allows(token, right, &subject))
            return token_lacks(token, right, is_single ? "the child" : "the service", name, fault);
    }
    if (child != NULL) return true;
    /* Otherwise the response would reveal which keys exist. */
    g_autofree char *of_worker = key_name_service(name);
    if (of_worker != NULL) return access_name(state, token, right, of_worker, fault);
    return state_name(state, name) == NULL || access_registered(token, right, name, fault);
}

Brood__Rule__Right access_right_to_wake(const struct state *state, const char *service,
                                        bool is_visit)
{
    const struct workload *workload = state_workload(state, service);
    bool is_hidden = workload != NULL && !workload->wanted->spec->exposed;
    return is_visit && !is_hidden ? BROOD__RULE__RIGHT__VISIT : BROOD__RULE__RIGHT__CALL;
}

bool access_callee(const struct state *state, const struct child_record *caller, const char *name,
                   bool is_service, struct fault *fault)
{
    const struct workload *service = is_service ? state_service(state, name) : NULL;
    const struct child_record *child = is_service ? NULL : state_child(state, name);
    if (service == NULL && child == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/to", "%s '%s' not found",
                         is_service ? "service" : "child", name);
    if (is_service && child_is_temporary_key(caller))
        return fault_set(fault, FAULT_FORBIDDEN, "/to",
                         "'%s' only tries a release, so it cannot reach other keys", caller->name);
    const struct spec *callee = service != NULL ? service->wanted->spec : child->spec;
    const char *own = application_name(callee->service ?: name, callee);
    message_autofree Brood__ChildSpec *spec = spec_unpack(caller->spec);
    for (size_t i = 0; i < spec->n_may_call; i++) {
        g_autofree char *application = NULL;
        const char *listed = spec_callee(spec, i, &application);
        if (strcmp(application, own) == 0 &&
            (strcmp(listed, name) == 0 || g_strcmp0(listed, callee->service) == 0))
            return true;
    }
    return fault_set(fault, FAULT_FORBIDDEN, "/to",
                     "permission denied: 'may_call' of '%s' does not list '%s' (in another "
                     "application, list it as APPLICATION/NAME)",
                     caller->name, name);
}

bool access_supervisor(const Brood__Token *token, Brood__Rule__Right right, const char *application,
                       struct fault *fault)
{
    /* All lone workloads share one supervisor. */
    if (!application_is_named(application))
        return token_allows_all(token, right) || token_lacks(token, right, "all", NULL, fault);
    struct subject subject = {.name = application, .application = application};
    if (token_allows(token, right, &subject)) return true;
    return token_lacks(token, right, "the application", application, fault);
}

bool access_group(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                  const char *group, struct fault *fault)
{
    char *groups[] = {(char *)group};
    if (token_allows_all(token, right)) return true;
    bool has_group =
        token_allows(token, right, &(struct subject){.groups = groups, .group_count = 1});
    EACH_CHILD (child, has_group ? walk_replicas(state, group, NULL)
                                 : walk_members_and_replicas(state, group, NULL))
        if (!access_child(token, right, child, NULL))
            return token_lacks(token, right, "the group", group, fault);
    return true;
}

/* If no spec determines the scope of a rollout, its application and its creator do. */
static bool access_head(const Brood__Token *token, Brood__Rule__Right right,
                        const Brood__Rollout *head, struct fault *fault)
{
    g_autofree char *caller = g_strconcat("token:", token->name, NULL);
    if (g_strcmp0(head->caller, caller) == 0 ||
        token_allows(token, right, &(struct subject){.application = head->application}))
        return true;
    return token_lacks(token, right, "the rollout", head->id, fault);
}

bool access_change(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                   const struct change *change, struct fault *fault)
{
    const Brood__Rollout *head = change->rollout->head;
    const struct spec *spec = change_spec(change);
    if (spec == NULL) /* it rolls back a creation */
        return access_head(token, right, head, fault);
    const struct child_record *child = state_child(state, change->name);
    bool same = child != NULL && child->create_index <= head->modify_index;
    struct subject subject = access_subject(change->name, spec, same ? child : NULL);
    if (token_allows(token, right, &subject)) return true;
    return token_lacks(token, right, "the rollout", head->id, fault);
}

bool access_rollout(const struct state *state, const Brood__Token *token, Brood__Rule__Right right,
                    uint64_t number, struct fault *fault)
{
    const struct rollout *rollout = state_rollout(state, number);
    if (rollout == NULL || token_allows_all(token, right)) return true;
    for (size_t i = 0; i < rollout->change_count; i++)
        if (!access_change(state, token, right, &rollout->changes[i], fault)) return false;
    return rollout->change_count > 0 || access_head(token, right, rollout->head, fault);
}

/* An event does not record its child's groups, so the current groups are used. */
static bool access_child_event(const struct state *state, const Brood__Token *token,
                               const struct event *event)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, event->name);
    return token_allows(
               token, READ,
               &(struct subject){.name = event->name, .application = event->application}) ||
           token_allows(token, READ,
                        &(struct subject){.application = event->previous_application}) ||
           (child != NULL && event->index >= child->create_index &&
            access_child(token, READ, child, NULL));
}

static bool access_service_event(const struct state *state, const Brood__Token *token,
                                 const struct event *event)
{
    const struct workload *service = state_service(state, event->name);
    return token_allows(
               token, READ,
               &(struct subject){.name = event->name, .application = event->application}) ||
           (service != NULL && event->index >= service->create_index &&
            access_service(token, READ, service, NULL));
}

bool access_event(const struct state *state, const Brood__Token *token, const struct event *event)
{
    if (token_allows_all(token, event->topic == BROOD__EVENT__TOPIC__TOKEN ? ADMIN : READ))
        return true;
    switch (event->topic) {
    case BROOD__EVENT__TOPIC__NODE:
    case BROOD__EVENT__TOPIC__CLUSTER: return true;
    case BROOD__EVENT__TOPIC__CHILD: return access_child_event(state, token, event);
    case BROOD__EVENT__TOPIC__SERVICE: return access_service_event(state, token, event);
    case BROOD__EVENT__TOPIC__APPLICATION: return access_supervisor(token, READ, event->name, NULL);
    case BROOD__EVENT__TOPIC__NAME: return access_registered(token, READ, event->name, NULL);
    case BROOD__EVENT__TOPIC__ROLLOUT: {
        /* The id may have belonged to an application that has been removed since. */
        uint64_t number = rollout_number(state, event->name);
        return number != 0 && number <= event->index &&
               access_rollout(state, token, READ, number, NULL);
    }
    default: return false;
    }
}
