#include "discovery/view.h"
#include "discovery/decide/directory.h"
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <inttypes.h>

/* A hung server is detected only after both of these times have passed. */
#define WAIT_MS 4000
#define RESPONSE_TIMEOUT_MS 2000
#define PAUSE_MS 50 /* between two queries: a burst of changes costs one response */
#define DENIED_PAUSE_MS 5000
/* The limit on concurrent first queries. Each may need a TLS handshake, and hundreds of handshakes
 * would repeatedly time out together. */
#define CONNECTING_MAX 8
#define LOG_INTERVAL_MS 10000
/* Protection against a flood of look-ups of names that do not exist. These can displace only this
 * many watches of existing names. Each watch also has a minimum lifetime, which limits the load on
 * the servers. */
#define UNPROVEN_SHARE (LIMIT_WATCHES / 8)
#define TENURE_MS 1000
/* The pause between two copies of all names grows with their number, so that the load on the
 * servers does not. The pages are small enough for a slow link. */
#define DIRECTORY_PAUSE_MS 1000
#define DIRECTORY_PAUSE_PER_NAME_MS 20
#define DIRECTORY_PAGE_SIZE 200
#define NAME_PATH "/v1/names/%s/members"
#define GROUPS "/v1/groups/"

enum watch_kind { WATCH_NAME, WATCH_GROUP, WATCH_SERVICES, WATCH_CLUSTER, WATCH_DIRECTORY };

struct watch {
    struct view *view;
    enum watch_kind kind;
    char *path;
    uv_timer_t timer; /* until the next query */
    uint64_t opened_ms, used_ms;
    bool proven; /* the name or group has been found to exist */
    bool failing;
    uint64_t failing_since_ms;
    enum { TURN_NONE, TURN_WAITS, TURN_HELD } turn; /* to connect */
    struct members members;
    GPtrArray *ready; /* owns what `members` shows */
    uint64_t index;   /* the next query waits for a change after this; 0: no wait */

    struct client_call *call;
    char *server;        /* that is being queried */
    GPtrArray *gathered; /* Brood__Name, from the pages so far */
    char *cursor;        /* of the next page; NULL: the first */
};

struct view {
    struct view_options options;
    GHashTable *watches; /* path → struct watch */
    struct watch *cluster;
    struct watch *all_names;     /* NULL without keeps_directory */
    struct directory *directory; /* an index of all_names->ready; NULL until it is needed */
    GQueue waiting;              /* struct watch, for a turn; the most recently used first */
    unsigned connecting;
    int64_t lease_ms;
    uint64_t retry_ms;        /* after a failure, no query is repeated before this */
    uint64_t full_until_ms;   /* make_room does not search again before this */
    uint64_t error_logged_ms; /* 0: never */
    bool outage_logged;
    bool has_copied;
};

static void send_query(uv_timer_t *timer);

static struct watch *watch_open(struct view *view, enum watch_kind kind, const char *path)
{
    struct watch *watch = g_new0(struct watch, 1);
    watch->view = view;
    watch->kind = kind;
    watch->opened_ms = uv_now(view->options.loop);
    watch->path = g_strdup(path);
    watch->ready = g_ptr_array_new_with_free_func(message_free);
    watch->gathered = g_ptr_array_new_with_free_func(message_free);
    uv_timer_init(view->options.loop, &watch->timer);
    watch->timer.data = watch;
    uv_timer_start(&watch->timer, send_query, 0, 0);
    return watch;
}

static void on_closed(uv_handle_t *timer)
{
    struct watch *watch = timer->data;
    g_ptr_array_unref(watch->ready);
    g_ptr_array_unref(watch->gathered);
    g_free(watch->cursor);
    g_free(watch->server);
    g_free(watch->path);
    g_free(watch);
}

static gint compare_use(gconstpointer a, gconstpointer b, gpointer unused)
{
    (void)unused;
    return ((const struct watch *)a)->used_ms >= ((const struct watch *)b)->used_ms ? -1 : 1;
}

