/* sandbox.c — a mount namespace with read-only paths and a private /tmp. It ends with the child's
 * last process. An isolated child can write only to its own directories, and does not see those in
 * which the node and other children keep their sockets and files. */
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/helpers/runner/mount_calls.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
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
    char *path; /* without links, in the sandbox */
    enum access access;
    int tree;         /* a copy of the mounts at the path before any change, or -1 */
    bool is_revealed; /* it is below a hidden directory, and needs a new mount point */
};

/* The mounts of a sandbox, which are collected before the first is made. */
struct plan {
    const struct exec_context *context;
    struct start_failure *failure;
    GArray *places;    /* struct place */
    GPtrArray *hidden; /* the paths of the places that become a new tmpfs, borrowed from them */
};

static bool has_mounts(const struct exec_context *context)
{
    const Brood__Sandbox *sandbox = spec_sandbox(context->spec);
    return sandbox->private_tmp || sandbox->n_read_only > 0 || spec_is_isolated(context->spec);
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
    if (!view_open(&view, runner)) return exec_context_fail(failure, "cannot open the sandbox");
    if (spec_is_isolated(context->spec) && !isolation_join(&view, runner, failure)) return false;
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
    int order = strcmp(one->path, other->path);
    return order != 0 ? order : (int)one->access - (int)other->access;
}

/* The child's user may insert a symbolic link into a path after realpath has resolved it. Following
 * that link would mount files that the user cannot access at a path that it can. */
static int open_exactly(const char *path)
{
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_NO_SYMLINKS};
    return (int)syscall(SYS_openat2, AT_FDCWD, path, &how, sizeof how);
}

/* Closes `source`, which may be -1. */
static int copy_tree(int source)
{
    if (source < 0) return -1;
    int tree =
        open_tree(source, "", AT_EMPTY_PATH | AT_RECURSIVE | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC);
    close(source);
    return tree;
}

static bool is_within(const char *path, const char *directory)
{
    size_t size = strlen(directory);
    return strncmp(path, directory, size) == 0 && (path[size] == '/' || path[size] == '\0');
}

static bool is_hidden(const struct plan *plan, const char *real_path)
{
    EACH_POINTER (const char, directory, plan->hidden)
        if (is_within(real_path, directory)) return true;
    return false;
}

/* If `given` leads into a hidden directory, returns the place there at which the child will look
 * for it, for free(3). Links in that directory are hidden too, and so are not followed. */
static char *find_hidden_place(const struct plan *plan, const char *given)
{
    g_autofree char *path = plan->hidden->len > 0 ? g_canonicalize_filename(given, "/") : NULL;
    for (const char *rest = path; rest != NULL && *rest != '\0';) {
        rest = strchrnul(rest + 1, '/');
        g_autofree char *start = g_strndup(path, (gsize)(rest - path));
        g_autofree char *real = realpath(start, NULL);
        if (real != NULL && is_hidden(plan, real)) return g_strconcat(real, rest, NULL);
    }
    return NULL;
}

static bool is_own(enum access access)
{
    return access == OWN || access == OWN_READ_ONLY;
}

/* A new mount point is open to everyone, so the child must be able to reach the original. */
static int open_for_revealing(const struct plan *plan, const char *real_path)
{
    bool was_child = file_user_select(plan->context->request, true);
    int source = open_exactly(real_path);
    file_user_select(plan->context->request, was_child);
    return source;
}

static bool add(struct plan *plan, const char *path, enum access access)
{
    g_autofree char *real = realpath(path, NULL);
    if (real == NULL)
        return errno == ENOENT ||
               exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", path);
    struct place place = {find_hidden_place(plan, path), access, -1, false};
    place.is_revealed = place.path != NULL;
    if (!place.is_revealed) place.path = strdup(real);
    bool copies = strcmp(real, "/") != 0;
    if (copies)
        place.tree = copy_tree(place.is_revealed && !is_own(access) ? open_for_revealing(plan, real)
                                                                    : open_exactly(real));
    bool good = !copies || place.tree >= 0;
    if (!good) exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", path);
    g_array_append_val(plan->places, place);
    return good;
}

/* `access` is HIDDEN or SCRATCH. */
static bool hide(struct plan *plan, const char *path, enum access access)
{
    struct place place = {realpath(path, NULL), access, -1, false};
    if (place.path == NULL)
        return errno == ENOENT ||
               exec_context_fail(plan->failure, "isolation: cannot hide '%s'", path);
    if (is_hidden(plan, place.path)) {
        place_clear(&place);
        return true;
    }
    g_array_append_val(plan->places, place);
    g_ptr_array_add(plan->hidden, place.path);
    return true;
}

static bool add_private(struct plan *plan, const struct private_tmp *tmp)
{
    if (tmp->target == NULL) return true;
    struct place place = {g_strdup(tmp->target), PRIVATE, copy_tree(open_exactly(tmp->source)),
                          false};
    struct mount_attr plain = {.attr_set = MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV};
    bool good = place.tree >= 0;
    if (good) good = mount_setattr(place.tree, "", AT_EMPTY_PATH, &plain, sizeof plain) == 0;
    if (!good) exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", tmp->source);
    g_array_append_val(plan->places, place);
    return good;
}

