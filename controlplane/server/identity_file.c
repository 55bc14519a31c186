#include "controlplane/server/identity_file.h"
#include "controlplane/consensus/raft_node.h"
#include "controlplane/decide/bootstrap.h"
#include "lib/base/error.h"
#include "lib/base/files/new_file.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include <string.h>

bool json_file_read(const char *folder, const char *name, const ProtobufCMessageDescriptor *type,
                    void **message, GError **error)
{
    g_autofree char *path = g_build_filename(folder, name, NULL), *text = NULL;
    g_autoptr(GError) problem = NULL;
    gsize size;
    *message = NULL;
    if (!g_file_get_contents(path, &text, &size, &problem)) {
        if (error_is(problem, ERROR_NOT_FOUND)) return true;
        g_propagate_error(error, g_steal_pointer(&problem));
        return false;
    }
    struct fault fault;
    *message = json_decode_tolerant(type, text, size, &fault);
    if (*message != NULL) return true;
    return error_set(error, ERROR_INVALID, "'%s' is damaged: %s", path, fault.detail);
}

bool json_file_write(const char *folder, const char *name, const ProtobufCMessage *message,
                     GError **error)
{
    size_t size;
    g_autofree char *text = json_encode_text(message, &size);
    g_autofree char *path = g_build_filename(folder, name, NULL);
    return new_file_replace(path, text, size, error);
}

/* Does nothing if `with` is NULL. */
static void replace(char **text, const char *with)
{
    if (with == NULL) return;
    g_free(*text);
    *text = g_strdup(with);
}

static void apply_options(Brood__ServerSelf *self, const struct server_identity_options *options)
{
    self->has_id = true;
    self->id = options->id;
    if (options->initialised) MESSAGE_SET(self, era_id, options->era_id);
    replace(&self->raft, options->raft);
    replace(&self->http, options->http);
    replace(&self->phase, options->initialised ? BOOTSTRAP_INITIALISED : BOOTSTRAP_PREPARED);
}

/* NULL leaves an address unchanged. */
static void readdress(Brood__ServerSelf *self, const char *raft, const char *http)
{
    /* The cluster's name is derived from its first members, and must outlast this change. */
    if (self->cluster == NULL) self->cluster = bootstrap_cluster_name(self);
    replace(&self->raft, raft);
    replace(&self->http, http);
    for (size_t i = 0; i < self->n_members; i++) {
        if (self->members[i]->id != self->id) continue;
        replace(&self->members[i]->raft, raft);
        replace(&self->members[i]->http, http);
    }
}

/* ---- a running server */

/* Gives `kept` the addresses of the options, unless another server may rely on the stored ones. */
static bool follow_addresses(Brood__ServerSelf *kept, const struct server_identity_options *options,
                             GError **error)
{
    if (g_strcmp0(kept->raft, options->raft) == 0 && g_strcmp0(kept->http, options->http) == 0)
        return true;
    bool is_alone = kept->token == NULL && kept->n_members == 1;
    bool is_agreed = kept->token != NULL || kept->n_members > 0;
    bool allowed = true;
    if (options->initialised)
        allowed = raft_node_check_move(options->data_dir, options->https != NULL, error);
    else if (!is_alone && (is_agreed || g_strcmp0(kept->raft, options->raft) != 0))
        allowed =
            error_set(error, ERROR_INVALID,
                      "other servers may already rely on them, so start this server with them");
    if (allowed) readdress(kept, options->raft, options->http);
    else
        g_prefix_error(error,
                       "'%s/" IDENTITY_FILE "' records the addresses %s (API) and %s (Raft); ",
                       options->data_dir, kept->http != NULL ? kept->http : "?",
                       kept->raft != NULL ? kept->raft : "?");
    return allowed;
}

/* Describes how the file contradicts the options, as the end of a sentence; NULL if it does not. */
static char *find_contradiction(const Brood__ServerSelf *kept,
                                const struct server_identity_options *options)
{
    if (kept->id != options->id) {
        return g_strdup_printf("belongs to server %" G_GUINT64_FORMAT
                               " (Raft address %s), but this server was started with another --id",
                               kept->id, kept->raft != NULL ? kept->raft : "?");
    }
    if (!options->initialised && g_strcmp0(kept->phase, BOOTSTRAP_INITIALISED) == 0) {
        return g_strdup("shows that this server has run before, but its Raft log is missing; a "
                        "server that has lost its data must not rejoin under its old id");
    }
    return NULL;
}

static void show(struct server_identity *identity)
{
    Brood__ServerSelf shown = *identity->self;
    if (!identity->stored) shown.phase = NULL; /* the others must not rely on it yet */
    size_t size;
    char *text = json_encode_text(&shown.base, &size);
    pthread_mutex_lock(&identity->mutex);
    g_free(identity->shown);
    identity->shown = text;
    pthread_mutex_unlock(&identity->mutex);
}

