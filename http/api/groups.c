/* groups.c — named sets of children: list, members with their places, join, leave. */
#include "http/api/handlers.h"
#include "http/api/render.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/response.h"
#include "http/writing.h"
#include "model/spec.h"

#include <string.h>

/* ------------------------------------------------------------------ the list */

/* A group comes, goes and changes with its members. */
bool groups_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    *interest = (struct waiter_interest){.kind = WAITER_CHILDREN, .state = -1};
    return true;
}

static bool count_running(const struct child_record *child, void *data)
{
    *(size_t *)data += child->state == BROOD__CHILD_STATE__RUNNING;
    return true;
}

struct listing {
    struct list *list;
    const struct state *state;
};

/* What is shown of a group is short, so groups are rendered under the lock. */
static bool list_one(const char *group, size_t members, void *data)
{
    struct listing *listing = data;
    g_autofree char *text = NULL;
    size_t running = 0, size = 0;

    if (!list_has_room(listing->list)) return false;
    state_each_member(listing->state, group, NULL, count_running, &running);
    text = render_group(group, members, running, &size);
    list_add(listing->list, group, text, size);
    return true;
}

void groups_list(struct request *request)
{
    struct list list;
    struct listing listing = {.list = &list};

    if (!list_open(&list, request)) return;
    listing.state = request_read_lock(request);
    state_each_group(listing.state, list.after, list_one, &listing);
    request_read_unlock(request);
    list_answer(&list);
}

/* ------------------------------------------------------------------ one */

bool group_interest(struct request *request, struct waiter_interest *interest)
{
    const char *state = request_parameter(request, "state");

    *interest = (struct waiter_interest){
        .kind = WAITER_CHILDREN, .group = request->arguments[0], .state = -1};
    if (state == NULL) return true;
    interest->state = render_child_state_from_name(state);
    if (interest->state >= 0) return true;
    response_problem(request, FAULT_INVALID, "/state",
                     "query parameter 'state' must be a child's state, such as 'running', not '%s'",
                     state);
    return false;
}

struct member {
    struct child_record *child;
    struct node_record *node; /* NULL: it has none */
};

static void clear_member(void *data)
{
    struct member *member = data;
    child_unref(member->child);
    node_unref(member->node);
}

struct scan {
    const struct state *state;
    GArray *found; /* struct member */
    int wanted;    /* Brood__ChildState, -1: any */
    size_t room;   /* with one more, which tells that there are more */
};

static bool scan_member(const struct child_record *child, void *data)
{
    struct scan *scan = data;
    struct member member = {.node = NULL};

    if (scan->wanted >= 0 && (int)child->state != scan->wanted) return true;
    member.child = child_ref(child);
    if (child->node != NULL) {
        const struct node_record *node = state_node(scan->state, child->node);
        member.node = node == NULL ? NULL : node_ref(node);
    }
    g_array_append_val(scan->found, member);
    return scan->found->len < scan->room;
}

void groups_get(struct request *request)
{
    const char *group = request->arguments[0];
    struct waiter_interest interest;
    struct list list;
    struct scan scan = {.found = g_array_new(FALSE, FALSE, sizeof(struct member))};
    size_t members = 0;

    g_array_set_clear_func(scan.found, clear_member);
    if (group_interest(request, &interest) && list_open(&list, request)) {
        list_call(&list, "members", group);
        scan.wanted = interest.state;
        scan.room = list.limit + 1;
        scan.state = request_read_lock(request);
        members = state_member_count(scan.state, group);
        state_each_member(scan.state, group, list.after, scan_member, &scan);
        request_read_unlock(request);
        for (guint i = 0; i < scan.found->len && list_has_room(&list); i++) {
            const struct member *member = &g_array_index(scan.found, struct member, i);
            size_t size = 0;
            g_autofree char *text = render_name_text(member->child, member->node, &size);
            list_add(&list, member->child->name, text, size);
        }
        if (members > 0) {
            list_answer(&list);
        } else {
            list_clear(&list);
            response_problem(request, FAULT_NOT_FOUND, "", "the group '%s' has no members", group);
        }
    }
    g_array_unref(scan.found);
}

/* ------------------------------------------------------------------ join, leave */

static void joined(struct request *request, struct apply_result *result)
{
    unsigned status = result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK;
    char *text = g_strdup_printf("{\"group\":\"%s\",\"name\":\"%s\"}", request->arguments[0],
                                 request->arguments[1]);
    response_json(request, request->dry_run ? MHD_HTTP_OK : status, text, strlen(text));
}

static void left(struct request *request, struct apply_result *result)
{
    (void)result;
    response_empty(request, MHD_HTTP_NO_CONTENT);
}

static void change(struct request *request, bool leave)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutMember member = BROOD__PUT_MEMBER__INIT;

    if (!request_check_empty(request)) return;
    member.group = (char *)request->arguments[0];
    member.name = (char *)request->arguments[1];
    member.has_leave = leave;
    member.leave = leave;
    command.kind_case = BROOD__COMMAND__KIND_PUT_MEMBER;
    command.put_member = &member;
    writing_propose(request, &command, leave ? left : joined);
}

void groups_join(struct request *request)
{
    change(request, false);
}

void groups_leave(struct request *request)
{
    change(request, true);
}
