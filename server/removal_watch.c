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

struct departure {
    struct departure_options options;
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

static void tell_servers(const struct departure *departure)
{
    if (departure->options.servers == NULL) return;
    GPtrArray *found = g_ptr_array_new();
    const struct state *state = operations_read_lock(departure->options.operations);
    g_autofree char *cluster_id = g_strdup(state_settings(state).cluster_id);
    for (size_t i = 0; i < state_server_count(state); i++)
        g_ptr_array_add(found, g_strdup(state_server(state, i)->http));
    operations_read_unlock(departure->options.operations);
    g_ptr_array_add(found, NULL);
    g_auto(GStrv) addresses = (char **)g_ptr_array_free(found, FALSE);
    if (addresses[0] != NULL)
        departure->options.servers(departure->options.servers_data, cluster_id, addresses);
}

/* Is it a reason to ask? Copies what is asked for and about. */
static GPtrArray *look(struct departure *departure)
{
    GPtrArray *found = g_ptr_array_new_with_free_func(g_free);
    struct server_status status;
    operations_status(departure->options.operations, &status);
    bool silent = !status.leads && status.last_contact_ms > SILENCE_MS;
    const struct state *state = operations_read_lock(departure->options.operations);
    const Brood__ServerRecord *self = state_find_server(state, departure->options.id);
    bool named = state_settings(state).cluster_id[0] != '\0';
    if (named) {
        g_free(departure->cluster_id);
        departure->cluster_id = g_strdup(state_settings(state).cluster_id);
    }
    /* Without a leader the log's end is not known to be committed, and the state may be empty. */
    if (!status.leads && (silent || self == NULL || self->leaving)) {
        for (size_t i = 0; i < state_server_count(state); i++) {
            const Brood__ServerRecord *server = state_server(state, i);
            if (server->id != departure->options.id) g_ptr_array_add(found, g_strdup(server->http));
        }
        for (size_t i = 0; departure->addresses[i] != NULL; i++)
            g_ptr_array_add(found, g_strdup(departure->addresses[i]));
    }
    operations_read_unlock(departure->options.operations);
    return found;
}

/* The cluster of that name has a leader, and this server is none of its members. */
static bool says_removed(const struct departure *departure, const cJSON *answer)
{
    const cJSON *id = cJSON_GetObjectItemCaseSensitive(answer, "cluster_id");
    const cJSON *servers = cJSON_GetObjectItemCaseSensitive(answer, "servers");
    const cJSON *server;
    if (!cJSON_IsString(id) || strcmp(id->valuestring, departure->cluster_id) != 0 ||
        !cJSON_IsObject(cJSON_GetObjectItemCaseSensitive(answer, "leader")) ||
        !cJSON_IsArray(servers) || cJSON_GetArraySize(servers) == 0) {
        return false;
    }
    cJSON_ArrayForEach(server, servers)
    {
        const cJSON *number = cJSON_GetObjectItemCaseSensitive(server, "id");
        if (!cJSON_IsNumber(number) || number->valuedouble == (double)departure->options.id)
            return false;
    }
    return true;
}

/* One of the answers to a look has come; is it one to be read? */
static bool take_answer(struct departure *departure, const struct client_answer *answer)
{
    departure->asked -= 1;
    return !departure->stopping && !departure->told && answer->outcome == CLIENT_ANSWERED &&
           answer->status == 200;
}

/* A server that was killed in its first moments has kept no id of its cluster, but knows with whom
 * it began: one that began with the same is of the same cluster. */
static void on_self(const struct client_answer *answer, void *data)
{
    struct departure *departure = data;
    struct fault fault;
    if (!take_answer(departure, answer) || departure->cluster_id != NULL) return;
    Brood__ServerSelf *other = (Brood__ServerSelf *)json_decode_tolerant(
        &brood__server_self__descriptor, answer->body, answer->size, &fault);
    if (other == NULL) return;
    g_autofree char *name = bootstrap_cluster_name(other);
    if (name != NULL && g_strcmp0(name, departure->cluster_name) == 0)
        departure->cluster_id = g_strdup(other->cluster_id);
    brood__server_self__free_unpacked(other, NULL);
}

static void on_cluster(const struct client_answer *answer, void *data)
{
    struct departure *departure = data;
    struct fault fault;
    if (!take_answer(departure, answer)) return;
    cJSON *document = json_parse(answer->body, answer->size, &fault);
    if (document != NULL && says_removed(departure, document)) {
        departure->told = true;
        g_warning("server %" G_GUINT64_FORMAT " has been removed from the cluster %s: it ends, and "
                  "must not be started with this data directory again; a server that is to take "
                  "its place needs an empty directory and a new --id",
                  departure->options.id, departure->cluster_id);
        departure->options.removed(departure->options.data);
    }
    cJSON_Delete(document);
}

static void on_release_told(const struct client_answer *answer, void *data)
{
    (void)answer; /* the state will say whether it was heard */
    (void)data;
}

static bool release_is_known(const struct departure *departure)
{
    const struct state *state = operations_read_lock(departure->options.operations);
    const Brood__ServerRecord *self = state_find_server(state, departure->options.id);
    bool known = self == NULL || (self->format == STATE_FORMAT &&
                                  g_strcmp0(self->version, departure->options.version) == 0);
    operations_read_unlock(departure->options.operations);
    return known;
}

static void tell_release(struct departure *departure)
{
    struct server_status status;
    if (departure->release_pause > 0) {
        departure->release_pause -= 1;
        return;
    }
    operations_status(departure->options.operations, &status);
    if (status.leader_http[0] == '\0' || release_is_known(departure)) return;
    g_autofree char *url =
        g_strdup_printf("http://%s/v1/cluster/servers/%" G_GUINT64_FORMAT "/release",
                        status.leader_http, departure->options.id);
    g_autofree char *body = g_strdup_printf("{\"version\":\"%s\",\"format\":%d}",
                                            departure->options.version, STATE_FORMAT);
    struct client_request request = {.method = "PUT",
                                     .url = url,
                                     .body = body,
                                     .body_size = strlen(body),
                                     .timeout_ms = ASK_TIMEOUT_MS,
                                     .data = departure,
                                     .done = on_release_told};
    departure->release_pause = RELEASE_PAUSE;
    client_send(departure->client, &request);
}

/* Through the leader: what a server alone believes may be old. */
static void on_look(uv_timer_t *timer)
{
    struct departure *departure = timer->data;
    tell_servers(departure);
    tell_release(departure);
    if (departure->asked > 0 || departure->told) return;
    g_autoptr(GPtrArray) addresses = look(departure);
    bool named = departure->cluster_id != NULL;
    for (guint i = 0; i < addresses->len; i++) {
        g_autofree char *url =
            g_strdup_printf("http://%s/v1/cluster%s", (const char *)g_ptr_array_index(addresses, i),
                            named ? "" : "/self");
        struct client_request request = {.method = "GET",
                                         .url = url,
                                         .timeout_ms = ASK_TIMEOUT_MS,
                                         .body_size_max = 1024 * 1024,
                                         .data = departure,
                                         .done = named ? on_cluster : on_self};
        departure->asked += 1;
        client_send(departure->client, &request);
    }
}

static void on_stop(uv_async_t *async)
{
    struct departure *departure = async->data;
    departure->stopping = true;
    uv_close((uv_handle_t *)&departure->timer, NULL);
    uv_close((uv_handle_t *)&departure->stop, NULL);
    client_close(departure->client, NULL, NULL);
}

static void *run(void *data)
{
    struct departure *departure = data;
    uv_run(&departure->loop, UV_RUN_DEFAULT); /* until on_stop has closed all */
    return NULL;
}

static void departure_free(struct departure *departure)
{
    uv_loop_close(&departure->loop);
    g_strfreev(departure->addresses);
    g_free(departure->cluster_id);
    g_free(departure->cluster_name);
    g_free(departure);
}

struct departure *departure_open(const struct departure_options *options, GError **error)
{
    struct departure *departure = g_new0(struct departure, 1);
    departure->options = *options;
    departure->addresses = g_strdupv((char **)options->addresses);
    departure->cluster_id = g_strdup(options->cluster_id);
    departure->cluster_name = g_strdup(options->cluster_name);
    uv_loop_init(&departure->loop);
    departure->client = client_open(&departure->loop, error);
    if (departure->client == NULL) {
        departure_free(departure);
        return NULL;
    }
    uv_timer_init(&departure->loop, &departure->timer);
    uv_async_init(&departure->loop, &departure->stop, on_stop);
    departure->timer.data = departure->stop.data = departure;
    uv_timer_start(&departure->timer, on_look, LOOK_MS, LOOK_MS);
    if (pthread_create(&departure->thread, NULL, run, departure) != 0) {
        g_set_error_literal(error, g_quark_from_static_string("brood-departure"), 0,
                            "cannot start a thread");
        on_stop(&departure->stop);
        uv_run(&departure->loop, UV_RUN_DEFAULT);
        departure_free(departure);
        return NULL;
    }
    return departure;
}

void departure_close(struct departure *departure)
{
    if (departure == NULL) return;
    uv_async_send(&departure->stop);
    pthread_join(departure->thread, NULL);
    departure_free(departure);
}
