/* sandbox.c — a mount namespace with read-only paths and a private /tmp. It ends with the child's
 * last process. A dynamic user also gets its own IPC objects, and an entry in /etc/passwd. */
#include "agent/runner/exec_context.h"
#include "agent/runner/file_user.h"
#include "agent/runner/mount_calls.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/dynamic_user.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* If a path has two of these, the later one wins. The last two are a new tmpfs, which the child can
 * write to only with SCRATCH. */
enum access { SPARED, READ_ONLY, WRITABLE, OWN, OWN_READ_ONLY, PRIVATE, HIDDEN, SCRATCH };

struct place {
    char *path; /* without links */
    enum access access;
    int tree; /* a copy of its mounts from before any change, or -1 */
};

static bool has_mounts(const struct exec_context *context)
{
    const Brood__Sandbox *sandbox = spec_sandbox(context->spec);
    return sandbox->private_tmp || sandbox->n_read_only > 0;
}

/* ---------------------------------------------------------------- namespaces */

static bool view_open(struct view *view, pid_t pid)
{
    *view = (struct view){proc_open(pid, "ns/mnt", O_RDONLY), proc_open(pid, "root", O_RDONLY)};
    return view->mounts >= 0 && view->root >= 0;
}

/* setns alone would lead out of a chroot that the agent runs in. */
static bool view_enter(const struct view *view)
{
    if (setns(view->mounts, CLONE_NEWNS) != 0) return false;
    if (fchdir(view->root) != 0) return false;
    return chroot(".") == 0;
}

/* An unprivileged user may mount in a user namespace, in which it keeps its ids. */
static bool unshare_user(void)
{
    g_autofree char *user = g_strdup_printf("%u %u 1", geteuid(), geteuid());
    g_autofree char *group = g_strdup_printf("%u %u 1", getegid(), getegid());
    if (unshare(CLONE_NEWUSER) != 0) return false;
    if (!kernel_file_write(AT_FDCWD, "/proc/self/setgroups", "deny")) return false;
    if (!kernel_file_write(AT_FDCWD, "/proc/self/uid_map", user)) return false;
    return kernel_file_write(AT_FDCWD, "/proc/self/gid_map", group);
}

bool sandbox_join(const struct exec_context *context, pid_t runner, struct start_failure *failure)
{
    struct view view;
    if (!has_mounts(context)) return true;
    if (context->spec->dynamic_user) {
        if (setns(proc_open(runner, "ns/ipc", O_RDONLY), CLONE_NEWIPC) != 0)
            return exec_context_fail(failure, "cannot enter the sandbox's IPC namespace");
    }
    if (!view_open(&view, runner)) return exec_context_fail(failure, "cannot open the sandbox");
    if (geteuid() != 0) {
        if (setns(proc_open(runner, "ns/user", O_RDONLY), CLONE_NEWUSER) != 0)
            return exec_context_fail(failure, "cannot enter the sandbox's user namespace");
    }
    if (!view_enter(&view)) return exec_context_fail(failure, "cannot enter the sandbox");
    return true;
}

bool sandbox_leave(const struct exec_context *context, struct start_failure *failure)
{
    if (context->outside.mounts < 0) return true;
    if (view_enter(&context->outside)) return true;
    return exec_context_fail(failure, "cannot leave the sandbox");
}

void sandbox_remove(const struct exec_context *context)
{
    /* An unprivileged runner is still inside, where it cannot remove mount points. */
    for (size_t i = 0; i < PRIVATE_TMPS && context->is_made && geteuid() != 0; i++)
        if (context->tmps[i].target != NULL) umount2(context->tmps[i].target, MNT_DETACH);
    private_tmp_remove(context);
}

/* ---------------------------------------------------------------- mounts */

static void place_clear(void *data)
{
    struct place *place = data;
    if (place->tree >= 0) close(place->tree);
    free(place->path);
}

