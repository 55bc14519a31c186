#include "server/readmission.h"
#include "base/new_file.h"
#include "client/client.h"
#include "controlplane/consensus/raft_directory.h"
#include "controlplane/decide/bootstrap.h"
#include "controlplane/peers/peer_credentials.h"
#include "model/json.h"
#include "server/registration.h"
#include "server/stop_signals.h"
#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define READMISSION_ERROR g_quark_from_static_string("brood-rejoin")
#define ASK_MS 1000
#define ASK_TIMEOUT_MS 3000
#define SAY_MS 10000

struct readmission {
    const struct readmission_options *options;
    char **addresses;
    Brood__Rejoin *kept; /* rejoin.json, or what it will be */
    uv_loop_t loop;
    uv_timer_t timer;
    struct stop_signals signals;
    struct client *client;
    unsigned round;
    bool asking, over;
    uint64_t said_ms;
    char *said;
    enum readmission_outcome outcome;
    GError *error;
};

/* ------------------------------------------------------------ rejoin.json */

static char *kept_path(const char *data_dir)
{
    return g_build_filename(data_dir, "rejoin.json", NULL);
}

static bool read_message(const char *path, const ProtobufCMessageDescriptor *descriptor,
                         ProtobufCMessage **message, GError **error)
{
    g_autofree char *text = NULL;
    g_autoptr(GError) problem = NULL;
    struct fault fault;
    gsize size;
    *message = NULL;
    if (!g_file_get_contents(path, &text, &size, &problem)) {
        if (g_error_matches(problem, G_FILE_ERROR, G_FILE_ERROR_NOENT)) return true;
        g_propagate_error(error, g_steal_pointer(&problem));
        return false;
    }
    *message = json_decode_tolerant(descriptor, text, size, &fault);
    if (*message != NULL) return true;
    g_set_error(error, READMISSION_ERROR, 0, "'%s' is damaged: %s", path, fault.detail);
    return false;
}

static bool write_message(const char *path, const ProtobufCMessage *message, GError **error)
{
    size_t size;
    g_autofree char *text = json_encode_text(message, &size);
    return new_file_replace(path, text, size, error);
}

static bool keep(struct readmission *readmission)
{
    g_autofree char *path = kept_path(readmission->options->data_dir);
    return write_message(path, &readmission->kept->base, &readmission->error);
}

/* The token is made once: by it the cluster knows that the same server asks again. */
static bool open_kept(struct readmission *readmission)
{
    g_autofree char *path = kept_path(readmission->options->data_dir);
    ProtobufCMessage *message;
    uint8_t random[16];
    char token[2 * sizeof random + 1];
    if (!read_message(path, &brood__rejoin__descriptor, &message, &readmission->error))
        return false;
    readmission->kept = (Brood__Rejoin *)message;
    if (readmission->kept != NULL && readmission->kept->old_id == readmission->options->id &&
        readmission->kept->token != NULL) {
        return true;
    }
    if (message != NULL) protobuf_c_message_free_unpacked(message, NULL);
    readmission->kept = g_new(Brood__Rejoin, 1);
    brood__rejoin__init(readmission->kept);
    if (getrandom(random, sizeof random, 0) != sizeof random) {
        g_set_error_literal(&readmission->error, READMISSION_ERROR, 0, "cannot read random bytes");
        return false;
    }
    for (size_t i = 0; i < sizeof random; i++)
        g_snprintf(token + 2 * i, 3, "%02x", random[i]);
    readmission->kept->has_old_id = true;
    readmission->kept->old_id = readmission->options->id;
    readmission->kept->token = g_strdup(token);
    return true;
}

/* ------------------------------------------------------------ the waiting */

static void end(struct readmission *readmission, enum readmission_outcome outcome)
{
    readmission->over = true;
    readmission->outcome = outcome;
    uv_timer_stop(&readmission->timer);
    uv_stop(&readmission->loop);
}

static void fail(struct readmission *readmission)
{
    end(readmission, READMISSION_FAILED);
}

