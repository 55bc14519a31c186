#include "agent/session/certificate.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"
#include <string.h>

#define TIMEOUT_MS 10000
#define REPAIR_SPACING_MS 1000
#define LOG_AGAIN_MS 10000
#define LINEAGE_BYTES_MAX ((size_t)(TLS_LINEAGE_MAX + 1) * 1024)

struct certificate_renewal {
    struct session *session;
    struct tls_watch *tls;
    const char *directory;
    struct job_pool *pool;
    uv_loop_t *loop;
    struct client *unverified; /* only for the CA's lineage; NULL until that is needed */
    bool in_progress;
    char *last_server; /* of the last repair; may be NULL */
    uint64_t next_repair_ms, next_log_ms;
};

/* A job. It owns what its thread uses, because it may outlive the renewal. */
struct installation {
    struct certificate_renewal *renewal;
    struct tls_credentials *current;
    Brood__IssuedCertificate *issued; /* for install_certificate */
    char *lineage;                    /* for install_authority */
    char *directory;
    GError *error;
};

static void finish(struct certificate_renewal *renewal, const char *error)
{
    renewal->in_progress = false;
    renewer_set_certificate_error(session_renewer(renewal->session), error);
    if (error == NULL) {
        tls_watch_reload(renewal->tls);
    } else if (clock_boot_ms() >= renewal->next_log_ms) {
        renewal->next_log_ms = clock_boot_ms() + LOG_AGAIN_MS;
        g_warning("cannot renew the node's certificate: %s", error);
    }
}

/* Adds CAs to the trusted ones. */
static bool store_with_both(struct installation *job, const char *authorities,
                            const char *certificate)
{
    g_autofree char *both =
        g_strconcat(authorities, (const char *)job->current->authority.pem.data, NULL);
    return tls_directory_store(job->directory, both, certificate, &job->error);
}

static void install_certificate(void *data)
{
    struct installation *job = data;
    const char *bundle = job->issued->bundle, *certificate = job->issued->certificate;
    if (!tls_credentials_check_renewal(job->current, bundle, certificate, &job->error)) return;
    /* The files must be usable after a crash, so a retired CA stays until its certificate is gone.
     */
    const char *former = (const char *)job->current->certificate.pem.data;
    bool is_retired = !tls_credentials_check_renewal(job->current, bundle, former, NULL);
    if (is_retired) {
        if (!store_with_both(job, bundle, certificate)) return;
    }
    tls_directory_store(job->directory, bundle, certificate, &job->error);
}

static void install_authority(void *data)
{
    struct installation *job = data;
    g_autofree char *newest = tls_follow_lineage(job->current->loaded, job->lineage);
    if (newest == NULL)
        error_set(&job->error, ERROR_FAILED,
                  "the server's CA is not a successor of the node's CA; if the cluster was "
                  "restored or replaced, run 'brood join' again");
    else if (strstr((const char *)job->current->authority.pem.data, newest) == NULL)
        store_with_both(job, newest, (const char *)job->current->certificate.pem.data);
}

static void on_installed(void *data, bool abandoned)
{
    g_autofree struct installation *job = data;
    if (!abandoned) finish(job->renewal, job->error != NULL ? job->error->message : NULL);
    tls_credentials_unref(job->current);
    message_free(job->issued);
    g_free(job->lineage);
    g_free(job->directory);
    g_clear_error(&job->error);
}

static void on_response(struct call_response *response, void *data)
{
    struct certificate_renewal *renewal = data;
    if (response->outcome == CLIENT_CANCELLED) return; /* the session has been closed */
    if (response->message == NULL) {
        finish(renewal, response->error);
        return;
    }
    const struct installation job = {.renewal = renewal,
                                     .current = tls_watch_current(renewal->tls),
                                     .issued = g_steal_pointer(&response->message),
                                     .directory = g_strdup(renewal->directory)};
    job_pool_submit(renewal->pool, install_certificate, on_installed, g_memdup2(&job, sizeof job));
}

