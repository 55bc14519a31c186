/* peer_rig.c — see the header. */
#include "tests/integration/peer_rig.h"
#include "tests/lib/ports.h"

#include <netinet/in.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

char *directory;
uv_loop_t loop;
GString *said; /* what was logged */

struct end one, two;

static GThread *test_thread;
static GAsyncQueue *logged; /* lines of any thread that are not in `said` yet */

static void collect_log(void)
{
    for (char *line; (line = g_async_queue_try_pop(logged)) != NULL; g_free(line))
        g_string_append_printf(said, "%s\n", line);
}

static const char *address_of(void *data, uint64_t id)
{
    const struct end *end = data;
    (void)id;
    return end->known;
}

static void on_accepted(struct raft_uv_transport *transport, raft_id id, const char *address,
                        uv_stream_t *stream)
{
    struct end *end = transport->data;
    end->in = stream;
    end->in_id = id;
    end->ins++;
    g_strlcpy(end->in_address, address, sizeof end->in_address);
}

static void on_connected(struct raft_uv_connect *request, uv_stream_t *stream, int status)
{
    struct end *end = request->data;
    end->out = stream;
    end->status = status;
    end->answers++;
}

void open_end(struct end *end, raft_id id, const char *host)
{
    struct peer_hooks hooks = {.data = end, .address_of = address_of};
    g_autoptr(GError) error = NULL;
    g_snprintf(end->address, sizeof end->address, "%s:%u", host, port_reserve());
    ck_assert_msg(peer_files_open(&end->options, &end->opened, &error), "%s", error->message);
    end->stream = peer_stream_open(&loop, end->address, &end->opened, &hooks, &error);
    ck_assert_msg(end->stream != NULL, "%s", error != NULL ? error->message : "");
    end->transport = peer_stream_transport(end->stream);
    end->transport->init(end->transport, id, end->address);
    end->transport->data = end;
    end->request.data = end;
    ck_assert_msg(end->transport->listen(end->transport, on_accepted) == 0, "%s",
                  peer_stream_error(end->stream));
}

/* Each with the options that the test has set before. */
void open_both(void)
{
    open_end(&one, 1, "127.0.0.1");
    open_end(&two, 2, "127.0.0.1");
}

/* The last dialling: a busy machine may exceed the limit of one, and libraft dials again as well.
 */
static struct {
    struct end *from;
    const struct end *to;
    raft_id id;
} dialling;

void connect_to(struct end *from, raft_id id, const struct end *to)
{
    dialling.from = from;
    dialling.to = to;
    dialling.id = id;
    uv_update_time(&loop); /* or the time that the test took to prepare counts against the dial */
    ck_assert_int_eq(
        from->transport->connect(from->transport, &from->request, id, to->address, on_connected),
        0);
    ck_assert_uint_eq(from->answers, 0); /* never from inside */
}

static void give_up(uv_timer_t *timer)
{
    (void)timer;
    ck_abort_msg("not in time; said: %s", said->str);
}

void turn_until(bool (*reached)(void))
{
    uv_timer_t limit;
    uv_timer_init(&loop, &limit);
    uv_timer_start(&limit, give_up, TEST_TIMEOUT_MS, 0);
    while (!reached())
        uv_run(&loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&limit, NULL);
    uv_run(&loop, UV_RUN_NOWAIT);
    collect_log();
}

void drop(uv_stream_t **stream)
{
    if (*stream != NULL) uv_close((uv_handle_t *)*stream, (uv_close_cb)raft_free);
    *stream = NULL;
}

static void on_closed(struct raft_uv_transport *transport)
{
    ((struct end *)transport->data)->closed = true;
}

static bool both_closed(void)
{
    return (one.stream == NULL || one.closed) && (two.stream == NULL || two.closed);
}

void close_end(struct end *end)
{
    if (end->stream == NULL) return;
    drop(&end->in);
    drop(&end->out);
    end->transport->close(end->transport, on_closed);
}

static void keep_log(const char *domain, GLogLevelFlags level, const char *message, gpointer data)
{
    (void)domain, (void)level, (void)data;
    g_async_queue_push(logged, g_strdup(message));
    if (g_thread_self() == test_thread) collect_log();
}

void peer_set_up(void)
{
    signal(SIGPIPE, SIG_IGN);
    said = g_string_new(NULL);
    test_thread = g_thread_self();
    logged = g_async_queue_new_full(g_free);
    g_log_set_default_handler(keep_log, NULL);
    directory = g_dir_make_tmp("brood-peer-XXXXXX", NULL);
    memset(&one, 0, sizeof one);
    memset(&two, 0, sizeof two);
    one.options.cluster = two.options.cluster = "ours";
    uv_loop_init(&loop);
}

