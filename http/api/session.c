/* session.c — signing a browser in and out. The servers store nothing: auth_enter recovers the
 * token from each request. See docs/design/security.md#browser-sessions. */
#include "http/api/handlers.h"
#include "http/auth/sender.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "lib/base/random.h"
#include "lib/model/auth/session_cookie.h"

#define SESSION_S (12 * 60 * 60)

/* Adds the cookie to the response that has just been made. */
static void set_cookie(struct request *request, const char *key, const char *value, int lifetime_s)
{
    g_autofree char *name = session_cookie_name(key);
    g_autofree char *header = g_strdup_printf(
        "%s=%s; Max-Age=%d; Path=/; Secure; HttpOnly; SameSite=Strict", name, value, lifetime_s);
    MHD_add_response_header(request->response.handle, MHD_HTTP_HEADER_SET_COOKIE, header);
}

void session_create(struct request *request)
{
    const struct caller *caller = &request->caller;
    if (!request_check_empty(request)) return;
    /* A session must not be able to prolong itself. */
    if (caller->rules == NULL || caller->session_key != NULL) {
        response_problem(request, FAULT_CONFLICT, "",
                         "a session requires a user's token, as 'Authorization: Bearer TOKEN'");
        return;
    }
    g_autoptr(GError) error = NULL;
    g_autofree char *key = random_id_new(&error);
    uint64_t expires_ms = sender_date_ms(request) + (uint64_t)SESSION_S * 1000;
    g_autofree char *value =
        key != NULL ? session_cookie_seal(key, caller->authorization, expires_ms) : NULL;
    if (value == NULL) {
        response_problem(request, FAULT_INTERNAL, "", "cannot create a session: %s",
                         error != NULL ? error->message : "encryption failed");
        return;
    }
    Brood__BrowserSession session = BROOD__BROWSER_SESSION__INIT;
    session.key = key;
    response_message(request, MHD_HTTP_CREATED, &session.base);
    set_cookie(request, key, value, SESSION_S);
}

void session_delete(struct request *request)
{
    const char *key = request->caller.session_key;
    if (!request_check_empty(request)) return;
    response_no_content(request);
    if (key != NULL) set_cookie(request, key, "", 0);
}
