#include "server/first_start.h"
#include "base/new_file.h"
#include "client/client.h"
#include "controlplane/decide/bootstrap.h"
#include "model/json.h"
#include "server/identity_file.h"
#include "server/registration.h"
#include "server/stop_signals.h"
#include <pthread.h>
#include <string.h>
#include <sys/random.h>

#define JOIN_ERROR g_quark_from_static_string("brood-join")
#define ASK_MS 200
#define ASK_TIMEOUT_MS 2000
#define SAY_MS 5000

struct join {
    char *path;
    char **addresses;
    unsigned expect;
    char expected_text[32];
    pthread_mutex_t self_mutex; /* taken before the other one; guards the next two */
    Brood__ServerSelf *self; /* changed by the caller's thread alone, but for the known addresses */
    bool written;
    pthread_mutex_t mutex; /* guards the next one */
    char *shown;           /* the document as the others may see it: as it is on the disk */

    /* While it waits. */
    uv_loop_t loop;
    uv_timer_t timer;
    struct stop_signals signals;
    struct client *client;
    GPtrArray *answers; /* Brood__ServerSelf * of this round */
    GString *silent;    /* who did not answer in this round, and why */
    unsigned asked;
    unsigned next_address; /* who is asked to add this server */
    bool joining;
    uint64_t said_ms;
    bool over, stopped;
    GError *error;
};

/* ------------------------------------------------------------- the document */

/* Takes the text over. */
static void show(struct join *join, char *text)
{
    pthread_mutex_lock(&join->mutex);
    g_free(join->shown);
    join->shown = text;
    pthread_mutex_unlock(&join->mutex);
}

/* Before the first write others are shown who this is, but no phase: they must not count on it yet.
 */
static void show_unwritten(struct join *join)
{
    Brood__ServerSelf document = *join->self;
    size_t size;
    document.phase = NULL;
    show(join, json_encode_text(&document.base, &size));
}

static bool write_document(struct join *join, GError **error)
{
    Brood__ServerSelf kept = *join->self;
    size_t size;
    kept.has_tls = kept.has_peer_secret = false; /* the next start may have other flags */
    g_autofree char *text = json_encode_text(&kept.base, &size);
    if (!new_file_replace(join->path, text, size, error)) return false;
    join->written = true;
    /* Only now: what was shown must not be forgotten by a crash. */
    show(join, json_encode_text(&join->self->base, &size));
    return true;
}

static bool read_document(struct join *join, const struct join_options *options, GError **error)
{
    g_autofree char *text = NULL, *contradiction = NULL;
    g_autoptr(GError) read_error = NULL;
    struct fault fault;
    size_t size;
    if (!g_file_get_contents(join->path, &text, &size, &read_error)) {
        if (g_error_matches(read_error, G_FILE_ERROR, G_FILE_ERROR_NOENT)) return true;
        g_propagate_error(error, g_steal_pointer(&read_error));
        return false;
    }
    Brood__ServerSelf *kept = (Brood__ServerSelf *)json_decode_tolerant(
        &brood__server_self__descriptor, text, size, &fault);
    if (kept == NULL) {
        g_set_error(error, JOIN_ERROR, 0, "'%s' is damaged: %s", join->path, fault.detail);
        return false;
    }
    contradiction = identity_file_contradiction(kept, options);
    if (contradiction == NULL) {
        join->self->members = g_steal_pointer(&kept->members);
        join->self->n_members = kept->n_members;
        join->self->token = g_steal_pointer(&kept->token);
        join->self->cluster = g_steal_pointer(&kept->cluster);
        join->self->cluster_id = g_steal_pointer(&kept->cluster_id);
        join->self->former_ids = g_steal_pointer(&kept->former_ids);
        join->self->n_former_ids = kept->n_former_ids;
        join->self->known = g_steal_pointer(&kept->known);
        join->self->n_known = kept->n_known;
        kept->n_members = kept->n_former_ids = kept->n_known = 0;
        join->written = true;
    }
    brood__server_self__free_unpacked(kept, NULL);
    if (contradiction == NULL) return true;
    g_set_error(error, JOIN_ERROR, 0, "'%s' %s", join->path, contradiction);
    return false;
}