/* Parents first. */
static int compare_places(const void *a, const void *b)
{
    const struct place *one = a, *other = b;
    int request = strcmp(one->path, other->path);
    return request != 0 ? request : (int)one->access - (int)other->access;
}

/* The child's user may insert a symbolic link into a path after realpath has resolved it. Following
 * that link would mount files that the user cannot access at a path that it can. */
static int open_exactly(const char *path)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};
    return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how);
}

static int copy_tree(const char *path)
{
    int source = open_exactly(path);
    if (source < 0) return -1;
    int tree =
        open_tree(source, "", AT_EMPTY_PATH | AT_RECURSIVE | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    close(source);
    return tree;
}

static bool add(GArray *places, const char *path, enum access access, struct start_failure *failure)
{
    struct place place = {realpath(path, NULL), access, -1};
    if (place.path == NULL)
        return errno == ENOENT || exec_context_fail(failure, "sandbox: cannot mount '%s'", path);
    bool copies = strcmp(place.path, "/") != 0 && access < HIDDEN;
    if (copies) place.tree = copy_tree(place.path);
    bool good = !copies || place.tree >= 0;
    if (!good) exec_context_fail(failure, "sandbox: cannot mount '%s'", path);
    g_array_append_val(places, place);
    return good;
}

static bool add_private(GArray *places, const struct private_tmp *tmp,
                        struct start_failure *failure)
{
    if (tmp->target == NULL) return true;
    struct place place = {g_strdup(tmp->target), PRIVATE, copy_tree(tmp->source)};
    struct mount_attr plain = {.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV};
    bool good = place.tree >= 0;
    if (good) good = mount_setattr(place.tree, "", AT_EMPTY_PATH, &plain, sizeof plain) == 0;
    if (!good) exec_context_fail(failure, "sandbox: cannot mount '%s'", tmp->source);
    g_array_append_val(places, place);
    return good;
}

/* A squashed root cannot reach a path below a private directory. Mounting works as either user. */
static void select_user_for(const struct exec_context *context, const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0) return;
    file_user_select(context->request, errno == EACCES);
}

/* Covers /etc/NAME with a copy that also has `line`. The copy is kept beside the private /tmp,
 * where the child cannot replace it. */
static bool add_account(GArray *places, const struct private_tmp *tmp, const char *name,
                        const char *line, struct start_failure *failure)
{
    g_autofree char *path = g_build_filename("/etc", name, NULL);
    g_autofree char *target = realpath(path, NULL);
    if (target == NULL || tmp->target == NULL) return true;
    g_autofree char *original = NULL;
    if (!g_file_get_contents(target, &original, NULL, NULL))
        return exec_context_fail(failure, "sandbox: cannot read '%s'", path);
    g_autofree char *text = g_strconcat(g_strchomp(original), "\n", line, "\n", NULL);
    g_autofree char *outer = g_path_get_dirname(tmp->source);
    g_autofree char *copy = g_build_filename(outer, name, NULL);
    if (!g_file_set_contents_full(copy, text, -1, G_FILE_SET_CONTENTS_NONE, 0644, NULL))
        return exec_context_fail(failure, "sandbox: cannot write '%s'", copy);
    return add_private(places, &(struct private_tmp){.target = target, .source = copy}, failure);
}

static bool add_dynamic_user(GArray *places, const struct exec_context *context,
                             struct start_failure *failure)
{
    const char *home = g_hash_table_lookup(context->variables, "BROOD_DATA_DIR");
    uint32_t id = context->request->uid;
    g_autofree char *name = dynamic_user_name(id);
    g_autofree char *user = g_strdup_printf("%s:x:%u:%u:%s:%s:/bin/sh", name, id, id, name, home);
    g_autofree char *group = g_strdup_printf("%s:x:%u:", name, id);
    if (!add_account(places, &context->tmps[0], "passwd", user, failure)) return false;
    if (!add_account(places, &context->tmps[0], "group", group, failure)) return false;
    if (!add(places, "/dev/shm", SCRATCH, failure)) return false;
    /* Every user can read artifacts, including those that are fetched after this start. */
    g_autofree char *artifacts = g_canonicalize_filename("../../" ARTIFACTS_DIRECTORY, home);
    if (g_mkdir_with_parents(artifacts, 0711) != 0)
        return exec_context_fail(failure, "sandbox: cannot create '%s'", artifacts);
    if (!add(places, artifacts, HIDDEN, failure)) return false;
    /* Programs such as tar make a data directory readable by accident. A link must stay visible. */
    if (g_file_test(home, G_FILE_TEST_IS_SYMLINK)) return true;
    g_autofree char *homes = g_path_get_dirname(home);
    return add(places, homes, HIDDEN, failure);
}

