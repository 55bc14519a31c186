#include "agent/life/decide/assignment_events.h"
#include "lib/base/each.h"

static void event_clear(void *data)
{
    const struct manager_event *event = data;
    g_free((char *)event->name);
}

static GArray *events_new(void)
{
    GArray *events = g_array_new(FALSE, FALSE, sizeof(struct manager_event));
    g_array_set_clear_func(events, event_clear);
    return events;
}

/* Copies `name`, because the manager frees its own with the child. `assignment` may be NULL. */
static void add_event(GArray *events, enum manager_event_kind kind, const char *name,
                      uint64_t epoch, const Brood__Assignment *assignment)
{
    struct manager_event event = {
        .kind = kind, .name = g_strdup(name), .epoch = epoch, .assignment = assignment};
    g_array_append_val(events, event);
}

static bool is_usable(const Brood__Assignment *assignment)
{
    return assignment->spec != NULL && assignment->spec->name != NULL;
}

static void disown_what_is_missing(GArray *events, const struct manager *manager,
                                   const Brood__Assignments *response)
{
    g_autoptr(GHashTable) wanted = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (Brood__Assignment, assignment, response, assignments) {
        if (is_usable(assignment)) g_hash_table_insert(wanted, assignment->spec->name, assignment);
    }
    EACH_LOCAL_CHILD (view, manager) {
        const Brood__Assignment *assignment = g_hash_table_lookup(wanted, view->name);
        /* For a child that is already being killed, only its queued next epoch matters. */
        uint64_t epoch = view->disowned ? view->next_epoch : view->epoch;
        if (epoch == 0 || (assignment != NULL && assignment->epoch == epoch)) continue;
        if (view->conflict && assignment == NULL) continue;
        add_event(events, EVENT_DISOWN, view->name, epoch, NULL);
    }
}

static void add_wanted(GArray *events, const Brood__Assignments *response,
                       Brood__Assignment__Want want)
{
    EACH_REPEATED (const Brood__Assignment, assignment, response, assignments)
        if (is_usable(assignment) && assignment->want == want)
            add_event(events, EVENT_WANT, assignment->spec->name, assignment->epoch, assignment);
}

GArray *assignment_events_from_assignments(const struct manager *manager,
                                           const Brood__Assignments *response, bool whole)
{
    GArray *events = events_new();
    if (whole) disown_what_is_missing(events, manager, response);
    add_wanted(events, response, BROOD__ASSIGNMENT__WANT__DOWN);
    add_wanted(events, response, BROOD__ASSIGNMENT__WANT__UP);
    return events;
}

GArray *assignment_events_from_registration(const Brood__AgentRegistered *response)
{
    GArray *events = events_new();
    EACH_REPEATED (const Brood__LiveChild, child, response, conflict)
        if (child->name != NULL) add_event(events, EVENT_CONFLICT, child->name, child->epoch, NULL);
    EACH_REPEATED (const Brood__LiveChild, child, response, kill)
        if (child->name != NULL) add_event(events, EVENT_DISOWN, child->name, child->epoch, NULL);
    return events;
}
