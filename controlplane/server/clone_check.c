#include "controlplane/server/clone_check.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/error.h"
#include "lib/base/message.h"

#define TIMEOUT_MS 3000

struct check {
    struct cluster_client client;
    const Brood__ServerSelf *kept;
    bool has_original;
};

static void on_self(const struct call_response *response, void *data)
{
    struct check *check = data;
    const Brood__ServerSelf *other = response->message;
    check->has_original = other != NULL && other->id == check->kept->id &&
                          other->era_id == check->kept->era_id &&
                          g_strcmp0(other->cluster_id, check->kept->cluster_id) == 0;
    cluster_client_stop(&check->client);
}

static void on_tick(void *data)
{
    struct check *check = data;
    if (check->client.pending == 0)
        cluster_client_get_self(&check->client, check->kept->http, on_self);
}

bool clone_check(const struct server_identity_options *options, GError **error)
{
    void *message;
    if (!json_file_read(options->data_dir, IDENTITY_FILE, &brood__server_self__descriptor, &message,
                        error))
        return false;
    message_autofree Brood__ServerSelf *kept = message;
    if (kept == NULL || kept->http == NULL) return true;
    if (g_str_equal(kept->http, options->http) && g_strcmp0(kept->raft, options->raft) == 0)
        return true;
    struct check check = {.client = {.tick = on_tick,
                                     .data = &check,
                                     .interval_ms = TIMEOUT_MS,
                                     .timeout_ms = TIMEOUT_MS,
                                     .tls = options->https},
                          .kept = kept};
    if (!cluster_client_wait(&check.client, error)) return false;
    if (!check.has_original) return true;
    return error_set(error, ERROR_STALE,
                     "server %" G_GUINT64_FORMAT " is still running at %s, so '%s' is a clone; run "
                     "'brood leave --force' on this machine, and then 'brood join'",
                     kept->id, kept->http, options->data_dir);
}
