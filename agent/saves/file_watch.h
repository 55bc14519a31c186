/* file_watch.h — learns from inotify which entries of a directory may have changed, so that a
 * comparison need not walk all of it (docs/design/files.md#finding-changes).
 *
 * Every inode has a watch of its own, because a directory's watch misses a write through another
 * name. If the kernel cannot tell, as after lost events or on an unknown file system, the whole
 * directory is marked. Any thread, but only one at a time for each watch. */
#ifndef BROOD_AGENT_SAVES_FILE_WATCH_H
#define BROOD_AGENT_SAVES_FILE_WATCH_H

#include <glib.h>
#include <stdint.h>

/* The flags of a path. The directory itself has the path "". */
enum file_mark {
    MARK_ENTRY = 1,   /* its status may have changed */
    MARK_WRITTEN = 2, /* so has its content, whatever its times say */
    MARK_TREE = 4,    /* so may everything below it */
    /* It was opened. Whoever has done that may be closing it while the held files are listed, and
     * the event for that comes only afterwards. */
    MARK_OPENED = 8,
};

/* The node's inotify instance. Its thread starts with the first watch. */
struct file_watcher;
/* Its directories share `inodes_max` watches so that a large one leaves some. */
struct file_watcher *file_watcher_new(uint64_t inodes_max);
/* Once all watches are freed. */
void file_watcher_free(struct file_watcher *watcher);
/* The number of watches that mark their whole directory at each comparison. Does not block. */
unsigned file_watcher_count_blind(struct file_watcher *watcher);

struct file_watch;
/* At first, everything is marked. Unless it `is_preferred`, it leaves half of the watches to those
 * that are. */
struct file_watch *file_watch_new(struct file_watcher *watcher, bool is_preferred);
/* Does not block. Accepts NULL. */
void file_watch_free(struct file_watch *watch);

/* Whether a file is known to have been written since file_watch_settle. */
bool file_watch_has_writes(struct file_watch *watch);
/* Whether a name has appeared or gone since file_watch_take. */
bool file_watch_has_new_names(struct file_watch *watch);
/* Whether the directory is watched, and nothing has been marked since file_watch_settle. Does not
 * block: it may also return false while another thread is using the watcher. */
bool file_watch_is_quiet(struct file_watch *watch);
/* Marks the whole directory. */
void file_watch_mark_all(struct file_watch *watch);
/* Marks the files with these inode numbers (uint64_t), whose writes may cause no event. */
void file_watch_mark_inodes(struct file_watch *watch, const GArray *inodes);
/* Begins a comparison of the open `directory`. Returns all marks since the last one that was
 * settled, as path → flags in the order of entry_path_compare. They are borrowed until the next
 * call for this watch, other than one of the next two. */
GTree *file_watch_take(struct file_watch *watch, int directory);
/* Watches the entry `name` of the open directory `parent`, which has this path and inode. Call it
 * for each entry that the comparison examines. Returns true if the watch is new: the entry's status
 * must then be read again. */
bool file_watch_add(struct file_watch *watch, int parent, const char *name, const char *path,
                    uint64_t inode, bool is_directory);
/* Ends the watch of an entry that is gone, unless its inode has been found under another path. */
void file_watch_remove(struct file_watch *watch, const char *path, uint64_t inode);
/* Gives up for this directory, because it has something that cannot be watched. */
void file_watch_abandon(struct file_watch *watch);
/* The index now has whatever the last comparison has found. */
void file_watch_settle(struct file_watch *watch);

/* Whether the file system of the open file reports all writes, and dates them by this machine's
 * clock. */
bool file_system_is_local(int file);

#endif