/* Returns false if the watch must wait; its query is then sent when it gets a turn. */
static bool acquire_turn(struct watch *watch)
{
    struct view *view = watch->view;
    if (watch->turn == TURN_HELD) return true;
    watch->turn = view->connecting < CONNECTING_MAX ? TURN_HELD : TURN_WAITS;
    if (watch->turn == TURN_HELD) view->connecting++;
    else g_queue_insert_sorted(&view->waiting, watch, compare_use, NULL);
    return watch->turn == TURN_HELD;
}

static void end_turn(struct watch *watch)
{
    struct view *view = watch->view;
    if (watch->turn == TURN_WAITS) g_queue_remove(&view->waiting, watch);
    if (watch->turn == TURN_HELD) {
        struct watch *next = g_queue_pop_head(&view->waiting);
        view->connecting--;
        if (next != NULL && acquire_turn(next)) uv_timer_start(&next->timer, send_query, 0, 0);
    }
    watch->turn = TURN_NONE;
}

static void watch_close(void *data)
{
    struct watch *watch = data;
    if (watch->call != NULL) client_cancel(watch->call);
    end_turn(watch);
    uv_close((uv_handle_t *)&watch->timer, on_closed);
}

/* ---------------------------------------------------------------- responses */

static bool is_namesake(const struct watch *watch, const Brood__Name *member)
{
    g_autofree char *path = g_strdup_printf(NAME_PATH, member->name);
    return strcmp(path, watch->path) == 0;
}

/* Takes ownership of `member`, which may be NULL. Returns false if it is malformed. */
static bool add_member(struct watch *watch, Brood__Name *member, bool is_alone)
{
    bool valid = member != NULL && member->name != NULL;
    if (valid && (watch->kind == WATCH_DIRECTORY || member_is_ready(member) ||
                  (is_alone && member->address != NULL && is_namesake(watch, member))))
        g_ptr_array_add(watch->gathered, member);
    else message_free(member);
    return valid;
}

/* Returns false if it is malformed. */
static bool add_service(struct watch *watch, const cJSON *object)
{
    message_autofree Brood__Service *listed =
        json_decode_response(&brood__service__descriptor, object, NULL);
    if (listed == NULL) return false;
    Brood__Name service = BROOD__NAME__INIT;
    service.name = listed->name;
    if (service.name == NULL || !name_is_valid(service.name)) return false;
    g_ptr_array_add(watch->gathered, message_copy(&service.base));
    return true;
}

static bool read_page(struct watch *watch, const struct call_response *response)
{
    g_autoptr(cJSON) page = json_parse(response->body, response->size, NULL);
    bool has_services = watch->kind == WATCH_SERVICES;
    const cJSON *members =
        json_member(page, has_services || watch->kind == WATCH_DIRECTORY ? "items" : "members");
    const char *cursor = json_string(page, "next_cursor");
    if (!cJSON_IsArray(members)) return false;
    bool is_alone = cJSON_GetArraySize(members) == 1 && cursor == NULL && watch->gathered->len == 0;
    JSON_EACH (item, members) {
        if (has_services) {
            if (!add_service(watch, item)) return false;
        } else {
            Brood__Name *member = json_decode_response(&brood__name__descriptor, item, NULL);
            if (!add_member(watch, member, is_alone)) return false;
        }
    }
    if (cursor != NULL) watch->cursor = g_uri_escape_string(cursor, NULL, FALSE);
    return true;
}

static bool read_cluster(struct watch *watch, const Brood__Cluster *cluster)
{
    if (cluster == NULL) return false;
    watch->view->lease_ms = cluster->lease_ms;
    endpoints_learn(watch->view->options.endpoints, watch->server, cluster);
    return true;
}

static bool is_out_of_touch(const struct call_response *response)
{
    return response->leaderless || response->last_contact_ms > RESPONSE_TIMEOUT_MS;
}

