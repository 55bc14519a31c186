#include "controlplane/server/first_start.h"

#include "controlplane/decide/bootstrap.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/random.h"

#define POLL_MS 200
#define REQUEST_TIMEOUT_MS 3000 /* with TLS, a first request takes three round trips */
#define LOG_MS 5000

struct first_start {
    struct cluster_client client;
    struct server_identity *identity;
    unsigned expect;
    char **addresses;
    GPtrArray *responses; /* Brood__ServerSelf * of this round */
    GString *silent;      /* the servers that did not respond in this round, and why */
    bool joining;         /* a cluster runs already */
    unsigned attempts;    /* to join it */
    uint64_t next_log_ms;
    GError *error;
};

static bool log_is_due(struct first_start *start)
{
    uint64_t now_ms = uv_now(&start->client.loop);
    if (now_ms < start->next_log_ms) return false;
    start->next_log_ms = now_ms + LOG_MS;
    return true;
}

static void log_waiting(struct first_start *start)
{
    if (!log_is_due(start)) return;
    char count[32] = "";
    if (start->expect > 0) g_snprintf(count, sizeof count, " (%u expected)", start->expect);
    if (start->silent->len > 0)
        g_message("waiting for the initial servers%s; no response from %s", count,
                  start->silent->str);
    else g_message("waiting for the initial servers%s to find each other", count);
}

/* Stores the cluster's name and a directory token before the request to be added. The token lets
 * the cluster distinguish a repeated request from that of a server which has lost its directory. */
static bool prepare_to_join(struct first_start *start)
{
    Brood__ServerSelf *self = start->identity->self;
    for (guint i = 0; i < start->responses->len && self->cluster == NULL; i++) {
        const Brood__ServerSelf *other = start->responses->pdata[i];
        if (g_strcmp0(other->phase, BOOTSTRAP_INITIALISED) == 0)
            self->cluster = bootstrap_cluster_name(other);
    }
    uint64_t latest_id = self->era_id;
    EACH_POINTER (const Brood__ServerSelf, other, start->responses)
        latest_id = MAX(latest_id, other->era_id);
    client_set_era(start->client.http, latest_id);
    if (self->token == NULL) self->token = random_id_new(&start->error);
    if (self->token == NULL) return false;
    return server_identity_store(start->identity, &start->error);
}

/* The era is that of the server that has accepted this one, because a recovery may have happened
 * since the first round. Without a response, the next tick repeats the request to be added. */
static void on_accepting_server(const struct call_response *response, void *data)
{
    struct first_start *start = data;
    const Brood__ServerSelf *other = response->message;
    if (other == NULL) return;
    Brood__ServerSelf *self = start->identity->self;
    MESSAGE_SET(self, era_id, other->era_id);
    g_free(self->cluster);
    self->cluster = bootstrap_cluster_name(other);
    g_message("the cluster has accepted this server");
    server_identity_store(start->identity, &start->error);
    cluster_client_stop(&start->client);
}

static void on_added(const struct call_response *response, void *data)
{
    struct first_start *start = data;
    if (response->error == NULL) {
        cluster_client_get_self(&start->client, response->server, on_accepting_server);
    } else if (cluster_client_is_rejection(response)) {
        error_set(&start->error, ERROR_FAILED, "cannot join the cluster: %s", response->error);
        cluster_client_stop(&start->client);
    } else if (log_is_due(start)) {
        g_message("waiting for the cluster to accept this server: %s", response->error);
    }
}

/* Acts on the responses of a round. Returns true if another round is needed. */
static bool decide(struct first_start *start)
{
    struct server_identity *identity = start->identity;
    Brood__ServerSelf *const *responses = (Brood__ServerSelf *const *)start->responses->pdata;
    char reason[512];
    for (;;) {
        switch (bootstrap_decide(identity->self, identity->stored, start->expect, responses,
                                 start->responses->len, reason, sizeof reason)) {
        case BOOTSTRAP_WAIT: log_waiting(start); return true;
        case BOOTSTRAP_START: return false;
        case BOOTSTRAP_JOIN: start->joining = true; return prepare_to_join(start);
        case BOOTSTRAP_REFUSE: error_set(&start->error, ERROR_FAILED, "%s", reason); return false;
        case BOOTSTRAP_PREPARE:
        case BOOTSTRAP_AGREE:
            if (!server_identity_store(identity, &start->error)) return false;
        }
    }
}

static void on_self(const struct call_response *response, void *data)
{
    struct first_start *start = data;
    if (response->error == NULL) {
        g_ptr_array_add(start->responses, message_copy(response->message));
    } else {
        g_string_append_printf(start->silent, "%s%s (%s)", start->silent->len > 0 ? ", " : "",
                               response->server, response->error);
    }
    if (start->client.pending > 0) return;
    if (!decide(start)) cluster_client_stop(&start->client);
}

static void on_tick(void *data)
{
    struct first_start *start = data;
    if (start->client.pending > 0) return;
    guint count = g_strv_length(start->addresses);
    if (start->joining) {
        cluster_client_add_server(&start->client, start->addresses[start->attempts++ % count],
                                  start->identity->self, 0, on_added);
        return;
    }
    g_ptr_array_set_size(start->responses, 0);
    g_string_truncate(start->silent, 0);
    for (guint i = 0; i < count; i++)
        cluster_client_get_self(&start->client, start->addresses[i], on_self);
    if (count == 0 && !decide(start)) cluster_client_stop(&start->client);
}

bool first_start_wait(struct server_identity *identity, unsigned expect, GError **error)
{
    if (strcmp(identity->self->phase, BOOTSTRAP_INITIALISED) == 0) return true;
    /* After a readmission, the servers that --join names may have gone. */
    g_auto(GStrv) addresses = identity->self->token != NULL
                                  ? server_identity_other_addresses(identity)
                                  : g_strdupv(identity->join);
    g_autoptr(GPtrArray) responses = g_ptr_array_new_with_free_func(message_free);
    g_autoptr(GString) silent = g_string_new(NULL);
    struct first_start start = {.identity = identity,
                                .expect = expect,
                                .addresses = addresses,
                                .responses = responses,
                                .silent = silent};
    start.client = (struct cluster_client){.tick = on_tick,
                                           .data = &start,
                                           .interval_ms = POLL_MS,
                                           .timeout_ms = REQUEST_TIMEOUT_MS,
                                           .tls = identity->https};
    bool done = cluster_client_wait(&start.client, &start.error);
    if (start.client.interrupted) g_message("stopping before this server has joined a cluster");
    if (start.error == NULL) return done;
    g_propagate_error(error, start.error);
    return false;
}
