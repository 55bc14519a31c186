#include "raft_fsm/views/selection.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/keys.h"
#include <string.h>

static bool exists(const struct state *state, int kind, const char *name)
{
    switch (kind) {
    case SELECTS(SERVICE):
        return state_child(state, name) != NULL ? state_service(state, name) != NULL
                                                : state_workload(state, name) != NULL;
    case SELECTS(CHILD):
        return state_child(state, name) != NULL || state_sleeper(state, name) != NULL;
    case SELECTS(ROLLOUT): return state_rollout(state, rollout_number(state, name)) != NULL;
    case SELECTS(APPLICATION): return application_has_supervisor(state, name);
    default: return state_node(state, name) != NULL;
    }
}

static bool has_other_workloads(const struct state *state, const char *name)
{
    EACH_WORKLOAD (workload, walk_workloads_of(state, name, NULL))
        if (strcmp(workload->name, name) != 0) return true;
    return false;
}

/* The set of kinds that have an object of this name, with one bit for each. */
static unsigned find_kinds(const struct state *state, const char *name)
{
    const unsigned service = 1U << SELECTS(SERVICE), child = 1U << SELECTS(CHILD);
    unsigned kinds = 0;
    for (int each = SELECTS(SERVICE); each <= SELECTS(NODE); each++)
        if (exists(state, each, name)) kinds |= 1U << each;
    if (kinds & service) kinds &= ~child; /* the workload is gaining or losing its count */
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || strcmp(application_name(name, workload->wanted->spec), name) != 0)
        return kinds;
    bool is_part = application_has_supervisor(state, name) && has_other_workloads(state, name);
    return kinds & ~(is_part ? service | child : 1U << SELECTS(APPLICATION));
}

struct selection *selection_new(const struct state *state, const char *text)
{
    const char *slash = strchr(text, '/');
    g_autofree char *prefix = g_strndup(text, slash != NULL ? (gsize)(slash - text) : 0);
    int kind = json_enum_value(&brood__selection__kind__descriptor, prefix);
    const char *name = slash != NULL && kind >= 0 ? slash + 1 : text;
    if (kind < 0 && slash != NULL) kind = SELECTS(CHILD); /* a worker */
    unsigned kinds = kind < 0 ? find_kinds(state, name) : 0;
    if (kind < 0) kind = g_bit_nth_lsf(kinds, -1);
    if (kind == SELECTS(APPLICATION) && !exists(state, kind, name) &&
        application_lone_workload(state, name) != NULL)
        kind = SELECTS(SERVICE);
    /* As in /v1/services, a workload without a count may be called a service. */
    if (kind == SELECTS(SERVICE) && !exists(state, kind, name) && state_child(state, name) != NULL)
        kind = SELECTS(CHILD);
    const struct rollout *rollout =
        kind == SELECTS(ROLLOUT) ? state_rollout(state, rollout_number(state, name)) : NULL;
    if (rollout != NULL) name = rollout->head->id; /* it may have other names too */
    struct selection found = {kind < 0 ? SELECTS(SERVICE) : (Brood__Selection__Kind)kind,
                              g_strdup(name),
                              g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL), kinds};
    if (found.kind == SELECTS(SERVICE) || found.kind == SELECTS(CHILD))
        g_hash_table_add(found.workloads, g_strdup(name));
    for (size_t i = 0; rollout != NULL && i < rollout->change_count; i++)
        g_hash_table_add(found.workloads, g_strdup(rollout->changes[i].name));
    return g_memdup2(&found, sizeof found);
}

void selection_free(struct selection *selection)
{
    if (selection == NULL) return;
    g_hash_table_unref(selection->workloads);
    g_free(selection->name);
    g_free(selection);
}

bool selection_check_unambiguous(const struct selection *selection, struct fault *fault)
{
    unsigned kinds = selection->candidates;
    if ((kinds & (kinds - 1)) == 0) return true;
    g_autoptr(GString) forms = g_string_new(NULL);
    for (int kind = -1; (kind = g_bit_nth_lsf(kinds, kind)) >= 0;)
        g_string_append_printf(forms, "%s%s/%s", forms->len > 0 ? " or " : "",
                               json_enum_name(&brood__selection__kind__descriptor, kind),
                               selection->name);
    return fault_set(fault, FAULT_CONFLICT, "", "the name '%s' is ambiguous: write %s",
                     selection->name, forms->str);
}

bool selection_exists(const struct selection *selection, const struct state *state)
{
    /* A workload continues to exist when it gains or loses its count. */
    if (selection->kind == SELECTS(SERVICE) || selection->kind == SELECTS(CHILD))
        return exists(state, SELECTS(SERVICE), selection->name) ||
               exists(state, SELECTS(CHILD), selection->name);
    return exists(state, (int)selection->kind, selection->name);
}

bool selection_is_readable(const struct selection *selection, const struct state *state,
                           const Brood__Token *token, struct fault *fault)
{
    const Brood__Rule__Right right = BROOD__RULE__RIGHT__READ;
    const char *name = selection->name;
    switch (selection->kind) {
    case SELECTS(NODE): return true;
    case SELECTS(APPLICATION): return access_supervisor(token, right, name, fault);
    case SELECTS(ROLLOUT):
        return access_rollout(state, token, right, rollout_number(state, name), fault);
    default: return access_name(state, token, right, name, fault);
    }
}

