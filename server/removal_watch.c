#include "server/removal_watch.h"
#include "client/client.h"
#include "controlplane/decide/bootstrap.h"
#include "model/json.h"
#include "raft_fsm/format.h"
#include <pthread.h>
#include <string.h>

#define LOOK_MS 500
#define SILENCE_MS 3000 /* of the leader, before others are asked */
#define ASK_TIMEOUT_MS 2000
#define RELEASE_PAUSE 10

struct removal_watch {
    struct removal_watch_options options;
    char **addresses;
    uv_loop_t loop;
    uv_timer_t timer;
    uv_async_t stop;
    struct client *client;
    pthread_t thread;
    unsigned asked;
    unsigned release_pause; /* looks until the leader is told of the release again */
    bool stopping, told;
    char *cluster_name;
    char *cluster_id; /* NULL: to be learnt, from the state or from the others */
};

static void tell_servers(const struct removal_watch *removal_watch)
{
    if (removal_watch->options.servers == NULL) return;
    GPtrArray *found = g_ptr_array_new();
    const struct state *state = shared_state_read(removal_watch->options.plane->state);
    g_autofree char *cluster_id = g_strdup(state_settings(state).cluster_id);
    for (size_t i = 0; i < state_server_count(state); i++)
        g_ptr_array_add(found, g_strdup(state_server(state, i)->http));
    shared_state_done(removal_watch->options.plane->state);
    g_ptr_array_add(found, NULL);
    g_auto(GStrv) addresses = (char **)g_ptr_array_free(found, FALSE);
    if (addresses[0] != NULL)
        removal_watch->options.servers(removal_watch->options.servers_data, cluster_id, addresses);
}

/* Is it a reason to ask? Copies what is asked for and about. */
static GPtrArray *look(struct removal_watch *removal_watch)
{
    GPtrArray *found = g_ptr_array_new_with_free_func(g_free);
    struct server_status status;
    server_status_get(removal_watch->options.plane->status, &status);
    bool silent = !status.leads && status.last_contact_ms > SILENCE_MS;
    const struct state *state = shared_state_read(removal_watch->options.plane->state);
    const Brood__ServerRecord *self = state_find_server(state, removal_watch->options.id);
    bool named = state_settings(state).cluster_id[0] != '\0';
    if (named) {
        g_free(removal_watch->cluster_id);
        removal_watch->cluster_id = g_strdup(state_settings(state).cluster_id);
    }
    /* Without a leader the log's end is not known to be committed, and the state may be empty. */
    if (!status.leads && (silent || self == NULL || self->leaving)) {
        for (size_t i = 0; i < state_server_count(state); i++) {
            const Brood__ServerRecord *server = state_server(state, i);
            if (server->id != removal_watch->options.id)
                g_ptr_array_add(found, g_strdup(server->http));
        }
        for (size_t i = 0; removal_watch->addresses[i] != NULL; i++)
            g_ptr_array_add(found, g_strdup(removal_watch->addresses[i]));
    }
    shared_state_done(removal_watch->options.plane->state);
    return found;
}

/* The cluster of that name has a leader, and this server is none of its members. */
static bool says_removed(const struct removal_watch *removal_watch, const cJSON *answer)
{
    const cJSON *id = cJSON_GetObjectItemCaseSensitive(answer, "cluster_id");
    const cJSON *servers = cJSON_GetObjectItemCaseSensitive(answer, "servers");
    const cJSON *server;
    if (!cJSON_IsString(id) || strcmp(id->valuestring, removal_watch->cluster_id) != 0 ||
        !cJSON_IsObject(cJSON_GetObjectItemCaseSensitive(answer, "leader")) ||
        !cJSON_IsArray(servers) || cJSON_GetArraySize(servers) == 0) {
        return false;
    }
    cJSON_ArrayForEach(server, servers)
    {
        const cJSON *number = cJSON_GetObjectItemCaseSensitive(server, "id");
        if (!cJSON_IsNumber(number) || number->valuedouble == (double)removal_watch->options.id)
            return false;
    }
    return true;
}

/* One of the answers to a look has come; is it one to be read? */
static bool take_answer(struct removal_watch *removal_watch, const struct client_answer *answer)
{
    removal_watch->asked -= 1;
    return !removal_watch->stopping && !removal_watch->told && answer->outcome == CLIENT_ANSWERED &&
           answer->status == 200;
}

/* A server that was killed in its first moments has kept no id of its cluster, but knows with whom
 * it began: one that began with the same is of the same cluster. */
static void on_self(const struct client_answer *answer, void *data)
{
    struct removal_watch *removal_watch = data;
    struct fault fault;
    if (!take_answer(removal_watch, answer) || removal_watch->cluster_id != NULL) return;
    Brood__ServerSelf *other = (Brood__ServerSelf *)json_decode_tolerant(
        &brood__server_self__descriptor, answer->body, answer->size, &fault);
    if (other == NULL) return;
    g_autofree char *name = bootstrap_cluster_name(other);
    if (name != NULL && g_strcmp0(name, removal_watch->cluster_name) == 0)
        removal_watch->cluster_id = g_strdup(other->cluster_id);
    brood__server_self__free_unpacked(other, NULL);
}

