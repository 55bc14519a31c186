/* dashboard.c — the dashboard's files and the API's description, both compiled in. */
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "web/web_files.h"

#include <string.h>

static void respond_file(struct request *request, const struct web_file *file)
{
    const char *known = request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH);
    bool same = known != NULL && strstr(known, file->etag) != NULL;
    struct MHD_Response *response = MHD_create_response_from_buffer(
        same ? 0 : file->size, (void *)file->content, MHD_RESPMEM_PERSISTENT);

    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, file->type);
    MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, file->etag);
    response_add_headers(request, response);
    MHD_del_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
    MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-cache");
    MHD_add_response_header(response, "Content-Security-Policy", WEB_CONTENT_SECURITY_POLICY);
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(response, "Referrer-Policy", "no-referrer");
    MHD_add_response_header(response, "X-Frame-Options", "DENY");
    response_send(request, same ? MHD_HTTP_NOT_MODIFIED : MHD_HTTP_OK, response);
}

void dashboard_file(struct request *request)
{
    const char *name = request->arguments[0] != NULL ? request->arguments[0] : "";
    const struct web_file *file = web_file_find(name);

    if (file != NULL) {
        respond_file(request, file);
        return;
    }
    struct fault fault;
    route_advice_not_found(request->thread->server->routes, &request->target, request->raw, &fault);
    response_fault(request, &fault);
}

static Brood__Route *describe_route(const struct route *route)
{
    Brood__Route *shown = message_new(&brood__route__descriptor);
    shown->method = g_strdup(http_method_name(route->method));
    shown->path = g_strdup(route->pattern);
    shown->right = g_strdup(route_right_name(route->right));
    shown->scope = g_strdup(route_scope_name(route->scope));
    shown->servers = route->servers_too;
    return shown;
}

void dashboard_api_index(struct request *request)
{
    bool with_routes = false;
    if (!request_flag(request, "routes", &with_routes)) return;
    message_autofree Brood__ApiIndex *index = message_new(&brood__api_index__descriptor);
    index->openapi = g_strdup("/openapi.json");
    const struct route_list *routes = request->thread->server->routes;
    EACH_IN (const struct route, route, routes->rows, routes->count) {
        if (route->method == HTTP_GET && strchr(route->pattern, '{') == NULL)
            MESSAGE_APPEND(index, paths, g_strdup(route->pattern));
        if (with_routes) MESSAGE_APPEND(index, routes, describe_route(route));
    }
    response_message(request, MHD_HTTP_OK, &index->base);
}

void dashboard_openapi(struct request *request)
{
    respond_file(request, web_file_find("openapi.json"));
}
