/* fake_store.c — agent/records/store.h over a simulated disk. */
#include "agent/records/decide/end_mark.h"
#include "agent/records/store.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/resources.h"
#include "lib/model/limits.h"
#include "tests/simulation/node.h"
#include <string.h>

#define HEADER_SIZE 25 /* as in record_file.c, with the end of the name */

static struct node_disk *disk_of(const struct store *store)
{
    return &((struct agent_node *)(uintptr_t)store)->disk;
}

/* As identity.c: an instance for each start, and those before it. */
static void begin(struct identity *identity, const struct agent_node *node, unsigned start)
{
    identity->same_boot = strcmp(identity->boot_id, node->boot_id) == 0;
    g_free(identity->boot_id);
    identity->boot_id = g_strdup(node->boot_id);
    if (identity->instance != NULL) {
        g_ptr_array_insert(identity->former, 0, identity->instance);
        if (identity->former->len > LIMIT_AGENT_STARTS)
            g_ptr_array_set_size(identity->former, LIMIT_AGENT_STARTS);
    }
    identity->instance = g_strdup_printf("start-%u-%u", node->number, start);
}

struct store *store_open(const char *directory, const struct secret_keys *keys, GError **error)
{
    struct agent_node *node = node_of_process(world_current());
    struct node_disk *disk = &node->disk;
    (void)directory;
    (void)keys;
    (void)error;
    begin(&disk->identity, node, ++disk->starts);
    return (struct store *)node;
}

void store_close(struct store *store)
{
    (void)store;
}

const struct identity *store_identity(const struct store *store)
{
    return &disk_of(store)->identity;
}

/* A full disk shows no shortage, because the agent would then look for artifacts on the real one.
 */
struct resources resources_measure(const char *data_dir)
{
    (void)data_dir;
    return (struct resources){.read_only = node_of_process(world_current())->disk.read_only};
}

uint32_t resources_measure_millicores(pid_t parent, const char *cgroup)
{
    (void)parent, (void)cgroup;
    return 1000;
}

struct supply resources_measure_memory(const char *cgroup)
{
    (void)cgroup;
    return (struct supply){0};
}

static bool is_writable(const struct store *store, GError **error)
{
    return !disk_of(store)->read_only || error_set(error, ERROR_FAILED, "the disk is read-only");
}

static bool may_write(struct store *store, size_t size, GError **error)
{
    struct node_disk *disk = disk_of(store);
    if (!is_writable(store, error)) return false;
    if (!disk->failing || disk->used + size <= disk->space) {
        disk->used += size;
        return true;
    }
    return error_set(error, ERROR_NO_SPACE, "no space is left");
}

bool store_write(struct store *store, const char *name, const uint8_t *bytes, size_t size,
                 GError **error)
{
    if (!may_write(store, size + strlen(name) + HEADER_SIZE, error)) return false;
    g_tree_replace(disk_of(store)->records, g_strdup(name), g_bytes_new(bytes, size));
    return true;
}

size_t store_write_many(struct store *store, GPtrArray *records, GError **error)
{
    bool saved = true;
    for (guint i = 0; i < records->len && saved; i++) {
        size_t size;
        const uint8_t *bytes = g_bytes_get_data(g_ptr_array_index(records, i), &size);
        Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, bytes);
        saved = store_write(store, record->status->name, bytes, size, error);
        brood__agent_record__free_unpacked(record, NULL);
    }
    return saved ? records->len : 0;
}

/* In place, as a full disk lets it be done. */
bool store_forget(struct store *store, const char *name, GError **error)
{
    if (!g_tree_lookup(disk_of(store)->records, name)) return true;
    if (!is_writable(store, error)) return false;
    g_tree_remove(disk_of(store)->records, name);
    return true;
}

static GBytes *pack(const Brood__AgentRecord *record)
{
    size_t size = brood__agent_record__get_packed_size(record);
    uint8_t *bytes = g_malloc(size);
    brood__agent_record__pack(record, bytes);
    return g_bytes_new_take(bytes, size);
}