struct join *join_open(const struct join_options *options, GError **error)
{
    struct join *join = g_new0(struct join, 1);
    join->path = g_build_filename(options->data_dir, "server.json", NULL);
    join->addresses = g_strsplit(options->addresses != NULL ? options->addresses : "", ",", -1);
    pthread_mutex_init(&join->self_mutex, NULL);
    join->expect = options->expect;
    if (join->expect > 0)
        g_snprintf(join->expected_text, sizeof join->expected_text, ", %u in all", join->expect);
    join->self = identity_file_new(options);
    pthread_mutex_init(&join->mutex, NULL);
    show_unwritten(join);
    /* Written again, because an address may have changed as long as nobody has agreed on it. */
    if (read_document(join, options, error) && (!join->written || write_document(join, error))) {
        /* Flags may name servers that have gone since; one that joins has nobody else to ask. */
        if (join->self->token != NULL) {
            char **others = join_other_addresses(join);
            g_strfreev(join->addresses);
            join->addresses = others;
        }
        return join;
    }
    join_close(join);
    return NULL;
}

void join_close(struct join *join)
{
    if (join == NULL) return;
    brood__server_self__free_unpacked(join->self, NULL);
    pthread_mutex_destroy(&join->mutex);
    pthread_mutex_destroy(&join->self_mutex);
    g_free(join->shown);
    g_strfreev(join->addresses);
    g_free(join->path);
    g_free(join);
}

char *join_self_json(void *data)
{
    struct join *join = data;
    pthread_mutex_lock(&join->mutex);
    char *text = g_strdup(join->shown);
    pthread_mutex_unlock(&join->mutex);
    return text;
}

Brood__Server *const *join_members(const struct join *join, size_t *count)
{
    *count = join->self->n_members;
    return join->self->members;
}

bool join_set_initialised(struct join *join, GError **error)
{
    g_free(join->self->phase);
    join->self->phase = g_strdup(BOOTSTRAP_INITIALISED);
    return write_document(join, error);
}

char *join_cluster_name(const struct join *join)
{
    return bootstrap_cluster_name(join->self);
}

static void add_other(const struct join *join, GPtrArray *found, const char *address)
{
    bool own = address == NULL || *address == '\0' || g_strcmp0(address, join->self->http) == 0;
    if (own || g_ptr_array_find_with_equal_func(found, address, g_str_equal, NULL)) return;
    g_ptr_array_add(found, g_strdup(address));
}

char **join_other_addresses(struct join *join)
{
    GPtrArray *found = g_ptr_array_new();
    pthread_mutex_lock(&join->self_mutex);
    for (size_t i = 0; join->addresses[i] != NULL; i++)
        add_other(join, found, join->addresses[i]);
    for (size_t i = 0; i < join->self->n_members; i++)
        add_other(join, found, join->self->members[i]->http);
    for (size_t i = 0; i < join->self->n_known; i++)
        add_other(join, found, join->self->known[i]);
    pthread_mutex_unlock(&join->self_mutex);
    g_ptr_array_add(found, NULL);
    return (char **)g_ptr_array_free(found, FALSE);
}

char *join_cluster_id(struct join *join)
{
    pthread_mutex_lock(&join->self_mutex);
    char *id = g_strdup(join->self->cluster_id);
    pthread_mutex_unlock(&join->self_mutex);
    return id;
}

static bool is_known(const Brood__ServerSelf *self, char *const *addresses)
{
    if (g_strv_length((char **)addresses) != self->n_known) return false;
    for (size_t i = 0; i < self->n_known; i++)
        if (strcmp(addresses[i], self->known[i]) != 0) return false;
    return true;
}