struct server_identity *server_identity_open(const struct server_identity_options *options,
                                             GError **error)
{
    void *kept;
    if (!json_file_read(options->data_dir, IDENTITY_FILE, &brood__server_self__descriptor, &kept,
                        error))
        return NULL;
    g_autofree char *contradiction = kept != NULL ? find_contradiction(kept, options) : NULL;
    if (contradiction != NULL) {
        error_set(error, ERROR_INVALID, "'%s/" IDENTITY_FILE "' %s", options->data_dir,
                  contradiction);
    }
    bool is_usable = contradiction == NULL;
    if (is_usable && kept != NULL) is_usable = follow_addresses(kept, options, error);
    if (!is_usable) {
        message_free(kept);
        return NULL;
    }
    struct server_identity *identity = g_new0(struct server_identity, 1);
    identity->self = kept != NULL ? kept : message_new(&brood__server_self__descriptor);
    identity->https = options->https;
    identity->data_dir = g_strdup(options->data_dir);
    identity->join = g_strsplit(options->join != NULL ? options->join : "", ",", -1);
    pthread_mutex_init(&identity->mutex, NULL);
    apply_options(identity->self, options);
    show(identity);
    if (kept == NULL) return identity;
    /* Stored again: an address may have changed. */
    if (server_identity_store(identity, error)) return identity;
    server_identity_close(identity);
    return NULL;
}

void server_identity_close(struct server_identity *identity)
{
    if (identity == NULL) return;
    message_free(identity->self);
    pthread_mutex_destroy(&identity->mutex);
    g_free(identity->shown);
    g_strfreev(identity->join);
    g_free(identity->data_dir);
    g_free(identity);
}

bool server_identity_store(struct server_identity *identity, GError **error)
{
    if (!json_file_write(identity->data_dir, IDENTITY_FILE, &identity->self->base, error))
        return false;
    identity->stored = true;
    show(identity); /* only now: a crash must not undo what others have seen */
    return true;
}

char *server_identity_json(void *data)
{
    struct server_identity *identity = data;
    pthread_mutex_lock(&identity->mutex);
    char *text = g_strdup(identity->shown);
    pthread_mutex_unlock(&identity->mutex);
    return text;
}

static void add_other(const struct server_identity *identity, GPtrArray *found, const char *address)
{
    bool own = address == NULL || *address == '\0' || g_strcmp0(address, identity->self->http) == 0;
    if (own || g_ptr_array_find_with_equal_func(found, address, g_str_equal, NULL)) return;
    g_ptr_array_add(found, g_strdup(address));
}

char **server_identity_other_addresses(const struct server_identity *identity)
{
    GPtrArray *found = g_ptr_array_new();
    for (size_t i = 0; identity->join[i] != NULL; i++)
        add_other(identity, found, identity->join[i]);
    for (size_t i = 0; i < identity->self->n_members; i++)
        add_other(identity, found, identity->self->members[i]->http);
    for (size_t i = 0; i < identity->self->n_known; i++)
        add_other(identity, found, identity->self->known[i]);
    g_ptr_array_add(found, NULL);
    return (char **)g_ptr_array_free(found, FALSE);
}

static bool is_known(const Brood__ServerSelf *self, char *const *addresses)
{
    if (g_strv_length((char **)addresses) != self->n_known) return false;
    for (size_t i = 0; i < self->n_known; i++)
        if (strcmp(addresses[i], self->known[i]) != 0) return false;
    return true;
}

void server_identity_record_servers(struct server_identity *identity, const char *cluster_id,
                                    char **addresses)
{
    Brood__ServerSelf *self = identity->self;
    if (is_known(self, addresses) && g_strcmp0(self->cluster_id, cluster_id) == 0) return;
    replace(&self->cluster_id, cluster_id);
    for (size_t i = 0; i < self->n_known; i++)
        g_free(self->known[i]);
    g_free(self->known);
    self->known = g_strdupv(addresses);
    self->n_known = g_strv_length(addresses);
    /* On a full disk, the next change writes it. */
    g_autoptr(GError) error = NULL;
    if (!server_identity_store(identity, &error)) g_warning("%s", error->message);
}

bool server_identity_set_initialised(struct server_identity *identity, GError **error)
{
    replace(&identity->self->phase, BOOTSTRAP_INITIALISED);
    return server_identity_store(identity, error);
}

/* ---- a server that does not run */

static Brood__ServerSelf *read_self(const char *data_dir, GError **error)
{
    void *self;
    if (json_file_read(data_dir, IDENTITY_FILE, &brood__server_self__descriptor, &self, error) &&
        self == NULL)
        error_set(error, ERROR_NOT_FOUND, "'%s' does not contain " IDENTITY_FILE, data_dir);
    return self;
}

uint64_t identity_file_id(const char *data_dir, uint64_t given)
{
    message_autofree Brood__ServerSelf *self = read_self(data_dir, NULL);
    for (size_t i = 0; self != NULL && i < self->n_former_ids; i++)
        if (self->former_ids[i] == given) return self->id;
    return given;
}

char *identity_file_http(const char *data_dir)
{
    message_autofree Brood__ServerSelf *self = read_self(data_dir, NULL);
    return self != NULL ? g_strdup(self->http) : NULL;
}

bool identity_file_begin(const struct server_identity_options *options, GError **error)
{
    message_autofree Brood__ServerSelf *self = message_new(&brood__server_self__descriptor);
    apply_options(self, options);
    /* It has no first members from which a name could be derived. */
    g_autofree char *random = g_uuid_string_random();
    self->cluster = g_strconcat("restored ", random, NULL);
    return json_file_write(options->data_dir, IDENTITY_FILE, &self->base, error);
}

bool identity_file_readdress(const char *data_dir, const char *raft, const char *http,
                             GError **error)
{
    message_autofree Brood__ServerSelf *self = read_self(data_dir, error);
    if (self == NULL) return false;
    readdress(self, raft, http);
    return json_file_write(data_dir, IDENTITY_FILE, &self->base, error);
}
