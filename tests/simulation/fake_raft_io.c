#include "controlplane/peers/peer_hello.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/loop.h"
#include "tests/simulation/network.h"
#include "tests/simulation/raft_disk.h"
#include "tests/simulation/raft_wire.h"
#include <raft/uv.h>
#include <string.h>

struct inner {
    struct raft_io *io;
    uv_loop_t *loop;
    struct raft_host *host;
    raft_id id;
    char address[64];
    unsigned period_ms;
    raft_io_tick_cb tick;
    raft_io_recv_cb receive;
    uv_timer_t timer;
    GQueue writes;  /* struct write *, oldest first */
    GQueue pending; /* struct pending * */
    bool closing;
    bool failed; /* a truncation failed: like libraft's backend, it then refuses writes */
    raft_io_close_cb closed;
};

/* ---- what libraft is told later: all of it before it is closed */

struct pending {
    GList link;
    struct inner *inner;
    struct raft_io_send *send; /* one of the three */
    struct raft_io_async_work *work;
    struct raft_io_snapshot_get *get;
    int status;
};

static void finish_get(struct raft_io_snapshot_get *get, const struct inner *inner);

static void pending_finish(struct pending *pending)
{
    struct inner *inner = pending->inner;
    g_queue_unlink(&inner->pending, &pending->link);
    if (pending->send != NULL) pending->send->cb(pending->send, pending->status);
    if (pending->work != NULL) pending->work->cb(pending->work, pending->status);
    if (pending->get != NULL) finish_get(pending->get, inner);
    g_free(pending);
}

static void on_pending(void *data)
{
    pending_finish(data);
}

static struct pending *pending_new(struct inner *inner, moment delay)
{
    struct pending *pending = g_new0(struct pending, 1);
    pending->inner = inner;
    pending->link.data = pending;
    g_queue_push_tail_link(&inner->pending, &pending->link);
    loop_turn_in(inner->loop, delay, on_pending, NULL, pending);
    return pending;
}

/* ---- writes end one after the other */

struct write {
    GList link;
    struct inner *inner;
    bool fails;
    raft_index last; /* of its entries */
    struct raft_io_append *append;
    struct raft_io_snapshot_put *put;
    struct raft_disk_snapshot snapshot;
    unsigned trailing;
};

static void drop_entries_before(struct raft_disk *disk, raft_index index)
{
    if (index <= disk->first) return;
    guint count = (guint)MIN(index - disk->first, disk->entries->len);
    if (count > 0) g_ptr_array_remove_range(disk->entries, 0, count);
    disk->durable -= MIN(disk->durable, count);
    disk->first += count;
}

static void install_snapshot(struct write *write)
{
    struct raft_disk *disk = write->inner->host->disk;
    raft_disk_snapshot_clear(&disk->snapshot);
    disk->snapshot = write->snapshot;
    memset(&write->snapshot, 0, sizeof write->snapshot);
    raft_index index = disk->snapshot.index;
    if (write->trailing == 0) { /* the leader's: it replaces the log */
        g_ptr_array_set_size(disk->entries, 0);
        disk->durable = 0;
        disk->first = index + 1;
    } else {
        drop_entries_before(disk, index > write->trailing ? index - write->trailing + 1 : 1);
    }
    coverage_count(write->trailing == 0 ? COVERED_SNAPSHOT_INSTALLED : COVERED_SNAPSHOT);
}

static void write_finish(struct write *write, int status)
{
    struct inner *inner = write->inner;
    struct raft_disk *disk = inner->host->disk;
    g_queue_unlink(&inner->writes, &write->link);
    if (write->append != NULL) {
        if (status == 0 && write->last >= disk->first) {
            guint count = (guint)(write->last - disk->first + 1);
            disk->durable = MAX(disk->durable, MIN(count, disk->entries->len));
        }
        write->append->cb(write->append, status);
    } else {
        if (status == 0) install_snapshot(write);
        write->put->cb(write->put, status);
    }
    raft_disk_snapshot_clear(&write->snapshot);
    g_free(write);
}

static void on_written(void *data)
{
    struct inner *inner = data;
    struct write *write = g_queue_peek_head(&inner->writes);
    if (write != NULL)
        write_finish(write, write->fails || inner->host->disk->failing ? RAFT_IOERR : 0);
}

