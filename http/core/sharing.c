#include "http/core/sharing.h"

#include "http/core/thread_state.h"
#include "lib/model/json/json.h"

#include <string.h>

#define KEPT_BYTES ((size_t)8 * 1024 * 1024)
#define KEPT_MS 2000 /* a rollout includes log tails, which change without the state */

struct rendering {
    const struct request *renderer; /* of the next body, or NULL */
    GBytes *body;                   /* the latest one, or NULL */
    uint64_t index, etag;
    uint64_t rendered_ms;
};

static void rendering_free(void *data)
{
    struct rendering *rendering = data;
    g_bytes_unref(rendering->body);
    g_free(rendering);
}

/* The response must follow from the replicated state alone. A single child needs no sharing,
 * because its record caches its JSON. */
static bool may_share(const struct request *request)
{
    const struct route *route = request->route;
    return request->read.has_index && route->interest != NULL && route->right == RIGHT_READ &&
           route->where == ANY_SERVER && route->waiter != WAITER_CHILD &&
           request_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH) == NULL;
}

/* The length keeps a value from imitating the parts that follow it. */
static void append_part(GString *key, const char *value)
{
    if (value == NULL) g_string_append_c(key, '-');
    else g_string_append_printf(key, "%zu:%s", strlen(value), value);
}

/* What a token with a narrower scope sees can also depend on its name. */
static void append_viewer(GString *key, const struct caller *caller)
{
    if (caller->rules == NULL || !token_allows_all(caller->rules, BROOD__RULE__RIGHT__READ)) {
        append_part(key, caller->name);
        append_part(key, caller->hash);
        return;
    }
    EACH_REPEATED (const Brood__Rule, rule, caller->rules, rules) {
        g_autofree char *text = json_encode_text(&rule->base, NULL);
        append_part(key, text);
    }
}

static char *key_of(const struct request *request)
{
    GString *key = g_string_new(NULL);
    g_string_printf(key, "%s %d %d ", request->route->pattern, (int)request->caller.kind,
                    request->pretty);
    append_viewer(key, &request->caller);
    for (size_t i = 0; i < TARGET_ARGUMENTS; i++)
        append_part(key, request->arguments[i]);
    for (const char *const *name = request->route->parameters; *name != NULL; name++)
        append_part(key, request_parameter(request, *name));
    return g_string_free(key, FALSE);
}

static struct rendering *find(const struct request *request)
{
    if (request->sharing.key == NULL) return NULL;
    return g_hash_table_lookup(request->thread->renderings.by_key, request->sharing.key);
}

void sharing_enter(struct request *request)
{
    if (!may_share(request)) return;
    struct renderings *renderings = &request->thread->renderings;
    if (renderings->by_key == NULL)
        renderings->by_key = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, rendering_free);
    sharing_leave(request);
    request->sharing.key = key_of(request);
    request->sharing.index = request_state_index(request);
}

enum sharing_step sharing_next(struct request *request, GBytes **body)
{
    if (request->sharing.key == NULL) return SHARING_RENDER;
    struct rendering *rendering = find(request);
    if (rendering != NULL && rendering->body != NULL &&
        rendering->index >= request->sharing.index &&
        http_thread_now_ms(request->thread) < rendering->rendered_ms + KEPT_MS) {
        request_state_index(request); /* checks the token and its scope again */
        request->response.shown_index = rendering->index;
        request->response.etag = rendering->etag;
        *body = rendering->body;
        return SHARING_REUSE;
    }
    /* A renderer that has responded without offering a body has failed. */
    if (rendering != NULL && rendering->renderer != NULL &&
        rendering->renderer->response.status == 0) {
        /* Another client's request may be far back in its queue. */
        bool is_own = rendering->renderer->ticket.step.client == request->ticket.step.client;
        return is_own ? SHARING_WAIT : SHARING_RENDER;
    }
    struct renderings *renderings = &request->thread->renderings;
    if (rendering == NULL) {
        rendering = g_new0(struct rendering, 1);
        g_hash_table_insert(renderings->by_key, g_strdup(request->sharing.key), rendering);
    }
    rendering->renderer = request;
    return SHARING_RENDER;
}

static gboolean is_finished(void *key, void *value, void *data)
{
    (void)key;
    (void)data;
    const struct rendering *rendering = value;
    return rendering->renderer == NULL;
}

void sharing_offer(struct request *request, GBytes *body)
{
    struct rendering *rendering = find(request);
    if (rendering == NULL || rendering->renderer != request || request->caller.denial != NULL)
        return;
    struct renderings *renderings = &request->thread->renderings;
    if (renderings->bytes > KEPT_BYTES) {
        g_hash_table_foreach_remove(renderings->by_key, is_finished, NULL);
        renderings->bytes = 0;
    }
    renderings->bytes += g_bytes_get_size(body) + strlen(request->sharing.key) + sizeof *rendering;
    g_bytes_unref(rendering->body);
    *rendering = (struct rendering){.body = g_bytes_ref(body),
                                    .index = request->response.shown_index,
                                    .etag = request->response.etag,
                                    .rendered_ms = http_thread_now_ms(request->thread)};
}

void sharing_leave(struct request *request)
{
    const struct rendering *rendering = find(request);
    if (rendering != NULL && rendering->renderer == request)
        g_hash_table_remove(request->thread->renderings.by_key, request->sharing.key);
    g_clear_pointer(&request->sharing.key, g_free);
}

void renderings_clear(struct renderings *renderings)
{
    g_clear_pointer(&renderings->by_key, g_hash_table_unref);
}
