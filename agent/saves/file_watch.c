#include "agent/saves/file_watch.h"
#include "lib/base/each.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/background.h"
#include "lib/base/threshold.h"
#include "lib/pack/entry_stream.h"
#include <errno.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <sys/vfs.h>
#include <unistd.h>

#define FILE_EVENTS (IN_OPEN | IN_MODIFY | IN_ATTRIB | IN_CLOSE_WRITE | IN_DONT_FOLLOW)
#define NAME_EVENTS (IN_CREATE | IN_DELETE | IN_MOVE)
#define MARKS_MAX 8192 /* of one watch; a walk is not much slower than examining so many */
/* The kernel merges repeated events meanwhile. Its queue has room for 16,384 by default. */
#define PAUSE_US 10000
#define READS_MAX 16      /* of one buffer each, which is more than that queue holds */
#define REMOVALS_MAX 1024 /* in one round of the thread; each causes an event */

struct watched {
    struct file_watch *watch;
    int descriptor;
    uint64_t inode;
    char path[];
};

struct file_watcher {
    uint64_t inodes_max;
    atomic_uint blind_count;
    GMutex mutex; /* protects what follows, and the watches; inotify's reads never block */
    int inotify;  /* -1: it has not been opened */
    int wake;     /* an eventfd for the thread */
    GThread *thread;
    bool is_closed;
    GHashTable *watched;  /* descriptor → struct watched */
    GHashTable *released; /* the descriptors that the thread has yet to remove */
    unsigned overflows;
    alignas(struct inotify_event) char events[64 * 1024];
};

struct file_watch {
    struct file_watcher *watcher;
    uint64_t inodes_max; /* of the node, beyond which this one adds none */
    enum {
        WATCH_ACTIVE,
        WATCH_CROWDED,   /* the node had too few watches left */
        WATCH_ABANDONED, /* for good */
    } state;
    uint64_t wanted_count;      /* with WATCH_CROWDED: the room at which it tries again */
    GHashTable *inodes;         /* inode number → struct watched, which the watcher owns */
    unsigned overflows;         /* of the watcher, when the marks were last taken */
    GTree *marks;               /* since then */
    GTree *taken;               /* only the comparison's thread uses it */
    bool has_writes, has_names; /* among `marks` */
    bool took_writes;
    bool is_local; /* see file_system_is_local */
};

bool file_system_is_local(int file)
{
    struct statfs disk;
    if (fstatfs(file, &disk) != 0) return false;
    uint32_t type = (uint32_t)disk.f_type;
    return type == EXT4_SUPER_MAGIC || type == XFS_SUPER_MAGIC || type == BTRFS_SUPER_MAGIC ||
           type == TMPFS_MAGIC;
}

/* ---------------------------------------------------------------- marks */

static void add_mark(GTree *marks, const char *path, unsigned flags)
{
    unsigned old = GPOINTER_TO_UINT(g_tree_lookup(marks, path));
    if (old == 0 && g_tree_nnodes(marks) >= MARKS_MAX && *path != '\0')
        add_mark(marks, "", MARK_TREE);
    else if ((old | flags) != old)
        g_tree_insert(marks, g_strdup(path), GUINT_TO_POINTER(old | flags));
}

/* ---------------------------------------------------------------- events, with the mutex */

static void forget(struct watched *watched)
{
    struct file_watch *watch = watched->watch;
    if (g_hash_table_lookup(watch->inodes, &watched->inode) == watched)
        g_hash_table_remove(watch->inodes, &watched->inode);
    g_hash_table_remove(watch->watcher->watched, GINT_TO_POINTER(watched->descriptor));
}

/* The kernel's watch is removed later, because that takes long for a large directory. */
static void release(struct watched *watched)
{
    g_hash_table_add(watched->watch->watcher->released, GINT_TO_POINTER(watched->descriptor));
    forget(watched);
}

static void release_all(struct file_watch *watch)
{
    g_autoptr(GList) all = g_hash_table_get_values(watch->inodes);
    EACH_LINKED (struct watched, watched, all)
        release(watched);
    if (all != NULL) eventfd_write(watch->watcher->wake, 1);
}