static void write_begin(struct write *write)
{
    struct inner *inner = write->inner;
    struct raft_disk *disk = inner->host->disk;
    write->fails = disk->failing || inner->failed;
    moment at = world_now() + 100 + random_below(RANDOM_DISK, disk->latency + 400);
    at = MAX(at, disk->last_write + 1);
    disk->last_write = at;
    write->link.data = write;
    g_queue_push_tail_link(&inner->writes, &write->link);
    loop_turn_in(inner->loop, at - world_now(), on_written, NULL, inner);
}

static int io_append(struct raft_io *io, struct raft_io_append *request,
                     const struct raft_entry entries[], unsigned count, raft_io_append_cb cb)
{
    struct inner *inner = io->impl;
    struct raft_disk *disk = inner->host->disk;
    struct write *write = g_new0(struct write, 1);
    /* Failed writes too: libraft's backend keeps them in its buffer and writes them with the
     * next one that succeeds. */
    for (unsigned i = 0; i < count && !inner->failed; i++) {
        g_ptr_array_add(disk->entries, raft_disk_entry_new(entries[i].buf.base, entries[i].buf.len,
                                                           entries[i].term, entries[i].type));
    }
    request->cb = cb;
    write->inner = inner;
    write->append = request;
    write->last = disk->first + disk->entries->len - 1;
    write_begin(write);
    return 0;
}

static int io_truncate(struct raft_io *io, raft_index index)
{
    struct inner *inner = io->impl;
    struct raft_disk *disk = inner->host->disk;
    if (disk->failing) inner->failed = true;
    if (inner->failed) return 0;
    guint keep = index > disk->first ? (guint)(index - disk->first) : 0;
    if (keep < disk->entries->len) g_ptr_array_set_size(disk->entries, (int)keep);
    disk->durable = MIN(disk->durable, keep);
    for (GList *at = inner->writes.head; at != NULL; at = at->next) {
        struct write *write = at->data;
        write->last = MIN(write->last, index - 1);
    }
    return 0;
}

static int io_snapshot_put(struct raft_io *io, unsigned trailing,
                           struct raft_io_snapshot_put *request,
                           const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct inner *inner = io->impl;
    struct write *write = g_new0(struct write, 1);
    struct raft_disk_snapshot *kept = &write->snapshot;
    kept->index = snapshot->index;
    kept->term = snapshot->term;
    kept->configuration_index = snapshot->configuration_index;
    raft_disk_members_copy(&snapshot->configuration, &kept->configuration);
    GByteArray *bytes = g_byte_array_new();
    for (unsigned i = 0; i < snapshot->n_bufs; i++)
        g_byte_array_append(bytes, snapshot->bufs[i].base, (guint)snapshot->bufs[i].len);
    kept->size = bytes->len;
    kept->bytes = g_byte_array_free(bytes, FALSE);
    request->cb = cb;
    write->inner = inner;
    write->put = request;
    write->trailing = trailing;
    write_begin(write);
    return 0;
}

static struct raft_snapshot *snapshot_for_raft(const struct raft_disk_snapshot *kept)
{
    struct raft_snapshot *snapshot = raft_calloc(1, sizeof *snapshot);
    snapshot->index = kept->index;
    snapshot->term = kept->term;
    snapshot->configuration_index = kept->configuration_index;
    raft_disk_members_copy(&kept->configuration, &snapshot->configuration);
    snapshot->bufs = raft_malloc(sizeof *snapshot->bufs);
    snapshot->n_bufs = 1;
    snapshot->bufs[0].len = kept->size;
    snapshot->bufs[0].base = raft_malloc(kept->size);
    memcpy(snapshot->bufs[0].base, kept->bytes, kept->size);
    return snapshot;
}

static void finish_get(struct raft_io_snapshot_get *get, const struct inner *inner)
{
    if (inner->closing) {
        get->cb(get, NULL, RAFT_CANCELED);
        return;
    }
    get->cb(get, snapshot_for_raft(&inner->host->disk->snapshot), 0);
}

