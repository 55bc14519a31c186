#include "controlplane/server/key_keeper.h"
#include "controlplane/decide/key_steps.h"
#include "controlplane/server/cluster_client.h"
#include "lib/base/message.h"
#include "lib/base/random.h"
#include "lib/base/threads/background.h"
#include "raft_fsm/store/key_rotation.h"

#define TICK_MS 250
#define REQUEST_TIMEOUT_MS 3000
#define RETRY_TICKS 8        /* before a proposal is repeated in an unchanged state */
#define RESEALED_TICKS 14400 /* before secrets that could not be opened are tried again */

struct key_keeper {
    struct cluster_client client;
    GThread *thread;
    struct controlplane *plane;
    struct key_file *file;
    uint64_t id;
    bool is_failing; /* the last write has failed, which is logged once */
    /* The key that this server has created, and the KeyRotation.index for which it did. */
    char *created;
    uint64_t created_index;
    uint64_t proposed_index; /* of the state at the last proposal */
    unsigned retry_pause, reseal_pause;
};

static void store(struct key_keeper *keeper, const char *id, const char *line, bool as_first)
{
    g_autoptr(GError) error = NULL;
    bool is_stored = key_file_store(keeper->file, line, as_first, &error);
    if (is_stored && as_first) g_message("secrets are now sealed with the key %s", id);
    if (!is_stored && !keeper->is_failing)
        g_warning("cannot store the secrets key %s, will retry: %s", id, error->message);
    keeper->is_failing = !is_stored;
}

/* `id` and `digest` are NULL unless the step introduces a key. */
static void propose_advance(const struct key_keeper *keeper, uint64_t index, char *id, char *digest)
{
    Brood__AdvanceKeyRotation advance = BROOD__ADVANCE_KEY_ROTATION__INIT;
    advance.index = index;
    advance.key = id;
    advance.digest = digest;
    Brood__Command command = BROOD__COMMAND__INIT;
    command.kind_case = BROOD__COMMAND__KIND_ADVANCE_KEY_ROTATION;
    command.advance_key_rotation = &advance;
    proposals_submit_detached(keeper->plane->proposals, &command);
}

/* A repetition has the same key, because the first proposal may yet be committed. */
static void propose_key(struct key_keeper *keeper, uint64_t index)
{
    if (keeper->created == NULL || keeper->created_index != index) {
        g_free(keeper->created);
        keeper->created = random_key_new(NULL);
        keeper->created_index = index;
    }
    if (keeper->created == NULL) return;
    struct secret_keys *parsed = secret_keys_new(keeper->created, NULL);
    if (parsed == NULL) return;
    g_auto(GStrv) ids = secret_keys_ids(parsed);
    secret_keys_free(parsed);
    g_autofree char *digest = key_file_digest(keeper->created);
    key_file_offer(keeper->file, keeper->created);
    propose_advance(keeper, index, ids[0], digest);
}

static void propose_reseal(struct key_keeper *keeper, const Brood__KeyRotation *rotation)
{
    bool is_phase = rotation->phase == KEY_PHASE(RESEALING);
    if (!is_phase && keeper->reseal_pause > 0) return;
    const struct state *state = shared_state_read(keeper->plane->state);
    message_autofree Brood__ResealSecrets *reseal =
        key_steps_reseal(state, key_file_keys(keeper->file));
    shared_state_done(keeper->plane->state);

    /* Even without items, it updates state_secrets_keys. */
    Brood__Command command = BROOD__COMMAND__INIT;
    command.kind_case = BROOD__COMMAND__KIND_RESEAL_SECRETS;
    command.reseal_secrets = reseal;
    proposals_submit_detached(keeper->plane->proposals, &command);
    if (reseal->n_items > 0) return;
    if (is_phase) propose_advance(keeper, rotation->index, NULL, NULL);
    else keeper->reseal_pause = RESEALED_TICKS;
}

static void propose_step(struct key_keeper *keeper, enum key_step step,
                         const Brood__KeyRotation *rotation, uint64_t index)
{
    if (index == keeper->proposed_index && keeper->retry_pause > 0) return;
    keeper->proposed_index = index;
    keeper->retry_pause = RETRY_TICKS;
    if (step == KEY_STEP_CREATE) propose_key(keeper, rotation->index);
    else if (step == KEY_STEP_RESEAL) propose_reseal(keeper, rotation);
    else propose_advance(keeper, rotation->index, NULL, NULL);
}

/* The state shows whether the key has arrived. The callback only makes the request `pending`. */
static void on_delivered(const struct call_response *response G_GNUC_UNUSED,
                         void *data G_GNUC_UNUSED)
{
}

static void deliver(struct key_keeper *keeper, char **recipients, const char *line)
{
    if (line == NULL || keeper->client.pending > 0) return;
    for (char **address = recipients; *address != NULL; address++)
        cluster_client_deliver_key(&keeper->client, *address, line, on_delivered);
}

static void on_tick(void *data)
{
    struct key_keeper *keeper = data;
    const struct secret_keys *keys = key_file_keys(keeper->file);
    g_auto(GStrv) ids = secret_keys_ids(keys);
    struct server_status status;
    key_file_probe(keeper->file);
    server_status_get(keeper->plane->status, &status);
    if (keeper->retry_pause > 0) keeper->retry_pause -= 1;
    if (keeper->reseal_pause > 0) keeper->reseal_pause -= 1;

    const struct state *state = shared_state_read(keeper->plane->state);
    const Brood__KeyRotation *stored = state_key_rotation(state);
    message_autofree Brood__KeyRotation *rotation = NULL;
    if (stored != NULL) rotation = message_copy(&stored->base);
    else rotation = message_new(&brood__key_rotation__descriptor);
    g_autofree char *offer = key_file_find_offer(keeper->file, rotation->digest);
    const struct key_facts facts = {keeper->id, status.leads, ids, .has_offer = offer != NULL};
    enum key_step step = key_steps_next(state, &facts);
    g_auto(GStrv) recipients = key_steps_recipients(state, keeper->id);
    uint64_t index = state_index(state);
    shared_state_done(keeper->plane->state);

    if (step == KEY_STEP_STORE) store(keeper, rotation->key, offer, false);
    else if (step == KEY_STEP_PROMOTE)
        store(keeper, rotation->key, secret_keys_line(keys, rotation->key), true);
    else if (step != KEY_STEP_NONE) propose_step(keeper, step, rotation, index);
    deliver(keeper, recipients, secret_keys_line(keys, rotation->key));
}

struct key_keeper *key_keeper_open(struct controlplane *plane, struct key_file *file, uint64_t id,
                                   struct tls_watch *tls, GError **error)
{
    g_autofree struct key_keeper *keeper = g_new(struct key_keeper, 1);
    *keeper = (struct key_keeper){.client = {.tick = on_tick,
                                             .data = keeper,
                                             .interval_ms = TICK_MS,
                                             .timeout_ms = REQUEST_TIMEOUT_MS,
                                             .tls = tls},
                                  .plane = plane,
                                  .file = file,
                                  .id = id};
    if (!cluster_client_open(&keeper->client, error)) return NULL;
    keeper->thread = background_thread_start("keys", cluster_client_run, &keeper->client, error);
    if (keeper->thread != NULL) return g_steal_pointer(&keeper);
    cluster_client_close(&keeper->client);
    return NULL;
}

void key_keeper_close(struct key_keeper *keeper)
{
    if (keeper == NULL) return;
    cluster_client_cancel(&keeper->client);
    g_thread_join(keeper->thread);
    cluster_client_close(&keeper->client);
    g_free(keeper->created);
    g_free(keeper);
}