/* `server` may be NULL if the session is registered. */
static void request_certificate(struct certificate_renewal *renewal, const char *server)
{
    g_autoptr(GError) error = NULL;
    g_autoptr(tls_credentials) current = tls_watch_current(renewal->tls);
    g_autofree char *csr = tls_request_new((const char *)current->key.pem.data, &error);
    if (csr == NULL) {
        finish(renewal, error->message);
        return;
    }
    Brood__CertificateRequest body = BROOD__CERTIFICATE_REQUEST__INIT;
    body.csr = csr;
    renewal->in_progress = true;
    session_send(renewal->session,
                 (struct call_request){.method = "POST",
                                       .server = server,
                                       .path = "/certificate",
                                       .message = &body.base,
                                       .response_type = &brood__issued_certificate__descriptor,
                                       .timeout_ms = TIMEOUT_MS,
                                       .data = renewal,
                                       .done = on_response});
}

static void on_lineage(struct call_response *response, void *data)
{
    struct certificate_renewal *renewal = data;
    if (response->outcome == CLIENT_CANCELLED) return;
    if (response->error != NULL) {
        /* The error's text is not repeated, because anyone may have written it. */
        finish(renewal, "the server is not trusted, and has not sent its CA");
        return;
    }
    const struct installation job = {.renewal = renewal,
                                     .current = tls_watch_current(renewal->tls),
                                     .lineage = g_strdup(response->body),
                                     .directory = g_strdup(renewal->directory)};
    job_pool_submit(renewal->pool, install_authority, on_installed, g_memdup2(&job, sizeof job));
}

/* The server cannot be verified yet. The signatures in its response are verified instead. */
static void request_lineage(struct certificate_renewal *renewal, const char *server)
{
    g_autoptr(GError) error = NULL;
    if (renewal->unverified == NULL) renewal->unverified = client_open(renewal->loop, &error);
    if (renewal->unverified == NULL) {
        finish(renewal, error->message);
        return;
    }
    client_set_tls(renewal->unverified, renewal->tls);
    client_skip_verification(renewal->unverified);
    renewal->in_progress = true;
    const struct call_request request = {.method = "GET",
                                         .server = server,
                                         .path = "/v1/ca?lineage",
                                         .connect_timeout_ms = TIMEOUT_MS,
                                         .timeout_ms = TIMEOUT_MS,
                                         .body_size_max = LINEAGE_BYTES_MAX,
                                         .data = renewal,
                                         .done = on_lineage};
    call_send(renewal->unverified, &request);
}

void certificate_renewal_begin(struct certificate_renewal *renewal)
{
    g_assert(session_id(renewal->session) != 0);
    if (!renewal->in_progress) request_certificate(renewal, NULL);
}

void certificate_renewal_repair(struct certificate_renewal *renewal, const char *server,
                                enum request_failure failure)
{
    if (failure != REQUEST_UNAUTHORIZED && failure != REQUEST_UNTRUSTED) return;
    if (renewal->in_progress || clock_boot_ms() < renewal->next_repair_ms) return;
    /* The servers are tried in a fixed order, so one that cannot help could take every turn. */
    bool yields = g_strcmp0(server, renewal->last_server) == 0;
    string_set(&renewal->last_server, yields ? NULL : server);
    if (yields) return;
    renewal->next_repair_ms = clock_boot_ms() + REPAIR_SPACING_MS;
    if (failure == REQUEST_UNAUTHORIZED) request_certificate(renewal, server);
    else request_lineage(renewal, server);
}

struct certificate_renewal *certificate_renewal_open(uv_loop_t *loop, struct session *session,
                                                     struct tls_watch *tls, const char *directory)
{
    const struct certificate_renewal renewal = {.loop = loop,
                                                .session = session,
                                                .tls = tls,
                                                .directory = directory,
                                                .pool = job_pool_open(loop, 1)};
    return g_memdup2(&renewal, sizeof renewal);
}

void certificate_renewal_close(struct certificate_renewal *renewal)
{
    if (renewal == NULL) return;
    client_close(renewal->unverified, NULL, NULL);
    job_pool_close(renewal->pool);
    g_free(renewal->last_server);
    g_free(renewal);
}
