#include "controlplane/consensus/raft_files.h"
#include "controlplane/consensus/raft_segment.h"
#include "lib/base/error.h"
#include "lib/base/files/directory_files.h"

#include <glib/gstdio.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#define TYPE_CONFIGURATION 3

struct segment {
    char name[NAME_MAX + 1];
    bool open;
    uint64_t counter;     /* of an open one */
    uint64_t first, last; /* of a closed one */
};
struct snapshot {
    char name[NAME_MAX + 1]; /* of its metadata */
    unsigned long long term, index, stamp;
};
struct reading {
    const char *files;
    struct raft_files *found;
    GArray *segments, *snapshots;
    uint64_t index; /* of the last entry read */
    GError *error;
};

static void free_member(void *data)
{
    struct raft_files_member *member = data;
    g_free(member->address);
    g_free(member);
}

void raft_files_clear(struct raft_files *found)
{
    g_clear_pointer(&found->members, g_ptr_array_unref);
    g_clear_pointer(&found->damage, g_free);
}

static void record_damage(struct reading *reading, const char *name, const char *what)
{
    if (reading->found->damage != NULL) return;
    reading->found->damage = g_strdup_printf("%s: %s", name, what);
}

/* ---- which files there are */

static void record_segment(struct reading *reading, const char *name)
{
    struct segment segment = {0};
    unsigned long long first, last, counter;
    int used = 0;
    if (sscanf(name, "%llu-%llu%n", &first, &last, &used) == 2 && name[used] == '\0') {
        segment.first = first;
        segment.last = last;
    } else if (sscanf(name, "open-%llu%n", &counter, &used) == 1 && name[used] == '\0') {
        segment.open = true;
        segment.counter = counter;
    } else {
        return;
    }
    g_strlcpy(segment.name, name, sizeof segment.name);
    g_array_append_val(reading->segments, segment);
}

/* A snapshot with missing or empty data was never finished, and libraft deletes it. */
static void record_snapshot(struct reading *reading, const char *name)
{
    struct snapshot snapshot = {0};
    int used = 0;
    GStatBuf status;
    if (sscanf(name, "snapshot-%llu-%llu-%llu.meta%n", &snapshot.term, &snapshot.index,
               &snapshot.stamp, &used) != 3 ||
        used == 0 || name[used] != '\0') {
        return;
    }
    g_autofree char *data_name = g_strndup(name, strlen(name) - strlen(".meta"));
    g_autofree char *path = g_build_filename(reading->files, data_name, NULL);
    if (g_stat(path, &status) != 0 || status.st_size == 0) return;
    g_strlcpy(snapshot.name, name, sizeof snapshot.name);
    g_array_append_val(reading->snapshots, snapshot);
}

static int compare_segments(const void *a, const void *b)
{
    const struct segment *left = a, *right = b;
    if (left->open != right->open) return left->open ? 1 : -1;
    uint64_t left_key = left->open ? left->counter : left->first;
    uint64_t right_key = right->open ? right->counter : right->first;
    return left_key < right_key ? -1 : left_key > right_key;
}

static int compare_snapshots(const void *a, const void *b)
{
    const struct snapshot *left = a, *right = b;
    if (left->term != right->term) return left->term < right->term ? -1 : 1;
    if (left->index != right->index) return left->index < right->index ? -1 : 1;
    return left->stamp < right->stamp ? -1 : left->stamp > right->stamp;
}

static bool list_files(struct reading *reading)
{
    g_autoptr(GDir) directory = g_dir_open(reading->files, 0, &reading->error);
    if (directory == NULL) return false;
    EACH_FILE_NAME (name, directory) {
        record_segment(reading, name);
        record_snapshot(reading, name);
    }
    g_array_sort(reading->segments, compare_segments);
    g_array_sort(reading->snapshots, compare_snapshots);
    return true;
}

/* ---- reading one */

/* Returns NULL and sets reading->error on failure. A missing file reads as empty. */
static GBytes *read_file(struct reading *reading, const char *name)
{
    g_autofree char *path = g_build_filename(reading->files, name, NULL);
    g_autoptr(GError) error = NULL;
    char *bytes;
    gsize size;
    if (g_file_get_contents(path, &bytes, &size, &error)) return g_bytes_new_take(bytes, size);
    if (error_is(error, ERROR_NOT_FOUND)) return g_bytes_new(NULL, 0);
    g_propagate_error(&reading->error, g_steal_pointer(&error));
    return NULL;
}

static void add_member(void *data, uint64_t id, const char *address, unsigned role)
{
    const struct reading *reading = data;
    struct raft_files_member *member = g_new(struct raft_files_member, 1);
    *member = (struct raft_files_member){.id = id, .address = g_strdup(address), .role = role};
    g_ptr_array_add(reading->found->members, member);
}

static void add_entry(void *data, const struct raft_segment_entry *entry)
{
    struct reading *reading = data;
    struct raft_files *found = reading->found;
    const struct raft_members_visitor check = {0}, collect = {add_member, reading};
    reading->index++;
    if (found->first_index == 0) found->first_index = reading->index;
    if (reading->index >= found->last_index) {
        found->last_index = reading->index;
        found->last_term = entry->term;
    }
    if (entry->type != TYPE_CONFIGURATION || reading->index <= found->members_index) return;
    if (!raft_members_read(entry->data, entry->size, &check)) {
        record_damage(reading, "the log", "the list of cluster members is invalid");
        return;
    }
    g_ptr_array_set_size(found->members, 0);
    found->members_index = reading->index;
    raft_members_read(entry->data, entry->size, &collect);
}