/* Logs why it waits: when the reason changes, and every LOG_MS. */
static void say(struct readmission *readmission, const char *why)
{
    uint64_t now = uv_now(&readmission->loop);
    if (g_strcmp0(why, readmission->said) == 0 && now < readmission->said_ms + SAY_MS) return;
    if (g_strcmp0(why, readmission->said) != 0) {
        g_autofree char *whole = g_strdup_printf(
            "%s; no file is touched before the others take it in as a new server: %s",
            readmission->options->damage, why);
        readmission->options->explain(readmission->options->data, whole);
        g_free(readmission->said);
        readmission->said = g_strdup(why);
    }
    readmission->said_ms = now;
    g_warning("server %" G_GUINT64_FORMAT " cannot take part, for %s. It waits until the others "
              "take it in as a new server, and touches no file before: %s",
              readmission->options->id, readmission->options->damage, why);
}

/* Another id than any other server has or had; it is on the disk before it is asked for, since the
 * answer may get lost. */
static bool choose_id(struct readmission *readmission, uint64_t id)
{
    readmission->kept->has_asked_id = true;
    readmission->kept->asked_id = id;
    return keep(readmission);
}

static bool has_certificate(struct readmission *readmission)
{
    g_autoptr(GError) error = NULL;
    if (readmission->options->peers->certificate_file == NULL) return true;
    struct peer_options peers = *readmission->options->peers;
    peers.id = readmission->kept->asked_id;
    struct peer_credentials *credentials = peer_credentials_read(&peers, NULL, &error);
    peer_credentials_unref(credentials);
    if (credentials != NULL) return true;
    g_autofree char *why =
        g_strdup_printf("it would be server %" G_GUINT64_FORMAT ", which needs a certificate for "
                        "server-%" G_GUINT64_FORMAT ".brood: %s",
                        readmission->kept->asked_id, readmission->kept->asked_id, error->message);
    say(readmission, why);
    return false;
}

static void agreed(struct readmission *readmission)
{
    g_autoptr(GDateTime) now = g_date_time_new_now_utc();
    g_autofree char *time = g_date_time_format(now, "%Y%m%dT%H%M%SZ");
    readmission->kept->has_new_id = true;
    readmission->kept->new_id = readmission->kept->asked_id;
    readmission->kept->aside =
        g_strdup_printf("damaged-%s-server-%" G_GUINT64_FORMAT, time, readmission->options->id);
    if (!keep(readmission)) {
        fail(readmission);
        return;
    }
    g_message("the cluster takes server %" G_GUINT64_FORMAT
              " in again, as server %" G_GUINT64_FORMAT,
              readmission->options->id, readmission->kept->new_id);
    end(readmission, READMISSION_DONE);
}

static void on_registered(void *data, enum registration_outcome outcome, const char *why)
{
    struct readmission *readmission = data;
    readmission->asking = false;
    if (readmission->over) return;
    if (outcome == REGISTRATION_DONE) {
        agreed(readmission);
        return;
    }
    say(readmission, why);
    if (outcome == REGISTRATION_REFUSED) {
        readmission->kept->asked_id = 0;
    } /* somebody else has it */
}

static uint64_t number_of(const cJSON *object, const char *name)
{
    const cJSON *number = cJSON_GetObjectItemCaseSensitive(object, name);
    return cJSON_IsNumber(number) && number->valuedouble > 0 ? (uint64_t)number->valuedouble : 0;
}

static const cJSON *find_server(const cJSON *cluster, uint64_t id)
{
    const cJSON *server;
    cJSON_ArrayForEach(server, cJSON_GetObjectItemCaseSensitive(cluster, "servers"))
    {
        if (id != 0 && number_of(server, "id") == id) return server;
    }
    return NULL;
}

static bool is_at(const cJSON *server, const char *raft)
{
    const cJSON *address = cJSON_GetObjectItemCaseSensitive(server, "raft");
    return cJSON_IsString(address) && strcmp(address->valuestring, raft) == 0;
}

/* What to do, as the leader sees its cluster: whoever is removed on purpose does not come back by
 * itself. True: ask. */