/* Returns false if the response is no evidence about the members, such as a proxy's own 404. */
static bool read_response(struct watch *watch, struct call_response *response)
{
    if (response->index == 0 || is_out_of_touch(response)) return false;
    if (response->status != 200) return response->status == 403 || response->status == 404;
    if (watch->kind == WATCH_CLUSTER) return read_cluster(watch, response->message);
    return read_page(watch, response);
}

static bool log_error(struct watch *watch, const struct call_response *response)
{
    struct view *view = watch->view;
    uint64_t now_ms = uv_now(view->options.loop);
    const char *why = response->status == 0 ? response->error : response->problem.detail;
    if (why == NULL && is_out_of_touch(response)) why = "that server has no contact with a leader";
    if (view->error_logged_ms != 0 && now_ms - view->error_logged_ms < LOG_INTERVAL_MS)
        return false;
    view->error_logged_ms = now_ms;
    g_warning("%s%s: %s", watch->server, watch->path,
              why != NULL ? why : "the response is not from a brood server");
    return true;
}

/* The next query has no index: the cluster may have been recovered from an older copy. */
static void try_again(struct watch *watch, uint64_t pause_ms)
{
    struct view *view = watch->view;
    struct endpoints *endpoints = view->options.endpoints;
    uint64_t now_ms = uv_now(view->options.loop);
    /* Of the watches that fail together, the first moves on to the next server for all. */
    if (now_ms >= view->retry_ms && strcmp(watch->server, endpoints_current(endpoints)) == 0)
        view->retry_ms = now_ms + endpoints_failed(endpoints);
    if (!watch->failing) watch->failing_since_ms = now_ms;
    watch->failing = true;
    watch->index = 0;
    g_ptr_array_set_size(watch->gathered, 0);
    uv_timer_start(&watch->timer, send_query, MAX(view->retry_ms, now_ms + pause_ms) - now_ms, 0);
}

/* To answer for a group, DNS must also know that no child has its name. */
static void prove(struct watch *watch)
{
    watch->proven = true;
    if (watch->kind != WATCH_GROUP) return;
    g_autofree char *path = g_strdup_printf(NAME_PATH, watch->path + strlen(GROUPS));
    struct watch *namesake = g_hash_table_lookup(watch->view->watches, path);
    if (namesake != NULL) namesake->proven = true;
}

static void publish(struct watch *watch, unsigned status)
{
    struct view *view = watch->view;
    endpoints_succeeded(view->options.endpoints);
    if (view->outage_logged) g_message("server %s is responding again", watch->server);
    view->outage_logged = watch->failing = false;
    if (status == 200) prove(watch);
    else g_ptr_array_set_size(watch->gathered, 0);
    if (status == 403) watch->index = 0;
    if (watch == view->all_names) {
        g_clear_pointer(&view->directory, directory_free);
        if (watch->members.outcome == MEMBERS_UNKNOWN)
            g_message("copied %u names for use during an outage", watch->gathered->len);
        if (status == 200 && !view->has_copied) {
            view->has_copied = true;
            if (view->options.copied != NULL) view->options.copied();
        }
    }
    g_ptr_array_unref(watch->ready);
    watch->ready = watch->gathered;
    watch->gathered = g_ptr_array_new_with_free_func(message_free);
    watch->members = (struct members){.outcome = MEMBERS_DENIED,
                                      .ready = (Brood__Name *const *)watch->ready->pdata,
                                      .count = watch->ready->len};
    if (status == 200) watch->members.outcome = MEMBERS_FOUND;
    if (status == 404) watch->members.outcome = MEMBERS_ABSENT;
    if (watch->members.count == 1 && is_namesake(watch, watch->members.ready[0])) {
        watch->members.own = watch->members.ready[0];
        watch->members.count = member_is_ready(watch->members.own);
    }
    /* After a first query the next is sent at once, before another watch reuses the connection. */
    uint64_t pause_ms = watch->turn == TURN_HELD ? 0 : PAUSE_MS;
    if (watch == view->all_names)
        pause_ms = DIRECTORY_PAUSE_MS + (uint64_t)watch->ready->len * DIRECTORY_PAUSE_PER_NAME_MS;
    uv_timer_start(&watch->timer, send_query, status == 403 ? DENIED_PAUSE_MS : pause_ms, 0);
    if (watch->kind != WATCH_CLUSTER) view->options.updated(view->options.data);
}

