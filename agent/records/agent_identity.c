#include "agent/records/agent_identity.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/files/small_file.h"
#include "lib/base/random.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define BOOT_ID_FILE "/proc/sys/kernel/random/boot_id"
#define MACHINE_ID_FILE "/etc/machine-id"
#define ID_SIZE 32
static_assert(ID_SIZE == 2 * RANDOM_ID_BYTES);

/* The machine id must not be exposed directly: see machine-id(5). */
static char *machine_digest(void)
{
    g_autofree char *machine = small_file_read(MACHINE_ID_FILE, NULL);
    if (machine == NULL || machine[0] == '\0') return g_strdup("none");
    g_autofree char *salted = g_strconcat("brood agent ", machine, NULL);
    char *digest = g_compute_checksum_for_string(G_CHECKSUM_SHA256, salted, -1);
    digest[ID_SIZE] = '\0';
    return digest;
}

/* ---------------------------------------------------------------- the id and its place */

struct place {
    char id[ID_SIZE + 1], machine[ID_SIZE + 1], boot_id[64];
    uintmax_t inode, device;
};

/* Device numbers may change at a reboot. */
static bool is_here(const struct place *place, const struct identity *identity,
                    const struct stat *status)
{
    return strlen(place->id) == ID_SIZE && strcmp(place->machine, identity->machine) == 0 &&
           place->inode == status->st_ino &&
           (strcmp(place->boot_id, identity->boot_id) != 0 || place->device == status->st_dev);
}

/* Returns false with errno set. */
static bool print_place(const struct identity *identity, int file)
{
    struct stat status;
    if (fstat(file, &status) != 0) return false;
    int size = dprintf(file, "%s %s %ju %s %ju\n", identity->id, identity->machine,
                       (uintmax_t)status.st_ino, identity->boot_id, (uintmax_t)status.st_dev);
    if (size <= 0) return false;
    return fsync(file) == 0;
}

/* Replaces the file durably, so that a reboot cannot restore an older version. The file contains
 * its own inode number. */
static bool write_place(const struct identity *identity, const char *path, GError **error)
{
    g_autofree char *new_path = g_strconcat(path, ".new", NULL);
    autoclose int file = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file < 0) return fail_errno(error, "create", new_path);
    if (!print_place(identity, file)) return fail_errno(error, "write", new_path);
    g_autofree char *directory = g_path_get_dirname(path);
    if (rename(new_path, path) != 0) return fail_errno(error, "rename to", path);
    return new_file_sync_folder(directory, error);
}

static bool read_place(struct identity *identity, const char *path, struct place *place)
{
    struct stat status;
    g_autofree char *text = small_file_read(path, NULL);
    if (text == NULL || stat(path, &status) != 0) return false;
    bool whole = sscanf(text, "%32s %32s %ju %63s %ju", place->id, place->machine, &place->inode,
                        place->boot_id, &place->device) == 5;
    identity->was_copied = !whole || !is_here(place, identity, &status);
    return !identity->was_copied;
}

static bool read_id(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "agent-id", NULL);
    struct place place;
    if (read_place(identity, path, &place)) {
        identity->id = g_strdup(place.id);
        identity->same_boot = strcmp(place.boot_id, identity->boot_id) == 0;
        return true;
    }
    identity->is_new = true;
    identity->id = random_id_new(error);
    return identity->id != NULL;
}

/* ---------------------------------------------------------------- its starts */

static bool read_instances(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "instances", NULL);
    g_autofree char *text = identity->is_new ? NULL : small_file_read(path, NULL);
    g_auto(GStrv) lines = g_strsplit(text != NULL ? text : "", "\n", LIMIT_AGENT_STARTS + 1);
    identity->former = g_ptr_array_new_with_free_func(g_free);
    identity->instance = random_id_new(error);
    for (size_t i = 0; lines[i] != NULL && i < LIMIT_AGENT_STARTS; i++)
        if (strlen(lines[i]) == ID_SIZE) g_ptr_array_add(identity->former, g_strdup(lines[i]));
    return identity->instance != NULL;
}