static bool judge(struct readmission *readmission, const cJSON *cluster)
{
    const cJSON *old = find_server(cluster, readmission->options->id);
    const cJSON *asked = find_server(cluster, readmission->kept->asked_id);
    uint64_t next_id = number_of(cluster, "next_server_id");
    if (!cJSON_IsObject(cJSON_GetObjectItemCaseSensitive(cluster, "leader")) || next_id == 0) {
        say(readmission, "the others have no leader");
        return false;
    }
    if (asked != NULL && is_at(asked, readmission->options->raft)) return true;
    if (old == NULL || cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(old, "leaving"))) {
        g_warning("server %" G_GUINT64_FORMAT " has been removed from the cluster, and its files "
                  "are damaged: it ends; a server that is to take its place needs an empty "
                  "directory and a new --id",
                  readmission->options->id);
        end(readmission, READMISSION_REMOVED);
        return false;
    }
    if (!is_at(old, readmission->options->raft)) {
        say(readmission,
            "the others know a server of its id at another address: is this its cluster?");
        return false;
    }
    if (readmission->kept->asked_id < next_id && !choose_id(readmission, next_id)) {
        fail(readmission);
        return false;
    }
    return has_certificate(readmission);
}

static void on_cluster(const struct client_answer *answer, void *data)
{
    struct readmission *readmission = data;
    struct fault fault;
    readmission->asking = false;
    if (readmission->over) return;
    const char *address =
        readmission->addresses[readmission->round % g_strv_length(readmission->addresses)];
    readmission->round++;
    if (answer->outcome != CLIENT_ANSWERED || answer->status != 200) {
        g_autofree char *why =
            answer->outcome != CLIENT_ANSWERED
                ? g_strdup_printf("no answer from %s (%s)", address, answer->error)
                : g_strdup_printf("%s answers with status %u: no quorum, it seems", address,
                                  answer->status);
        say(readmission, why);
        return;
    }
    cJSON *cluster = json_parse(answer->body, answer->size, &fault);
    bool ask = cluster != NULL && judge(readmission, cluster);
    cJSON_Delete(cluster);
    if (!ask) return;
    Brood__ServerSelf self = BROOD__SERVER_SELF__INIT;
    self.id = readmission->kept->asked_id;
    self.raft = (char *)readmission->options->raft;
    self.http = (char *)readmission->options->http;
    self.token = readmission->kept->token;
    readmission->asking = true;
    registration_ask(readmission->client, address, &self, readmission->options->id, on_registered,
                     readmission);
}

/* Through the leader: what a server alone believes may be old. */
static void on_ask(uv_timer_t *timer)
{
    struct readmission *readmission = timer->data;
    if (readmission->asking) return;
    g_autofree char *url = g_strdup_printf(
        "http://%s/v1/cluster",
        readmission->addresses[readmission->round % g_strv_length(readmission->addresses)]);
    struct client_request request = {.method = "GET",
                                     .url = url,
                                     .timeout_ms = ASK_TIMEOUT_MS,
                                     .body_size_max = 1024 * 1024,
                                     .data = readmission,
                                     .done = on_cluster};
    readmission->asking = true;
    client_send(readmission->client, &request);
}

static void on_stop(void *data)
{
    end(data, READMISSION_STOPPED);
}

static void run(struct readmission *readmission)
{
    uv_loop_init(&readmission->loop);
    readmission->client = client_open(&readmission->loop, &readmission->error);
    if (readmission->client == NULL) {
        readmission->outcome = READMISSION_FAILED;
        uv_loop_close(&readmission->loop);
        return;
    }
    uv_timer_init(&readmission->loop, &readmission->timer);
    readmission->timer.data = readmission;
    stop_signals_open(&readmission->signals, &readmission->loop, on_stop, readmission);
    uv_timer_start(&readmission->timer, on_ask, 0, ASK_MS);
    while (!readmission->over)
        uv_run(&readmission->loop, UV_RUN_DEFAULT);
    stop_signals_close(&readmission->signals);
    uv_close((uv_handle_t *)&readmission->timer, NULL);
    client_close(readmission->client, NULL, NULL);
    uv_run(&readmission->loop, UV_RUN_DEFAULT);
    uv_loop_close(&readmission->loop);
}