void peer_tear_down(void)
{
    close_end(&one);
    close_end(&two);
    turn_until(both_closed);
    peer_stream_free(one.stream);
    peer_stream_free(two.stream);
    tls_watch_close(one.opened.credentials);
    tls_watch_close(two.opened.credentials);
    g_async_queue_unref(logged);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    peer_files_clear(&one.options);
    peer_files_clear(&two.options);
    g_autoptr(GDir) files = g_dir_open(directory, 0, NULL);
    const char *name;
    while ((name = g_dir_read_name(files)) != NULL) {
        g_autofree char *path = g_build_filename(directory, name, NULL);
        unlink(path);
    }
    rmdir(directory);
    g_free(directory);
    g_string_free(said, TRUE);
}

/* ---- two servers */

bool answered(void)
{
    return two.answers > 0;
}

static void dial_again(void)
{
    if (one.ins > 0) drop(&one.in);
    one.ins = two.answers = 0;
    connect_to(dialling.from, dialling.id, dialling.to);
}

bool met(void)
{
    if (answered() && two.status != 0) dial_again();
    return answered() && one.ins > 0;
}

static const char *expected_why;
static bool refused(void)
{
    if (!answered()) return false;
    if (strstr(said->str, expected_why) != NULL) return true;
    dial_again();
    return false;
}

void expect_refusal(const char *why)
{
    expected_why = why;
    turn_until(refused);
    ck_assert_int_eq(two.status, RAFT_NOCONNECTION);
    ck_assert_ptr_null(two.out);
    ck_assert_uint_eq(one.ins, 0);
}

/* A heartbeat of libraft's: it passes the frames' check. */
const uint8_t heartbeat[HEARTBEAT_SIZE] = {1, 0, 0, 0, 0, 0, 0, 0, 48};
size_t received;
GChecksum *received_sum;
bool in_ended;
static uint8_t *sent;
static size_t sent_size;

static void on_capacity(uv_handle_t *handle, size_t suggested, uv_buf_t *room)
{
    static char bytes[65536];
    (void)handle, (void)suggested;
    *room = uv_buf_init(bytes, sizeof bytes);
}

static void on_bytes(uv_stream_t *stream, ssize_t size, const uv_buf_t *room)
{
    if (size < 0) {
        in_ended = true;
        uv_read_stop(stream);
    } else {
        g_checksum_update(received_sum, (const guchar *)room->base, size);
        received += (size_t)size;
    }
}

static bool all_received(void)
{
    return received == sent_size;
}

/* `count` heartbeats from two to one. */
void pass_messages(size_t count)
{
    uv_write_t write;
    received = 0;
    sent_size = count * sizeof heartbeat;
    sent = g_malloc(sent_size);
    for (size_t i = 0; i < count; i++) {
        memcpy(sent + i * sizeof heartbeat, heartbeat, sizeof heartbeat);
        sent[i * sizeof heartbeat + 16] = (uint8_t)i; /* the term */
    }
    received_sum = g_checksum_new(G_CHECKSUM_SHA256);
    uv_buf_t buffer = uv_buf_init((char *)sent, (unsigned)sent_size);
    uv_read_start(one.in, on_capacity, on_bytes);
    ck_assert_int_eq(uv_write(&write, two.out, &buffer, 1, NULL), 0);
    turn_until(all_received);
    uv_read_stop(one.in);
    g_autofree char *sum =
        g_compute_checksum_for_data(G_CHECKSUM_SHA256, (const guchar *)sent, sent_size);
    ck_assert_str_eq(g_checksum_get_string(received_sum), sum);
    g_checksum_free(received_sum);
    g_free(sent);
}

void expect_meeting(void)
{
    turn_until(met);
    ck_assert_uint_eq(one.in_id, 2);
    ck_assert_str_eq(one.in_address, two.address);
    pass_messages(20000);
}

static struct peer_authority *authority;

void certify(struct end *end, const char *dns, const char *common_name)
{
    const char *cluster = end->options.cluster;
    if (authority == NULL) authority = peer_authority_new(directory, "authority");
    peer_files_clear(&end->options);
    end->options.cluster = cluster;
    peer_files_certify(&end->options, directory, authority, dns, common_name);
}

void peer_tear_down_tls(void)
{
    g_clear_pointer(&authority, peer_authority_free);
    peer_tear_down();
}

bool ended(void)
{
    return in_ended;
}

void watch_end(void)
{
    in_ended = false;
    received_sum = g_checksum_new(G_CHECKSUM_SHA256);
    uv_read_start(one.in, on_capacity, on_bytes);
}
