/* image_root.c — the root directory of a child that has an image
 * (docs/design/isolation.md#images).
 *
 * It is a directory within the ordinary sandbox: a read-only overlay of a skeleton on the image.
 * The skeleton has all mount points and the files for /etc, and hides whatever the image has in
 * their places. The runner never enters this root. A new process does, just before it gives up its
 * privileges. */
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/helpers/warden/protocol.h"
#include "agent/isolation/mount_tree.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#define SKELETON ISOLATION_DIRECTORY "/skeleton"
#define ROOT ISOLATION_DIRECTORY "/root"
#define LINKS_MAX 40               /* in one path, as in the kernel */
#define ETC_FILE_BYTES (256 << 10) /* a larger file of the image is treated as empty */
#define SCRATCH_ENTRIES_MAX 64     /* that are examined in one of the image's directories */

struct image_mount {
    char *source; /* in the sandbox, without links; NULL: a new scratch directory */
    char *path;   /* in the image */
    int tree;     /* a copy of the source, or -1 */
};

void image_root_add(const struct exec_context *context, const char *source, const char *path)
{
    struct image_mount mount = {g_strdup(source), g_canonicalize_filename(path, "/"), -1};
    g_array_append_val(context->image_mounts, mount);
}

static void mount_clear(void *data)
{
    struct image_mount *mount = data;
    close_if_open(&mount->tree);
    g_free(mount->source);
    g_free(mount->path);
}

static void add_system(const struct exec_context *context)
{
    static const char *const shared[] = {"/dev", "/proc", "/sys", NULL};
    static const char *const scratch[] = {"/run", "/tmp", "/var/tmp", NULL};
    for (const char *const *path = shared; *path != NULL; path++)
        image_root_add(context, *path, *path);
    for (const char *const *path = scratch; *path != NULL; path++)
        image_root_add(context, NULL, *path);
    EACH_REPEATED (const Brood__Directory, directory, context->request->spec, directories) {
        if (!directory_is_scratch(context->spec, directory)) continue;
        g_autofree char *path = directory_path_in_image(directory);
        image_root_add(context, NULL, path);
    }
}

void image_root_begin(struct exec_context *context)
{
    context->image_mounts = g_array_new(FALSE, FALSE, sizeof(struct image_mount));
    g_array_set_clear_func(context->image_mounts, mount_clear);
    add_system(context);
}

/* Parents first. */
static int compare_mounts(const void *a, const void *b)
{
    const struct image_mount *one = a, *other = b;
    return strcmp(one->path, other->path);
}

/* ---------------------------------------------------------------- the image's paths */

/* Returns the canonical path to which the image's links lead within the image, for g_free. Its end
 * need not exist. NULL if there are too many links, or the path gets too long. Nobody can change an
 * image, so the result stays true. */
static char *resolve(const char *path)
{
    g_autofree char *done = g_strdup("/"), *text = g_strdup(path);
    const char *rest = text;
    for (unsigned links = 0; *(rest += strspn(rest, "/")) != '\0';) {
        g_autofree char *name = g_strndup(rest, strcspn(rest, "/"));
        g_autofree char *next = g_canonicalize_filename(name, done);
        g_autofree char *file = g_strconcat(IMAGE_FILES, next, NULL);
        rest += strlen(name);
        if (strlen(file) >= PATH_MAX) return NULL;
        g_autofree char *target = g_file_read_link(file, NULL);
        if (target == NULL) {
            g_free(done);
            done = g_steal_pointer(&next);
            continue;
        }
        links++;
        if (links > LINKS_MAX) return NULL;
        if (target[0] == '/') done[1] = '\0';
        g_autofree char *previous = text;
        rest = text = g_strconcat(target, rest, NULL);
    }
    return g_steal_pointer(&done);
}

static bool is_in_artifacts(const struct exec_context *context, const char *path)
{
    return context->spec->n_artifacts > 0 && sandbox_path_is_within(path, ISOLATION_ARTIFACTS_PATH);
}

/* Where to put something so that the child finds it at `path`, for g_free. The links among its
 * parents are followed, because a directory in the place of /lib would hide all libraries. They are
 * hidden if they lead to something else that the child is given. */
static char *locate(const struct exec_context *context, const char *path)
{
    if (is_in_artifacts(context, path)) return g_strdup(path);
    g_autofree char *above = g_path_get_dirname(path), *name = g_path_get_basename(path);
    g_autofree char *parent = resolve(above);
    if (parent == NULL) return g_strdup(path);
    g_autofree char *found = g_build_filename(parent, name, NULL);
    return image_path_is_supplied(context->spec, found) ? g_strdup(path) : g_steal_pointer(&found);
}