/* A child with `api` may run brood, even if that has been built below /tmp. */
static bool add_brood(GArray *places, const struct exec_context *context,
                      struct start_failure *failure)
{
    g_autofree char *runner = g_file_read_link("/proc/self/exe", NULL);
    g_autofree char *path = runner != NULL ? g_canonicalize_filename("../brood", runner) : NULL;
    for (size_t i = 0; path != NULL && i < PRIVATE_TMPS; i++) {
        const char *tmp = context->tmps[i].target;
        if (tmp != NULL && g_str_has_prefix(path, tmp) && path[strlen(tmp)] == '/')
            return add(places, path, OWN_READ_ONLY, failure);
    }
    return true;
}

static bool add_all(GArray *places, const struct exec_context *context,
                    struct start_failure *failure)
{
    static const char *const of_kernel[] = {"/dev", "/proc", "/sys"};
    const Brood__Sandbox *sandbox = context->spec->sandbox;
    bool good =
        add(places, g_hash_table_lookup(context->variables, "BROOD_DATA_DIR"), OWN, failure);
    for (size_t i = 0; good && i < sandbox->n_read_only; i++) {
        good = add(places, sandbox->read_only[i], READ_ONLY, failure);
        if (strcmp(sandbox->read_only[i], "/") != 0) continue;
        for (size_t j = 0; good && j < G_N_ELEMENTS(of_kernel); j++)
            good = add(places, of_kernel[j], SPARED, failure);
    }
    for (size_t i = 0; good && i < sandbox->n_writable; i++)
        good = add(places, sandbox->writable[i], WRITABLE, failure);
    /* Those of an unprivileged agent are in the data directory. */
    for (size_t i = 0; good && geteuid() == 0 && i < context->spec->n_directories; i++) {
        g_autofree char *path = directory_path(context, context->spec->directories[i]);
        select_user_for(context, path);
        good = add(places, path, WRITABLE, failure);
        file_user_select(context->request, false);
    }
    for (size_t i = 0; good && i < PRIVATE_TMPS; i++)
        good = add_private(places, &context->tmps[i], failure);
    if (good && context->spec->dynamic_user) good = add_dynamic_user(places, context, failure);
    if (!good || !sandbox->private_tmp) return good;
    const char *socket = g_hash_table_lookup(context->variables, "BROOD_CHANNEL_SOCKET");
    g_autofree char *directory = socket != NULL ? g_path_get_dirname(socket) : NULL;
    if (directory != NULL) {
        if (!add(places, directory, OWN_READ_ONLY, failure)) return false;
    }
    /* The agent replaces these files, so a mount of each file would keep its old content. */
    const char *token = g_hash_table_lookup(context->variables, "BROOD_TOKEN_FILE");
    if (token != NULL) {
        g_autofree char *api_directory = g_path_get_dirname(token);
        if (!add(places, api_directory, OWN_READ_ONLY, failure)) return false;
        if (!add_brood(places, context, failure)) return false;
    }
    const char *artifacts = g_hash_table_lookup(context->variables, "BROOD_ARTIFACTS");
    if (artifacts == NULL) return true;
    return add(places, artifacts, OWN_READ_ONLY, failure);
}