static void add_children(GPtrArray *children, struct record_walk walk)
{
    EACH_CHILD (child, walk)
        g_ptr_array_add(children, (void *)child);
}

GPtrArray *selection_children(const struct selection *selection, const struct state *state)
{
    GPtrArray *children = g_ptr_array_new();
    if (selection->kind == SELECTS(NODE))
        add_children(children, walk_assigned(state, selection->name, 0));
    if (selection->kind == SELECTS(APPLICATION))
        add_children(children, walk_supervised(state, selection->name));
    EACH_HASH_KEY (const char, name, selection->workloads) {
        if (state_child(state, name) != NULL)
            g_ptr_array_add(children, (void *)state_child(state, name));
        add_children(children, walk_replicas(state, name, NULL));
    }
    return children;
}

bool selection_is(const struct selection *selection, Brood__Selection__Kind kind, const char *name)
{
    return selection == NULL || (selection->kind == kind && g_strcmp0(selection->name, name) == 0);
}

static bool has_workload(const struct selection *selection, const char *name)
{
    return selection == NULL || (name != NULL && g_hash_table_contains(selection->workloads, name));
}

bool selection_has_child(const struct selection *selection, const struct child_record *child)
{
    return has_workload(selection, child->name) || has_workload(selection, child->spec->service) ||
           (selection->kind == SELECTS(APPLICATION) &&
            strcmp(child_application(child), selection->name) == 0) ||
           selection_is(selection, SELECTS(NODE),
                        child->node != NULL ? child->node : child->previous_node);
}

bool selection_has_service(const struct selection *selection, const struct workload *service)
{
    return has_workload(selection, service->name) ||
           selection_is(selection, SELECTS(APPLICATION),
                        application_name(service->name, service->wanted->spec));
}

bool selection_has_supervisor(const struct selection *selection, const struct state *state,
                              const char *name)
{
    EACH_CHILD (child, walk_supervised(state, name))
        if (selection_has_child(selection, child)) return true;
    return selection_is(selection, SELECTS(APPLICATION), name);
}

bool selection_has_rollout(const struct selection *selection, const struct rollout *rollout)
{
    if (selection == NULL || selection->kind == SELECTS(ROLLOUT))
        return selection_is(selection, SELECTS(ROLLOUT), rollout->head->id);
    if (selection->kind == SELECTS(APPLICATION)) return rollout_concerns(rollout, selection->name);
    /* A rollout must not be steered through the name of a workload that it leaves alone. */
    const struct change *change = rollout_find_change(rollout, selection->name);
    return change != NULL && has_workload(selection, change->name) &&
           !(change->unchanged && rollout_is_active(rollout));
}

/* An event does not record its child's service. Once the child is gone, only its name shows it. */
static bool has_replica(const struct selection *selection, const struct state *state,
                        const char *name)
{
    const struct child_record *child = state_child(state, name);
    if (child != NULL) return has_workload(selection, child->spec->service);
    g_autofree char *of_worker = key_name_service(name);
    if (of_worker != NULL) return has_workload(selection, of_worker);
    g_autofree char *own = surge_original_name(name);
    for (const char *dash = strchr(own, '-'); dash != NULL; dash = strchr(dash + 1, '-')) {
        g_autofree char *service = g_strndup(own, (gsize)(dash - own));
        if (has_workload(selection, service) &&
            (replica_index(service, own) >= 0 || state_node(state, dash + 1) != NULL))
            return true;
    }
    return has_workload(selection, own);
}

bool selection_has_event(const struct selection *selection, const struct state *state,
                         const struct event *event)
{
    if (selection == NULL) return true;
    const struct rollout *rollout;
    switch (event->topic) {
    case BROOD__EVENT__TOPIC__NODE: return selection_is(selection, SELECTS(NODE), event->name);
    case BROOD__EVENT__TOPIC__APPLICATION:
        return selection_is(selection, SELECTS(APPLICATION), event->name);
    case BROOD__EVENT__TOPIC__ROLLOUT:
        /* There is one for each step, and the events of the children say more. */
        if (selection->kind != SELECTS(ROLLOUT) && strcmp(event->type, "progress") == 0)
            return false;
        rollout = state_rollout(state, rollout_number(state, event->name));
        return rollout != NULL && selection_has_rollout(selection, rollout);
    case BROOD__EVENT__TOPIC__CHILD:
    case BROOD__EVENT__TOPIC__SERVICE:
    case BROOD__EVENT__TOPIC__NAME: break;
    default: return false;
    }
    if (selection->kind == SELECTS(ROLLOUT)) {
        rollout = state_rollout(state, rollout_number(state, selection->name));
        if (rollout == NULL || event->index < rollout->head->create_index ||
            (!rollout_is_active(rollout) && event->index > rollout->head->modify_index))
            return false;
    }
    return has_workload(selection, event->name) ||
           selection_is(selection, SELECTS(APPLICATION), event->application) ||
           selection_is(selection, SELECTS(NODE), event->node) ||
           selection_is(selection, SELECTS(NODE), event->previous_node) ||
           (event->topic == BROOD__EVENT__TOPIC__CHILD &&
            has_replica(selection, state, event->name));
}