static void on_response(struct call_response *response, void *data)
{
    struct watch *watch = data;
    watch->call = NULL;
    if (response->outcome == CLIENT_CANCELLED) return;
    /* The first page's index, so that a change between two pages ends the next wait at once. */
    if (watch->cursor == NULL) watch->index = response->index;
    g_clear_pointer(&watch->cursor, g_free);
    if (!read_response(watch, response)) {
        watch->view->outage_logged |= log_error(watch, response);
        try_again(watch, MAX(response->retry_after_ms, PAUSE_MS));
    } else if (watch->cursor != NULL) {
        uv_timer_start(&watch->timer, send_query, 0, 0);
    } else {
        if (response->status == 403 && watch->members.outcome != MEMBERS_DENIED)
            log_error(watch, response);
        publish(watch, response->status);
    }
    end_turn(watch);
}

/* ---------------------------------------------------------------- queries */

/* Members that could not be fetched again now are not evicted. */
static bool is_replaceable(const struct watch *watch)
{
    if (uv_now(watch->view->options.loop) - watch->opened_ms < TENURE_MS) return false;
    return watch->members.outcome == MEMBERS_UNKNOWN ? watch->failing : !watch->failing;
}

static bool is_idle(const struct watch *watch)
{
    const struct view_options *options = &watch->view->options;
    return watch->kind != WATCH_CLUSTER && watch->kind != WATCH_DIRECTORY &&
           options->idle_ms != 0 && uv_now(options->loop) - watch->used_ms > options->idle_ms;
}

static void send_query(uv_timer_t *timer)
{
    struct watch *watch = timer->data;
    struct view *view = watch->view;
    if (is_idle(watch) && is_replaceable(watch)) {
        g_hash_table_remove(view->watches, watch->path);
        return;
    }
    if (watch->index == 0) { /* otherwise it stays with the server that responded */
        if (!acquire_turn(watch)) return;
        string_set(&watch->server, endpoints_current(view->options.endpoints));
    }
    uint64_t index = watch->cursor == NULL ? watch->index : 0;
    g_autoptr(GString) path = g_string_new(watch->path);
    g_string_append_printf(path, "?index=%" PRIu64 "&wait_ms=%d", index, WAIT_MS);
    /* The first response comes from the leader. From its index on, any server can wait for
     * changes. */
    if (watch->index != 0) g_string_append(path, "&stale");
    if (watch->kind != WATCH_CLUSTER)
        g_string_append_printf(path, "&limit=%d",
                               watch->kind == WATCH_DIRECTORY ? DIRECTORY_PAGE_SIZE
                                                              : LIMIT_LIST_MAX);
    if (watch->cursor != NULL) g_string_append_printf(path, "&cursor=%s", watch->cursor);
    /* A page of members is not in the schema: see read_page. */
    const ProtobufCMessageDescriptor *type =
        watch->kind == WATCH_CLUSTER ? &brood__cluster__descriptor : NULL;
    const struct call_request request = {.method = "GET",
                                         .server = watch->server,
                                         .path = path->str,
                                         .response_type = type,
                                         .timeout_ms =
                                             RESPONSE_TIMEOUT_MS + (index != 0 ? WAIT_MS : 0),
                                         .data = watch,
                                         .done = on_response};
    watch->call = call_send(view->options.client, &request);
}