void join_note_servers(void *data, const char *cluster_id, char *const *addresses)
{
    struct join *join = data;
    g_autoptr(GError) error = NULL;
    pthread_mutex_lock(&join->self_mutex);
    if (!is_known(join->self, addresses) || g_strcmp0(join->self->cluster_id, cluster_id) != 0) {
        g_free(join->self->cluster_id);
        join->self->cluster_id = g_strdup(cluster_id);
        for (size_t i = 0; i < join->self->n_known; i++)
            g_free(join->self->known[i]);
        g_free(join->self->known);
        join->self->known = g_strdupv((char **)addresses);
        join->self->n_known = g_strv_length((char **)addresses);
        /* On a full disk the next change writes it. */
        if (!write_document(join, &error)) g_warning("%s", error->message);
    }
    pthread_mutex_unlock(&join->self_mutex);
}

/* -------------------------------------------------------------- the waiting */

static void stop_waiting(struct join *join)
{
    join->over = true;
    uv_timer_stop(&join->timer);
    uv_stop(&join->loop);
}

static void say(struct join *join)
{
    uint64_t now = uv_now(&join->loop);
    if (join->said_ms != 0 && now < join->said_ms + SAY_MS) return;
    join->said_ms = now;
    if (join->silent->len > 0) {
        g_message("waiting for the first servers%s; no answer from %s", join->expected_text,
                  join->silent->str);
    } else {
        g_message("waiting until the first servers%s have found each other", join->expected_text);
    }
}

/* ------------------------------------------------- joining those that run */

/* By what the others know each other, so that this one knows it from its first start on. */
static void learn_cluster(struct join *join)
{
    for (guint i = 0; i < join->answers->len && join->self->cluster == NULL; i++) {
        const Brood__ServerSelf *other = join->answers->pdata[i];
        if (g_strcmp0(other->phase, BOOTSTRAP_INITIALISED) != 0) continue;
        join->self->cluster = bootstrap_cluster_name(other);
    }
}

/* Made once, and on the disk before it is told: the cluster takes this server for the same one
 * again only as long as it has its directory. */
static bool make_token(struct join *join)
{
    uint8_t random[16];
    char token[2 * sizeof random + 1];
    bool knew = join->self->cluster != NULL;
    learn_cluster(join);
    if (join->self->token != NULL)
        return knew || join->self->cluster == NULL || write_document(join, &join->error);
    if (getrandom(random, sizeof random, 0) != sizeof random) {
        g_set_error_literal(&join->error, JOIN_ERROR, 0, "cannot read random bytes");
        return false;
    }
    for (size_t i = 0; i < sizeof random; i++)
        g_snprintf(token + 2 * i, 3, "%02x", random[i]);
    join->self->token = g_strdup(token);
    return write_document(join, &join->error);
}

static void on_registered(void *data, enum registration_outcome outcome, const char *why)
{
    struct join *join = data;
    uint64_t now = uv_now(&join->loop);
    join->asked -= 1;
    join->next_address += 1;
    if (join->over) return;
    if (outcome == REGISTRATION_DONE) {
        g_message("the cluster takes this server in");
        stop_waiting(join);
    } else if (outcome == REGISTRATION_REFUSED) {
        g_set_error(&join->error, JOIN_ERROR, 0, "the cluster does not take this server in: %s",
                    why);
        stop_waiting(join);
    } else if (join->said_ms == 0 || now >= join->said_ms + SAY_MS) {
        join->said_ms = now;
        g_message("waiting until the cluster takes this server in: %s", why);
    }
}

static void ask_to_join(struct join *join)
{
    const char *address = join->addresses[join->next_address % g_strv_length(join->addresses)];
    join->asked += 1;
    registration_ask(join->client, address, join->self, 0, on_registered, join);
}

/* One look at what has been answered. True when something was written down, and may be looked at
 * again at once. */
static bool decide(struct join *join)
{
    char reason[512];
    enum bootstrap_decision decision = bootstrap_decide(
        join->self, join->written, join->expect, (Brood__ServerSelf *const *)join->answers->pdata,
        join->answers->len, reason, sizeof reason);
    switch (decision) {
    case BOOTSTRAP_WAIT: say(join); return false;
    case BOOTSTRAP_PREPARE:
    case BOOTSTRAP_AGREE:
        if (write_document(join, &join->error)) return true;
        stop_waiting(join);
        return false;
    case BOOTSTRAP_START: stop_waiting(join); return false;
    case BOOTSTRAP_JOIN:
        join->joining = make_token(join);
        if (!join->joining) stop_waiting(join);
        return false;
    case BOOTSTRAP_REFUSE:
        g_set_error(&join->error, JOIN_ERROR, 0, "%s", reason);
        stop_waiting(join);
        return false;
    }
    return false;
}

