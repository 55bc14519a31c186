#include "controlplane/consensus/raft_node_restore.h"

#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_node_alone.h"

#include <raft.h>
#include <raft/uv.h>
#include <string.h>

#define RESTORE_ERROR g_quark_from_static_string("brood-restore")
#define FIRST_TERM 1
#define FIRST_INDEX 1

struct writing {
    struct raft_io io;
    struct raft_io_snapshot_put request;
    int status;
    bool over;
};

static void on_put(struct raft_io_snapshot_put *request, int status)
{
    struct writing *writing = request->data;
    writing->status = status;
    writing->over = true;
}

static void io_closed(struct raft_io *io)
{
    (void)io;
}

/* libraft looks at what is there before it writes: nothing. */
static int load_nothing(struct raft_io *io)
{
    struct raft_snapshot *snapshot = NULL;
    struct raft_entry *entries = NULL;
    raft_term term;
    raft_id vote;
    raft_index first;
    size_t count = 0;
    int status = io->load(io, &term, &vote, &snapshot, &first, &entries, &count);
    g_assert(status != 0 || (snapshot == NULL && count == 0));
    return status != 0 ? status : io->set_term(io, FIRST_TERM);
}

/* As if this server alone had come to that state by the first entry of its log. */
static int put_snapshot(uv_loop_t *loop, struct writing *writing,
                        const struct raft_node_restore *restore)
{
    struct raft_buffer buffer = {.base = (void *)restore->records, .len = restore->size};
    struct raft_snapshot snapshot = {.index = FIRST_INDEX,
                                     .term = FIRST_TERM,
                                     .configuration_index = FIRST_INDEX,
                                     .bufs = &buffer,
                                     .n_bufs = 1};
    raft_configuration_init(&snapshot.configuration);
    int status =
        raft_configuration_add(&snapshot.configuration, restore->id, restore->raft, RAFT_VOTER);
    writing->request.data = writing;
    if (status == 0)
        status = writing->io.snapshot_put(&writing->io, 1, &writing->request, &snapshot, on_put);
    while (status == 0 && !writing->over)
        uv_run(loop, UV_RUN_ONCE);
    raft_configuration_close(&snapshot.configuration);
    return status != 0 ? status : writing->status;
}

static bool write_snapshot(uv_loop_t *loop, const char *files,
                           const struct raft_node_restore *restore, GError **error)
{
    struct raft_uv_transport transport = raft_alone_transport();
    struct writing writing = {.over = false};
    int status = raft_uv_init(&writing.io, loop, files, &transport);
    if (status == 0) {
        raft_uv_set_auto_recovery(&writing.io, false);
        status = writing.io.init(&writing.io, restore->id, restore->raft);
        if (status == 0) status = load_nothing(&writing.io);
        if (status == 0) status = put_snapshot(loop, &writing, restore);
        writing.io.close(&writing.io, io_closed);
        uv_run(loop, UV_RUN_DEFAULT);
    }
    if (status != 0) {
        g_set_error(error, RESTORE_ERROR, status, "write the state to '%s': %s: %s", files,
                    raft_strerror(status), writing.io.errmsg);
    }
    raft_uv_close(&writing.io);
    return status == 0;
}

bool raft_node_restore(const char *data_dir, const struct raft_node_restore *restore,
                       GError **error)
{
    struct raft_directory_mark mark = {.phase = RAFT_DIRECTORY_INITIALISED,
                                       .id = restore->id,
                                       .has_term = true,
                                       .recovering = true};
    uv_loop_t loop;
    g_strlcpy(mark.address, restore->raft, sizeof mark.address);
    g_autofree char *files = raft_directory_files(data_dir, error);
    if (files == NULL) return false;
    uv_loop_init(&loop);
    bool written = write_snapshot(&loop, files, restore, error);
    uv_run(&loop, UV_RUN_DEFAULT);
    uv_loop_close(&loop);
    /* The mark lets `server recover` finish this: without the state it would begin an empty
     * cluster. */
    return written && raft_directory_write_mark(data_dir, &mark, error) &&
           raft_node_recover(data_dir, NULL, restore->http, error);
}
