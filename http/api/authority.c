#include "http/api/authority.h"
#include "http/agents/agent_facts.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/request_write.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/sealed_secrets.h"

#define NOT_STORED "the leader has not stored the cluster's CA yet"
#define NO_AUTHORITY "this cluster has no CA of its own, because it was not created by 'brood init'"

/* 0 if the cluster has not issued this server's certificate. */
static uint64_t own_version(const struct http_thread *thread)
{
    g_autoptr(tls_credentials) own = tls_watch_current(thread->server->options.tls);
    return own != NULL ? own->identity.authority_version : 0;
}

Brood__Authority *authority_for_request(struct request *request)
{
    uint64_t version = own_version(request->thread);
    const Brood__Authority *stored = state_authority(request_read_lock(request));
    Brood__Authority *copy =
        stored != NULL && stored->version >= version ? message_copy(&stored->base) : NULL;
    request_read_unlock(request);
    if (copy != NULL) return copy;
    if (version == 0) response_problem(request, FAULT_CONFLICT, "", NO_AUTHORITY);
    else response_problem(request, FAULT_UNAVAILABLE, "", NOT_STORED);
    return NULL;
}

bool authority_check_stored(struct request *request)
{
    bool is_stored = state_authority(request_read_lock(request)) != NULL;
    request_read_unlock(request);
    if (is_stored || own_version(request->thread) == 0) return true;
    return response_problem(request, FAULT_UNAVAILABLE, "", NOT_STORED);
}

/* The format is that of tls_follow_lineage. */
static void respond_lineage(struct request *request)
{
    message_autofree Brood__Authority *authority = authority_for_request(request);
    if (authority == NULL) return;
    GString *text = g_string_new(NULL);
    EACH_REPEATED (const char, certificate, authority, lineage)
        g_string_append(text, certificate);
    g_string_append(text, authority->certificate);
    response_text(request, MHD_HTTP_OK, "text/plain; charset=utf-8", g_string_free(text, FALSE));
}

/* Sends the CAs that this server has loaded, which always match the certificate that it shows. */
void authority_get(struct request *request)
{
    bool retired = false, lineage = false;
    if (!request_flag(request, "lineage", &lineage)) return;
    if (!request_flag(request, "retired", &retired)) return;
    if (own_version(request->thread) == 0) {
        response_problem(request, FAULT_NOT_FOUND, "", NO_AUTHORITY);
        return;
    }
    if (lineage) {
        respond_lineage(request);
        return;
    }
    g_autoptr(tls_credentials) own = tls_watch_current(request->thread->server->options.tls);
    GString *text = g_string_new((const char *)own->authority.pem.data);
    const Brood__Authority *stored = state_authority(request_read_lock(request));
    if (retired && stored != NULL && stored->predecessor != NULL &&
        strstr(text->str, stored->predecessor->certificate) == NULL)
        g_string_append(text, stored->predecessor->certificate);
    request_read_unlock(request);
    response_text(request, MHD_HTTP_OK, "text/plain; charset=utf-8", g_string_free(text, FALSE));
}

/* ------------------------------------------------------------------ rotation */

static uint64_t server_version(uint64_t id, void *data)
{
    const struct http_thread *thread = data;
    if (id == thread->server->options.server_id) return own_version(thread);
    struct peer_report *report = peer_reports_get(thread->plane->peer_reports, id, clock_boot_ms());
    uint64_t version = report != NULL ? report->certificate_version : 0;
    g_clear_pointer(&report, peer_report_unref);
    return version;
}

static uint64_t node_version(const char *name, void *data)
{
    const struct http_thread *thread = data;
    return agent_facts_get(thread->server->agent_facts, name).authority_version;
}

struct rotation_facts authority_facts(struct http_thread *thread)
{
    return (struct rotation_facts){shared_state_steady_ms(thread->plane->state), server_version,
                                   node_version, thread};
}