/* A squashed root cannot reach a path below a private directory. Mounting works as either user. */
static void select_user_for(const struct exec_context *context, const char *path)
{
    struct stat status;
    if (stat(path, &status) == 0) return;
    file_user_select(context->request, errno == EACCES);
}

static const char *variable(const struct plan *plan, const char *name)
{
    return g_hash_table_lookup(plan->context->variables, name);
}

static bool add_isolation(struct plan *plan)
{
    static const char *const scratch[] = {"/tmp", "/var/tmp", "/dev/shm"};
    for (size_t i = 0; i < G_N_ELEMENTS(scratch); i++)
        if (!hide(plan, scratch[i], SCRATCH)) return false;
    /* Every user can read artifacts, and programs such as tar make a data directory readable by
     * accident. Either of these may be a link to another disk. */
    g_autofree char *agent = exec_context_agent_directory(plan->context);
    g_autofree char *artifacts = g_build_filename(agent, ARTIFACTS_DIRECTORY, NULL);
    g_autofree char *homes = g_path_get_dirname(variable(plan, "BROOD_DATA_DIR"));
    const char *const hidden[] = {"/run", agent, artifacts, homes};
    for (size_t i = 0; i < G_N_ELEMENTS(hidden); i++)
        if (!hide(plan, hidden[i], HIDDEN)) return false;
    /* Otherwise the variable comes from the spec, and could name any file. */
    const Brood__ChildSpec *spec = plan->context->spec;
    bool notifies = spec_uses_notify(spec) || spec_process(spec)->accept_main_pid;
    const char *socket =
        notifies && !plan->context->request->cleanup_only ? variable(plan, "NOTIFY_SOCKET") : NULL;
    if (socket != NULL && !add(plan, socket, OWN_READ_ONLY)) return false;
    /* Only a token with the root right can name these. */
    EACH_REPEATED (const char, file, spec, env_files) {
        const char *path = file + (file[0] == '-');
        g_autofree char *place = find_hidden_place(plan, path);
        if (place != NULL && !add(plan, path, OWN_READ_ONLY)) return false;
    }
    return add(plan, "/", READ_ONLY);
}

/* A child with `api` may run brood, even if that has been built below /tmp. */
static bool add_brood(struct plan *plan)
{
    g_autofree char *runner = g_file_read_link("/proc/self/exe", NULL);
    if (runner == NULL) return true;
    g_autofree char *path = g_canonicalize_filename("../brood", runner);
    bool is_invisible = is_hidden(plan, path);
    EACH_IN (const struct private_tmp, tmp, plan->context->tmps, PRIVATE_TMPS)
        if (tmp->target != NULL && is_within(path, tmp->target)) is_invisible = true;
    return !is_invisible || add(plan, path, OWN_READ_ONLY);
}

static bool add_libraries(struct plan *plan)
{
    const char *search_path = variable(plan, "PYTHONPATH");
    if (search_path == NULL || !g_str_has_suffix(search_path, "/" LIBRARIES_DIRECTORY "/python"))
        return true;
    g_autofree char *agent = exec_context_agent_directory(plan->context);
    g_autofree char *path = g_build_filename(agent, LIBRARIES_DIRECTORY, NULL);
    return !g_file_test(path, G_FILE_TEST_IS_DIR) || add(plan, path, OWN_READ_ONLY);
}

/* What brood gives to the child may be below a directory that the sandbox replaces. */
static bool add_own_files(struct plan *plan)
{
    /* The agent replaces these files, so a mount of each file would keep its old content. */
    static const char *const files[] = {"BROOD_CHANNEL_SOCKET", "BROOD_TOKEN_FILE"};
    for (size_t i = 0; i < G_N_ELEMENTS(files); i++) {
        if (variable(plan, files[i]) == NULL) continue;
        g_autofree char *directory = g_path_get_dirname(variable(plan, files[i]));
        if (!add(plan, directory, OWN_READ_ONLY)) return false;
    }
    if (variable(plan, "BROOD_TOKEN_FILE") != NULL && !add_brood(plan)) return false;
    if (!add_libraries(plan)) return false;
    const char *artifacts = variable(plan, "BROOD_ARTIFACTS");
    return artifacts == NULL || add(plan, artifacts, OWN_READ_ONLY);
}

