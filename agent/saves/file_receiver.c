#include "agent/saves/file_receiver.h"
#include "agent/local_data/data_directory.h"
#include "agent/local_data/incoming_file.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/manifest/replica.h"
#include "lib/pack/entry_stream.h"

#define BUFFER_BYTES (256u * 1024)

struct file_receiver {
    struct file_receiver_options options;
    struct MHD_Connection *connection;
    char *child;
    uint64_t epoch;
    struct job_pool *pool; /* of one thread */
    GByteArray *filling;
    bool is_suspended, has_ended;

    /* These belong to the pool's thread while the connection is suspended. */
    char *root;
    struct incoming_target target;
    struct incoming_file *file;
    GByteArray *writing;
    bool is_last;
    struct fault fault;
};

/* ---------------------------------------------------------------- the request */

static const char *parameter(struct MHD_Connection *connection, const char *name)
{
    return MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, name);
}

static bool read_number(struct MHD_Connection *connection, const char *name, uint64_t *number)
{
    return g_ascii_string_to_unsigned(parameter(connection, name) ?: "", 10, 0, INT64_MAX, number,
                                      NULL);
}

static bool is_inside(const char *path)
{
    return entry_check(&(struct entry){.type = ENTRY_FILE, .path = (char *)path}, NULL);
}

struct file_receiver *file_receiver_new(struct file_receiver_options options,
                                        struct MHD_Connection *connection, struct fault *fault)
{
    const char *child = parameter(connection, "name") ?: "";
    const char *path = parameter(connection, "path") ?: "";
    const char *name = parameter(connection, "file_name");
    uint64_t epoch, max_bytes;
    if (!child_name_is_valid(child) || !read_number(connection, "epoch", &epoch) ||
        !read_number(connection, "max_bytes", &max_bytes) || (*path != '\0' && !is_inside(path)) ||
        (name != NULL && !is_inside(name))) {
        fault_set(fault, FAULT_INVALID, "", "the query is invalid");
        return NULL;
    }
    if (!manager_admits_exec(options.manager, child, epoch)) {
        fault_set(fault, FAULT_UNAVAILABLE, "", "the child is not running");
        return NULL;
    }
    struct file_receiver *receiver = g_new(struct file_receiver, 1);
    *receiver = (struct file_receiver){
        .options = options,
        .connection = connection,
        .child = g_strdup(child),
        .epoch = epoch,
        .pool = job_pool_open(options.loop, 1),
        .filling = g_byte_array_new(),
        .writing = g_byte_array_new(),
        .root = data_directory_path(options.data_dir, child),
        .target = {.path = g_strdup(path),
                   .name = g_strdup(name),
                   .is_executable = parameter(connection, "executable") != NULL,
                   .max_bytes = max_bytes},
    };
    return receiver;
}

const char *file_receiver_child(const struct file_receiver *receiver)
{
    return receiver->child;
}

/* ---------------------------------------------------------------- the body */

static void write_buffer(void *data)
{
    struct file_receiver *receiver = data;
    struct fault *fault = &receiver->fault;
    if (receiver->file == NULL)
        receiver->file = incoming_file_open(receiver->root, &receiver->target, fault);
    if (receiver->file == NULL) return;
    if (!incoming_file_write(receiver->file, receiver->writing->data, receiver->writing->len,
                             fault))
        return;
    if (receiver->is_last) incoming_file_keep(receiver->file, fault);
}

static bool is_child_running(const struct file_receiver *receiver)
{
    return manager_admits_exec(receiver->options.manager, receiver->child, receiver->epoch);
}

static void on_written(void *data, bool abandoned)
{
    struct file_receiver *receiver = data;
    if (abandoned || receiver->has_ended) return;
    /* Its final save may have come before the file. */
    if (receiver->is_last && receiver->fault.code == FAULT_NONE && !is_child_running(receiver))
        fault_set(&receiver->fault, FAULT_UNKNOWN_OUTCOME, "",
                  "the child has stopped while the file was written, and may or may not have it");
    receiver->is_suspended = false;
    MHD_resume_connection(receiver->connection);
    receiver->options.wake(receiver->options.data);
}

/* After a failure the rest is read and dropped, so that the server receives the response. */
const struct fault *file_receiver_take(struct file_receiver *receiver, const char *bytes,
                                       size_t size)
{
    g_byte_array_append(receiver->filling, (const guint8 *)bytes, (guint)size);
    if (receiver->is_suspended || receiver->has_ended) return NULL;
    if (!receiver->is_last && receiver->fault.code == FAULT_NONE && !is_child_running(receiver))
        fault_set(&receiver->fault, FAULT_CONFLICT, "",
                  "the child has stopped during the copy, so the file was not written");
    if (receiver->is_last || receiver->fault.code != FAULT_NONE) {
        g_byte_array_set_size(receiver->filling, 0);
        return size == 0 ? &receiver->fault : NULL;
    }
    if (size > 0 && receiver->filling->len < BUFFER_BYTES) return NULL;
    GByteArray *full = receiver->filling;
    receiver->filling = g_byte_array_set_size(receiver->writing, 0);
    receiver->writing = full;
    receiver->is_last = size == 0;
    receiver->is_suspended = true;
    MHD_suspend_connection(receiver->connection);
    job_pool_submit(receiver->pool, write_buffer, on_written, receiver);
    return NULL;
}

/* ---------------------------------------------------------------- ending */

void file_receiver_end(struct file_receiver *receiver)
{
    if (receiver->is_suspended) MHD_resume_connection(receiver->connection);
    receiver->is_suspended = false;
    receiver->has_ended = true;
}

static void close_file(void *data)
{
    const struct file_receiver *receiver = data;
    incoming_file_close(receiver->file);
}

static void free_receiver(void *data, bool)
{
    struct file_receiver *receiver = data;
    g_byte_array_unref(receiver->filling);
    g_byte_array_unref(receiver->writing);
    g_free(receiver->target.path);
    g_free(receiver->target.name);
    g_free(receiver->root);
    g_free(receiver->child);
    g_free(receiver);
}

/* The last job follows any write that is still in progress. */
void file_receiver_free(struct file_receiver *receiver)
{
    struct job_pool *pool = receiver->pool;
    job_pool_submit(pool, close_file, free_receiver, receiver);
    job_pool_close(pool);
}
