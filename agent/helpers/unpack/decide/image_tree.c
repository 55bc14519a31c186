#include "agent/helpers/unpack/decide/image_tree.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/pack/unpack_rules.h"
#include <limits.h>
#include <string.h>

#define WHITEOUT ".wh."
#define OPAQUE ".wh..wh..opq"

/* A node puts "./" before a path, and up to two slashes after it. */
#define PATH_BYTES_MAX (UNPACK_PATH_BYTES - 4)
#define DEPTH_MAX (LIMIT_UNPACK_DEPTH - 2)
#define LINKS_FOLLOWED_MAX 40 /* as in Linux */
#define HARD_LINKS_MAX 65000  /* as in ext4 */
/* These count what later layers remove, and keep the process within its memory limit. */
#define ENTRIES_MAX (2 * LIMIT_UNPACK_ENTRIES)
#define NAMES_BYTES_MAX (UINT64_C(128) << 20)
/* Of all paths that are resolved. Links could otherwise make each entry cost milliseconds. */
#define RESOLVED_BYTES_MAX (8 * NAMES_BYTES_MAX)

/* A file, link or directory. Only a directory knows its place, because it has only one name. */
struct inode {
    enum entry_type type;
    unsigned mode, name_count;
    uint64_t mtime_ns, size, position;
    char *target;    /* of a symbolic link */
    GTree *children; /* of a directory: name → struct inode */
    struct inode *parent;
    unsigned depth, prefix_bytes; /* the latter includes the slash before a child's name */
};

struct change {
    struct entry entry; /* its path is normal */
    uint64_t position;
};

struct image_tree {
    struct inode *root;
    GArray *layer; /* struct change */
    uint64_t entry_count, inode_count, names_bytes, resolved_bytes;
};

/* ---------------------------------------------------------------- inodes */

static void inode_release(void *data)
{
    struct inode *inode = data;
    inode->name_count--;
    if (inode->name_count > 0) return;
    g_clear_pointer(&inode->children, g_tree_unref);
    g_free(inode->target);
    g_free(inode);
}

static int compare_names(const void *first, const void *second, G_GNUC_UNUSED void *unused)
{
    return strcmp(first, second);
}

static struct inode *inode_new(const struct entry *entry, uint64_t position)
{
    struct inode *inode = g_new(struct inode, 1);
    *inode = (struct inode){.type = entry->type,
                            .mode = entry->mode,
                            .name_count = 1,
                            .mtime_ns = entry->mtime_ns,
                            .size = entry->size,
                            .position = position,
                            .target = g_strdup(entry->target)};
    if (entry->type == ENTRY_DIRECTORY)
        inode->children = g_tree_new_full(compare_names, NULL, g_free, inode_release);
    return inode;
}

/* Its time is fixed, so that the same layers always give the same result. */
static struct inode *unlisted_directory_new(void)
{
    return inode_new(&(struct entry){.type = ENTRY_DIRECTORY, .mode = 0755}, 0);
}

static bool fail_count(GError **error)
{
    return error_set(error, ERROR_TOO_LARGE, "the layers have more than %d entries", ENTRIES_MAX);
}

