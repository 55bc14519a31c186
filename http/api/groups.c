/* groups.c — named sets of children: list, members with their places, join, leave. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/reading.h"
#include "http/render.h"
#include "http/response.h"
#include "model/spec/spec.h"

#include <string.h>

/* ------------------------------------------------------------------ the list */

/* A group comes, goes and changes with its members. */
bool groups_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    *interest = (struct waiter_interest){.kind = WAITER_CHILDREN, .state = -1};
    return true;
}

/* The members that the token may see. */
struct tally {
    const Brood__Token *token;
    size_t members, running;
};

static bool count_member(const struct child_record *child, void *data)
{
    struct tally *tally = data;
    if (!access_child(tally->token, BROOD__RULE__RIGHT__READ, child, NULL)) return true;
    tally->members += 1;
    tally->running += child->state == BROOD__CHILD_STATE__RUNNING;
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
    struct tally tally = {.token = listing->list->request->caller.rules};
    size_t size = 0;
    (void)members;

    state_each_member(listing->state, group, NULL, count_member, &tally);
    if (tally.members == 0) return true;
    if (!list_has_room(listing->list)) return false;
    g_autofree char *text = render_group(group, tally.members, tally.running, &size);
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
    list_respond(&list);
}

/* ------------------------------------------------------------------ one */

bool group_interest(struct request *request, struct waiter_interest *interest)
{
    *interest = (struct waiter_interest){.kind = WAITER_CHILDREN, .group = request->arguments[0]};
    return children_parse_state(request, &interest->state);
}

struct scan {
    const struct state *state;
    const Brood__Token *token;
    GArray *found; /* struct child_view */
    int wanted;    /* Brood__ChildState, -1: any */
    size_t room;   /* with one more, which tells that there are more */
};

static bool scan_member(const struct child_record *child, void *data)
{
    struct scan *scan = data;

    if (scan->wanted >= 0 && (int)child->state != scan->wanted) return true;
    if (!access_child(scan->token, BROOD__RULE__RIGHT__READ, child, NULL)) return true;
    struct child_view member = child_view_acquire(scan->state, child);
    g_array_append_val(scan->found, member);
    return scan->found->len < scan->room;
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
    size_t members = state_member_count(scan.state, group);
    state_each_member(scan.state, group, list.after, scan_member, &scan);
    request_read_unlock(request);
    for (guint i = 0; i < scan.found->len && list_has_room(&list); i++) {
        const struct child_view *member = &g_array_index(scan.found, struct child_view, i);
        size_t size = 0;
        g_autofree char *text = render_name_text(member->child, member->node, &size);
        list_add(&list, member->child->name, text, size);
    }
    if (members > 0) {
        list_respond(&list);
    } else {
        list_clear(&list);
        response_problem(request, FAULT_NOT_FOUND, "", "the group '%s' has no members", group);
    }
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

static void left(struct request *request, struct apply_result *result)
{
    (void)result;
    response_empty(request, MHD_HTTP_NO_CONTENT);
}

static void change(struct request *request, bool leave)
{
    Brood__PutMember member = BROOD__PUT_MEMBER__INIT;

    if (!request_check_empty(request)) return;
    member.group = (char *)request->arguments[0];
    member.name = (char *)request->arguments[1];
    member.has_leave = leave;
    member.leave = leave;
    request_write(request, COMMAND(PUT_MEMBER, .put_member = &member), leave ? left : joined);
}

void groups_join(struct request *request)
{
    change(request, false);
}

void groups_leave(struct request *request)
{
    change(request, true);
}