/* The path in the sandbox at which the image has the content of `path`, for g_free; or NULL. */
static char *find_original(const char *path)
{
    g_autofree char *real = resolve(path);
    return real != NULL ? g_strconcat(IMAGE_FILES, real, NULL) : NULL;
}

/* The functions that follow return false with errno. */

/* ---------------------------------------------------------------- the files in /etc */

/* For g_free; empty unless it is a regular file of a reasonable size. */
static char *read_original(const char *path)
{
    g_autofree char *file = find_original(path);
    char *text = file != NULL ? exec_context_read_file(file, ETC_FILE_BYTES) : NULL;
    return text ?: g_strdup("");
}

/* For g_free; empty if the node has none. */
static char *read_name_servers(const struct exec_context *context)
{
    char *text = exec_context_read_below(context->outside.root, "/etc/resolv.conf", ETC_FILE_BYTES);
    return text ?: g_strdup("");
}

static bool supply(const struct exec_context *context, const char *path, const char *text)
{
    g_autofree char *place = locate(context, path);
    g_autofree char *file = g_strconcat(SKELETON, place, NULL);
    g_autofree char *above = g_path_get_dirname(file);
    autoclose int parent = mount_point_make(above, true);
    return parent >= 0 && etc_file_write(file, text);
}

/* Many programs look up root, so an image without the file gets `first`. */
static bool supply_accounts(const struct exec_context *context, const char *path, const char *first,
                            char *(*edit)(const struct exec_context *context, char *text))
{
    g_autofree char *original = read_original(path);
    g_autofree char *text = g_strdup(original[0] != '\0' ? original : first);
    g_autofree char *edited = edit(context, text);
    return supply(context, path, edited);
}

static bool supply_etc_files(const struct exec_context *context)
{
    if (!supply_accounts(context, "/etc/passwd", "root:x:0:0:root:/root:/bin/sh", etc_edit_passwd))
        return false;
    if (!supply_accounts(context, "/etc/group", "root:x:0:", etc_edit_group)) return false;
    const char *host = g_get_host_name();
    g_autofree char *hosts = g_strdup_printf(
        "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n127.0.0.1 %s\n", host);
    g_autofree char *hostname = g_strconcat(host, "\n", NULL);
    if (!supply(context, "/etc/hosts", hosts) || !supply(context, "/etc/hostname", hostname))
        return false;
    g_autofree char *of_node = read_name_servers(context);
    g_autofree char *name_servers = etc_edit_resolv_conf(context, of_node);
    if (!supply(context, "/etc/resolv.conf", name_servers)) return false;
    /* Without this file, older resolvers ask the name server before they read /etc/hosts. */
    g_autofree char *services = find_original("/etc/nsswitch.conf");
    if (services != NULL && access(services, F_OK) == 0) return true;
    return supply(context, "/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n");
}

/* ---------------------------------------------------------------- the mounts */

static bool give_to_child(const struct exec_context *context, const char *path)
{
    return chown(path, context->request->uid, context->request->gid) == 0;
}

/* A program expects the directories that its package has made, such as /run/postgresql. */
static bool make_scratch(const struct exec_context *context, struct image_mount *mount)
{
    mount->source = g_strdup(ISOLATION_DIRECTORY "/XXXXXX");
    if (mkdtemp(mount->source) == NULL || chmod(mount->source, 0755) != 0) return false;
    g_autofree char *original = find_original(mount->path);
    g_autoptr(GDir) entries = original != NULL ? g_dir_open(original, 0, NULL) : NULL;
    unsigned count = 0;
    EACH_FILE_NAME (name, entries) {
        count++;
        if (count > SCRATCH_ENTRIES_MAX) break;
        g_autofree char *entry = g_build_filename(original, name, NULL);
        g_autofree char *copy = g_build_filename(mount->source, name, NULL);
        struct stat status;
        if (lstat(entry, &status) != 0 || !S_ISDIR(status.st_mode)) continue;
        if (mkdir(copy, 0755) != 0 || !give_to_child(context, copy)) return false;
    }
    return give_to_child(context, mount->source);
}

/* Copies the source, decides where it goes, and gives the skeleton that mount point. */
static bool prepare_mount(const struct exec_context *context, struct image_mount *mount)
{
    if (mount->source == NULL && !make_scratch(context, mount)) return false;
    file_user_select_for(context->request, mount->source);
    int source = mount_open_exactly(mount->source);
    file_user_select(context->request, false);
    mount->tree = mount_tree_copy(source, MOUNT_ATTR_NOSUID);
    struct stat status;
    if (mount->tree < 0 || fstat(mount->tree, &status) != 0) return false;
    g_autofree char *given = mount->path;
    mount->path = locate(context, given);
    g_autofree char *point = g_strconcat(SKELETON, mount->path, NULL);
    autoclose int made = mount_point_make(point, S_ISDIR(status.st_mode));
    return made >= 0;
}

