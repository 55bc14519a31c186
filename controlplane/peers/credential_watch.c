#include "controlplane/peers/credential_watch.h"

struct credential_watch {
    struct peer_options options; /* strings of its own */
    struct peer_credentials *current;
    char *fault;
    void (*looked)(void *data);
    void (*closed)(void *data);
    void *data;

    uv_loop_t *loop; /* NULL: not open */
    uv_timer_t timer;
    uv_work_t work;
    bool working, closing, timer_closed;
    uint64_t wanted, working_for, done; /* looks, counted */

    /* The pool thread's while `working`. */
    struct peer_credentials *found;
    GError *error;
};

static bool has_files(const struct peer_options *options)
{
    return options->secret_file != NULL || options->certificate_file != NULL;
}

/* ---- reading */

static void read_files(uv_work_t *work)
{
    struct credential_watch *watch = work->data;
    watch->found = peer_credentials_read_if_changed(&watch->options, watch->current, &watch->error);
}

static void take_fault(struct credential_watch *watch)
{
    if (g_strcmp0(watch->fault, watch->error->message) != 0) {
        g_warning("the files by which servers know each other have changed, and the former ones "
                  "stay in force: %s",
                  watch->error->message);
    }
    g_free(watch->fault);
    watch->fault = g_strdup(watch->error->message);
    g_clear_error(&watch->error);
}

static void take_found(struct credential_watch *watch)
{
    if (watch->found != watch->current)
        g_message("the files by which servers know each other have changed, and are in force");
    else if (watch->fault != NULL)
        g_message("the files by which servers know each other are again those in force");
    peer_credentials_unref(watch->current);
    watch->current = g_steal_pointer(&watch->found);
    g_clear_pointer(&watch->fault, g_free);
}

static void maybe_closed(struct credential_watch *watch)
{
    if (!watch->timer_closed || watch->working) return;
    watch->loop = NULL;
    watch->closed(watch->data);
}

static void begin(struct credential_watch *watch);

static void on_read(uv_work_t *work, int status)
{
    struct credential_watch *watch = work->data;
    watch->working = false;
    if (watch->error != NULL) take_fault(watch);
    if (watch->found != NULL) take_found(watch);
    if (watch->closing) {
        maybe_closed(watch);
        return;
    }
    if (status == 0) watch->done = watch->working_for;
    if (watch->wanted > watch->done) begin(watch);
    watch->looked(watch->data);
}

static void begin(struct credential_watch *watch)
{
    if (watch->working || watch->closing) return;
    watch->working = true;
    watch->working_for = watch->wanted;
    watch->work.data = watch;
    if (uv_queue_work(watch->loop, &watch->work, read_files, on_read) != 0)
        g_error("no work can be given to libuv's threads");
}

uint64_t credential_watch_look(struct credential_watch *watch)
{
    watch->wanted++;
    if (has_files(&watch->options)) begin(watch);
    else watch->done = watch->wanted;
    return watch->wanted;
}

bool credential_watch_has_looked(const struct credential_watch *watch, uint64_t look)
{
    return watch->done >= look;
}

static void on_timer(uv_timer_t *timer)
{
    credential_watch_look(timer->data);
}

/* ---- opening and closing */

struct credential_watch *credential_watch_new(const struct peer_options *options,
                                              void (*looked)(void *data), void *data,
                                              GError **error)
{
    struct peer_credentials *first = peer_credentials_read_if_changed(options, NULL, error);
    if (first == NULL) return NULL;
    struct credential_watch *watch = g_new0(struct credential_watch, 1);
    watch->options = (struct peer_options){.id = options->id,
                                           .secret_file = g_strdup(options->secret_file),
                                           .certificate_file = g_strdup(options->certificate_file),
                                           .https = g_strdup(options->https),
                                           .key_file = g_strdup(options->key_file),
                                           .authority_file = g_strdup(options->authority_file)};
    watch->current = first;
    watch->looked = looked;
    watch->data = data;
    return watch;
}

void credential_watch_free(struct credential_watch *watch)
{
    if (watch == NULL) return;
    g_assert(watch->loop == NULL);
    peer_credentials_unref(watch->current);
    g_free((char *)watch->options.secret_file);
    g_free((char *)watch->options.certificate_file);
    g_free((char *)watch->options.key_file);
    g_free((char *)watch->options.https);
    g_free((char *)watch->options.authority_file);
    g_free(watch->fault);
    g_free(watch);
}

void credential_watch_open(struct credential_watch *watch, uv_loop_t *loop)
{
    watch->loop = loop;
    uv_timer_init(loop, &watch->timer);
    watch->timer.data = watch;
    uv_timer_start(&watch->timer, on_timer, CREDENTIAL_LOOK_MS, CREDENTIAL_LOOK_MS);
}

static void on_timer_closed(uv_handle_t *timer)
{
    struct credential_watch *watch = timer->data;
    watch->timer_closed = true;
    maybe_closed(watch);
}

void credential_watch_close(struct credential_watch *watch, void (*closed)(void *data))
{
    watch->closing = true;
    watch->closed = closed;
    uv_close((uv_handle_t *)&watch->timer, on_timer_closed);
    if (watch->working) uv_cancel((uv_req_t *)&watch->work);
}

struct peer_credentials *credential_watch_current(const struct credential_watch *watch)
{
    return watch->current;
}

const char *credential_watch_fault(const struct credential_watch *watch)
{
    return watch->fault;
}