static bool check_name(const struct image_tree *tree, const struct inode *directory,
                       const char *name, GError **error)
{
    if (tree->inode_count == ENTRIES_MAX) return fail_count(error);
    if (strlen(name) > NAME_MAX)
        return error_set(error, ERROR_TOO_LARGE, "a name has more than %d bytes", NAME_MAX);
    if (directory->prefix_bytes + strlen(name) > PATH_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the path has more than %d bytes", PATH_BYTES_MAX);
    if (directory->depth == DEPTH_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the path has more than %d levels", DEPTH_MAX);
    return true;
}

/* Replaces whatever has this name. Takes over one of the inode's names, also after an error. */
static bool attach(struct image_tree *tree, struct inode *directory, const char *name,
                   struct inode *inode, GError **error)
{
    if (!check_name(tree, directory, name, error)) {
        inode_release(inode);
        return false;
    }
    tree->inode_count++;
    if (inode->type == ENTRY_DIRECTORY) {
        inode->parent = directory;
        inode->depth = directory->depth + 1;
        inode->prefix_bytes = directory->prefix_bytes + (unsigned)strlen(name) + 1;
    }
    g_tree_replace(directory->children, g_strdup(name), inode);
    return true;
}

/* ---------------------------------------------------------------- paths */

/* Returns a relative path without empty, "." and ".." components, for g_free. The root is "". */
static char *normalize(const char *path, GError **error)
{
    if (path == NULL || strlen(path) > ENTRY_PATH_BYTES) {
        error_set(error, ERROR_INVALID, "a path is missing, or has more than %d bytes",
                  ENTRY_PATH_BYTES);
        return NULL;
    }
    g_autoptr(GString) normal = g_string_new(NULL);
    g_auto(GStrv) names = g_strsplit(path, "/", -1);
    for (char **name = names; *name != NULL; name++) {
        if (**name == '\0' || strcmp(*name, ".") == 0) continue;
        if (strcmp(*name, "..") != 0) {
            if (normal->len > 0) g_string_append_c(normal, '/');
            g_string_append(normal, *name);
        } else if (normal->len > 0) {
            const char *slash = strrchr(normal->str, '/') ?: normal->str;
            g_string_truncate(normal, (size_t)(slash - normal->str));
        } else {
            error_set(error, ERROR_INVALID, "'%s' is outside the image", printable(path).text);
            return NULL;
        }
    }
    return g_string_free(g_steal_pointer(&normal), false);
}

static const char *last_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}

enum missing { MISSING_ENDS, MISSING_IS_CREATED };

struct resolution {
    struct image_tree *tree;
    enum missing missing;
    unsigned link_count;
    struct inode *at; /* a directory; NULL once the path has led to nothing or to something else */
};

static bool resolve(struct resolution *resolution, const char *path, size_t size, GError **error);

static bool descend(struct resolution *resolution, const char *name, GError **error)
{
    struct inode *directory = resolution->at;
    if (strcmp(name, ".") == 0) return true;
    if (strcmp(name, "..") == 0) {
        resolution->at = directory->parent ?: directory;
        return true;
    }
    struct inode *child = g_tree_lookup(directory->children, name);
    if (child == NULL && resolution->missing == MISSING_IS_CREATED) {
        resolution->at = unlisted_directory_new();
        return attach(resolution->tree, directory, name, resolution->at, error);
    }
    resolution->at = child != NULL && child->type == ENTRY_DIRECTORY ? child : NULL;
    if (child == NULL || child->type != ENTRY_SYMBOLIC_LINK) return true;
    if (resolution->link_count == LINKS_FOLLOWED_MAX) return true;
    resolution->link_count++;
    resolution->at = *child->target == '/' ? resolution->tree->root : directory;
    return resolve(resolution, child->target, strlen(child->target), error);
}

/* Follows the first `size` bytes of a path, as the kernel would if the tree were its root. */
static bool resolve(struct resolution *resolution, const char *path, size_t size, GError **error)
{
    resolution->tree->resolved_bytes += size;
    if (resolution->tree->resolved_bytes > RESOLVED_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "too many paths lead through symbolic links");
    g_autofree char *names = g_strndup(path, size);
    char *rest = NULL;
    for (char *name = strtok_r(names, "/", &rest); name != NULL && resolution->at != NULL;
         name = strtok_r(NULL, "/", &rest))
        if (!descend(resolution, name, error)) return false;
    return true;
}

/* Sets `*parent` to the directory that holds the last name of `path`, or to NULL. */
static bool find_parent(struct image_tree *tree, const char *path, enum missing missing,
                        struct inode **parent, GError **error)
{
    struct resolution resolution = {.tree = tree, .missing = missing, .at = tree->root};
    if (!resolve(&resolution, path, (size_t)(last_name(path) - path), error)) return false;
    *parent = resolution.at;
    return true;
}

/* Sets `*found` to what has this path, or to NULL. A link at its end is not followed. */
static bool find(struct image_tree *tree, const char *path, struct inode **found, GError **error)
{
    struct inode *parent;
    if (!find_parent(tree, path, MISSING_ENDS, &parent, error)) return false;
    *found = parent != NULL ? g_tree_lookup(parent->children, last_name(path)) : NULL;
    return true;
}

/* ---------------------------------------------------------------- layers */

static void change_clear(void *change)
{
    entry_clear(&((struct change *)change)->entry);
}

struct image_tree *image_tree_new(void)
{
    struct image_tree *tree = g_new0(struct image_tree, 1);
    tree->root = unlisted_directory_new();
    tree->layer = g_array_new(false, false, sizeof(struct change));
    g_array_set_clear_func(tree->layer, change_clear);
    return tree;
}

void image_tree_free(struct image_tree *tree)
{
    inode_release(tree->root);
    g_array_unref(tree->layer);
    g_free(tree);
}

static bool copy_target(const struct entry *entry, char **target, GError **error)
{
    if (entry->type == ENTRY_HARD_LINK) {
        *target = normalize(entry->target, error);
        return *target != NULL;
    }
    if (entry->type != ENTRY_SYMBOLIC_LINK) return true;
    size_t size = strlen(entry->target ?: "");
    if (size == 0 || size > ENTRY_PATH_BYTES)
        return error_set(error, ERROR_INVALID, "the target of '%s' must have 1 to %d bytes",
                         printable(entry->path).text, ENTRY_PATH_BYTES);
    *target = g_strdup(entry->target);
    return true;
}

bool image_tree_add(struct image_tree *tree, const struct entry *entry, uint64_t position,
                    GError **error)
{
    g_assert(entry->type != ENTRY_END && entry->type != ENTRY_REMOVED);
    if (tree->entry_count == ENTRIES_MAX) return fail_count(error);
    tree->entry_count++;
    g_autofree char *path = normalize(entry->path, error), *target = NULL;
    if (path == NULL || !copy_target(entry, &target, error)) return false;
    if (*path == '\0' && entry->type == ENTRY_DIRECTORY) return true;
    if (*path == '\0') return error_set(error, ERROR_INVALID, "the root is not a directory");
    tree->names_bytes += strlen(path) + strlen(target ?: "");
    if (tree->names_bytes > NAMES_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE, "the paths in the layers have more than %d MiB",
                         (int)(NAMES_BYTES_MAX >> 20));
    struct change change = {*entry, position};
    change.entry.path = g_steal_pointer(&path);
    change.entry.target = g_steal_pointer(&target);
    g_array_append_val(tree->layer, change);
    return true;
}

/* Also true below such a name, where AUFS keeps its own files. */
static bool is_whiteout(const char *path)
{
    return g_str_has_prefix(path, WHITEOUT) || strstr(path, "/" WHITEOUT) != NULL;
}

/* `listed` has the paths of the layer's entries. If the layer replaces a link by a directory, the
 * whiteouts in that directory do not concern the link's target. */
static bool apply_whiteout(struct image_tree *tree, const char *path, GTree *listed, GError **error)
{
    const char *name = last_name(path);
    if (!g_str_has_prefix(name, WHITEOUT)) return true;
    for (const char *slash = path; (slash = strchr(slash, '/')) != NULL; slash++) {
        g_autofree char *above = g_strndup(path, (size_t)(slash - path));
        struct inode *old;
        if (!find(tree, above, &old, error)) return false;
        if (old == NULL) return true;
        if (old->type != ENTRY_DIRECTORY && g_tree_lookup(listed, above) != NULL) return true;
    }
    struct inode *parent;
    if (!find_parent(tree, path, MISSING_ENDS, &parent, error)) return false;
    if (parent == NULL) return true;
    if (strcmp(name, OPAQUE) == 0) g_tree_remove_all(parent->children);
    else g_tree_remove(parent->children, name + strlen(WHITEOUT));
    return true;
}

/* Returns the inode with one more name. */
static struct inode *link_to(struct image_tree *tree, const char *target, GError **error)
{
    struct inode *inode;
    if (!find(tree, target, &inode, error)) return NULL;
    if (inode == NULL || inode->type == ENTRY_DIRECTORY) {
        error_set(error, ERROR_INVALID, "the hard link's target '%s' is %s", printable(target).text,
                  inode == NULL ? "missing" : "a directory");
        return NULL;
    }
    if (inode->name_count == HARD_LINKS_MAX) {
        error_set(error, ERROR_TOO_LARGE, "the file has more than %d names", HARD_LINKS_MAX);
        return NULL;
    }
    inode->name_count++;
    return inode;
}

static bool apply_entry(struct image_tree *tree, const struct change *change, GError **error)
{
    const struct entry *entry = &change->entry;
    struct inode *parent;
    if (!find_parent(tree, entry->path, MISSING_IS_CREATED, &parent, error)) return false;
    if (parent == NULL)
        return error_set(error, ERROR_INVALID, "it is below a file or a loop of symbolic links");
    const char *name = last_name(entry->path);
    struct inode *old = g_tree_lookup(parent->children, name);
    if (entry->type == ENTRY_DIRECTORY && old != NULL && old->type == ENTRY_DIRECTORY) {
        old->mode = entry->mode;
        old->mtime_ns = entry->mtime_ns;
        return true;
    }
    struct inode *inode = entry->type == ENTRY_HARD_LINK ? link_to(tree, entry->target, error)
                                                         : inode_new(entry, change->position);
    if (inode == NULL) return false;
    return attach(tree, parent, name, inode, error);
}

static bool blame(const char *path, GError **error)
{
    g_prefix_error(error, "'%s': ", printable(path).text);
    return false;
}

static bool apply_whiteouts(struct image_tree *tree, GError **error)
{
    g_autoptr(GTree) listed = g_tree_new_with_data(compare_names, NULL);
    EACH_ELEMENT (struct change, change, tree->layer)
        g_tree_insert(listed, change->entry.path, change);
    EACH_ELEMENT (const struct change, change, tree->layer)
        if (!apply_whiteout(tree, change->entry.path, listed, error))
            return blame(change->entry.path, error);
    return true;
}

bool image_tree_end_layer(struct image_tree *tree, GError **error)
{
    if (!apply_whiteouts(tree, error)) return false;
    EACH_ELEMENT (const struct change, change, tree->layer) {
        if (is_whiteout(change->entry.path)) continue;
        if (!apply_entry(tree, change, error)) return blame(change->entry.path, error);
    }
    g_array_set_size(tree->layer, 0);
    return true;
}

bool image_tree_supply_directory(struct image_tree *tree, const char *path, GError **error)
{
    struct resolution resolution = {.tree = tree, .missing = MISSING_IS_CREATED, .at = tree->root};
    if (!resolve(&resolution, path, strlen(path), error)) return blame(path, error);
    return true;
}

/* ---------------------------------------------------------------- the result */

struct walk {
    image_tree_visitor *visit;
    void *data;
    GHashTable *first_paths; /* of the inodes that have several names */
    unsigned count;
};

static bool visit_inode(struct walk *walk, struct inode *inode, char *path, GError **error)
{
    if (walk->count == LIMIT_UNPACK_ENTRIES)
        return error_set(error, ERROR_TOO_LARGE, "it has more than %d files and directories",
                         LIMIT_UNPACK_ENTRIES);
    walk->count++;
    struct entry entry = {inode->type, inode->mode, inode->mtime_ns,
                          inode->size, path,        inode->target};
    char *first_path = g_hash_table_lookup(walk->first_paths, inode);
    if (first_path != NULL) {
        entry.type = ENTRY_HARD_LINK;
        entry.size = 0;
        entry.target = first_path;
    } else if (inode->name_count > 1) {
        g_hash_table_insert(walk->first_paths, inode, g_strdup(path));
    }
    return walk->visit(&entry, inode->position, walk->data, error);
}

static bool walk_directory(struct walk *walk, const struct inode *directory, const char *prefix,
                           GError **error)
{
    for (GTreeNode *node = g_tree_node_first(directory->children); node != NULL;
         node = g_tree_node_next(node)) {
        struct inode *inode = g_tree_node_value(node);
        if (inode->type == ENTRY_FIFO) continue;
        g_autofree char *path = g_build_filename(prefix, g_tree_node_key(node), NULL);
        if (!visit_inode(walk, inode, path, error)) return false;
        if (inode->type == ENTRY_DIRECTORY && !walk_directory(walk, inode, path, error))
            return false;
    }
    return true;
}

bool image_tree_walk(const struct image_tree *tree, image_tree_visitor *visit, void *data,
                     GError **error)
{
    g_assert(tree->layer->len == 0);
    g_autoptr(GHashTable) first_paths = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    struct walk walk = {.visit = visit, .data = data, .first_paths = first_paths};
    return walk_directory(&walk, tree->root, "", error);
}