static bool add_all(struct plan *plan)
{
    static const char *const of_kernel[] = {"/dev", "/proc", "/sys"};
    const struct exec_context *context = plan->context;
    const Brood__Sandbox *sandbox = spec_sandbox(context->spec);
    bool is_isolated = spec_is_isolated(context->spec);
    bool good = !is_isolated || add_isolation(plan);
    if (good) good = add(plan, variable(plan, "BROOD_DATA_DIR"), OWN);
    for (size_t i = 0; good && i < sandbox->n_read_only; i++) {
        good = add(plan, sandbox->read_only[i], READ_ONLY);
        if (is_isolated || strcmp(sandbox->read_only[i], "/") != 0) continue;
        for (size_t j = 0; good && j < G_N_ELEMENTS(of_kernel); j++)
            good = add(plan, of_kernel[j], SPARED);
    }
    for (size_t i = 0; good && i < sandbox->n_writable; i++)
        good = add(plan, sandbox->writable[i], WRITABLE);
    /* Those of an unprivileged agent are in the data directory. */
    for (size_t i = 0; good && geteuid() == 0 && i < context->spec->n_directories; i++) {
        g_autofree char *path = directory_path(context, context->spec->directories[i]);
        select_user_for(context, path);
        good = add(plan, path, WRITABLE);
        file_user_select(context->request, false);
    }
    for (size_t i = 0; good && i < PRIVATE_TMPS; i++)
        good = add_private(plan, &context->tmps[i]);
    if (!good || !(sandbox->private_tmp || is_isolated)) return good;
    return add_own_files(plan);
}

/* The user may also rename a directory that it cannot enter, and put one of its own there. */
static bool is_still_there(int tree, int target)
{
    struct stat copied, found;
    errno = ESTALE;
    return fstat(tree, &copied) == 0 && fstat(target, &found) == 0 &&
           copied.st_dev == found.st_dev && copied.st_ino == found.st_ino;
}

/* The files count towards the child's memory limit. A full file system is easier to handle than
 * being killed, so each is smaller than that. */
static bool mount_tmpfs(const struct exec_context *context, const struct place *place)
{
    g_autoptr(GString) options = g_string_new(place->access == SCRATCH ? "mode=1777" : "mode=0755");
    uint64_t memory_bytes = spec_limits(context->spec).memory_bytes;
    if (memory_bytes > 0)
        g_string_append_printf(options, ",size=%" G_GUINT64_FORMAT, memory_bytes / 2);
    if (mount("tmpfs", place->path, "tmpfs", MS_NOSUID | MS_NODEV, options->str) == 0) return true;
    return errno == ENOENT; /* another one hides it already */
}

/* A replaced directory hides what was below it, except for these places. */
static bool needs_mount_point(const struct place *place)
{
    return is_own(place->access) || place->is_revealed;
}

/* `target` is the open path of `place`. */
static bool mount_on(const struct place *place, int target)
{
    int tree = place->tree >= 0 ? place->tree : target;
    if (!needs_mount_point(place) && place->access != PRIVATE && !is_still_there(tree, target))
        return false;
    if (place->access == READ_ONLY || place->access == OWN_READ_ONLY) {
        struct mount_attr read_only = {.attr_set = MOUNT_ATTR_RDONLY};
        if (mount_setattr(tree, "", AT_EMPTY_PATH | AT_RECURSIVE, &read_only, sizeof read_only) !=
            0)
            return false;
    }
    if (tree == target) return true;
    return move_mount(tree, "", target, "", MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0;
}

/* Follows no link, because the path may lead through a directory that the child can write to. */
static bool make_mount_point(const struct place *place)
{
    struct stat status;
    if (fstat(place->tree, &status) != 0) return false;
    g_auto(GStrv) names = g_strsplit(place->path + 1, "/", -1);
    int parent = open("/", O_PATH | O_CLOEXEC);
    for (char **name = names; parent >= 0 && *name != NULL; name++) {
        bool is_file = name[1] == NULL && !S_ISDIR(status.st_mode);
        int next = openat(parent, *name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        if (next < 0 && errno == ENOENT) {
            int result =
                is_file ? mknodat(parent, *name, S_IFREG | 0644, 0) : mkdirat(parent, *name, 0755);
            if (result == 0) next = openat(parent, *name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
        }
        close(parent);
        parent = next;
    }
    return parent >= 0 && close(parent) == 0;
}

static bool mount_place(const struct exec_context *context, const struct place *place)
{
    if (place->access == HIDDEN || place->access == SCRATCH) return mount_tmpfs(context, place);
    if (needs_mount_point(place) && !make_mount_point(place)) return false;
    autoclose int target = open_exactly(place->path);
    if (target < 0) return errno == ENOENT;
    return mount_on(place, target);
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
    bool is_isolated = spec_is_isolated(context->spec);
    if (spec_sandbox(context->spec)->private_tmp && !is_isolated) {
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
    g_autoptr(GPtrArray) hidden = g_ptr_array_new();
    bool good = add_all(&(struct plan){context, failure, places, hidden});
    g_array_sort(places, compare_places);
    for (guint i = 0; good && i < places->len; i++) {
        const struct place *place = &g_array_index(places, struct place, i);
        select_user_for(context, place->path);
        good = mount_place(context, place);
        file_user_select(context->request, false);
        if (!good) exec_context_fail(failure, "sandbox: cannot mount '%s'", place->path);
    }
    umask(mask);
    return good && (!is_isolated || isolation_finish(context, failure));
}