static void follow_event(struct file_watcher *watcher, const struct inotify_event *event)
{
    if ((event->mask & IN_Q_OVERFLOW) != 0) watcher->overflows++;
    struct watched *watched = g_hash_table_lookup(watcher->watched, GINT_TO_POINTER(event->wd));
    if (watched == NULL) return;
    struct file_watch *watch = watched->watch;
    if ((event->mask & NAME_EVENTS) != 0) {
        g_autofree char *path = g_build_filename(watched->path, event->name, NULL);
        add_mark(watch->marks, path, MARK_ENTRY | MARK_TREE);
        watch->has_names = true;
    } else if ((event->mask & IN_OPEN) != 0) {
        add_mark(watch->marks, watched->path, MARK_OPENED);
    } else if (event->len == 0) { /* an entry with a name has a watch of its own */
        bool is_write = (event->mask & IN_MODIFY) != 0;
        add_mark(watch->marks, watched->path, is_write ? MARK_ENTRY | MARK_WRITTEN : MARK_ENTRY);
        watch->has_writes |= is_write;
    }
    if ((event->mask & IN_IGNORED) != 0) forget(watched);
}

/* Afterwards, every event from before the call has been followed, or counts as lost. */
static void drain(struct file_watcher *watcher)
{
    for (unsigned reads = 0; watcher->inotify >= 0; reads++) {
        ssize_t size = read(watcher->inotify, watcher->events, sizeof watcher->events);
        for (ssize_t offset = 0; offset < size;) {
            const struct inotify_event *event = (const void *)&watcher->events[offset];
            follow_event(watcher, event);
            offset += (ssize_t)(sizeof *event + event->len);
        }
        if (size < 0 ? errno == EAGAIN : (size_t)size < sizeof watcher->events / 2) return;
        if (size >= 0 && reads < READS_MAX) continue;
        watcher->overflows++;
        return;
    }
}

/* ---------------------------------------------------------------- the watcher */

/* Returns false once the watcher is closed. */
static bool run_round(struct file_watcher *watcher)
{
    eventfd_t ignored;
    void *descriptor;
    LOCK_SCOPE(&watcher->mutex);
    GHashTableIter released = hash_table_iterator(watcher->released);
    for (int i = 0; i < REMOVALS_MAX && g_hash_table_iter_next(&released, &descriptor, NULL); i++) {
        inotify_rm_watch(watcher->inotify, GPOINTER_TO_INT(descriptor));
        g_hash_table_iter_remove(&released);
    }
    if (g_hash_table_size(watcher->released) == 0) eventfd_read(watcher->wake, &ignored);
    drain(watcher);
    return !watcher->is_closed;
}

static void *run(void *data)
{
    struct file_watcher *watcher = data;
    struct pollfd wanted[] = {{watcher->inotify, POLLIN, 0}, {watcher->wake, POLLIN, 0}};
    while (run_round(watcher)) {
        g_usleep(PAUSE_US);
        poll(wanted, G_N_ELEMENTS(wanted), -1);
    }
    return NULL;
}

/* With the mutex. */
static bool start(struct file_watcher *watcher)
{
    if (watcher->wake < 0) watcher->wake = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    if (watcher->inotify < 0) watcher->inotify = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    g_autoptr(GError) error = NULL;
    if (watcher->thread == NULL && watcher->wake >= 0 && watcher->inotify >= 0)
        watcher->thread = background_thread_start("file-watch", run, watcher, &error);
    return watcher->thread != NULL;
}

struct file_watcher *file_watcher_new(uint64_t inodes_max)
{
    struct file_watcher *watcher = g_new0(struct file_watcher, 1);
    watcher->inodes_max = inodes_max;
    watcher->inotify = watcher->wake = -1;
    watcher->watched = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    watcher->released = g_hash_table_new(NULL, NULL);
    g_mutex_init(&watcher->mutex);
    return watcher;
}

void file_watcher_free(struct file_watcher *watcher)
{
    if (watcher->thread != NULL) {
        g_mutex_lock(&watcher->mutex);
        watcher->is_closed = true;
        eventfd_write(watcher->wake, 1);
        g_mutex_unlock(&watcher->mutex);
        g_thread_join(watcher->thread);
    }
    if (watcher->inotify >= 0) close(watcher->inotify);
    if (watcher->wake >= 0) close(watcher->wake);
    g_hash_table_unref(watcher->watched);
    g_hash_table_unref(watcher->released);
    g_mutex_clear(&watcher->mutex);
    g_free(watcher);
}