enum readmission_outcome readmission_wait(struct join *join,
                                          const struct readmission_options *options, GError **error)
{
    struct readmission readmission = {.options = options, .outcome = READMISSION_FAILED};
    readmission.addresses = join_other_addresses(join);
    if (readmission.addresses[0] == NULL) {
        g_set_error(
            &readmission.error, READMISSION_ERROR, 0,
            "%s. No other server is known that could bring it back (--join), and nothing "
            "has been changed: put the data directory of a backup in its place, or see with "
            "`brood server recover --data-dir %s --show` how far the log can be read",
            options->damage, options->data_dir);
    } else if (open_kept(&readmission)) {
        run(&readmission);
    }
    g_strfreev(readmission.addresses);
    if (readmission.kept != NULL) brood__rejoin__free_unpacked(readmission.kept, NULL);
    g_free(readmission.said);
    if (readmission.error != NULL) g_propagate_error(error, readmission.error);
    return readmission.outcome;
}

/* ------------------------------------------------------- the files' move */

/* The new server's document: it joins, and has never taken part. */
static bool write_successor(const char *data_dir, const char *aside, const Brood__Rejoin *kept,
                            GError **error)
{
    g_autofree char *path = g_build_filename(data_dir, "server.json", NULL);
    g_autofree char *copy = g_build_filename(aside, "server.json", NULL);
    ProtobufCMessage *message;
    if (!read_message(path, &brood__server_self__descriptor, &message, error)) return false;
    Brood__ServerSelf *self = (Brood__ServerSelf *)message;
    if (self == NULL || self->id != kept->old_id) {
        bool done = self != NULL && self->id == kept->new_id; /* before a crash */
        if (!done) {
            g_set_error(error, READMISSION_ERROR, 0, "'%s' is not server %" G_GUINT64_FORMAT "'s",
                        path, kept->old_id);
        }
        if (message != NULL) protobuf_c_message_free_unpacked(message, NULL);
        return done;
    }
    bool written = write_message(copy, message, error);
    char *cluster = bootstrap_cluster_name(self);
    g_free(self->cluster);
    self->cluster = cluster;
    for (size_t i = 0; i < self->n_members; i++)
        brood__server__free_unpacked(self->members[i], NULL);
    self->n_members = 0;
    g_clear_pointer(&self->members, g_free);
    g_free(self->phase);
    self->phase = g_strdup(BOOTSTRAP_PREPARED);
    g_free(self->token);
    self->token = g_strdup(kept->token);
    self->former_ids = g_renew(uint64_t, self->former_ids, self->n_former_ids + 1);
    self->former_ids[self->n_former_ids++] = kept->old_id;
    self->id = kept->new_id;
    written = written && write_message(path, message, error);
    protobuf_c_message_free_unpacked(message, NULL);
    return written;
}

bool readmission_is_pending(const char *data_dir)
{
    g_autofree char *path = kept_path(data_dir);
    return g_file_test(path, G_FILE_TEST_EXISTS);
}

bool readmission_finish(const char *data_dir, bool *moved, GError **error)
{
    g_autofree char *path = kept_path(data_dir);
    ProtobufCMessage *message;
    *moved = false;
    if (!read_message(path, &brood__rejoin__descriptor, &message, error)) return false;
    Brood__Rejoin *kept = (Brood__Rejoin *)message;
    bool done = true;
    if (kept != NULL && kept->new_id != 0 && kept->aside != NULL) {
        g_autofree char *aside = g_build_filename(data_dir, kept->aside, NULL);
        done = raft_directory_move_aside(data_dir, aside, error) &&
               write_successor(data_dir, aside, kept, error);
        if (done && unlink(path) != 0) {
            g_set_error(error, READMISSION_ERROR, errno, "remove '%s': %s", path,
                        g_strerror(errno));
            done = false;
        }
        *moved = done;
        if (done) {
            g_message("the damaged files of server %" G_GUINT64_FORMAT " are in '%s'; it is server "
                      "%" G_GUINT64_FORMAT " from now on",
                      kept->old_id, aside, kept->new_id);
        }
    }
    if (message != NULL) protobuf_c_message_free_unpacked(message, NULL);
    return done;
}