static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *request,
                           raft_io_snapshot_get_cb cb)
{
    request->cb = cb;
    pending_new(io->impl, MILLISECOND)->get = request;
    return 0;
}

static int io_set_term(struct raft_io *io, raft_term term)
{
    struct raft_disk *disk = ((struct inner *)io->impl)->host->disk;
    if (disk->failing) return RAFT_IOERR;
    disk->term = term;
    disk->vote = 0;
    return 0;
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
    struct raft_disk *disk = ((struct inner *)io->impl)->host->disk;
    if (disk->failing) return RAFT_IOERR;
    disk->vote = id;
    return 0;
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *vote,
                   struct raft_snapshot **snapshot, raft_index *start, struct raft_entry *entries[],
                   size_t *count)
{
    const struct raft_disk *disk = ((struct inner *)io->impl)->host->disk;
    size_t size = 0;
    *term = disk->term;
    *vote = disk->vote;
    *snapshot = disk->snapshot.bytes != NULL ? snapshot_for_raft(&disk->snapshot) : NULL;
    *start = disk->first;
    *count = disk->entries->len;
    *entries = NULL;
    if (*count == 0) return 0;
    for (guint i = 0; i < disk->entries->len; i++)
        size += ((const struct disk_entry *)disk->entries->pdata[i])->size;
    /* One allocation for all entries; libraft frees it with the last of them. */
    uint8_t *batch = raft_malloc(MAX(size, 1));
    *entries = raft_calloc(*count, sizeof **entries);
    size = 0;
    for (guint i = 0; i < disk->entries->len; i++) {
        const struct disk_entry *entry = disk->entries->pdata[i];
        (*entries)[i] = (struct raft_entry){.term = entry->term,
                                            .type = entry->type,
                                            .buf = {.base = batch + size, .len = entry->size},
                                            .batch = batch};
        memcpy(batch + size, entry->bytes, entry->size);
        size += entry->size;
    }
    return 0;
}

static int io_bootstrap(struct raft_io *io, const struct raft_configuration *configuration)
{
    struct raft_disk *disk = ((struct inner *)io->impl)->host->disk;
    struct raft_buffer buffer;
    if (raft_configuration_encode(configuration, &buffer) != 0) return RAFT_NOMEM;
    disk->term = 1;
    disk->vote = 0;
    g_ptr_array_add(disk->entries, raft_disk_entry_new(buffer.base, buffer.len, 1, RAFT_CHANGE));
    disk->durable = disk->entries->len;
    raft_free(buffer.base);
    return 0;
}

/* ---- messages */

static void receive_message(void *data)
{
    struct raft_wire *message = data;
    struct inner *inner = raft_host(message->to)->io->impl;
    inner->receive(inner->io, &message->message); /* takes ownership of the payload */
    g_free(message);
}

/* There are no connections here, so each message gets the check of a new one. */
static bool is_accepted(const struct raft_wire *message)
{
    const struct peer_self self = {.id = message->to,
                                   .era_id = raft_host(message->to)->disk->mark.era_id};
    const struct peer_hello hello = {
        .from = message->message.server_id, .to = message->to, .era_id = message->era_id};
    return peer_hello_check(&self, &hello, NULL) == PEER_ACCEPTED;
}

static void deliver_message(void *data)
{
    struct raft_wire *message = data;
    const struct raft_host *host = raft_host(message->to);
    struct inner *inner = host->io != NULL ? host->io->impl : NULL;
    if (inner == NULL || inner->closing || inner->receive == NULL || !is_accepted(message)) {
        raft_wire_free(message);
        return;
    }
    loop_turn(inner->loop, receive_message, message);
}

static int io_send(struct raft_io *io, struct raft_io_send *request,
                   const struct raft_message *message, raft_io_send_cb cb)
{
    struct inner *inner = io->impl;
    raft_id to = message->server_id;
    bool reached = to != 0 && to <= RAFT_HOSTS_MAX && raft_host(to)->process != NULL &&
                   raft_host(to)->process->alive &&
                   !network_is_cut(inner->host->machine, raft_host(to)->machine);
    struct pending *pending = pending_new(inner, 50);
    request->cb = cb;
    pending->send = request;
    /* Completes later, like libraft's backend: libraft 0.15 does not support a callback from
     * within the call. */
    pending->status = reached ? 0 : RAFT_NOCONNECTION;
    if (!reached) return 0;
    struct raft_wire *copy = raft_wire_new(message, inner->id, inner->host->disk->mark.address, to);
    copy->era_id = inner->host->disk->mark.era_id;
    network_send(inner->host->machine, raft_host(to)->machine, NETWORK_STREAM,
                 raft_host(to)->process, deliver_message, raft_wire_free, copy);
    return 0;
}