/* The write is durable: if a power cut lost the latest instance, the servers would take the next
 * one for a copy of this agent. */
static bool write_instances(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "instances", NULL);
    g_autoptr(GString) text = g_string_new(identity->instance);
    EACH_POINTER (const char, former, identity->former)
        g_string_append_printf(text, "\n%s", former);
    g_string_append_c(text, '\n');
    if (!identity->same_boot || identity->former->len == 0)
        return new_file_replace(path, text->str, text->len, error);
    if (new_file_replace(path, text->str, text->len, NULL)) return true;
    /* The servers would refuse the successor of an instance that is not in the file. */
    g_free(identity->instance);
    identity->instance = g_ptr_array_steal_index(identity->former, 0);
    return true;
}

/* ---------------------------------------------------------------- its cluster */

/* The file names its cluster, so that it has no effect once the node has joined another one. */
static bool read_era(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "era", NULL);
    if (access(path, F_OK) != 0 && errno == ENOENT) return true;
    g_autofree char *text = small_file_read(path, error);
    if (text == NULL) return false;
    g_auto(GStrv) words = g_strsplit(text, " ", 2);
    const char *number = g_strv_length(words) == 2 ? words[1] : "";
    guint64 era_id;
    if (!g_ascii_string_to_unsigned(number, 10, 0, G_MAXUINT64, &era_id, NULL))
        return error_set(error, ERROR_INVALID, "'%s' does not contain a valid era", path);
    if (g_strcmp0(words[0], identity->cluster_id) == 0) identity->era_id = era_id;
    return true;
}

bool identity_write_era(const char *directory, const char *cluster_id, uint64_t era_id,
                        GError **error)
{
    g_autofree char *path = g_build_filename(directory, "era", NULL);
    g_autofree char *text = g_strdup_printf("%s %" G_GUINT64_FORMAT "\n", cluster_id, era_id);
    return new_file_replace(path, text, strlen(text), error);
}

/* An unreadable file is an error: without an id, the agent would join any cluster. */
static bool read_cluster(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "cluster-id", NULL);
    if (access(path, F_OK) != 0 && errno == ENOENT) return true;
    identity->cluster_id = small_file_read(path, error);
    if (identity->cluster_id == NULL) return false;
    if (!name_is_valid(identity->cluster_id))
        return error_set(error, ERROR_INVALID, "'%s' does not contain a valid cluster id", path);
    return read_era(identity, directory, error);
}

bool identity_write_cluster(const char *directory, const char *cluster_id, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "cluster-id", NULL);
    g_autofree char *text = g_strconcat(cluster_id, "\n", NULL);
    return new_file_replace(path, text, strlen(text), error);
}

/* ---------------------------------------------------------------- opening and closing */

bool identity_read(struct identity *identity, const char *directory, GError **error)
{
    *identity = (struct identity){.machine = machine_digest(),
                                  .boot_id = small_file_read(BOOT_ID_FILE, NULL)};
    if (identity->boot_id == NULL) return fail_errno(error, "read", BOOT_ID_FILE);
    if (!read_cluster(identity, directory, error)) return false;
    if (!read_id(identity, directory, error)) return false;
    return read_instances(identity, directory, error);
}

bool identity_open(struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "agent-id", NULL);
    if (!identity_read(identity, directory, error)) return false;
    if (!identity->is_new && !identity->same_boot) {
        if (!write_place(identity, path, error)) return false;
    }
    return write_instances(identity, directory, error);
}

bool identity_settle(const struct identity *identity, const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, "agent-id", NULL);
    if (!identity->is_new) return true;
    return write_place(identity, path, error);
}

void identity_close(struct identity *identity)
{
    g_free(identity->id);
    g_free(identity->boot_id);
    g_free(identity->machine);
    g_free(identity->instance);
    g_free(identity->cluster_id);
    if (identity->former != NULL) g_ptr_array_unref(identity->former);
}