bool store_record_end(struct store *store, const Brood__ChildStatus *status, GError **error)
{
    GTree *records = disk_of(store)->records;
    size_t size = 0;
    GBytes *packed = g_tree_lookup(records, status->name);
    const uint8_t *bytes = packed != NULL ? g_bytes_get_data(packed, &size) : NULL;
    if (bytes == NULL) return true;
    if (!is_writable(store, error)) return false;
    Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, bytes);
    bool same = record->status->epoch == status->epoch;
    if (same) {
        end_mark_apply(record->status, end_mark_of(status));
        g_tree_replace(records, g_strdup(status->name), pack(record));
    }
    brood__agent_record__free_unpacked(record, NULL);
    return same || store_forget(store, status->name, error);
}

struct visitor {
    void (*found)(const Brood__AgentRecord *record, void *data);
    void *data;
};

static gboolean find_one(gpointer name, gpointer bytes, gpointer data)
{
    const struct visitor *visitor = data;
    size_t size;
    const uint8_t *packed = g_bytes_get_data(bytes, &size);
    Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, packed);
    (void)name;
    visitor->found(record, visitor->data);
    brood__agent_record__free_unpacked(record, NULL);
    return FALSE;
}

bool store_each(struct store *store, void (*found)(const Brood__AgentRecord *record, void *data),
                void *data, GError **error)
{
    struct visitor visitor = {found, data};
    (void)error;
    g_tree_foreach(disk_of(store)->records, find_one, &visitor);
    return true;
}

/* No simulated child has a runner, so none needs a clean-up. */

bool store_write_cleanup(struct store *store, const Brood__OwedCleanup *owed, GError **error)
{
    (void)store, (void)owed, (void)error;
    g_assert_not_reached();
}

bool store_forget_cleanup(struct store *store, const char *name, GError **error)
{
    (void)store, (void)name, (void)error;
    g_assert_not_reached();
}

char *store_cleanup_path(const struct store *store, const char *name)
{
    (void)store, (void)name;
    g_assert_not_reached();
}

bool store_has_cleanup(const struct store *store, const char *name)
{
    (void)store, (void)name;
    g_assert_not_reached();
}

void store_each_cleanup(struct store *store,
                        void (*found)(const Brood__OwedCleanup *owed, void *data), void *data)
{
    (void)store, (void)found, (void)data;
}

bool store_write_lease(struct store *store, const struct warden_lease *lease, uint64_t expires_ms,
                       GError **error)
{
    struct node_disk *disk = disk_of(store);
    if (disk->failing && !may_write(store, 1u << 12, error)) return false;
    disk->lease_expires_ms = expires_ms;
    disk->lease = *lease;
    g_strlcpy(disk->lease_boot, disk->identity.boot_id, sizeof disk->lease_boot);
    return true;
}

bool store_take_lease(struct store *store, struct warden_lease *lease)
{
    struct node_disk *disk = disk_of(store);
    bool has_lease = clock_boot_ms() < disk->lease_expires_ms;
    disk->lease_expires_ms = 0;
    if (!has_lease || strcmp(disk->lease_boot, disk->identity.boot_id) != 0) return false;
    *lease = disk->lease;
    return true;
}

bool store_write_servers(struct store *store, const char *given, const char *servers,
                         GError **error)
{
    (void)store;
    (void)given;
    (void)servers;
    (void)error;
    return true;
}

char *store_read_servers(const char *directory, const char *given)
{
    (void)directory;
    (void)given;
    return NULL;
}

/* There is only one cluster here. The linker wraps the product's function (see local.mk). */
bool __wrap_identity_write_cluster(const char *directory, const char *cluster_id, GError **error);

bool __wrap_identity_write_cluster(const char *directory, const char *cluster_id, GError **error)
{
    (void)directory, (void)cluster_id, (void)error;
    return true;
}

/* A node has one agent at a time here. */
bool store_claim(struct store *store, const char *pid_file, GError **error)
{
    (void)store;
    (void)pid_file;
    (void)error;
    return true;
}
