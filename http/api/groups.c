/* groups.c — named sets of children: list, join, leave; and the members of a group or a name, by
 * which discovery resolves both. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/list.h"
#include "http/render.h"
#include "http/response.h"
#include "raft_fsm/store/data_locations.h"

#include <string.h>

/* ------------------------------------------------------------------ the list */

static bool list_next_group(struct request *request)
{
    struct list *list = request->data;
    size_t members = 0, running = 0;
    const struct state *state = request_read_lock_again(request);
    const char *group = state_group_after(state, list->after);
    if (group == NULL) {
        request_read_unlock(request);
        return false;
    }
    EACH_CHILD (child, walk_members(state, group, NULL)) {
        if (!access_child(request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL)) continue;
        members += 1;
        running += child->state == BROOD__CHILD_STATE__RUNNING;
    }
    list_advance(list, group);
    request_read_unlock(request);
    if (members == 0) return true;
    if (!list_has_room(list)) return false;
    list_add(list, list->after, render_group(list->after, members, running));
    return true;
}

void groups_list(struct request *request)
{
    list_run(request, list_next_group);
}

/* ------------------------------------------------------------------ members */

bool group_interest(struct request *request, struct waiter_interest *interest)
{
    *interest = (struct waiter_interest){.kind = WAITER_GROUP, .group = request->arguments[0]};
    return children_parse_state(request, &interest->state);
}

struct scan {
    const struct state *state;
    const Brood__Token *token;
    GArray *found; /* struct child_view */
    int wanted;    /* Brood__ChildState, -1: any */
    size_t room;   /* one more than the page holds, to detect a next page */
};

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

static bool scan_member(const struct child_record *child, struct scan *scan)
{
    if (scan->wanted >= 0 && (int)child->state != scan->wanted) return true;
    if (!access_child(scan->token, BROOD__RULE__RIGHT__READ, child, NULL)) return true;
    struct child_view member = member_view(scan->state, child);
    g_array_append_val(scan->found, member);
    return scan->found->len < scan->room;
}

static void scan_group(struct scan *scan, const char *group, const char *after)
{
    EACH_CHILD (child, walk_members_and_replicas(scan->state, group, after))
        if (!scan_member(child, scan)) break;
}

/* Also true while the replicas of a removed service are stopping. */
static bool is_service(const struct state *state, const char *name)
{
    if (state_service(state, name) != NULL) return true;
    struct record_walk replicas = walk_replicas(state, name, NULL);
    return replicas.next(&replicas) != NULL;
}

/* Adds the members, and responds. */
static void respond_members(struct list *list, const GArray *members)
{
    for (guint i = 0; i < members->len && list_has_room(list); i++) {
        const struct child_view *member = &g_array_index(members, struct child_view, i);
        list_add(list, member->child->name, render_name_text(member->child, member->node));
    }
    list_respond(list);
}

/* A group whose members are all hidden from the token must not look empty: a load balancer would
 * be left without backends. */
static bool may_read_group(const struct state *state, const Brood__Token *token, const char *group,
                           struct fault *fault)
{
    EACH_CHILD (child, walk_members_and_replicas(state, group, NULL))
        if (access_child(token, BROOD__RULE__RIGHT__READ, child, NULL)) return true;
    return access_group(state, token, BROOD__RULE__RIGHT__READ, group, fault);
}

void groups_get(struct request *request)
{
    const char *group = request->arguments[0];
    g_autoptr(GArray) found = child_views_new();
    struct scan scan = {.token = request->caller.rules, .found = found};
    struct list list;
    if (!children_parse_state(request, &scan.wanted) || !list_open(&list, request)) return;
    list_set_key(&list, "members", group);
    scan.room = list.limit + 1;
    scan.state = request_read_lock(request);
    bool exists = state_member_count(scan.state, group) > 0 || is_service(scan.state, group);
    scan_group(&scan, group, list.after);
    struct fault fault;
    bool allowed = found->len > 0 || may_read_group(scan.state, scan.token, group, &fault);
    request_read_unlock(request);
    if (exists && allowed) {
        respond_members(&list, found);
        return;
    }
    list_clear(&list);
    if (!allowed) response_fault(request, &fault);
    else response_problem(request, FAULT_NOT_FOUND, "", "group '%s' has no members", group);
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
        g_autofree char *surge_name = g_strconcat(name, SURGE_SUFFIX, NULL);
        const struct child_record *surge = state_child(state, surge_name);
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
    g_autoptr(GArray) found = child_views_new();
    struct scan scan = {.token = request->caller.rules, .found = found, .wanted = -1};
    struct list list;
    if (!list_open(&list, request)) return;
    list_set_key(&list, "members", name);
    scan.room = list.limit + 1;
    scan.state = request_read_lock(request);
    struct resolution to = resolve(scan.state, name);
    bool exists = to.is_group || to.child != NULL || to.registered != NULL;
    if (to.is_group) scan_group(&scan, name, list.after);
    else if (to.child != NULL && list.after == NULL) scan_member(to.child, &scan);
    else if (to.registered != NULL && list.after == NULL)
        list_add(&list, name, render_external_name(to.registered));
    request_read_unlock(request);
    if (exists) {
        respond_members(&list, found);
    } else {
        list_clear(&list);
        names_respond_not_found(request);
    }
}

/* Names per hold of the read lock, under which they are also rendered. */
#define BATCH_NAMES 200

static void list_child(struct list *list, const struct state *state,
                       const struct child_record *child)
{
    if (!access_child(list->request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL)) return;
    if (!list_has_room(list)) return;
    struct child_view view = member_view(state, child);
    list_add(list, child->name, render_name_text(child, view.node));
    child_view_clear(&view);
}

static void list_registered(struct list *list, const struct name_record *record)
{
    if (!access_registered(list->request->caller.rules, BROOD__RULE__RIGHT__READ, record->name,
                           NULL))
        return;
    if (list_has_room(list)) list_add(list, record->name, render_external_name(record));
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
