#include "tests/simulation/raft_wire.h"
#include "tests/simulation/raft_disk.h"
#include <string.h>

static void entries_copy(struct raft_append_entries *append)
{
    size_t size = 0;
    const struct raft_entry *from = append->entries;
    if (append->n_entries == 0) {
        append->entries = NULL;
        return;
    }
    for (unsigned i = 0; i < append->n_entries; i++)
        size += from[i].buf.len;
    uint8_t *batch = raft_malloc(MAX(size, 1));
    append->entries = raft_calloc(append->n_entries, sizeof *append->entries);
    size = 0;
    for (unsigned i = 0; i < append->n_entries; i++) {
        append->entries[i] = from[i];
        append->entries[i].batch = batch;
        append->entries[i].buf.base = batch + size;
        if (from[i].buf.len > 0) memcpy(batch + size, from[i].buf.base, from[i].buf.len);
        size += from[i].buf.len;
    }
}

void raft_wire_free(void *data)
{
    struct raft_wire *message = data;
    struct raft_message *inside = &message->message;
    if (inside->type == RAFT_IO_APPEND_ENTRIES && inside->append_entries.entries != NULL) {
        raft_free(inside->append_entries.entries[0].batch);
        raft_free(inside->append_entries.entries);
    } else if (inside->type == RAFT_IO_INSTALL_SNAPSHOT) {
        raft_configuration_close(&inside->install_snapshot.conf);
        raft_free(inside->install_snapshot.data.base);
    }
    g_free(message);
}

struct raft_wire *raft_wire_new(const struct raft_message *message, raft_id from,
                                const char *address, raft_id to)
{
    struct raft_wire *copy = g_new0(struct raft_wire, 1);
    copy->message = *message;
    copy->to = to;
    copy->message.server_id = from;
    copy->message.server_address = address;
    if (message->type == RAFT_IO_APPEND_ENTRIES) {
        entries_copy(&copy->message.append_entries);
    } else if (message->type == RAFT_IO_INSTALL_SNAPSHOT) {
        struct raft_install_snapshot *install = &copy->message.install_snapshot;
        raft_disk_members_copy(&message->install_snapshot.conf, &install->conf);
        install->data.base = raft_malloc(install->data.len);
        memcpy(install->data.base, message->install_snapshot.data.base, install->data.len);
    }
    return copy;
}
