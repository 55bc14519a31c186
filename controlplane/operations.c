/* operations.c — the queue, the locks and the status: what any thread may call; opening and
 * closing. */
#include "base/clock.h"
#include "controlplane/operations_internal.h"
#include "model/limits.h"
#include <string.h>
#include <sys/random.h>
#include <time.h>

#define CERTIFICATE_ALARM_DAYS 30
#define DAY_S (24 * 60 * 60)

G_DEFINE_QUARK(brood - server - error, server_error)

static uint64_t wall_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* --------------------------------------------------- any thread: the queue */

void operation_refuse(struct operation *operation, enum fault_code code, const char *detail)
{
    struct fault fault = {.code = FAULT_NONE};
    fault_set(&fault, code, "", "%s", detail);
    operation_refuse_with(operation, &fault);
}

void operation_refuse_with(struct operation *operation, const struct fault *fault)
{
    if (operation->entry != NULL) {
        raft_node_entry_free(operation->entry);
        operation->entry = NULL;
    }
    memset(&operation->result, 0, sizeof operation->result);
    operation->result.fault = *fault;
    operation->done(operation);
}

static void push(struct operations *operations, struct operation *operation)
{
    bool wake;
    operation->next = NULL;
    operation->queued_ms = clock_boot_ms();
    pthread_mutex_lock(&operations->queue_mutex);
    wake = operations->queue_head == NULL;
    *operations->queue_tail = operation;
    operations->queue_tail = &operation->next;
    operations->queue_length += 1;
    pthread_mutex_unlock(&operations->queue_mutex);
    if (wake) uv_async_send(&operations->wake);
}

/* Which server somebody asks to add or remove; what the leader says of one that has gone is its
 * own.
 */
static void take_membership(struct operation *operation, const Brood__Command *command)
{
    operation->server_id = 0;
    if (command->kind_case == BROOD__COMMAND__KIND_ADD_SERVER) {
        operation->server_id = command->add_server->id;
        operation->replaces_id = command->add_server->replaces;
        operation->removes_server = false;
    } else if (command->kind_case == BROOD__COMMAND__KIND_REMOVE_SERVER &&
               !command->remove_server->gone) {
        operation->server_id = command->remove_server->id;
        operation->removes_server = true;
    }
}

void operations_propose(struct operations *operations, struct operation *operation,
                        Brood__Command *command)
{
    command->has_at_ms = true;
    command->at_ms = wall_ms();
    operation->kind = OPERATION_PROPOSE;
    operation->command_kind = command->kind_case;
    take_membership(operation, command);
    operation->entry_size = entry_size(command);
    operation->entry = NULL;
    if (operation->entry_size <= LIMIT_MANIFEST_BYTES) {
        operation->entry = raft_node_entry_new(operation->entry_size);
        entry_pack(command, 0, 0, operation->entry);
    }
    push(operations,
         operation); /* one that is too large is refused in the loop's thread, like all others */
}

void operations_barrier(struct operations *operations, struct operation *operation)
{
    operation->kind = OPERATION_BARRIER;
    operation->entry = NULL;
    push(operations, operation);
}

void operations_renew(struct operations *operations, struct operation *operation, const char *node,
                      const Brood__LeaseRequest *asked)
{
    operation->kind = OPERATION_RENEW;
    operation->entry = NULL;
    operation->session = asked->session;
    operation->trouble =
        (struct agent_trouble){.stalled_ms = asked->stalled_ms, .waited_ms = asked->waited_ms};
    g_strlcpy(operation->trouble.waits_for, asked->waits_for != NULL ? asked->waits_for : "",
              sizeof operation->trouble.waits_for);
    g_strlcpy(operation->node, node, sizeof operation->node);
    push(operations, operation);
}

void operations_try(struct operations *operations, const Brood__Command *command,
                    struct apply_result *result)
{
    const struct state *state = operations_read_lock(operations);
    state_try(state, command, result);
    operations_read_unlock(operations);
}

/* ---------------------------------------------------- any thread: the state */