static Brood__ClusterKeyRotation *describe_key_rotation(const struct state *state)
{
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    if (rotation == NULL) return NULL;
    Brood__ClusterKeyRotation *shown = message_new(&brood__cluster_key_rotation__descriptor);
    shown->rotating = state_is_rotating_keys(state);
    shown->key = g_strdup(rotation->key);
    shown->waiting_for = key_rotation_describe(state);
    return shown;
}

void authority_describe(Brood__Cluster *cluster, struct http_thread *thread,
                        const struct state *state)
{
    const Brood__Authority *stored = state_authority(state);
    const struct rotation_facts facts = authority_facts(thread);
    cluster->key_rotation = describe_key_rotation(state);
    MESSAGE_SET(cluster, certificate_version, own_version(thread));
    if (stored == NULL) return;
    cluster->ca = message_new(&brood__cluster_authority__descriptor);
    cluster->ca->fingerprint = g_strdup(stored->fingerprint);
    cluster->ca->expires_at = stored->expires_at;
    cluster->ca->certificate_lifetime_ms = stored->lifetime_ms;
    cluster->ca->rotating = stored->has_rotating_since_ms;
    if (!thread->status.leads) return;
    cluster->ca->pending = rotation_pending(state, &facts);
    cluster->ca->n_pending = g_strv_length(cluster->ca->pending);
}

static Brood__Authority *successor_new(struct http_thread *thread, const Brood__Authority *current,
                                       GError **error)
{
    Brood__Authority *next = authority_new(current, thread->server->options.secret_keys, error);
    if (next == NULL) return NULL;
    MESSAGE_SET(next, rotating_since_ms, shared_state_steady_ms(thread->plane->state));
    MESSAGE_SET(next, replaced_ms, next->rotating_since_ms);
    return next;
}

static void complete_key_rotation(struct http_thread *thread, const struct rotation_facts *facts)
{
    Brood__AdvanceKeyRotation advance = BROOD__ADVANCE_KEY_ROTATION__INIT;
    const struct state *state = shared_state_read(thread->plane->state);
    if (rotation_has_retired_exposed(state, facts))
        advance.index = state_key_rotation(state)->index;
    shared_state_done(thread->plane->state);
    if (advance.index == 0) return;
    proposals_submit_detached(thread->plane->proposals,
                              COMMAND(ADVANCE_KEY_ROTATION, .advance_key_rotation = &advance));
}

void authority_tick(struct http_thread *thread)
{
    if (!http_thread_status(thread)->leads) return;
    const struct rotation_facts facts = authority_facts(thread);
    const struct state *state = shared_state_read(thread->plane->state);
    /* A leader that cannot open the CA's key has the problem secrets_key_missing. */
    message_autofree Brood__Authority *next =
        rotation_is_due(state, clock_wall_ms())
            ? successor_new(thread, state_authority(state), NULL)
            : rotation_finish(state, &facts);
    shared_state_done(thread->plane->state);
    if (next != NULL) authority_propose(next, thread->plane->proposals);
    complete_key_rotation(thread, &facts);
}

void authority_rotate(struct request *request)
{
    if (!request_check_empty(request)) return;
    message_autofree Brood__Authority *current = authority_for_request(request);
    if (current == NULL) return;
    if (current->has_rotating_since_ms) {
        response_no_content(request);
        return;
    }
    g_autoptr(GError) error = NULL;
    Brood__PutAuthority put = BROOD__PUT_AUTHORITY__INIT;
    put.authority = successor_new(request->thread, current, &error);
    /* A repetition has another CA, so it would count as a misuse of the idempotency key. */
    request->write.idempotency_key = NULL;
    if (put.authority == NULL) response_problem(request, FAULT_CONFLICT, "", "%s", error->message);
    else request_write(request, COMMAND(PUT_AUTHORITY, .put_authority = &put), response_accepted);
    message_free(put.authority);
}
