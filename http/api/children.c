/* children.c — children: list, read, write, remove, and their own timeline. */
#include "http/api/children.h"
#include "controlplane/decide/scheduler.h"
#include "http/api/child_wait.h"
#include "http/api/handlers.h"
#include "http/api/render.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/response.h"
#include "http/writing.h"
#include "model/limits.h"
#include "model/spec.h"

#include <string.h>

/* ------------------------------------------------------------------ one */

bool child_interest(struct request *request, struct waiter_interest *interest)
{
    interest->kind = WAITER_CHILD;
    interest->name = request->arguments[0];
    return true;
}

struct child_record *children_take(struct request *request, const char *name,
                                   struct node_record **node)
{
    const struct state *state = request_read_lock(request);
    const struct child_record *found = state_child(state, name);
    struct child_record *child = found == NULL ? NULL : child_ref(found);
    const struct node_record *place =
        found == NULL || found->node == NULL ? NULL : state_node(state, found->node);

    *node = place == NULL ? NULL : node_ref(place);
    request_read_unlock(request);
    return child;
}

/* Takes over the references. */
static void answer_with(struct request *request, unsigned status, struct child_record *child,
                        struct node_record *node)
{
    const char *text = NULL;
    size_t size = 0;
    bool kept = false;

    request->etag = child->modify_index;
    text = render_child(child, node, &size, &kept);
    if (node != NULL) node_unref(node);
    if (kept) {
        response_child_text(request, status, child, text, size);
    } else {
        child_unref(child);
        response_json(request, status, (char *)text, size);
    }
}

void children_answer_none(struct request *request, const char *name)
{
    struct fault fault = {.code = FAULT_NONE};

    state_no_child(request_read_lock(request), name, "", &fault);
    request_read_unlock(request);
    response_fault(request, &fault);
}

void children_answer(struct request *request, unsigned status, const char *name)
{
    struct node_record *node = NULL;
    struct child_record *child = children_take(request, name, &node);

    if (child == NULL) {
        children_answer_none(request, name);
        return;
    }
    answer_with(request, status, child, node);
}

struct node_record *children_node(struct request *request, const struct child_record *child)
{
    const struct state *state = request_read_lock(request);
    const struct node_record *place = child->node == NULL ? NULL : state_node(state, child->node);
    struct node_record *node = place == NULL ? NULL : node_ref(place);

    request_read_unlock(request);
    return node;
}

void children_answer_result(struct request *request, unsigned status,
                            const struct apply_result *result)
{
    struct node_record *node = NULL;

    if (result->child == NULL) { /* a repeated request, whose child has gone since */
        request->shown_index = result->revision;
        response_problem(request, FAULT_NOT_FOUND, "", "there is no child '%s' any more",
                         request->arguments[0]);
        return;
    }
    node = children_node(request, result->child);
    request->shown_index = result->revision;
    answer_with(request, status, child_ref(result->child), node);
}

/* Per node: would it be placed there, or why not? */
static void explain(struct request *request)
{
    const struct state *state = request_read_lock(request);
    const struct child_record *child = state_child(state, request->arguments[0]);
    Brood__Placing *placing = NULL;

    if (child != NULL) {
        struct scheduler *scheduler = scheduler_new(state);
        placing = scheduler_explain(scheduler, child);
        scheduler_free(scheduler);
    }
    request_read_unlock(request);
    if (placing == NULL) {
        children_answer_none(request, request->arguments[0]);
        return;
    }
    response_message(request, MHD_HTTP_OK, &placing->base);
    brood__placing__free_unpacked(placing, NULL);
}

void children_get(struct request *request)
{
    struct fault fault = {.code = FAULT_NONE};
    bool explained = false;

    if (!target_flag(&request->target, "explain", &explained, &fault)) {
        response_fault(request, &fault);
        return;
    }
    if (explained) {
        explain(request);
        return;
    }
    children_answer(request, MHD_HTTP_OK, request->arguments[0]);
}

