#include "controlplane/server/readmission.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/decide/bootstrap.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/decimal.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include <unistd.h>

#define POLL_MS 1000
#define REQUEST_TIMEOUT_MS 3000
#define LOG_MS 10000
#define REJOIN_FILE "rejoin.json"

struct readmission {
    struct cluster_client client;
    const char *data_dir, *damage;
    const Brood__ServerSelf *self;
    const struct tls_files *tls;
    struct status_board *board;
    char **addresses;
    unsigned round;
    Brood__Rejoin *kept; /* rejoin.json, or what it will be */
    char *reason;        /* why it waits, as last logged */
    uint64_t logged_ms;
    enum readmission_outcome outcome;
    GError *error;
};

static void end(struct readmission *readmission, enum readmission_outcome outcome)
{
    readmission->outcome = outcome;
    cluster_client_stop(&readmission->client);
}

/* On an error the wait ends. */
static bool store(struct readmission *readmission)
{
    if (json_file_write(readmission->data_dir, REJOIN_FILE, &readmission->kept->base,
                        &readmission->error))
        return true;
    end(readmission, READMISSION_FAILED);
    return false;
}

/* The directory token is created only once, so that the cluster can recognise a retry. */
static Brood__Rejoin *resume_or_begin(const char *data_dir, uint64_t id, GError **error)
{
    message_autofree void *found = NULL;
    if (!json_file_read(data_dir, REJOIN_FILE, &brood__rejoin__descriptor, &found, error))
        return NULL;
    Brood__Rejoin *kept = found;
    if (kept != NULL && kept->old_id == id && kept->token != NULL) return g_steal_pointer(&found);
    char *token = random_id_new(error);
    if (token == NULL) return NULL;
    kept = message_new(&brood__rejoin__descriptor);
    MESSAGE_SET(kept, old_id, id);
    kept->token = token;
    return kept;
}

/* Logs why it waits: when the reason changes, and every LOG_MS. */
static void report_waiting(struct readmission *readmission, const char *why)
{
    uint64_t now = uv_now(&readmission->client.loop);
    if (g_strcmp0(why, readmission->reason) == 0 && now < readmission->logged_ms + LOG_MS) return;
    if (g_strcmp0(why, readmission->reason) != 0) {
        g_autofree char *whole = g_strdup_printf("%s; waiting to be readmitted under a new id: %s",
                                                 readmission->damage, why);
        server_status_fail(readmission->board, whole);
        string_set(&readmission->reason, why);
    }
    readmission->logged_ms = now;
    g_warning("server %" G_GUINT64_FORMAT
              " cannot participate in the cluster: %s. Its files stay unchanged until the cluster "
              "readmits it under a new id. It has not been readmitted yet: %s",
              readmission->self->id, readmission->damage, why);
}

static bool has_certificate(struct readmission *readmission)
{
    g_autoptr(GError) error = NULL;
    if (readmission->tls->certificate == NULL) return true;
    char id[DECIMAL_SIZE];
    decimal_put(id, readmission->kept->asked_id);
    struct tls_files files = *readmission->tls;
    files.name = id;
    g_autoptr(tls_credentials) credentials = tls_credentials_read(&files, NULL, &error);
    if (credentials != NULL) return true;
    g_autofree char *why =
        g_strdup_printf("the new id %" G_GUINT64_FORMAT
                        " requires a certificate for server-%" G_GUINT64_FORMAT ".brood: %s",
                        readmission->kept->asked_id, readmission->kept->asked_id, error->message);
    report_waiting(readmission, why);
    return false;
}

static void on_added(const struct call_response *response, void *data)
{
    struct readmission *readmission = data;
    if (response->error != NULL) {
        report_waiting(readmission, response->error);
        if (cluster_client_is_rejection(response))
            readmission->kept->asked_id = 0; /* another server has that id */
        return;
    }
    g_autoptr(GDateTime) now = g_date_time_new_now_utc();
    g_autofree char *time = g_date_time_format(now, "%Y%m%dT%H%M%SZ");
    MESSAGE_SET(readmission->kept, new_id, readmission->kept->asked_id);
    readmission->kept->aside =
        g_strdup_printf("damaged-%s-server-%" G_GUINT64_FORMAT, time, readmission->self->id);
    if (!store(readmission)) return;
    g_message("the cluster has readmitted server %" G_GUINT64_FORMAT
              " as server %" G_GUINT64_FORMAT,
              readmission->self->id, readmission->kept->new_id);
    end(readmission, READMISSION_DONE);
}

static const Brood__ClusterServer *find_server(const Brood__Cluster *cluster, uint64_t id)
{
    for (size_t i = 0; id != 0 && i < cluster->n_servers; i++)
        if (cluster->servers[i]->id == id) return cluster->servers[i];
    return NULL;
}

/* A server that was removed on purpose does not come back by itself. */
static bool should_request(struct readmission *readmission, const Brood__Cluster *cluster)
{
    const Brood__ClusterServer *old = find_server(cluster, readmission->self->id);
    const Brood__ClusterServer *requested = find_server(cluster, readmission->kept->asked_id);
    if (cluster->leader == NULL || cluster->next_server_id == 0) {
        report_waiting(readmission, "the cluster has no leader");
        return false;
    }
    if (requested != NULL && g_strcmp0(requested->raft, readmission->self->raft) == 0) return true;
    if (old == NULL || old->leaving) {
        g_warning("server %" G_GUINT64_FORMAT
                  " has been removed from the cluster, and its files are damaged; exiting. A "
                  "replacement server requires a new data directory and a new id",
                  readmission->self->id);
        end(readmission, READMISSION_REMOVED);
        return false;
    }
    if (g_strcmp0(old->raft, readmission->self->raft) != 0) {
        report_waiting(readmission, "the cluster has a server with this id at another address; "
                                    "check that this is the right cluster");
        return false;
    }
    if (readmission->kept->asked_id < cluster->next_server_id) {
        /* Stored before the request, because the response may be lost. */
        MESSAGE_SET(readmission->kept, asked_id, cluster->next_server_id);
        if (!store(readmission)) return false;
    }
    return has_certificate(readmission);
}