const struct state *operations_state(const struct operations *operations)
{
    return operations->node != NULL ? raft_node_state(operations->node) : operations->empty;
}

const struct state *operations_read_lock(struct operations *operations)
{
    pthread_rwlock_rdlock(&operations->lock);
    return operations_state(operations);
}

void operations_read_unlock(struct operations *operations)
{
    pthread_rwlock_unlock(&operations->lock);
}

void operations_write_lock(struct operations *operations)
{
    pthread_rwlock_wrlock(&operations->lock);
}

void operations_write_unlock(struct operations *operations)
{
    pthread_rwlock_unlock(&operations->lock);
}

void operations_fail(struct operations *operations, const char *why)
{
    pthread_mutex_lock(&operations->queue_mutex);
    operations->status.failed = true;
    operations->status.leads = false;
    g_strlcpy(operations->status.failure, why, sizeof operations->status.failure);
    pthread_mutex_unlock(&operations->queue_mutex);
}

void operations_status(struct operations *operations, struct server_status *status)
{
    pthread_mutex_lock(&operations->queue_mutex);
    *status = operations->status;
    status->queue_length += operations->queue_length;
    uint64_t contact = operations->contact_at_ms;
    pthread_mutex_unlock(&operations->queue_mutex);
    if (status->leads) {
        status->last_contact_ms = 0;
    } else if (contact == 0) {
        status->last_contact_ms = UINT64_MAX;
    } else {
        uint64_t now = clock_boot_ms();
        status->last_contact_ms = now > contact ? now - contact : 0;
    }
}

size_t operations_peers(struct operations *operations, struct server_peer *peers, size_t size_max)
{
    pthread_mutex_lock(&operations->queue_mutex);
    size_t count = MIN(operations->peer_count, size_max);
    memcpy(peers, operations->peers, count * sizeof *peers);
    pthread_mutex_unlock(&operations->queue_mutex);
    return count;
}

int64_t operations_lease_remaining_ms(struct operations *operations, const char *node,
                                      uint64_t session)
{
    uint64_t end = leases_end_ms(operations->leases, node, session), now = clock_boot_ms();
    if (end == 0) return -1;
    return end > now ? (int64_t)(end - now) : 0;
}

const struct agent_trouble *operations_agent_trouble(struct operations *operations,
                                                     const struct node_record *node)
{
    return leases_trouble(operations->leases, node->name, node->session);
}

bool operations_may_have_heard(struct operations *operations, const struct node_record *node,
                               int64_t within_ms)
{
    bool alive = node->state == BROOD__NODE_STATE__NODE_READY ||
                 node->state == BROOD__NODE_STATE__NODE_SILENT;
    if (alive && leases_end_ms(operations->leases, node->name, node->session) == 0) return true;
    return leases_may_have_heard(operations->leases, node->name, node->session, within_ms,
                                 clock_boot_ms());
}

void operations_subscribe(struct operations *operations, void (*changed)(void *data), void *data)
{
    g_assert(operations->subscriber_count < SUBSCRIBERS_MAX);
    operations->subscribers[operations->subscriber_count++] = (struct subscriber){changed, data};
}

/* ------------------------------------------------------ opening and closing */

struct leases *operations_leases(struct operations *operations)
{
    return operations->leases;
}

void operations_hold(struct operations *operations, uint64_t until_ms)
{
    operations->held_until_ms = until_ms;
}

void operations_watch(struct operations *operations, struct loop_watch *watch)
{
    operations->watch = watch;
}

void operations_set_disk(struct operations *operations, const struct disk_state *disk)
{
    operations->disk = *disk;
}

void operations_set_copies(struct operations *operations, const struct copies_state *copies)
{
    operations->copies = *copies;
    operations_publish(operations);
}