/* The user may also rename a directory that it cannot enter, and put one of its own there. */
static bool is_still_there(int tree, int target)
{
    struct stat copied, found;
    errno = ESTALE;
    return fstat(tree, &copied) == 0 && fstat(target, &found) == 0 &&
           copied.st_dev == found.st_dev && copied.st_ino == found.st_ino;
}

static bool mount_tmpfs(const char *path, const char *options)
{
    if (mount("tmpfs", path, "tmpfs", MS_NOSUID | MS_NODEV, options) == 0) return true;
    return errno == ENOENT; /* a private /tmp hides it already */
}

static bool is_own(const struct place *place)
{
    return place->access == OWN || place->access == OWN_READ_ONLY;
}

/* `target` is the open path of `place`. */
static bool mount_on(const struct place *place, int target)
{
    int tree = place->tree >= 0 ? place->tree : target;
    if (!is_own(place) && place->access != PRIVATE && !is_still_there(tree, target)) return false;
    if (place->access == READ_ONLY || place->access == OWN_READ_ONLY) {
        struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
        if (mount_setattr(tree, "", AT_EMPTY_PATH | AT_RECURSIVE, &read_only, sizeof read_only) !=
            0)
            return false;
    }
    if (tree == target) return true;
    return move_mount(tree, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0;
}

static bool make_mount_point(const struct place *place)
{
    struct stat status;
    if (fstat(place->tree, &status) != 0 || !S_ISREG(status.st_mode))
        return g_mkdir_with_parents(place->path, 0755) == 0;
    g_autofree char *parent = g_path_get_dirname(place->path);
    if (g_mkdir_with_parents(parent, 0755) != 0) return false;
    return mknod(place->path, S_IFREG | 0644, 0) == 0 || errno == EEXIST;
}

static bool mount_place(const struct place *place)
{
    if (place->access == HIDDEN) return mount_tmpfs(place->path, "mode=0755");
    if (place->access == SCRATCH) return mount_tmpfs(place->path, "mode=1777");
    /* A private /tmp hides what was below it, except for what is the child's own. */
    if (is_own(place) && !make_mount_point(place)) return false;
    int target = open_exactly(place->path);
    if (target < 0) return errno == ENOENT;
    bool good = mount_on(place, target);
    close(target);
    return good;
}

static bool unshare_mounts(struct exec_context *context)
{
    if (geteuid() == 0) {
        if (!view_open(&context->outside, getpid())) return false;
    } else {
        if (!unshare_user()) return false;
    }
    return unshare(CLONE_NEWNS) == 0;
}

bool sandbox_make(struct exec_context *context, struct start_failure *failure)
{
    if (!has_mounts(context)) return true;
    if (context->spec->dynamic_user) {
        if (unshare(CLONE_NEWIPC) != 0)
            return exec_context_fail(
                failure,
                "'dynamic_user' requires an agent with CAP_SYS_ADMIN; cannot create a namespace");
    }
    if (context->spec->sandbox->private_tmp) {
        if (!private_tmp_make(context, failure)) return false;
    }
    if (!unshare_mounts(context)) {
        context->outside.mounts = -1;
        return exec_context_fail(failure, "sandbox: cannot create a mount namespace");
    }
    if (mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0)
        return exec_context_fail(failure, "sandbox: cannot isolate mounts (is / a mount point?)");
    g_autoptr(GArray) places = g_array_new(FALSE, FALSE, sizeof(struct place));
    g_array_set_clear_func(places, place_clear);
    mode_t mask = umask(022);
    bool good = add_all(places, context, failure);
    g_array_sort(places, compare_places);
    for (guint i = 0; good && i < places->len; i++) {
        const struct place *place = &g_array_index(places, struct place, i);
        select_user_for(context, place->path);
        good = mount_place(place);
        file_user_select(context->request, false);
        if (!good) exec_context_fail(failure, "sandbox: cannot mount '%s'", place->path);
    }
    umask(mask);
    return good;
}
