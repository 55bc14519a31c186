#include "agent/saves/copy_records.h"
#include "agent/records/record_file.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/base/message.h"
#include "lib/model/manifest/key_files.h"
#include "lib/model/manifest/replica.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

struct copy_records {
    char *directory, *path;
    GMutex mutex;             /* serialises the appends; no loop thread takes it */
    struct record_file *file; /* NULL: it does not exist yet */
};

struct reader {
    copy_record_found *found;
    void *data;
};

static void read_record(const struct record *stored, void *data)
{
    const struct reader *reader = data;
    message_autofree Brood__CopyRecord *record =
        message_unpack(&brood__copy_record__descriptor, NULL, stored->size, stored->bytes);
    if (record != NULL && files_name_is_valid(stored->name) &&
        child_name_is_valid(record->copy->name))
        reader->found(stored->name, g_steal_pointer(&record), reader->data);
}

static bool ensure_file(struct copy_records *records, GError **error)
{
    if (records->file != NULL) return true;
    if (mkdir(records->directory, 0700) != 0 && errno != EEXIST)
        return fail_errno(error, "create directory", records->directory);
    records->file = record_file_open(records->path, error);
    if (records->file == NULL) return false;
    record_file_sync_compactions(records->file);
    return true;
}

struct copy_records *copy_records_open(const char *data_dir, copy_record_found *found, void *data,
                                       GError **error)
{
    struct copy_records *records = g_new0(struct copy_records, 1);
    records->directory = g_build_filename(data_dir, COPIES_DIRECTORY, NULL);
    records->path = g_build_filename(records->directory, "copies.records", NULL);
    g_mutex_init(&records->mutex);
    if (access(records->path, F_OK) != 0 && errno == ENOENT) return records;
    struct reader reader = {found, data};
    bool is_read = ensure_file(records, error);
    if (is_read) is_read = record_file_each(records->file, read_record, &reader, error);
    if (is_read) return records;
    copy_records_close(records);
    return NULL;
}

void copy_records_close(struct copy_records *records)
{
    if (records == NULL) return;
    record_file_close(records->file);
    g_mutex_clear(&records->mutex);
    g_free(records->directory);
    g_free(records->path);
    g_free(records);
}

static bool append(struct copy_records *records, const char *name, const Brood__CopyRecord *record,
                   GError **error)
{
    size_t size = 0;
    g_autofree uint8_t *bytes = record != NULL ? message_pack(&record->base, &size) : NULL;
    LOCK_SCOPE(&records->mutex);
    if (!ensure_file(records, error)) return false;
    if (record == NULL) return record_file_mark(records->file, name, RECORD_GONE, error);
    return record_file_append(records->file, name, bytes, size, error);
}

/* It has a descriptor of its own, so that other records need not wait. A compaction in the
 * meantime has flushed the record as well. */
static bool flush(const struct copy_records *records, GError **error)
{
    autoclose int file = open(records->path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return fail_errno(error, "open", records->path);
    if (fsync(file) != 0) return fail_errno(error, "sync", records->path);
    return new_file_sync_folder(records->directory, error);
}

bool copy_records_write(struct copy_records *records, const char *name,
                        const Brood__CopyRecord *record, bool is_durable, GError **error)
{
    if (!append(records, name, record, error)) return false;
    if (!is_durable) return true;
    return flush(records, error);
}