/* ------------------------------------------------------------------ all */

/* So many records at most are looked at in one hold of the lock. */
#define LOOK_AT_ONCE 1000

struct place {
    struct child_record *child;
    struct node_record *node;
};

struct scan {
    const struct state *state;
    const struct waiter_interest *filter;
    GArray *found; /* struct place */
    size_t looked_at;
    const char *last; /* borrowed from the state; copied before the lock is given up */
    bool end;
};

static bool scan_child(const struct child_record *child, void *data)
{
    struct scan *scan = data;
    const struct waiter_interest *filter = scan->filter;
    struct place place = {.node = NULL};

    if (scan->looked_at++ == LOOK_AT_ONCE) {
        scan->end = false;
        return false;
    }
    scan->last = child->name;
    if (filter->prefix != NULL && !g_str_has_prefix(child->name, filter->prefix)) {
        /* Names come in order, so past the prefix there is nothing more. */
        return strncmp(child->name, filter->prefix, strlen(filter->prefix)) < 0;
    }
    if ((filter->state >= 0 && (int)child->state != filter->state) ||
        (filter->node != NULL && g_strcmp0(child->node, filter->node) != 0) ||
        (filter->supervisor != NULL && strcmp(child->spec->supervisor, filter->supervisor) != 0) ||
        (filter->group != NULL && !child_in_group(child, filter->group))) {
        return true;
    }
    place.child = child_ref(child);
    if (child->node != NULL) {
        const struct node_record *node = state_node(scan->state, child->node);
        place.node = node == NULL ? NULL : node_ref(node);
    }
    g_array_append_val(scan->found, place);
    return true;
}

static void clear_place(void *data)
{
    struct place *place = data;
    child_unref(place->child);
    if (place->node != NULL) node_unref(place->node);
}

/* False: the list is full. */
static bool add_places(struct list *list, const GArray *places)
{
    for (guint i = 0; i < places->len; i++) {
        const struct place *place = &g_array_index(places, struct place, i);
        g_autofree char *text = NULL;
        size_t size = 0;

        if (!list_has_room(list)) return false;
        text = render_child_text(place->child, place->node, &size);
        list_add(list, place->child->name, text, size);
    }
    return true;
}

bool children_interest(struct request *request, struct waiter_interest *interest)
{
    const char *state = request_parameter(request, "state");

    *interest = (struct waiter_interest){
        .kind = WAITER_CHILDREN,
        .supervisor = request_parameter(request, "supervisor"),
        .prefix = request_parameter(request, "prefix"),
        .node = request_parameter(request, "node"),
        .group = request_parameter(request, "group"),
        .state = -1,
    };
    if (state == NULL) return true;
    interest->state = render_child_state_from_name(state);
    if (interest->state >= 0) return true;
    response_problem(request, FAULT_INVALID, "/state",
                     "query parameter 'state' must be a child's state, such as 'running', not '%s'",
                     state);
    return false;
}

void children_list(struct request *request)
{
    struct waiter_interest filter;
    struct list list;
    bool first = true, room = true;
    uint64_t index = 0;

    if (!children_interest(request, &filter) || !list_open(&list, request)) return;
    g_autofree char *after = g_strdup(list.after);
    for (struct scan scan = {.end = false}; !scan.end && room; first = false) {
        GArray *found = g_array_new(FALSE, FALSE, sizeof(struct place));
        g_array_set_clear_func(found, clear_place);
        scan = (struct scan){.filter = &filter, .found = found, .end = true};
        scan.state = request_read_lock(request);
        if (first) index = request->shown_index;
        state_each_child(scan.state, after, scan_child, &scan);
        g_free(after);
        after = g_strdup(scan.last);
        request_read_unlock(request);
        room = add_places(&list, found);
        g_array_unref(found);
    }
    request->shown_index = index; /* what came later may be missing from the first part */
    list_answer(&list);
}

/* ------------------------------------------------------------------ write */