unsigned file_watcher_count_blind(struct file_watcher *watcher)
{
    return watcher->blind_count;
}

/* ---------------------------------------------------------------- one directory */

struct file_watch *file_watch_new(struct file_watcher *watcher, bool is_preferred)
{
    struct file_watch *watch = g_new(struct file_watch, 1);
    *watch = (struct file_watch){.watcher = watcher,
                                 .inodes_max = watcher->inodes_max / (is_preferred ? 1 : 2),
                                 .inodes = g_hash_table_new(g_int64_hash, g_int64_equal),
                                 .marks = g_tree_new_full(entry_path_order, NULL, g_free, NULL),
                                 .taken = g_tree_new_full(entry_path_order, NULL, g_free, NULL)};
    file_watch_mark_all(watch);
    return watch;
}

void file_watch_free(struct file_watch *watch)
{
    if (watch == NULL) return;
    g_mutex_lock(&watch->watcher->mutex);
    release_all(watch);
    g_mutex_unlock(&watch->watcher->mutex);
    if (watch->state != WATCH_ACTIVE) watch->watcher->blind_count--;
    g_hash_table_unref(watch->inodes);
    g_tree_unref(watch->marks);
    g_tree_unref(watch->taken);
    g_free(watch);
}

/* With the mutex. Whether it could add a watch if it had `more` than now. A directory
 * without watches has to be walked, so a large one may take more than threshold.h would allow. */
static bool has_room(const struct file_watch *watch, uint64_t more)
{
    return threshold_allows((g_hash_table_size(watch->inodes) + more) / 4,
                            g_hash_table_size(watch->watcher->watched) + more, watch->inodes_max);
}

/* With the mutex. A comparison in progress may rely on the marks, so only the next one is told. */
static void go_blind(struct file_watch *watch, bool is_crowded)
{
    if (watch->state == WATCH_ACTIVE) watch->watcher->blind_count++;
    watch->state = is_crowded ? WATCH_CROWDED : WATCH_ABANDONED;
    watch->wanted_count = 2 * (g_hash_table_size(watch->inodes) + 1);
    release_all(watch);
}

void file_watch_abandon(struct file_watch *watch)
{
    LOCK_SCOPE(&watch->watcher->mutex);
    go_blind(watch, false);
}

/* With the mutex. The kernel returns the same descriptor for the same inode, also if that is about
 * to be removed, or is in another child's directory. */
static bool record(struct file_watch *watch, int descriptor, const char *path, uint64_t inode)
{
    struct file_watcher *watcher = watch->watcher;
    struct watched *old = g_hash_table_lookup(watcher->watched, GINT_TO_POINTER(descriptor));
    if (old != NULL && old->watch != watch) {
        go_blind(watch, false);
        return false;
    }
    if (old != NULL && old->inode == inode && g_str_equal(old->path, path)) return false;
    if (old != NULL) forget(old);
    /* The number has been reused, or the name was given to another file during a check. */
    struct watched *former = g_hash_table_lookup(watch->inodes, &inode);
    if (former != NULL) {
        add_mark(watch->marks, former->path, MARK_ENTRY | MARK_TREE);
        release(former);
    }
    struct watched *watched = g_malloc(sizeof *watched + strlen(path) + 1);
    *watched = (struct watched){watch, descriptor, inode};
    memcpy(watched->path, path, strlen(path) + 1);
    g_hash_table_remove(watcher->released, GINT_TO_POINTER(descriptor));
    g_hash_table_insert(watcher->watched, GINT_TO_POINTER(descriptor), watched);
    g_hash_table_insert(watch->inodes, &watched->inode, watched);
    return true;
}

/* The mutex keeps the thread from removing a released watch that the kernel has just returned. The
 * name has just been looked up, so this needs no I/O. */
