#include "raft_fsm/child/child_admission.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "lib/model/spec/parameters.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

bool check_supervisor_stays(const struct supervisor_record *supervisor, const char *field,
                            struct fault *fault)
{
    if (supervisor == NULL || !supervisor->removing) return true;
    fault_set(fault, FAULT_CONFLICT, field,
              "the application '%s' is being removed; waiting for its children to stop",
              supervisor->name);
    fault->retryable = true;
    return false;
}

bool check_coupled_children(const Brood__ApplicationSettings *spec, size_t count, const char *field,
                            struct fault *fault)
{
    if (!supervisor_is_coupled(spec) || count <= LIMIT_COUPLED_CHILDREN) return true;
    return fault_set(
        fault, FAULT_LIMIT, field,
        "the application '%s' would have %zu children, and the limit with one_for_all, "
        "rest_for_one or stop_all is %d",
        spec->name, count, LIMIT_COUPLED_CHILDREN);
}

bool check_supervisor_capacity(const struct state *state, const struct capacity_request *request,
                               struct fault *fault)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, request->application);
    if (slot == NULL && request->spec == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "/application", "application '%s' not found",
                         request->application);
    if (slot != NULL && !check_supervisor_stays(slot->record, "/application", fault)) return false;
    const Brood__ApplicationSettings *spec =
        request->spec != NULL ? request->spec : slot->record->spec;
    size_t count = supervisor_load(slot) + request->joining;
    count -= MIN(count, request->leaving);
    if (request->joining == 0) return true;
    if (!check_coupled_children(spec, count, request->field, fault)) return false;
    if (!spec->has_max_children || count <= spec->max_children) return true;
    return fault_set(fault, FAULT_LIMIT, request->field,
                     "the application '%s' would have %zu children, and its max_children is %u",
                     request->application, count, spec->max_children);
}

bool check_cluster_capacity(const struct state *state, size_t count, const char *field,
                            struct fault *fault)
{
    size_t total = state_child_count(state) + count;
    if (count == 0 || total <= LIMIT_CHILDREN) return true;
    return fault_set(fault, FAULT_LIMIT, field,
                     "the cluster would have %zu children, which exceeds the limit of %d", total,
                     LIMIT_CHILDREN);
}

bool check_child_capacity(const struct state *state, const char *name, const struct spec *spec,
                          struct fault *fault)
{
    struct capacity_request room = {.application = spec->application, .field = ""};
    if (!check_supervisor_capacity(state, &room, fault)) return false;
    if (state_child(state, name) != NULL) return true;
    bool is_own = spec->service == NULL && state_workload(state, name) != NULL;
    return check_cluster_capacity(state, 1, "", fault) &&
           (is_own || check_name_free(state, name, "", fault));
}

bool check_name_free(const struct state *state, const char *name, const char *field,
                     struct fault *fault)
{
    if (state_service(state, name) != NULL)
        return fault_set(fault, FAULT_EXISTS, field, "a service named '%s' already exists", name);
    if (state_workload(state, name) != NULL)
        return fault_set(fault, FAULT_EXISTS, field, "a workload named '%s' already exists", name);
    if (key_name_key(name) != NULL)
        return fault_set(fault, FAULT_EXISTS, field, "the name '%s' is reserved for a key", name);
    const struct name_record *record = state_name(state, name);
    if (record == NULL) return true;
    return fault_set(fault, FAULT_EXISTS, field,
                     "the name '%s' is already registered for an external process at %s", name,
                     record->spec->address);
}

bool check_workload_name(const struct state *state, const char *name, const char *application,
                         bool is_created, const char *field, struct fault *fault)
{
    if (strcmp(name, application) == 0) return true;
    if (!is_created && !application_has_supervisor(state, name)) return true;
    /* A failed release may have moved it into that application and back. */
    const struct workload *present = state_workload(state, name);
    if (!is_created && present != NULL &&
        strcmp(present->wanted->spec->application, application) == 0)
        return true;
    return fault_set(fault, FAULT_EXISTS, field,
                     "'%s' is the name of an application, so a workload outside that application "
                     "cannot have it",
                     name);
}

