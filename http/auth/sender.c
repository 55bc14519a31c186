#include "http/auth/sender.h"

#include "http/http_thread.h"
#include "lib/base/origin.h"
#include "lib/httpd/connections.h"

#include <string.h>

/* Any page may have a link to the dashboard. */
static bool opens_dashboard(const struct request *request)
{
    return request->method == HTTP_GET && strcspn(request->raw, "?") == strlen("/") &&
           g_strcmp0(request_header(request, "Sec-Fetch-Dest"), "document") == 0;
}

static bool check_page(const struct request *request, const struct tls_connection *tls,
                       struct fault *fault)
{
    const char *host = request_header(request, "Host"), *origin = request_header(request, "Origin");
    if (request_header(request, ORIGIN_PROGRAM_HEADER) == NULL &&
        !origin_host_is_known(host, origin, request->thread->server->options.hosts) &&
        (tls == NULL || !origin_host_is_known(host, origin, tls_connection_own_names(tls)))) {
        return fault_set(fault, FAULT_FORBIDDEN, "",
                         "Host '%.100s' is not a name of this server: use the server's address, or "
                         "add the name with --allow-host",
                         host);
    }
    const char *fetch_site = request_header(request, "Sec-Fetch-Site");
    if (!origin_is_same(origin, host) && !origin_is_same_but_for_port(origin, host, fetch_site))
        return fault_set(fault, FAULT_FORBIDDEN, "",
                         "cross-origin requests from '%s' are not allowed", origin);
    if (origin_site_is_foreign(fetch_site) && !opens_dashboard(request))
        return fault_set(fault, FAULT_FORBIDDEN, "", "cross-site requests are not allowed");
    return true;
}

bool sender_check(struct request *request, struct fault *fault)
{
    struct tls_connection *tls = connections_find(request->connection)->tls;
    g_autoptr(GError) error = NULL;

    if (!check_page(request, tls, fault)) return false;
    if (tls != NULL && !tls_connection_identify(tls, &request->certificate, &error))
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "%s", error->message);
    request->from_server = request->certificate.role == TLS_SERVER;
    /* An open server trusts any client's forwarding headers. */
    request->forwarded = (request->from_server || tls == NULL) &&
                         request_header(request, "X-Brood-Forwarded") != NULL;
    /* A forwarded request has the original client's identity, never the server's. */
    if (request->from_server && request->forwarded)
        request->certificate =
            tls_identity_parse(request_header(request, SENDER_CERTIFICATE_HEADER));
    return true;
}