/* Returns the watch to evict for a new one, or NULL. */
static const struct watch *least_needed(const struct view *view)
{
    const struct watch *oldest_proven = NULL, *oldest_unproven = NULL;
    unsigned unproven = 0;
    GHashTableIter iterator;
    g_hash_table_iter_init(&iterator, view->watches);
    for (void *value; g_hash_table_iter_next(&iterator, NULL, &value);) {
        const struct watch *watch = value;
        const struct watch **oldest = watch->proven ? &oldest_proven : &oldest_unproven;
        unproven += !watch->proven;
        if (is_replaceable(watch) && (*oldest == NULL || watch->used_ms < (*oldest)->used_ms))
            *oldest = watch;
    }
    return oldest_unproven != NULL || unproven >= UNPROVEN_SHARE ? oldest_unproven : oldest_proven;
}

static bool make_room(struct view *view)
{
    uint64_t now_ms = uv_now(view->options.loop);
    if (g_hash_table_size(view->watches) < LIMIT_WATCHES) return true;
    if (now_ms < view->full_until_ms) return false;
    const struct watch *watch = least_needed(view);
    if (watch == NULL) {
        view->full_until_ms = now_ms + PAUSE_MS;
        return false;
    }
    return g_hash_table_remove(view->watches, watch->path);
}

static bool is_too_stale(const struct watch *watch)
{
    const struct view_options *options = &watch->view->options;
    return watch->failing && options->max_stale_ms != 0 &&
           uv_now(options->loop) - watch->failing_since_ms >= options->max_stale_ms;
}

/* For a name without a watch, or whose watch has had no response yet. The directory is older than a
 * response would be, so it is used only after a query has failed. */
static struct members find_in_directory(struct view *view, enum members_of kind, const char *name,
                                        bool has_failed)
{
    if (view->all_names == NULL || !(has_failed || view->cluster->failing) ||
        is_too_stale(view->cluster) || is_too_stale(view->all_names))
        return (struct members){.outcome = MEMBERS_UNKNOWN};
    if (view->directory == NULL) view->directory = directory_new(view->all_names->ready);
    return directory_find(view->directory, kind, name);
}

static struct members find(enum members_of kind, const char *name, void *data)
{
    struct view *view = data;
    static const enum watch_kind kinds[] = {[MEMBERS_OF_NAME] = WATCH_NAME,
                                            [MEMBERS_OF_GROUP] = WATCH_GROUP,
                                            [MEMBERS_OF_CLUSTER] = WATCH_SERVICES};
    g_autofree char *path = NULL;
    if (kind == MEMBERS_OF_NAME) path = g_strdup_printf(NAME_PATH, name);
    else if (kind == MEMBERS_OF_GROUP) path = g_strconcat(GROUPS, name, NULL);
    else path = g_strdup("/v1/services");
    struct watch *watch = g_hash_table_lookup(view->watches, path);
    if (watch == NULL) {
        if (!make_room(view)) return find_in_directory(view, kind, name, false);
        watch = watch_open(view, kinds[kind], path);
        g_hash_table_insert(view->watches, watch->path, watch);
    }
    watch->used_ms = uv_now(view->options.loop);
    if (watch->members.outcome == MEMBERS_UNKNOWN)
        return find_in_directory(view, kind, name, watch->failing);
    return is_too_stale(watch) ? (struct members){.outcome = MEMBERS_UNKNOWN} : watch->members;
}

struct members_source view_source(struct view *view)
{
    return (struct members_source){find, view};
}

int64_t view_lease_ms(const struct view *view)
{
    return view->lease_ms;
}

struct view *view_open(const struct view_options *options)
{
    struct view *view = g_new0(struct view, 1);
    view->options = *options;
    view->watches = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, watch_close);
    client_keep_connections(options->client, LIMIT_WATCHES + CONNECTING_MAX);
    view->cluster = watch_open(view, WATCH_CLUSTER, "/v1/cluster");
    view->cluster->used_ms = UINT64_MAX;
    if (options->keeps_directory) view->all_names = watch_open(view, WATCH_DIRECTORY, "/v1/names");
    return view;
}

void view_close(struct view *view)
{
    watch_close(view->cluster);
    g_clear_pointer(&view->directory, directory_free);
    g_clear_pointer(&view->all_names, watch_close);
    g_hash_table_destroy(view->watches);
    g_free(view);
}