bool check_application_name(const struct state *state, const char *name, const char *field,
                            struct fault *fault)
{
    if (state_supervisor(state, name) != NULL) return true;
    /* An automatic rollback would restore a workload that a running release has pruned. */
    const struct change *change = state_change(state, name);
    bool may_return = change != NULL && change->from != NULL &&
                      change->rollout->head->kind != ROLLOUT_KIND(REMOVE);
    if (state_workload(state, name) == NULL && !may_return) return true;
    return fault_set(fault, FAULT_EXISTS, field,
                     "'%s' is the name of a workload: choose another name, or apply a manifest "
                     "that adopts that workload into the new application",
                     name);
}

/* `sum` and `release` may be NULL. */
static bool is_blob_missing(const struct state *state, const char *sum,
                            const Brood__ApplyManifest *release)
{
    if (sum == NULL || state_blob(state, sum) != NULL) return false;
    for (size_t i = 0; release != NULL && i < release->n_pending_blobs; i++)
        if (strcmp(release->pending_blobs[i], sum) == 0) return false;
    return true;
}

static bool refuse_blob(const Brood__ChildSpec *spec, const char *sum, const char *field,
                        struct fault *fault)
{
    fault_set(fault, FAULT_NOT_FOUND, field, "'%s' refers to blob %.64s, which was not found",
              spec->name, sum);
    return fault_advise(fault, ADVICE_PUSH_ARTIFACT, NULL, NULL);
}

bool check_image_can_run(const struct state *state, const Brood__ChildSpec *spec, const char *field,
                         struct fault *fault)
{
    if (spec->image == NULL) return true;
    /* The nodes may have changed since, which must not block other changes of the application. */
    const struct workload *current = state_workload(state, spec->name);
    message_autofree Brood__ChildSpec *old =
        current != NULL ? spec_unpack(current->wanted->spec) : NULL;
    if (old != NULL && old->image != NULL && g_str_equal(old->image->blob, spec->image->blob) &&
        g_strcmp0(old->image->architecture, spec->image->architecture) == 0)
        return true;
    const struct node_record *any = NULL, *matching = NULL;
    EACH_NODE (node, state, NULL) {
        any = any ?: node;
        if (!node_has_architecture(node, spec->image)) continue;
        if (node->registration->isolation_obstacle == NULL) return true;
        matching = matching ?: node;
    }
    if (any == NULL) return true;
    if (matching == NULL)
        return fault_set(fault, FAULT_CONFLICT, field ?: "/image/architecture",
                         "the image of '%s' is built for %s, and no node has that architecture "
                         "('%s' has %s)",
                         spec->name, spec->image->architecture, any->name,
                         any->registration->arch ?: "an unknown one");
    return fault_set(fault, FAULT_CONFLICT, field ?: "/image",
                     "the image of '%s' can run only in isolation, which no node offers: on '%s', "
                     "%s; run the agent as root, with all capabilities",
                     spec->name, matching->name, matching->registration->isolation_obstacle);
}

bool check_blobs_exist(const struct state *state, const Brood__ChildSpec *spec,
                       const Brood__ApplyManifest *release, const char *field, struct fault *fault)
{
    for (size_t i = 0; i < spec->n_artifacts; i++) {
        const char *sum = parameters_blob(spec, spec->artifacts[i], PARAMETERS_NONE);
        g_autofree char *own = g_strdup_printf("/artifacts/%zu/blob", i);
        if (is_blob_missing(state, sum, release))
            return refuse_blob(spec, sum, field ?: own, fault);
    }
    if (spec->image == NULL || !is_blob_missing(state, spec->image->blob, release)) return true;
    return refuse_blob(spec, spec->image->blob, field ?: "/image/blob", fault);
}

bool check_stays_in_application(const struct state *state, const char *name,
                                const char *application, const char *field, struct fault *fault)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || strcmp(workload->wanted->spec->application, application) == 0)
        return true;
    return fault_set(fault, FAULT_CONFLICT, field,
                     "'%s' belongs to the application '%s': choose another name, or set adopt to "
                     "move it",
                     name, application_name(name, workload->wanted->spec));
}

bool check_not_managed(const struct child_record *child, const char *field, struct fault *fault)
{
    if (child == NULL || child->removing) return true;
    if (child->spec->service != NULL)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "'%s' is a replica of the service '%s', and cannot be changed or removed "
                         "on its own: change, scale or remove '%s'",
                         child->name, child->spec->service, child->spec->service);
    if (!child->rare->surge) return true;
    return fault_set(fault, FAULT_CONFLICT, field,
                     "'%s' is a surge replica (an extra replica during a "
                     "planned stop) and cannot be changed or removed on its own",
                     child->name);
}
