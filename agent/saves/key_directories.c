/* key_directories.c — lists the keys that have directories on the node. See copy_job.h. */
#include "agent/saves/copy_job.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/tenancy.h"
#include "lib/base/message.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/manifest/replica.h"
#include <fcntl.h>
#include <string.h>

/* Adds the key if the directory is its own, and has files. */
static void add_key(GPtrArray *found, const char *name, uint64_t key_index, const char *path)
{
    if (key_index == 0 || tenancy_current(path) != key_index) return;
    if (!directory_has_files(AT_FDCWD, path)) return;
    Brood__FilesCopy *copy = message_new(&brood__files_copy__descriptor);
    copy->name = g_strdup(name);
    copy->files_id = key_index;
    MESSAGE_SET(copy, key_index, key_index);
    MESSAGE_SET(copy, is_local, true);
    g_ptr_array_add(found, copy);
}

static void add_data_directories(GPtrArray *found, const char *data_dir)
{
    g_autofree char *parent = g_build_filename(data_dir, "data", NULL);
    g_autoptr(GDir) entries = g_dir_open(parent, 0, NULL);
    EACH_FILE_NAME (entry, entries) {
        g_autofree char *name = child_name_of_file(entry);
        g_autofree char *path = g_build_filename(parent, entry, NULL);
        if (name != NULL && key_name_key(name) != NULL)
            add_key(found, name, tenancy_current(path), path);
    }
}

static void add_declared_directories(GPtrArray *found, const char *data_dir)
{
    g_autofree char *inventory = g_build_filename(data_dir, KEY_DIRECTORIES, NULL);
    g_autoptr(GDir) entries = g_dir_open(inventory, 0, NULL);
    EACH_FILE_NAME (entry, entries) {
        uint64_t key_index;
        g_autofree char *stem = g_strndup(entry, strcspn(entry, "+"));
        g_autofree char *name = files_name_of_entry(stem);
        g_autofree char *owner = name != NULL ? key_files_parse(name, &key_index) : NULL;
        g_autofree char *link = g_build_filename(inventory, entry, NULL);
        g_autofree char *declared = g_file_read_link(link, NULL);
        if (owner != NULL && declared != NULL) add_key(found, owner, key_index, declared);
    }
}

void key_listing_run(void *data)
{
    struct key_listing *listing = data;
    if (listing->flushes) copy_flush_all(listing->data_dir);
    add_data_directories(listing->found, listing->data_dir);
    add_declared_directories(listing->found, listing->data_dir);
}
