#include "server/identity_file.h"
#include "base/new_file.h"
#include "controlplane/decide/bootstrap.h"
#include "model/json.h"
#include <string.h>

Brood__ServerSelf *identity_file_new(const struct join_options *options)
{
    Brood__ServerSelf *self = g_new(Brood__ServerSelf, 1);
    brood__server_self__init(self);
    self->has_id = true;
    self->id = options->id;
    self->raft = g_strdup(options->raft);
    self->http = g_strdup(options->http);
    self->phase = g_strdup(options->initialised ? BOOTSTRAP_INITIALISED : BOOTSTRAP_PREPARED);
    self->has_tls = self->has_peer_secret = true;
    self->tls = options->tls;
    self->peer_secret = options->peer_secret;
    return self;
}

/* An address is what the others know a server by. */
#define OTHER_ADDRESS                                                                              \
    "as a server with an empty directory and a new id it can join anew; should all others be "     \
    "lost "                                                                                        \
    "for good, `brood server recover` takes new addresses"

char *identity_file_contradiction(const Brood__ServerSelf *kept, const struct join_options *options)
{
    if (kept->id != options->id) {
        return g_strdup_printf("belongs to server %" G_GUINT64_FORMAT " with --raft %s", kept->id,
                               kept->raft != NULL ? kept->raft : "?");
    }
    if (g_strcmp0(kept->raft, options->raft) != 0) {
        return g_strdup_printf("belongs to server %" G_GUINT64_FORMAT
                               " with --raft %s: it cannot be started with %s; " OTHER_ADDRESS,
                               kept->id, kept->raft != NULL ? kept->raft : "?", options->raft);
    }
    if (!options->initialised && g_strcmp0(kept->phase, BOOTSTRAP_INITIALISED) == 0) {
        return g_strdup("says that this server has taken part in Raft, but its log is gone: a "
                        "server that forgot "
                        "its votes must not come back under its old id");
    }
    if (kept->token != NULL && g_strcmp0(kept->http, options->http) != 0) {
        return g_strdup_printf("says that the others know this server's API at %s: it cannot be "
                               "started with %s; " OTHER_ADDRESS,
                               kept->http != NULL ? kept->http : "?", options->http);
    }
    for (size_t i = 0; i < kept->n_members; i++) {
        const Brood__Server *member = kept->members[i];
        if (member->id == options->id && g_strcmp0(member->http, options->http) != 0) {
            return g_strdup_printf(
                "says that the others know this server's API at %s: it cannot be started with "
                "%s; " OTHER_ADDRESS,
                member->http != NULL ? member->http : "?", options->http);
        }
    }
    return NULL;
}

static Brood__ServerSelf *read_document(const char *path, GError **error)
{
    g_autofree char *text = NULL;
    struct fault fault;
    size_t size;
    if (!g_file_get_contents(path, &text, &size, error)) return NULL;
    Brood__ServerSelf *kept = (Brood__ServerSelf *)json_decode_tolerant(
        &brood__server_self__descriptor, text, size, &fault);
    if (kept == NULL) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "'%s' is damaged: %s", path,
                    fault.detail);
    }
    return kept;
}

static void replace_address(char **address, const char *with)
{
    if (with == NULL) return;
    g_free(*address);
    *address = g_strdup(with);
}

bool identity_file_readdress(const char *data_dir, const char *raft, const char *http,
                             GError **error)
{
    g_autofree char *path = g_build_filename(data_dir, "server.json", NULL);
    Brood__ServerSelf *self = read_document(path, error);
    size_t size;
    if (self == NULL) return false;
    /* The first members name the cluster among its servers: it keeps that name. */
    if (self->cluster == NULL) self->cluster = bootstrap_cluster_name(self);
    replace_address(&self->raft, raft);
    replace_address(&self->http, http);
    for (size_t i = 0; i < self->n_members; i++) {
        if (self->members[i]->id != self->id) continue;
        replace_address(&self->members[i]->raft, raft);
        replace_address(&self->members[i]->http, http);
    }
    g_autofree char *text = json_encode_text(&self->base, &size);
    brood__server_self__free_unpacked(self, NULL);
    return new_file_replace(path, text, size, error);
}

char *identity_file_http(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "server.json", NULL);
    Brood__ServerSelf *self = read_document(path, NULL);
    if (self == NULL) return NULL;
    char *http = g_steal_pointer(&self->http);
    brood__server_self__free_unpacked(self, NULL);
    return http;
}

uint64_t join_own_id(const char *data_dir, uint64_t given)
{
    g_autofree char *path = g_build_filename(data_dir, "server.json", NULL);
    uint64_t id = given;
    Brood__ServerSelf *kept = read_document(path, NULL);
    if (kept == NULL) return given;
    for (size_t i = 0; i < kept->n_former_ids; i++)
        if (kept->former_ids[i] == given) id = kept->id;
    brood__server_self__free_unpacked(kept, NULL);
    return id;
}

/* What the servers of a cluster know each other by is made again: former ones, which may still run
 * somewhere, are none of this one. */
bool identity_file_begin(const struct join_options *options, GError **error)
{
    g_autofree char *path = g_build_filename(options->data_dir, "server.json", NULL);
    g_autofree char *random = g_uuid_string_random();
    Brood__ServerSelf *self = identity_file_new(options);
    size_t size;
    self->cluster = g_strconcat("restored ", random, NULL);
    g_autofree char *text = json_encode_text(&self->base, &size);
    brood__server_self__free_unpacked(self, NULL);
    return new_file_replace(path, text, size, error);
}