bool file_watch_add(struct file_watch *watch, int parent, const char *name, const char *path,
                    uint64_t inode, bool is_directory)
{
    struct file_watcher *watcher = watch->watcher;
    if (watch->state != WATCH_ACTIVE) return false;
    /* On any file system, the kernel reports the names that this machine creates. */
    if (!watch->is_local && *path != '\0') {
        file_watch_abandon(watch);
        return false;
    }
    g_autofree char *reachable = g_strdup_printf("/proc/self/fd/%d/%s", parent, name);
    LOCK_SCOPE(&watcher->mutex);
    bool is_crowded = !has_room(watch, 0) && !g_hash_table_contains(watch->inodes, &inode);
    if (is_crowded || !start(watcher)) {
        go_blind(watch, true);
        return false;
    }
    uint32_t events = is_directory ? NAME_EVENTS | IN_ATTRIB | IN_DONT_FOLLOW : FILE_EVENTS;
    if (*path == '\0') events |= IN_MOVE_SELF;
    int descriptor = inotify_add_watch(watcher->inotify, reachable, events);
    if (descriptor >= 0) return record(watch, descriptor, path, inode);
    if (errno != ENOENT) go_blind(watch, errno == ENOSPC); /* otherwise its parent has an event */
    return false;
}

void file_watch_remove(struct file_watch *watch, const char *path, uint64_t inode)
{
    LOCK_SCOPE(&watch->watcher->mutex);
    struct watched *watched = g_hash_table_lookup(watch->inodes, &inode);
    if (watched == NULL || !g_str_equal(watched->path, path)) return;
    release(watched);
    eventfd_write(watch->watcher->wake, 1);
}

bool file_watch_has_writes(struct file_watch *watch)
{
    LOCK_SCOPE(&watch->watcher->mutex);
    drain(watch->watcher);
    return watch->has_writes || watch->took_writes;
}

bool file_watch_has_new_names(struct file_watch *watch)
{
    LOCK_SCOPE(&watch->watcher->mutex);
    drain(watch->watcher);
    return watch->has_names;
}

bool file_watch_is_quiet(struct file_watch *watch)
{
    struct file_watcher *watcher = watch->watcher;
    if (watch->state != WATCH_ACTIVE || g_tree_nnodes(watch->taken) > 0) return false;
    if (!g_mutex_trylock(&watcher->mutex)) return false;
    drain(watcher);
    bool is_quiet = g_tree_nnodes(watch->marks) == 0 && watch->overflows == watcher->overflows &&
                    g_hash_table_contains(watch->inodes, &(uint64_t){0});
    g_mutex_unlock(&watcher->mutex);
    return is_quiet;
}

void file_watch_mark_all(struct file_watch *watch)
{
    add_mark(watch->taken, "", MARK_TREE);
}

void file_watch_mark_inodes(struct file_watch *watch, const GArray *inodes)
{
    LOCK_SCOPE(&watch->watcher->mutex);
    EACH_ELEMENT (const uint64_t, inode, inodes) {
        const struct watched *watched = g_hash_table_lookup(watch->inodes, inode);
        if (watched != NULL) add_mark(watch->marks, watched->path, MARK_ENTRY);
    }
}

static gboolean take_mark(void *path, void *flags, void *taken)
{
    add_mark(taken, path, GPOINTER_TO_UINT(flags));
    return FALSE;
}

static void take_marks(struct file_watch *watch)
{
    struct file_watcher *watcher = watch->watcher;
    LOCK_SCOPE(&watcher->mutex);
    drain(watcher);
    g_tree_foreach(watch->marks, take_mark, watch->taken);
    g_tree_remove_all(watch->marks);
    watch->took_writes |= watch->has_writes;
    watch->has_writes = watch->has_names = false;
    if (watch->state != WATCH_ACTIVE || watch->overflows != watcher->overflows)
        file_watch_mark_all(watch);
    watch->overflows = watcher->overflows;
    if (watch->state != WATCH_CROWDED || !has_room(watch, watch->wanted_count)) return;
    watch->state = WATCH_ACTIVE;
    watcher->blind_count--;
}

GTree *file_watch_take(struct file_watch *watch, int directory)
{
    watch->is_local = file_system_is_local(directory);
    if (!watch->is_local) file_watch_mark_all(watch);
    take_marks(watch);
    /* No file has the inode number 0. The watch is new if the directory has been replaced. */
    if (file_watch_add(watch, directory, ".", "", 0, true) || watch->state != WATCH_ACTIVE)
        file_watch_mark_all(watch);
    return watch->taken;
}

void file_watch_settle(struct file_watch *watch)
{
    g_tree_remove_all(watch->taken);
    watch->took_writes = false;
}