/* ---- the rest of the table */

static int io_init(struct raft_io *io, raft_id id, const char *address)
{
    struct inner *inner = io->impl;
    inner->id = id;
    g_strlcpy(inner->address, address, sizeof inner->address);
    return 0;
}

static void on_tick(uv_timer_t *timer)
{
    struct inner *inner = timer->data;
    inner->tick(inner->io);
}

static int io_start(struct raft_io *io, unsigned ms, raft_io_tick_cb tick, raft_io_recv_cb receive)
{
    struct inner *inner = io->impl;
    inner->period_ms = ms;
    inner->tick = tick;
    inner->receive = receive;
    uv_timer_start(&inner->timer, on_tick, ms, ms);
    return 0;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct inner *inner = handle->data;
    while (!g_queue_is_empty(&inner->writes))
        write_finish(g_queue_peek_head(&inner->writes), RAFT_CANCELED);
    while (!g_queue_is_empty(&inner->pending))
        pending_finish(g_queue_peek_head(&inner->pending));
    inner->closed(inner->io);
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
    struct inner *inner = io->impl;
    inner->closing = true;
    inner->closed = cb;
    uv_close((uv_handle_t *)&inner->timer, on_timer_closed);
}

static raft_time io_time(struct raft_io *io)
{
    return uv_now(((struct inner *)io->impl)->loop);
}

static int io_random(struct raft_io *io, int low, int high)
{
    (void)io;
    return (int)random_between(RANDOM_SERVERS, (uint64_t)low, (uint64_t)high - 1);
}

static int io_async_work(struct raft_io *io, struct raft_io_async_work *request,
                         raft_io_async_work_cb cb)
{
    struct pending *pending = pending_new(io->impl, 2 * MILLISECOND);
    request->cb = cb;
    pending->work = request;
    pending->status = request->work(request);
    return 0;
}

static int io_recover(struct raft_io *io, const struct raft_configuration *configuration)
{
    (void)io;
    (void)configuration;
    return RAFT_INVALID;
}

/* ---- in the place of libraft's own backend */

int raft_uv_init(struct raft_io *io, struct uv_loop_s *loop, const char *dir,
                 struct raft_uv_transport *transport)
{
    struct inner *inner = g_new0(struct inner, 1);
    (void)dir;
    (void)transport;
    memset(io, 0, sizeof *io);
    inner->io = io;
    inner->loop = loop;
    inner->host = raft_host_opening();
    inner->host->io = io;
    uv_timer_init(loop, &inner->timer);
    inner->timer.data = inner;
    io->impl = inner;
    io->version = 1;
    io->init = io_init;
    io->close = io_close;
    io->load = io_load;
    io->start = io_start;
    io->bootstrap = io_bootstrap;
    io->recover = io_recover;
    io->set_term = io_set_term;
    io->set_vote = io_set_vote;
    io->send = io_send;
    io->append = io_append;
    io->truncate = io_truncate;
    io->snapshot_put = io_snapshot_put;
    io->snapshot_get = io_snapshot_get;
    io->time = io_time;
    io->random = io_random;
    io->async_work = io_async_work;
    return 0;
}

void raft_uv_close(struct raft_io *io)
{
    struct inner *inner = io->impl;
    if (inner->host->io == io) inner->host->io = NULL;
    g_free(inner);
}

void raft_uv_set_segment_size(struct raft_io *io, size_t size)
{
    (void)io;
    (void)size;
}

void raft_uv_set_connect_retry_delay(struct raft_io *io, unsigned ms)
{
    (void)io;
    (void)ms;
}

void raft_uv_set_auto_recovery(struct raft_io *io, bool flag)
{
    (void)io;
    (void)flag;
}
