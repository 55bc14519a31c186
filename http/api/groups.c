/* groups.c — named sets of children: list, join, leave; and the members of a group or a name, by
 * which discovery resolves both. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "raft_fsm/child/surge.h"
#include "raft_fsm/store/data_locations.h"

#include <string.h>

/* ------------------------------------------------------------------ the list */

/* Members per hold of the read lock. A page of a group up to this size shows a single state. */
#define BATCH_MEMBERS 2000

struct census {
    struct list list; /* its `after` is the group that is being counted, or the last one */
    char *member;     /* after which the count continues; NULL between two groups */
    size_t members, running;
};

static void census_free(void *data)
{
    struct census *census = data;
    list_clear(&census->list);
    g_free(census->member);
    g_free(census);
}

/* Returns false if no group is left. */
static bool count_batch(struct census *census, const struct state *state, const Brood__Token *token)
{
    g_autofree char *after = g_steal_pointer(&census->member);
    if (after == NULL) {
        const char *group = state_group_after(state, census->list.after);
        if (group == NULL) return false;
        list_advance(&census->list, group);
        census->members = census->running = 0;
    }
    size_t examined = 0;
    EACH_CHILD (child, walk_members(state, census->list.after, after)) {
        if (access_child(token, BROOD__RULE__RIGHT__READ, child, NULL)) {
            census->members += 1;
            census->running += child->state == BROOD__CHILD_STATE__RUNNING;
        }
        examined++;
        if (examined < BATCH_MEMBERS) continue;
        census->member = g_strdup(child->name);
        break;
    }
    return true;
}

static bool census_step(struct request *request)
{
    struct census *census = request->data;
    struct list *list = &census->list;
    bool has_group = count_batch(census, request_read_lock_again(request), request->caller.rules);
    request_read_unlock(request);
    if (!has_group) return false;
    if (census->member != NULL || census->members == 0) return true;
    if (!list_has_capacity(list)) return false;
    list_add(list, list->after, render_group(list->after, census->members, census->running));
    return true;
}

void groups_list(struct request *request)
{
    struct census *census = g_new0(struct census, 1);
    request_set_data(request, census, census_free);
    if (!list_open(&census->list, request)) return;
    request->response.shown_index = request_state_index(request);
    slices_run(request, census_step, list_respond_data);
}

/* ------------------------------------------------------------------ members */

bool group_interest(struct request *request, struct waiter_interest *interest)
{
    *interest = (struct waiter_interest){.kind = WAITER_GROUP, .group = request->arguments[0]};
    return children_parse_state(request, &interest->state);
}

struct scan {
    struct list list; /* first, for list_respond_data, as in a census */
    int wanted;       /* Brood__ChildState, -1: any */
    GArray
        *found; /* struct child_view; up to one more than the page holds, to detect a next page */
    bool continues; /* more members have to be examined */
    bool exists, has_cursor, saw_readable;
};

static void scan_free(void *data)
{
    struct scan *scan = data;
    list_clear(&scan->list);
    g_array_unref(scan->found);
    g_free(scan);
}

/* The request owns the scan. Returns NULL after responding with a problem. */
static struct scan *scan_begin(struct request *request)
{
    struct scan *scan = g_new0(struct scan, 1);
    scan->found = child_views_new();
    request_set_data(request, scan, scan_free);
    if (!children_parse_state(request, &scan->wanted)) return NULL;
    if (!list_open(&scan->list, request)) return NULL;
    list_set_key(&scan->list, "members", request->arguments[0]);
    scan->has_cursor = scan->list.after != NULL;
    return scan;
}

static struct child_view member_view(const struct state *state, const struct child_record *child)
{
    struct child_view member = child_view_acquire(state, child);
    /* A bound child keeps its address while it has no assignment, because it can run nowhere else.
     */
    if (member.node == NULL && child_bound_node(child) != NULL) {
        const struct node_record *node = state_node(state, child_bound_node(child));
        if (node != NULL) member.node = node_ref(node);
    }
    return member;
}

static void scan_member(struct scan *scan, const struct state *state,
                        const struct child_record *child)
{
    if (!access_child(scan->list.request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL))
        return;
    scan->saw_readable = true;
    if (scan->wanted >= 0 && (int)child->state != scan->wanted) return;
    struct child_view member = member_view(state, child);
    g_array_append_val(scan->found, member);
}

static void scan_batch(struct scan *scan, const struct state *state, const char *group)
{
    size_t examined = 0;
    scan->continues = false;
    EACH_CHILD (child, walk_members_and_replicas(state, group, scan->list.after)) {
        scan_member(scan, state, child);
        if (scan->found->len > scan->list.limit) return;
        examined++;
        if (examined < BATCH_MEMBERS) continue;
        list_advance(&scan->list, child->name);
        scan->continues = true;
        return;
    }
}

static bool scan_step(struct request *request)
{
    struct scan *scan = request->data;
    struct list *list = &scan->list;
    if (scan->continues) {
        scan_batch(scan, request_read_lock_again(request), request->arguments[0]);
        request_read_unlock(request);
        return true;
    }
    if (list->count >= scan->found->len) return false;
    if (!list_has_capacity(list)) return false;
    const struct child_view *member = &g_array_index(scan->found, struct child_view, list->count);
    list_add(list, member->child->name, render_name_text(member));
    return true;
}

/* Also true while the replicas of a removed service are stopping. */
static bool is_service(const struct state *state, const char *name)
{
    if (state_service(state, name) != NULL) return true;
    struct record_walk replicas = walk_replicas(state, name, NULL);
    return replicas.next(&replicas) != NULL;
}