static void on_cluster(const struct client_answer *answer, void *data)
{
    struct removal_watch *removal_watch = data;
    struct fault fault;
    if (!take_answer(removal_watch, answer)) return;
    cJSON *document = json_parse(answer->body, answer->size, &fault);
    if (document != NULL && says_removed(removal_watch, document)) {
        removal_watch->told = true;
        g_warning("server %" G_GUINT64_FORMAT " has been removed from the cluster %s: it ends, and "
                  "must not be started with this data directory again; a server that is to take "
                  "its place needs an empty directory and a new --id",
                  removal_watch->options.id, removal_watch->cluster_id);
        removal_watch->options.removed(removal_watch->options.data);
    }
    cJSON_Delete(document);
}

static void on_release_told(const struct client_answer *answer, void *data)
{
    (void)answer; /* the state will say whether it was heard */
    (void)data;
}

static bool release_is_known(const struct removal_watch *removal_watch)
{
    const struct state *state = shared_state_read(removal_watch->options.plane->state);
    const Brood__ServerRecord *self = state_find_server(state, removal_watch->options.id);
    bool known = self == NULL || (self->format == STATE_FORMAT &&
                                  g_strcmp0(self->version, removal_watch->options.version) == 0);
    shared_state_done(removal_watch->options.plane->state);
    return known;
}

static void tell_release(struct removal_watch *removal_watch)
{
    struct server_status status;
    if (removal_watch->release_pause > 0) {
        removal_watch->release_pause -= 1;
        return;
    }
    server_status_get(removal_watch->options.plane->status, &status);
    if (status.leader_http[0] == '\0' || release_is_known(removal_watch)) return;
    g_autofree char *url =
        g_strdup_printf("http://%s/v1/cluster/servers/%" G_GUINT64_FORMAT "/release",
                        status.leader_http, removal_watch->options.id);
    g_autofree char *body = g_strdup_printf("{\"version\":\"%s\",\"format\":%d}",
                                            removal_watch->options.version, STATE_FORMAT);
    struct client_request request = {.method = "PUT",
                                     .url = url,
                                     .body = body,
                                     .body_size = strlen(body),
                                     .timeout_ms = ASK_TIMEOUT_MS,
                                     .data = removal_watch,
                                     .done = on_release_told};
    removal_watch->release_pause = RELEASE_PAUSE;
    client_send(removal_watch->client, &request);
}

/* Through the leader: what a server alone believes may be old. */
static void on_look(uv_timer_t *timer)
{
    struct removal_watch *removal_watch = timer->data;
    tell_servers(removal_watch);
    tell_release(removal_watch);
    if (removal_watch->asked > 0 || removal_watch->told) return;
    g_autoptr(GPtrArray) addresses = look(removal_watch);
    bool named = removal_watch->cluster_id != NULL;
    for (guint i = 0; i < addresses->len; i++) {
        g_autofree char *url =
            g_strdup_printf("http://%s/v1/cluster%s", (const char *)g_ptr_array_index(addresses, i),
                            named ? "" : "/self");
        struct client_request request = {.method = "GET",
                                         .url = url,
                                         .timeout_ms = ASK_TIMEOUT_MS,
                                         .body_size_max = 1024 * 1024,
                                         .data = removal_watch,
                                         .done = named ? on_cluster : on_self};
        removal_watch->asked += 1;
        client_send(removal_watch->client, &request);
    }
}

static void on_stop(uv_async_t *async)
{
    struct removal_watch *removal_watch = async->data;
    removal_watch->stopping = true;
    uv_close((uv_handle_t *)&removal_watch->timer, NULL);
    uv_close((uv_handle_t *)&removal_watch->stop, NULL);
    client_close(removal_watch->client, NULL, NULL);
}

static void *run(void *data)
{
    struct removal_watch *removal_watch = data;
    uv_run(&removal_watch->loop, UV_RUN_DEFAULT); /* until on_stop has closed all */
    return NULL;
}

static void removal_watch_free(struct removal_watch *removal_watch)
{
    uv_loop_close(&removal_watch->loop);
    g_strfreev(removal_watch->addresses);
    g_free(removal_watch->cluster_id);
    g_free(removal_watch->cluster_name);
    g_free(removal_watch);
}

struct removal_watch *removal_watch_open(const struct removal_watch_options *options,
                                         GError **error)
{
    struct removal_watch *removal_watch = g_new0(struct removal_watch, 1);
    removal_watch->options = *options;
    removal_watch->addresses = g_strdupv((char **)options->addresses);
    removal_watch->cluster_id = g_strdup(options->cluster_id);
    removal_watch->cluster_name = g_strdup(options->cluster_name);
    uv_loop_init(&removal_watch->loop);
    removal_watch->client = client_open(&removal_watch->loop, error);
    if (removal_watch->client == NULL) {
        removal_watch_free(removal_watch);
        return NULL;
    }
    uv_timer_init(&removal_watch->loop, &removal_watch->timer);
    uv_async_init(&removal_watch->loop, &removal_watch->stop, on_stop);
    removal_watch->timer.data = removal_watch->stop.data = removal_watch;
    uv_timer_start(&removal_watch->timer, on_look, LOOK_MS, LOOK_MS);
    if (pthread_create(&removal_watch->thread, NULL, run, removal_watch) != 0) {
        g_set_error_literal(error, g_quark_from_static_string("brood-departure"), 0,
                            "cannot start a thread");
        on_stop(&removal_watch->stop);
        uv_run(&removal_watch->loop, UV_RUN_DEFAULT);
        removal_watch_free(removal_watch);
        return NULL;
    }
    return removal_watch;
}

void removal_watch_close(struct removal_watch *removal_watch)
{
    if (removal_watch == NULL) return;
    uv_async_send(&removal_watch->stop);
    pthread_join(removal_watch->thread, NULL);
    removal_watch_free(removal_watch);
}