/* One question of a round. */
struct question {
    struct join *join;
    const char *address;
};

/* The document that was answered, or NULL, and why there is none. */
static ProtobufCMessage *read_answer(const struct client_answer *answer, struct fault *fault)
{
    if (answer->outcome != CLIENT_ANSWERED) {
        fault_set(fault, FAULT_UNAVAILABLE, "", "%s", answer->error);
        return NULL;
    }
    if (answer->status != 200) {
        fault_set(fault, FAULT_UNAVAILABLE, "", "it answers with status %u", answer->status);
        return NULL;
    }
    return json_decode_tolerant(&brood__server_self__descriptor, answer->body, answer->size, fault);
}

static void on_answer(const struct client_answer *answer, void *data)
{
    g_autofree struct question *question = data;
    struct join *join = question->join;
    struct fault fault;
    ProtobufCMessage *document = read_answer(answer, &fault);
    join->asked -= 1;
    if (document != NULL) {
        g_ptr_array_add(join->answers, document);
    } else {
        g_string_append_printf(join->silent, "%s%s (%s)", join->silent->len > 0 ? ", " : "",
                               question->address, fault.detail);
    }
    if (join->asked > 0 || join->over) return;
    while (decide(join)) {}
}

static void on_ask(uv_timer_t *timer)
{
    struct join *join = timer->data;
    if (join->asked > 0) return;
    if (join->joining) {
        ask_to_join(join);
        return;
    }
    g_ptr_array_set_size(join->answers, 0);
    g_string_truncate(join->silent, 0);
    for (size_t i = 0; join->addresses[i] != NULL; i++) {
        g_autofree char *url = g_strdup_printf("http://%s/v1/cluster/self", join->addresses[i]);
        struct question *question = g_new(struct question, 1);
        *question = (struct question){.join = join, .address = join->addresses[i]};
        struct client_request request = {.method = "GET",
                                         .url = url,
                                         .timeout_ms = ASK_TIMEOUT_MS,
                                         .body_size_max = 65536,
                                         .data = question,
                                         .done = on_answer};
        join->asked += 1;
        client_send(join->client, &request);
    }
    if (join->asked == 0) {
        while (decide(join)) {}
    }
}

static void free_answer(void *message)
{
    protobuf_c_message_free_unpacked(message, NULL);
}

static void on_stop(void *data)
{
    g_message("stopping, before this server has taken part");
    ((struct join *)data)->stopped = true;
    stop_waiting(data);
}

bool join_wait(struct join *join, GError **error)
{
    if (strcmp(join->self->phase, BOOTSTRAP_INITIALISED) == 0) return true;
    uv_loop_init(&join->loop);
    join->client = client_open(&join->loop, error);
    if (join->client == NULL) {
        uv_loop_close(&join->loop);
        return false;
    }
    join->answers = g_ptr_array_new_with_free_func(free_answer);
    join->silent = g_string_new(NULL);
    uv_timer_init(&join->loop, &join->timer);
    join->timer.data = join;
    uv_timer_start(&join->timer, on_ask, 0, ASK_MS);
    stop_signals_open(&join->signals, &join->loop, on_stop, join);
    while (!join->over)
        uv_run(&join->loop, UV_RUN_DEFAULT);
    stop_signals_close(&join->signals);
    uv_close((uv_handle_t *)&join->timer, NULL);
    client_close(join->client, NULL, NULL);
    uv_run(&join->loop, UV_RUN_DEFAULT);
    uv_loop_close(&join->loop);
    g_ptr_array_unref(join->answers);
    g_string_free(join->silent, TRUE);
    if (join->stopped) return false;
    if (join->error == NULL) return true;
    g_propagate_error(error, join->error);
    return false;
}