/* A group whose members are all hidden from the token must not look empty: a load balancer would
 * be left without backends. A later page may be empty, because the first has had members. */
static void respond_group(struct request *request)
{
    const struct scan *scan = request->data;
    const char *group = request->arguments[0];
    struct fault fault;
    bool allowed = true;
    if (!scan->saw_readable && !scan->has_cursor) {
        allowed = access_group(request_read_lock_again(request), request->caller.rules,
                               BROOD__RULE__RIGHT__READ, group, &fault);
        request_read_unlock(request);
    }
    if (!allowed) response_fault(request, &fault);
    else if (scan->exists) list_respond_data(request);
    else response_problem(request, FAULT_NOT_FOUND, "", "group '%s' has no members", group);
}

void groups_get(struct request *request)
{
    const char *group = request->arguments[0];
    struct scan *scan = scan_begin(request);
    if (scan == NULL) return;
    const struct state *state = request_read_lock(request);
    scan->exists = state_member_count(state, group) > 0 || is_service(state, group);
    scan_batch(scan, state, group);
    request_read_unlock(request);
    slices_run(request, scan_step, respond_group);
}

/* What a name resolves to. At most one field is set. */
struct resolution {
    const struct child_record *child;
    const struct name_record *registered;
    bool is_group;
};

/* Prefers whatever serves, so that a name stays available while its child is replaced by way of a
 * surge replica, and while a child becomes a service or the reverse. */
static struct resolution resolve(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    if (child_serves(child)) return (struct resolution){.child = child};
    if (child != NULL && child->spec->service == NULL) {
        const struct child_record *surge = surge_counterpart(state, child);
        if (child_serves(surge) && surge->rare->surge) return (struct resolution){.child = surge};
    }
    if (is_service(state, name)) return (struct resolution){.is_group = true};
    return (struct resolution){.child = child, .registered = state_name(state, name)};
}

/* Each of the two interests also matches every event that makes the other one the right choice. */
bool name_members_interest(struct request *request, struct waiter_interest *interest)
{
    const char *name = request->arguments[0];
    bool is_group = resolve(request_read_lock(request), name).is_group;
    request_read_unlock(request);
    if (is_group) return group_interest(request, interest);
    interest->kind = WAITER_NAME;
    interest->name = name;
    return true;
}

void names_members(struct request *request)
{
    const char *name = request->arguments[0];
    struct scan *scan = scan_begin(request);
    if (scan == NULL) return;
    const struct state *state = request_read_lock(request);
    struct resolution to = resolve(state, name);
    bool exists = to.is_group || to.child != NULL || to.registered != NULL;
    if (to.is_group) scan_batch(scan, state, name);
    else if (to.child != NULL && !scan->has_cursor) scan_member(scan, state, to.child);
    else if (to.registered != NULL && !scan->has_cursor)
        list_add(&scan->list, name, render_external_name(to.registered));
    request_read_unlock(request);
    if (exists) slices_run(request, scan_step, list_respond_data);
    else names_respond_not_found(request);
}

/* Names per hold of the read lock, under which they are also rendered. */
#define BATCH_NAMES 200

static void list_child(struct list *list, const struct state *state,
                       const struct child_record *child)
{
    if (!access_child(list->request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL)) return;
    if (!list_has_capacity(list)) return;
    struct child_view view = member_view(state, child);
    list_add(list, child->name, render_name_text(&view));
    child_view_clear(&view);
}

static void list_registered(struct list *list, const struct name_record *record)
{
    if (!access_registered(list->request->caller.rules, BROOD__RULE__RIGHT__READ, record->name,
                           NULL))
        return;
    if (list_has_capacity(list)) list_add(list, record->name, render_external_name(record));
}

/* Merges the children and the registered names, which are both sorted. */
static bool list_next_names(struct request *request)
{
    struct list *list = request->data;
    const struct state *state = request_read_lock_again(request);
    struct record_walk children = walk_children(state, list->after);
    const struct child_record *child = children.next(&children);
    const struct name_record *registered = state_name_after(state, list->after);
    for (unsigned i = 0; i < BATCH_NAMES && !list->more; i++) {
        if (child != NULL && (registered == NULL || strcmp(child->name, registered->name) < 0)) {
            list_child(list, state, child);
            list_advance(list, child->name);
            child = children.next(&children);
        } else if (registered != NULL) {
            list_registered(list, registered);
            list_advance(list, registered->name);
            registered = state_name_after(state, registered->name);
        }
    }
    request_read_unlock(request);
    return !list->more && (child != NULL || registered != NULL);
}

void names_list(struct request *request)
{
    list_run(request, list_next_names);
}

/* ------------------------------------------------------------------ join, leave */

static void joined(struct request *request, struct apply_result *result)
{
    unsigned status = result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK;
    Brood__MemberResponse response = BROOD__MEMBER_RESPONSE__INIT;
    response.group = (char *)request->arguments[0];
    response.name = (char *)request->arguments[1];
    response_message(request, request->dry_run ? MHD_HTTP_OK : status, &response.base);
}

void groups_change(struct request *request)
{
    bool leave = request->method == HTTP_DELETE;
    Brood__PutMember member = BROOD__PUT_MEMBER__INIT;

    if (!request_check_empty(request)) return;
    member.group = (char *)request->arguments[0];
    member.name = (char *)request->arguments[1];
    member.has_leave = leave;
    member.leave = leave;
    request_write(request, COMMAND(PUT_MEMBER, .put_member = &member),
                  leave ? response_written : joined);
}