void operations_describe_disk(const struct disk_state *disk, char *text, size_t text_size)
{
    g_snprintf(text, text_size,
               "this server's disk has %.1f MiB left, and %.1f MiB are kept free for leases and "
               "what keeps the cluster going: %s until there is room",
               (double)disk->free_bytes / 1048576.0, (double)disk->reserve_bytes / 1048576.0,
               disk->level == DISK_SCARCE ? "nothing is changed but the servers"
                                          : "writes are refused");
}

bool operations_describe_certificate(const struct server_status *status, int64_t now_s, char *text,
                                     size_t text_size)
{
    int64_t left_s = status->certificate_good_until - now_s;
    if (status->certificate_good_until == 0 || left_s > CERTIFICATE_ALARM_DAYS * DAY_S)
        return false;
    g_autoptr(GDateTime) end = g_date_time_new_from_unix_utc(status->certificate_good_until);
    g_autofree char *date = g_date_time_format(end, "%Y-%m-%d %H:%M UTC");
    if (left_s < 0) {
        g_snprintf(text, text_size,
                   "the certificate of server %" G_GUINT64_FORMAT ", or its authority, has expired "
                   "on %s: no other server accepts a new connection",
                   status->id, date);
    } else {
        g_snprintf(text, text_size,
                   "the certificate of server %" G_GUINT64_FORMAT ", or its authority, is good for "
                   "another %" G_GINT64_FORMAT " days, until %s",
                   status->id, left_s / DAY_S, date);
    }
    return true;
}

void operations_attach(struct operations *operations, struct raft_node *node)
{
    operations_write_lock(operations);
    operations->node = node;
    operations_write_unlock(operations);
    operations_publish(operations);
}

struct raft_node *operations_node(const struct operations *operations)
{
    return operations->node;
}

void operations_set_hooks(struct operations *operations, const struct operations_hooks *hooks)
{
    operations->hooks = *hooks;
}

struct operations *operations_open(uv_loop_t *loop, uint64_t server_id, GError **error)
{
    struct operations *operations = g_new0(struct operations, 1);
    pthread_rwlockattr_t attributes;
    int status;
    operations->loop = loop;
    operations->id = server_id;
    operations->status.id = server_id;
    operations->status.snapshot_age_ms = UINT64_MAX;
    operations->queue_tail = &operations->queue_head;
    if (getrandom(&operations->proposer, sizeof operations->proposer, 0) !=
        sizeof operations->proposer) {
        g_set_error_literal(error, server_error_quark(), 0, "cannot read random bytes");
        g_free(operations);
        return NULL;
    }
    pthread_rwlockattr_init(&attributes);
    pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&operations->lock, &attributes);
    pthread_rwlockattr_destroy(&attributes);
    pthread_mutex_init(&operations->queue_mutex, NULL);
    operations->next_sequence = 1;
    operations->empty = state_new();
    operations->leases = leases_new();
    status = operations_open_pump(operations);
    if (status != 0) {
        g_set_error(error, server_error_quark(), status, "open the queue of proposals: %s",
                    uv_strerror(status));
        operations_free(operations);
        return NULL;
    }
    return operations;
}

void operations_stop(struct operations *operations)
{
    operations->stopped = true;
    operations_refuse_all(&operations->proposals, FAULT_UNAVAILABLE,
                          "this server is stopping; nothing has happened");
    operations_refuse_all(&operations->readers, FAULT_UNAVAILABLE,
                          "this server is stopping; nothing has happened");
}

bool operations_is_idle(const struct operations *operations)
{
    return operations->batch_count == 0 && g_queue_is_empty((GQueue *)&operations->batch_readers) &&
           (operations->node == NULL || !raft_node_batch_in_flight(operations->node));
}

void operations_close(struct operations *operations)
{
    operations_stop(operations);
    operations_take_queue(operations);
    operations_batch_over(operations, true);
    operations_close_pump(operations);
}

void operations_free(struct operations *operations)
{
    if (operations == NULL) return;
    state_free(operations->empty);
    leases_free(operations->leases);
    pthread_rwlock_destroy(&operations->lock);
    pthread_mutex_destroy(&operations->queue_mutex);
    g_free(operations);
}
