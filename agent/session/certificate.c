#include "agent/session/certificate.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/tls/issue.h"
#include "lib/tls/managed.h"

#define TIMEOUT_MS 10000

struct certificate_renewal {
    struct session *session;
    struct tls_watch *tls;
    const char *directory;
    struct job_pool *pool;
    bool in_progress;
};

/* A job. It owns what its thread uses, because it may outlive the renewal. */
struct installation {
    struct certificate_renewal *renewal;
    struct tls_credentials *current;
    Brood__IssuedCertificate *issued;
    char *directory;
    GError *error;
};

static void finish(struct certificate_renewal *renewal, const char *error)
{
    renewal->in_progress = false;
    renewer_set_certificate_error(session_renewer(renewal->session), error);
    if (error != NULL) g_warning("cannot renew the node's certificate: %s", error);
    else tls_watch_reload(renewal->tls);
}

static void install(void *data)
{
    struct installation *job = data;
    const char *bundle = job->issued->bundle, *certificate = job->issued->certificate;
    if (tls_credentials_check_renewal(job->current, bundle, certificate, &job->error))
        tls_directory_store(job->directory, bundle, certificate, &job->error);
}

static void on_installed(void *data, bool abandoned)
{
    g_autofree struct installation *job = data;
    if (!abandoned) finish(job->renewal, job->error != NULL ? job->error->message : NULL);
    tls_credentials_unref(job->current);
    message_free(job->issued);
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
    job_pool_submit(renewal->pool, install, on_installed, g_memdup2(&job, sizeof job));
}

void certificate_renewal_begin(struct certificate_renewal *renewal)
{
    g_assert(session_id(renewal->session) != 0);
    if (renewal->in_progress) return;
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
                                       .path = "/certificate",
                                       .message = &body.base,
                                       .response_type = &brood__issued_certificate__descriptor,
                                       .timeout_ms = TIMEOUT_MS,
                                       .data = renewal,
                                       .done = on_response});
}

struct certificate_renewal *certificate_renewal_open(uv_loop_t *loop, struct session *session,
                                                     struct tls_watch *tls, const char *directory)
{
    const struct certificate_renewal renewal = {
        .session = session, .tls = tls, .directory = directory, .pool = job_pool_open(loop, 1)};
    return g_memdup2(&renewal, sizeof renewal);
}

void certificate_renewal_close(struct certificate_renewal *renewal)
{
    if (renewal != NULL) job_pool_close(renewal->pool);
    g_free(renewal);
}
