#include "tests/simulation/raft_disk.h"
#include "controlplane/consensus/raft_files.h"
#include "controlplane/peers/peer_stream.h"
#include <string.h>

static struct raft_host hosts[RAFT_HOSTS_MAX + 1];
static uint64_t opening_id;

struct raft_host *raft_host(uint64_t id)
{
    return &hosts[id];
}

void raft_host_opens(uint64_t id)
{
    opening_id = id;
}

struct raft_host *raft_host_opening(void)
{
    return &hosts[opening_id];
}

/* ---- the disk */

void raft_disk_snapshot_clear(struct raft_disk_snapshot *snapshot)
{
    if (snapshot->bytes == NULL) return;
    raft_configuration_close(&snapshot->configuration);
    g_free(snapshot->bytes);
    memset(snapshot, 0, sizeof *snapshot);
}

void raft_disk_members_copy(const struct raft_configuration *from, struct raft_configuration *to)
{
    raft_configuration_init(to);
    for (unsigned i = 0; i < from->n; i++) {
        raft_configuration_add(to, from->servers[i].id, from->servers[i].address,
                               from->servers[i].role);
    }
}

void raft_disk_open(struct raft_disk *disk)
{
    memset(disk, 0, sizeof *disk);
    disk->first = 1;
    disk->entries = g_ptr_array_new_with_free_func(g_free);
}

void raft_disk_close(struct raft_disk *disk)
{
    raft_disk_snapshot_clear(&disk->snapshot);
    if (disk->entries != NULL) g_ptr_array_unref(disk->entries);
    memset(disk, 0, sizeof *disk);
}

void raft_disk_crash(struct raft_disk *disk)
{
    guint written = disk->entries->len - disk->durable;
    guint kept = disk->durable + (guint)random_below(RANDOM_DISK, written + 1);
    g_ptr_array_set_size(disk->entries, (int)kept);
    disk->durable = kept;
}

struct disk_entry *raft_disk_entry_new(const void *bytes, size_t size, raft_term term,
                                       unsigned short type)
{
    struct disk_entry *entry = g_malloc(sizeof *entry + size);
    entry->term = term;
    entry->type = type;
    entry->size = size;
    if (size > 0) memcpy(entry->bytes, bytes, size);
    return entry;
}

static void snapshot_copy(struct raft_disk_snapshot *to, const struct raft_disk_snapshot *from)
{
    *to = *from;
    if (from->bytes == NULL) return;
    to->bytes = g_memdup2(from->bytes, from->size);
    raft_disk_members_copy(&from->configuration, &to->configuration);
}

void raft_disk_copy(struct raft_disk *copy, const struct raft_disk *disk)
{
    *copy = *disk;
    copy->entries = g_ptr_array_new_with_free_func(g_free);
    for (guint i = 0; i < disk->durable; i++) {
        const struct disk_entry *entry = disk->entries->pdata[i];
        g_ptr_array_add(copy->entries,
                        raft_disk_entry_new(entry->bytes, entry->size, entry->term, entry->type));
    }
    snapshot_copy(&copy->snapshot, &disk->snapshot);
    copy->failing = false;
}

/* ---- in the place of the connections: messages go over the simulated network */

struct peer_stream *peer_stream_open(uv_loop_t *loop, const char *address,
                                     const struct peer_options *options,
                                     const struct peer_hooks *hooks, GError **error)
{
    (void)loop;
    (void)address;
    (void)options;
    (void)hooks;
    (void)error;
    static char nothing;
    return (struct peer_stream *)&nothing;
}

struct raft_uv_transport *peer_stream_transport(struct peer_stream *stream)
{
    static struct raft_uv_transport nothing; /* fake_raft_io.c does not look at it */
    (void)stream;
    return &nothing;
}

const char *peer_stream_error(const struct peer_stream *stream)
{
    (void)stream;
    return "";
}

struct tls_watch *peer_stream_credentials(const struct peer_stream *stream)
{
    (void)stream;
    return NULL;
}

const char *peer_stream_refusal(const struct peer_stream *stream, uint64_t id)
{
    (void)stream;
    (void)id;
    return NULL;
}

void peer_stream_free(struct peer_stream *stream)
{
    (void)stream;
}

/* ---- in the place of the data directory */

bool raft_directory_read_mark(const char *data_dir, struct raft_directory_mark *mark,
                              GError **error)
{
    (void)data_dir;
    (void)error;
    *mark = hosts[opening_id].disk->mark;
    return true;
}

bool raft_directory_write_mark(const char *data_dir, const struct raft_directory_mark *mark,
                               GError **error)
{
    (void)data_dir;
    (void)error;
    hosts[opening_id].disk->mark = *mark;
    return true;
}

bool raft_directory_record_install(const char *data_dir, uint64_t term, uint64_t index,
                                   GError **error)
{
    (void)data_dir, (void)term, (void)index, (void)error; /* its disk installs at once */
    return true;
}

char *raft_directory_files(const char *data_dir, GError **error)
{
    (void)error;
    return g_strdup(data_dir);
}

uint64_t raft_directory_snapshot_age_ms(const char *data_dir)
{
    (void)data_dir;
    return UINT64_MAX;
}

bool raft_directory_empty_files(const char *data_dir, GError **error)
{
    (void)data_dir;
    (void)error;
    return true;
}

int raft_directory_lock(const char *data_dir, GError **error)
{
    (void)data_dir;
    (void)error;
    return -1;
}

/* Probes the disk of a frozen Raft node; `data_dir` holds the server's number. */
bool raft_directory_try_disk(const char *data_dir, uint64_t room)
{
    (void)room;
    return !hosts[data_dir[1] - '0'].disk->failing;
}

uint64_t raft_directory_snapshot_bytes(const char *data_dir)
{
    (void)data_dir;
    return hosts[opening_id].disk->snapshot.size;
}

bool raft_directory_move_aside(const char *data_dir, const char *into, GError **error)
{
    (void)data_dir;
    (void)into;
    (void)error;
    return false;
}

/* ---- in the place of the look at libraft's files: they are never damaged */

bool raft_files_read(const char *directory, struct raft_files *files, GError **error)
{
    (void)directory;
    (void)error;
    memset(files, 0, sizeof *files);
    files->has_term = hosts[opening_id].disk->term > 0;
    return true;
}

void raft_files_clear(struct raft_files *files)
{
    (void)files;
}
