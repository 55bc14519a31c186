#include "agent/saves/file_clone.h"
#include "agent/saves/file_spool.h"
#include "lib/base/each.h"
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define CLONES_MAX 512 /* of the agent, whose children need its descriptors more */
#define EXTENTS_PER_CALL 512
/* With any other flag, such as that of a compressed extent, an address does not identify bytes. */
#define PLAIN_FLAGS (FIEMAP_EXTENT_LAST | FIEMAP_EXTENT_SHARED | FIEMAP_EXTENT_MERGED)

static atomic_uint clone_count;

struct file_clone *file_clone_new(int file, uint64_t size, const char *scratch)
{
    struct statfs disk;
    struct stat status;
    if (fstatfs(file, &disk) != 0 || clone_count >= CLONES_MAX) return NULL;
    if ((uint32_t)disk.f_type != XFS_SUPER_MAGIC && (uint32_t)disk.f_type != BTRFS_SUPER_MAGIC)
        return NULL;
    struct file_clone *clone = g_new(struct file_clone, 1);
    clone->file = scratch_file_open(scratch, NULL);
    clone_count++;
    if (clone->file >= 0 && ioctl(clone->file, FICLONE, file) == 0 &&
        fstat(clone->file, &status) == 0 && (uint64_t)status.st_size == size)
        return clone;
    file_clone_free(clone);
    return NULL;
}

void file_clone_free(struct file_clone *clone)
{
    if (clone == NULL) return;
    if (clone->file >= 0) close(clone->file);
    clone_count--;
    g_free(clone);
}

/* Returns its plain extents, as struct fiemap_extent. After an error, the later ones are missing.
 */
static GArray *list_extents(const struct file_clone *clone)
{
    GArray *extents = g_array_new(false, false, sizeof(struct fiemap_extent));
    g_autofree struct fiemap *map =
        g_malloc0(sizeof *map + EXTENTS_PER_CALL * sizeof(struct fiemap_extent));
    for (uint64_t start = 0;;) {
        *map = (struct fiemap){
            .fm_start = start, .fm_length = FIEMAP_MAX_OFFSET, .fm_extent_count = EXTENTS_PER_CALL};
        if (ioctl(clone->file, FS_IOC_FIEMAP, map) != 0) return extents;
        EACH_IN (const struct fiemap_extent, extent, map->fm_extents, map->fm_mapped_extents) {
            if ((extent->fe_flags & ~(uint32_t)PLAIN_FLAGS) == 0)
                g_array_append_vals(extents, extent, 1);
            start = extent->fe_logical + extent->fe_length;
        }
        if (map->fm_mapped_extents < EXTENTS_PER_CALL) return extents;
    }
}

void file_clone_compare(const struct file_clone *old, const struct file_clone *new, GArray *runs)
{
    const uint64_t block_mask = ~(uint64_t)(ENTRY_BLOCK_BYTES - 1);
    g_autoptr(GArray) olds = list_extents(old), news = list_extents(new);
    for (guint i = 0, j = 0; i < olds->len && j < news->len;) {
        const struct fiemap_extent *one = &g_array_index(olds, struct fiemap_extent, i);
        const struct fiemap_extent *other = &g_array_index(news, struct fiemap_extent, j);
        uint64_t one_end = one->fe_logical + one->fe_length;
        uint64_t other_end = other->fe_logical + other->fe_length;
        uint64_t start =
            (MAX(one->fe_logical, other->fe_logical) + ENTRY_BLOCK_BYTES - 1) & block_mask;
        uint64_t end = MIN(one_end, other_end) & block_mask;
        if (start < end &&
            one->fe_physical - one->fe_logical == other->fe_physical - other->fe_logical) {
            runs_extend(runs, RUN_NEW, start);
            runs_extend(runs, RUN_OLD, end);
        }
        i += one_end <= other_end;
        j += other_end <= one_end;
    }
}