static void on_cluster(const struct call_response *response, void *data)
{
    struct readmission *readmission = data;
    if (response->error != NULL) {
        g_autofree char *why =
            response->status > 200
                ? g_strdup_printf("%s responded with status %u; the cluster probably has no quorum",
                                  response->server, response->status)
                : g_strdup_printf("no response from %s (%s)", response->server, response->error);
        report_waiting(readmission, why);
    } else if (should_request(readmission, response->message)) {
        Brood__ServerSelf successor = *readmission->self;
        successor.id = readmission->kept->asked_id;
        successor.token = readmission->kept->token;
        cluster_client_add_server(&readmission->client, response->server, &successor,
                                  readmission->self->id, on_added);
    }
}

static void on_tick(void *data)
{
    struct readmission *readmission = data;
    if (readmission->client.pending > 0) return;
    guint next = readmission->round++ % g_strv_length(readmission->addresses);
    cluster_client_get_cluster(&readmission->client, readmission->addresses[next], on_cluster);
}

enum readmission_outcome readmission_wait(const struct server_identity *identity,
                                          const struct tls_files *tls, const char *damage,
                                          struct status_board *board, GError **error)
{
    server_status_fail(board, damage);
    g_auto(GStrv) addresses = server_identity_other_addresses(identity);
    if (addresses[0] == NULL) {
        error_set(
            error, ERROR_FAILED,
            "%s. This server knows no other server to copy the data from (see --join). Nothing was "
            "changed. Restore the data directory from a backup, or run 'brood server recover "
            "--data-dir %s --show' to see how much of the log is readable",
            damage, identity->data_dir);
        return READMISSION_FAILED;
    }
    message_autofree Brood__Rejoin *kept =
        resume_or_begin(identity->data_dir, identity->self->id, error);
    if (kept == NULL) return READMISSION_FAILED;
    struct readmission readmission = {.data_dir = identity->data_dir,
                                      .damage = damage,
                                      .self = identity->self,
                                      .tls = tls,
                                      .board = board,
                                      .addresses = addresses,
                                      .kept = kept};
    readmission.client = (struct cluster_client){.tick = on_tick,
                                                 .data = &readmission,
                                                 .interval_ms = POLL_MS,
                                                 .timeout_ms = REQUEST_TIMEOUT_MS,
                                                 .era_id = identity->self->era_id,
                                                 .tls = identity->https};
    bool done = cluster_client_wait(&readmission.client, &readmission.error);
    g_free(readmission.reason);
    if (readmission.error == NULL) return done ? readmission.outcome : READMISSION_STOPPED;
    g_propagate_error(error, readmission.error);
    return READMISSION_FAILED;
}

/* ---- once the cluster has agreed */

/* Writes the identity of the new server, which joins and has never been a member. */
static bool write_successor(const char *data_dir, const char *aside, const Brood__Rejoin *kept,
                            GError **error)
{
    message_autofree void *found = NULL;
    if (!json_file_read(data_dir, IDENTITY_FILE, &brood__server_self__descriptor, &found, error))
        return false;
    Brood__ServerSelf *self = found;
    if (self != NULL && self->id == kept->new_id) return true; /* written before a crash */
    if (self == NULL || self->id != kept->old_id)
        return error_set(error, ERROR_FAILED,
                         "'%s/" IDENTITY_FILE "' does not belong to server %" G_GUINT64_FORMAT,
                         data_dir, kept->old_id);
    if (!json_file_write(aside, IDENTITY_FILE, &self->base, error)) return false;
    char *cluster = bootstrap_cluster_name(self);
    g_free(self->cluster);
    self->cluster = cluster;
    for (size_t i = 0; i < self->n_members; i++)
        brood__server__free_unpacked(self->members[i], NULL);
    self->n_members = 0;
    g_clear_pointer(&self->members, g_free);
    string_set(&self->phase, BOOTSTRAP_PREPARED);
    string_set(&self->token, kept->token);
    MESSAGE_APPEND(self, former_ids, kept->old_id);
    self->id = kept->new_id;
    return json_file_write(data_dir, IDENTITY_FILE, &self->base, error);
}

bool readmission_is_pending(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, REJOIN_FILE, NULL);
    return g_file_test(path, G_FILE_TEST_EXISTS);
}

bool readmission_finish(const char *data_dir, bool *moved, GError **error)
{
    *moved = false;
    message_autofree void *found = NULL;
    if (!json_file_read(data_dir, REJOIN_FILE, &brood__rejoin__descriptor, &found, error))
        return false;
    const Brood__Rejoin *kept = found;
    if (kept == NULL || kept->new_id == 0 || kept->aside == NULL) return true;
    g_autofree char *aside = g_build_filename(data_dir, kept->aside, NULL);
    g_autofree char *path = g_build_filename(data_dir, REJOIN_FILE, NULL);
    if (!raft_directory_move_aside(data_dir, aside, error)) return false;
    if (!write_successor(data_dir, aside, kept, error)) return false;
    if (unlink(path) != 0) return fail_errno(error, "remove", path);
    g_message("the damaged files of server %" G_GUINT64_FORMAT
              " were moved to '%s'; this server's id is now %" G_GUINT64_FORMAT,
              kept->old_id, aside, kept->new_id);
    *moved = true;
    return true;
}