static void child_reached(struct request *request, unsigned status)
{
    children_answer(request, status, request->arguments[0]);
}

void children_answer_plan(struct request *request, const struct apply_result *result)
{
    const Brood__PlanStep *step = g_ptr_array_index(result->plan, 0);
    response_message(request, MHD_HTTP_OK, &step->base);
}

static void put_done(struct request *request, struct apply_result *result)
{
    unsigned status = result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK;
    struct child_wait wait;

    if (!child_wait_parse(request, &wait)) return;
    if (request->dry_run) {
        children_answer_plan(request, result);
    } else if (wait.until != CHILD_WAIT_NOT) {
        child_wait_start(request, &wait, request->arguments[0], result->child, status,
                         child_reached);
    } else {
        children_answer_result(request, status, result);
    }
}

/* Before it is brought into its form, which leaves out a supervisor that is named and the default:
 * it would be taken for none. */
static bool check_supervisor(const Brood__ChildSpec *spec, const char *supervisor,
                             struct fault *fault)
{
    if (supervisor == NULL || strcmp(spec->supervisor, supervisor) == 0 ||
        spec->supervisor == brood__child_spec__supervisor__default_value) {
        return true;
    }
    return fault_set(fault, FAULT_INVALID, "/supervisor",
                     "the supervisor in the body is not '%s', as in the path", supervisor);
}

Brood__ChildSpec *children_decode(struct request *request, const char *name, const char *supervisor)
{
    struct fault fault = {.code = FAULT_NONE};
    Brood__ChildSpec *spec = request_decode(request, &brood__child_spec__descriptor);

    if (spec == NULL) return NULL;
    if (name != NULL && spec->name == NULL) spec->name = g_strdup(name);
    if (name != NULL && strcmp(spec->name, name) != 0) {
        fault_set(&fault, FAULT_INVALID, "/name",
                  "the name in the body is not '%s', as in the path", name);
    } else if (spec_check(spec, "", &fault) && check_supervisor(spec, supervisor, &fault)) {
        spec_canonicalise(spec);
        return spec;
    }
    brood__child_spec__free_unpacked(spec, NULL);
    response_fault(request, &fault);
    return NULL;
}

void children_set_supervisor(Brood__ChildSpec *spec, const char *supervisor)
{
    /* protobuf-c marks an unset string by the very pointer of its default, which is not on the
     * heap. */
    if (spec->supervisor != brood__child_spec__supervisor__default_value) g_free(spec->supervisor);
    spec->supervisor = g_strdup(supervisor);
    spec_canonicalise(spec);
}

void children_put(struct request *request)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    Brood__Condition condition;
    struct child_wait wait;

    if (!child_wait_parse(request, &wait)) {
        return;
    } /* before anything happens */
    if (!writing_condition(request, &condition, &put.condition)) return;
    put.spec = children_decode(request, request->arguments[0], NULL);
    if (put.spec == NULL) return;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    command.put_child = &put;
    writing_propose(request, &command, put_done);
    brood__child_spec__free_unpacked(put.spec, NULL);
}

static void child_gone(struct request *request, unsigned status)
{
    response_empty(request, status);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    struct child_wait wait;
    char *text = NULL;

    if (!child_wait_parse(request, &wait)) return;
    if (wait.until == CHILD_WAIT_GONE && !request->dry_run) {
        if (result->child == NULL) {
            response_empty(request, MHD_HTTP_NO_CONTENT);
        } else {
            child_wait_start(request, &wait, request->arguments[0], NULL, MHD_HTTP_NO_CONTENT,
                             child_gone);
        }
        return;
    }
    text = g_strdup_printf("{\"name\":\"%s\",\"action\":\"delete\"}", request->arguments[0]);
    response_json(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED, text, strlen(text));
}

void children_delete(struct request *request)
{
    struct child_wait wait;

    if (!child_wait_parse(request, &wait)) return;
    children_request(request, BROOD__CHILD_REQUEST__KIND__REMOVE, NULL, NULL, delete_done);
}