static bool read_snapshot(struct reading *reading)
{
    struct raft_files *found = reading->found;
    const struct raft_members_visitor collect = {add_member, reading};
    if (reading->snapshots->len == 0) return true;
    const struct snapshot *newest =
        &g_array_index(reading->snapshots, struct snapshot, reading->snapshots->len - 1);
    g_autoptr(GBytes) bytes = read_file(reading, newest->name);
    if (bytes == NULL) return false;
    gsize size;
    const uint8_t *start = g_bytes_get_data(bytes, &size);
    const char *fault = raft_snapshot_meta_read(start, size, &found->members_index, &collect);
    if (fault != NULL) record_damage(reading, newest->name, fault);
    g_autofree char *data_name = g_strndup(newest->name, strlen(newest->name) - strlen(".meta"));
    g_autoptr(GBytes) content = read_file(reading, data_name);
    if (content == NULL) return false;
    start = g_bytes_get_data(content, &size);
    fault = raft_snapshot_data_check(start, size);
    if (fault != NULL) record_damage(reading, data_name, fault);
    found->snapshot_bytes = size;
    found->snapshot_index = found->last_index = newest->index;
    found->snapshot_term = found->last_term = newest->term;
    return true;
}

static bool read_segment(struct reading *reading, const struct segment *segment)
{
    g_autoptr(GBytes) bytes = read_file(reading, segment->name);
    if (bytes == NULL) return false;
    gsize size;
    const uint8_t *start = g_bytes_get_data(bytes, &size);
    static const uint8_t nothing[1];
    const char *fault =
        raft_segment_read(start != NULL ? start : nothing, size, segment->open, add_entry, reading);
    if (fault != NULL) record_damage(reading, segment->name, fault);
    else if (!segment->open && reading->index != segment->last)
        record_damage(reading, segment->name, "the number of entries does not match the file name");
    return true;
}

static bool read_metadata(struct reading *reading)
{
    static const char *const names[] = {"metadata1", "metadata2"};
    struct raft_metadata each[2], chosen;
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autoptr(GBytes) bytes = read_file(reading, names[i]);
        if (bytes == NULL) return false;
        gsize size;
        const uint8_t *start = g_bytes_get_data(bytes, &size);
        if (!raft_metadata_read(start, size, &each[i]))
            record_damage(reading, names[i], "the file contains no valid term and vote");
    }
    const char *fault = raft_metadata_choose(&each[0], &each[1], &chosen);
    if (fault != NULL) record_damage(reading, "metadata1, metadata2", fault);
    reading->found->has_term = chosen.version > 0;
    reading->found->term = chosen.term;
    reading->found->vote = chosen.vote;
    return true;
}

/* ---- the log */

/* The position of the first segment that libraft loads: the start of the last contiguous run of
 * closed segments, provided that the run reaches the snapshot. */
static guint find_start(const struct reading *reading)
{
    const GArray *segments = reading->segments;
    guint closed = 0;
    while (closed < segments->len && !g_array_index(segments, struct segment, closed).open)
        closed++;
    if (closed == 0 || reading->snapshots->len == 0) return 0;
    const struct segment *last = &g_array_index(segments, struct segment, closed - 1);
    if (last->last < reading->found->snapshot_index && closed == segments->len) return closed;
    guint start = closed - 1;
    while (start > 0 && g_array_index(segments, struct segment, start - 1).last + 1 ==
                            g_array_index(segments, struct segment, start).first) {
        start--;
    }
    return start;
}

static bool read_segments(struct reading *reading)
{
    guint start = find_start(reading);
    for (guint i = start; i < reading->segments->len; i++) {
        const struct segment *segment = &g_array_index(reading->segments, struct segment, i);
        uint64_t snapshot = reading->found->snapshot_index;
        if (i == start) {
            bool behind = !segment->open && snapshot > 0 && segment->first <= snapshot + 1;
            reading->index = behind ? segment->first - 1 : snapshot;
        }
        if (!segment->open && segment->first != reading->index + 1)
            record_damage(reading, segment->name, "earlier log entries are missing");
        /* The indexes of the entries after a damaged segment are unknown. */
        if (reading->found->damage != NULL) return true;
        if (!read_segment(reading, segment)) return false;
    }
    if (start < reading->segments->len && reading->index < reading->found->snapshot_index &&
        reading->found->damage == NULL) {
        record_damage(reading, "the log", "the last entry is older than the newest snapshot");
    }
    return true;
}

static void check_term(struct reading *reading)
{
    const struct raft_files *found = reading->found;
    bool log = found->last_index > 0;
    if (log && !found->has_term)
        record_damage(reading, "metadata1, metadata2", "the term and the vote are missing");
    else if (log && found->last_term > found->term)
        record_damage(reading, "metadata1, metadata2",
                      "the stored term is lower than the term of the last log entry");
}

bool raft_files_read(const char *files, struct raft_files *found, GError **error)
{
    struct reading reading = {.files = files, .found = found};
    memset(found, 0, sizeof *found);
    found->members = g_ptr_array_new_with_free_func(free_member);
    reading.segments = g_array_new(FALSE, FALSE, sizeof(struct segment));
    reading.snapshots = g_array_new(FALSE, FALSE, sizeof(struct snapshot));
    bool done = list_files(&reading);
    if (done) done = read_metadata(&reading);
    if (done) done = read_snapshot(&reading);
    if (done) done = read_segments(&reading);
    if (done) check_term(&reading);
    g_array_unref(reading.segments);
    g_array_unref(reading.snapshots);
    if (done) return true;
    raft_files_clear(found);
    g_propagate_error(error, reading.error);
    return false;
}
