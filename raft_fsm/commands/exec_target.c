#include "raft_fsm/commands/exec_target.h"
#include "lib/model/advice.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys.h"

/* Only the agent knows whether a starting child has a process: it delays that report, and a worker
 * serves its visitors meanwhile. A child that is being stopped may already have the spec of its
 * successor. */
static bool may_have_process(const struct child_record *child)
{
    if (child->node == NULL || child->want_down) return false;
    return child->state == BROOD__CHILD_STATE__STARTING ||
           child->state == BROOD__CHILD_STATE__RUNNING;
}

static bool check_process(const struct child_record *child, struct fault *fault)
{
    if (may_have_process(child)) return true;
    fault_set(fault, FAULT_CONFLICT, "", "'%s' is not running", child->name);
    return fault_advise(fault, ADVICE_RUN_AS_JOB, child_workload_name(child), NULL);
}

/* Returns the name of one of the service's children, borrowed, or NULL with a fault. */
static const char *choose_child(const struct state *state, const struct workload *service,
                                struct fault *fault)
{
    if (service->wanted->count == COUNT_ON_DEMAND) {
        fault_set(fault, FAULT_INVALID, "/name",
                  "'%s' is an on-demand service: name one of its keys, as in '%s/KEY'",
                  service->name, service->name);
        return NULL;
    }
    const struct child_record *unready = NULL;
    EACH_CHILD (replica, walk_replicas(state, service->name, NULL)) {
        if (!may_have_process(replica)) continue;
        if (replica->ready) return replica->name;
        if (unready == NULL || (unready->pid == 0 && replica->pid != 0)) unready = replica;
    }
    if (unready != NULL) return unready->name;
    fault_set(fault, FAULT_CONFLICT, "", "no replica of '%s' is running", service->name);
    fault_advise(fault, ADVICE_RUN_AS_JOB, service->name, NULL);
    return NULL;
}

bool exec_target_check(const struct state *state, const Brood__Token *token, const char *name,
                       struct fault *fault)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL) return state_no_child(state, name, "", fault);
    if (!access_exec(state, token, child, fault)) return false;
    if (!child_runs_lost_spec(child)) return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "the spec of '%s' was lost in a recovery: apply it again first", child->name);
}

const struct child_record *exec_target_find(const struct state *state, const Brood__Token *token,
                                            const char *name, struct fault *fault)
{
    if (!access_name(state, token, BROOD__RULE__RIGHT__DEPLOY, name, fault)) return NULL;
    const struct workload *service = state_service(state, name);
    const char *chosen = service != NULL ? choose_child(state, service, fault) : name;
    if (chosen == NULL) return NULL;
    if (!exec_target_check(state, token, chosen, fault)) return NULL;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, chosen);
    if (!check_process(child, fault)) return NULL;
    return state_child(state, chosen);
}
