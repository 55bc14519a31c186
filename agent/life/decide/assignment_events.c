#include "agent/life/decide/assignment_events.h"
#include "lib/base/each.h"

void assignment_events_open(struct assignment_events *batch)
{
    batch->events = g_array_new(FALSE, FALSE, sizeof(struct manager_event));
    batch->names = g_ptr_array_new_with_free_func(g_free);
}

void assignment_events_close(struct assignment_events *batch)
{
    g_array_free(batch->events, TRUE);
    g_ptr_array_free(batch->names, TRUE);
}

static void add_disown(struct assignment_events *batch, const char *name, uint64_t epoch)
{
    char *copy = g_strdup(name); /* the manager frees its copy with the child */
    g_ptr_array_add(batch->names, copy);
    struct manager_event event = {.kind = EVENT_DISOWN, .name = copy, .epoch = epoch};
    g_array_append_val(batch->events, event);
}

static bool is_usable(const Brood__Assignment *assignment)
{
    return assignment->spec != NULL && assignment->spec->name != NULL;
}

static void disown_what_is_missing(struct assignment_events *batch, const struct manager *manager,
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
        add_disown(batch, view->name, epoch);
    }
}

static void add_wanted(struct assignment_events *batch, const Brood__Assignments *response,
                       Brood__Assignment__Want want)
{
    EACH_REPEATED (const Brood__Assignment, assignment, response, assignments) {
        if (!is_usable(assignment) || assignment->want != want) continue;
        struct manager_event event = {
            .kind = EVENT_WANT,
            .name = assignment->spec->name,
            .epoch = assignment->epoch,
            .assignment = assignment,
        };
        g_array_append_val(batch->events, event);
    }
}

void assignment_events_from_assignments(struct assignment_events *batch,
                                        const struct manager *manager,
                                        const Brood__Assignments *response, bool whole)
{
    if (whole) disown_what_is_missing(batch, manager, response);
    add_wanted(batch, response, BROOD__ASSIGNMENT__WANT__DOWN);
    add_wanted(batch, response, BROOD__ASSIGNMENT__WANT__UP);
}

void assignment_events_from_registration(struct assignment_events *batch,
                                         const Brood__AgentRegistered *response)
{
    for (size_t i = 0; i < response->n_conflict; i++) {
        struct manager_event event = {.kind = EVENT_CONFLICT,
                                      .name = response->conflict[i]->name,
                                      .epoch = response->conflict[i]->epoch};
        if (event.name != NULL) g_array_append_val(batch->events, event);
    }
    for (size_t i = 0; i < response->n_kill; i++)
        if (response->kill[i]->name != NULL)
            add_disown(batch, response->kill[i]->name, response->kill[i]->epoch);
}