/* If this fails, the child's process says that it cannot enter the directory. */
static void supply_working_directory(const struct exec_context *context)
{
    const Brood__ChildSpec *spec = context->spec;
    if (spec->cwd == NULL || strchr(spec->cwd, '$') != NULL) return;
    g_autofree char *real = resolve(spec->cwd);
    if (real == NULL || is_in_artifacts(context, real)) return; /* it might hide a link there */
    g_autofree char *original = g_strconcat(IMAGE_FILES, real, NULL);
    if (access(original, F_OK) == 0 || errno != ENOENT) return;
    g_autofree char *path = g_strconcat(SKELETON, real, NULL);
    int made = mount_point_make(path, true);
    close_if_open(&made);
}

static bool mount_overlay(const char *point, const char *layers)
{
    g_autofree char *options = g_strconcat("lowerdir=", layers, NULL);
    return mount("image", point, "overlay", MS_RDONLY | MS_NOSUID | MS_NODEV, options) == 0;
}

/* The artifacts lie over the image's own /app, as if they had been copied there. That directory is
 * named by a descriptor, because the target of a link could add layers or options. */
static bool mount_artifacts(const char *point)
{
    g_autofree char *original = find_original(ISOLATION_ARTIFACTS_PATH);
    autoclose int own = original != NULL ? open(original, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    if (own < 0 && original != NULL && errno != ENOENT && errno != ENOTDIR) return false;
    g_autoptr(GString) layers =
        g_string_new(SKELETON ISOLATION_ARTIFACTS_PATH ":" ISOLATION_ARTIFACTS_PATH);
    if (own >= 0) g_string_append_printf(layers, ":/proc/self/fd/%d", own);
    return mount_overlay(point, layers->str);
}

static bool attach(const struct exec_context *context, const struct image_mount *mount)
{
    g_autofree char *point = g_strconcat(ROOT, mount->path, NULL);
    bool has_artifacts =
        context->spec->n_artifacts > 0 && g_str_equal(mount->path, ISOLATION_ARTIFACTS_PATH);
    return has_artifacts ? mount_artifacts(point) : mount_tree_attach(mount->tree, point);
}

static bool build(const struct exec_context *context, struct start_failure *failure)
{
    if (access(IMAGE_FILES, F_OK) != 0)
        return exec_context_fail(failure, "image: the node no longer has its files");
    if (mkdir(SKELETON, 0755) != 0 || mkdir(ROOT, 0755) != 0 || !supply_etc_files(context))
        return exec_context_fail(failure, "image: cannot supply the files in /etc");
    EACH_ELEMENT (struct image_mount, each, context->image_mounts)
        if (!prepare_mount(context, each))
            return exec_context_fail(failure, "image: cannot mount '%s'", each->path);
    supply_working_directory(context);
    if (!mount_overlay(ROOT, SKELETON ":" IMAGE_FILES))
        return exec_context_fail(failure, "image: cannot mount an overlay file system");
    g_array_sort(context->image_mounts, compare_mounts);
    EACH_ELEMENT (const struct image_mount, each, context->image_mounts)
        if (!attach(context, each))
            return exec_context_fail(failure, "image: cannot mount '%s'", each->path);
    return true;
}

bool image_root_make(struct exec_context *context, struct start_failure *failure)
{
    mode_t mask = umask(022);
    bool is_built = build(context, failure);
    umask(mask);
    g_clear_pointer(&context->image_mounts, g_array_unref);
    return is_built;
}

/* ---------------------------------------------------------------- using it */

/* A link to /proc/self/fd would let the image execute the node's files through the runner's
 * directories, which would otherwise stay open until the exec has succeeded. */
static bool close_descriptors(const struct exec_context *context)
{
    int kept = context->runner_socket;
    int flags = fcntl(WARDEN_CHANNEL_FD, F_GETFD);
    if (kept != WARDEN_CHANNEL_FD && flags > 0) close(WARDEN_CHANNEL_FD); /* it is no channel */
    const int first = WARDEN_CHANNEL_FD + 1;
    if (kept > first && close_range(first, (unsigned)kept - 1, 0) != 0) return false;
    return close_range((unsigned)MAX(first, kept + 1), ~0u, 0) == 0;
}

bool image_root_enter(const struct exec_context *context, struct start_failure *failure)
{
    if (close_descriptors(context) && chdir(ROOT) == 0 && chroot(".") == 0) return true;
    return exec_context_fail(failure, "cannot enter the image");
}

char *image_root_read_file(const char *path, size_t size_max)
{
    autoclose int root = mount_open_exactly(ROOT);
    return root >= 0 ? exec_context_read_below(root, path, size_max) : NULL;
}
