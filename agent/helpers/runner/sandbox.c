/* sandbox.c — a mount namespace with read-only paths and a private /tmp. It ends with the child's
 * last process. An isolated child gets that of isolated_root.c instead. */
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/isolation/mount_tree.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

/* If a path has two of these, the later one wins. */
enum access { SPARED, READ_ONLY, WRITABLE, OWN, OWN_READ_ONLY, PRIVATE };

struct place {
    char *path; /* without links */
    enum access access;
    int tree; /* a copy of the mounts at the path before any change, or -1 */
};

/* The mounts of a sandbox, which are collected before the first is made. */
struct plan {
    const struct exec_context *context;
    struct start_failure *failure;
    GArray *places; /* struct place */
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

/* A container or a security module may refuse any step, and there is no way back from some. */
static bool may_mount(void)
{
    pid_t pid = fork();
    if (pid == 0) {
        if (geteuid() != 0 && !unshare_user()) _exit(EXIT_FAILURE);
        if (unshare(CLONE_NEWNS) != 0) _exit(EXIT_FAILURE);
        if (mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0) _exit(EXIT_FAILURE);
        _exit(mount_tree_copy(mount_open_exactly("/dev/null"), MOUNT_ATTR_RDONLY) < 0);
    }
    int status = -1;
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* Where children get no users of their own, as in `brood dev`, they own the artifacts. One that
 * writes to its working directory would share the file with all others, and fail in production. */
static bool could_write_artifacts(const struct exec_context *context)
{
    return context->spec->user == NULL && !context->request->has_uid &&
           artifacts_are_cwd(context->spec);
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

static bool is_read_only(enum access access)
{
    return access == READ_ONLY || access == OWN_READ_ONLY;
}

static bool add(struct plan *plan, const char *path, enum access access)
{
    struct place place = {realpath(path, NULL), access, -1};
    if (place.path == NULL)
        return errno == ENOENT ||
               exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", path);
    bool copies = strcmp(place.path, "/") != 0;
    if (copies)
        place.tree = mount_tree_copy(mount_open_exactly(place.path),
                                     is_read_only(access) ? MOUNT_ATTR_RDONLY : 0);
    bool good = !copies || place.tree >= 0;
    if (!good) exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", path);
    g_array_append_val(plan->places, place);
    return good;
}

static bool add_private(struct plan *plan, const struct private_tmp *tmp)
{
    if (tmp->target == NULL) return true;
    int tree =
        mount_tree_copy(mount_open_exactly(tmp->source), MOUNT_ATTR_NOSUID | MOUNT_ATTR_NODEV);
    if (tree < 0)
        return exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", tmp->source);
    struct place place = {g_strdup(tmp->target), PRIVATE, tree};
    g_array_append_val(plan->places, place);
    return true;
}

static const char *variable(const struct plan *plan, const char *name)
{
    return g_hash_table_lookup(plan->context->variables, name);
}

/* A child with `api` may run brood, even if that has been built below /tmp. */
static bool add_brood(struct plan *plan)
{
    g_autofree char *runner = g_file_read_link("/proc/self/exe", NULL);
    if (runner == NULL) return true;
    g_autofree char *path = g_canonicalize_filename("../brood", runner);
    EACH_IN (const struct private_tmp, tmp, plan->context->tmps, PRIVATE_TMPS)
        if (tmp->target != NULL && sandbox_path_is_within(path, tmp->target))
            return add(plan, path, OWN_READ_ONLY);
    return true;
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
    if (could_write_artifacts(context) && !sandbox->private_tmp) {
        if (!add(plan, variable(plan, "BROOD_ARTIFACTS"), READ_ONLY)) return false;
    }
    if (!has_mounts(context)) return true;
    bool good = add(plan, variable(plan, "BROOD_DATA_DIR"), OWN);
    for (size_t i = 0; good && i < sandbox->n_read_only; i++) {
        good = add(plan, sandbox->read_only[i], READ_ONLY);
        if (strcmp(sandbox->read_only[i], "/") != 0) continue;
        for (size_t j = 0; good && j < G_N_ELEMENTS(of_kernel); j++)
            good = add(plan, of_kernel[j], SPARED);
    }
    for (size_t i = 0; good && i < sandbox->n_writable; i++)
        good = add(plan, sandbox->writable[i], WRITABLE);
    /* Those of an unprivileged agent are in the data directory. */
    for (size_t i = 0; good && geteuid() == 0 && i < context->spec->n_directories; i++) {
        g_autofree char *path = directory_path(context, context->spec->directories[i]);
        file_user_select_for(context->request, path);
        good = add(plan, path, WRITABLE);
        file_user_select(context->request, false);
    }
    for (size_t i = 0; good && i < PRIVATE_TMPS; i++)
        good = add_private(plan, &context->tmps[i]);
    if (!good || !sandbox->private_tmp) return good;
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

static bool mount_place(const struct place *place)
{
    /* A private directory hides what was below it, except for the child's own files. */
    if (place->access >= OWN) return mount_tree_attach(place->tree, place->path);
    autoclose int target = mount_open_exactly(place->path);
    if (target < 0) return errno == ENOENT;
    if (place->tree >= 0)
        return is_still_there(place->tree, target) &&
               move_mount(place->tree, "", target, "",
                          MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0;
    if (!is_read_only(place->access)) return true;
    struct mount_attr change = {.attr_set = MOUNT_ATTR_RDONLY};
    return mount_setattr(target, "", AT_EMPTY_PATH | AT_RECURSIVE, &change, sizeof change) == 0;
}

/* Root keeps a way back, and any other user needs a user namespace. */
static bool prepare_to_unshare(struct exec_context *context)
{
    if (geteuid() != 0) return unshare_user();
    if (view_open(&context->outside, getpid())) return true;
    context->outside.mounts = -1;
    return false;
}

static bool mount_all(struct exec_context *context, struct start_failure *failure)
{
    if (unshare(CLONE_NEWNS) != 0)
        return exec_context_fail(failure, "sandbox: cannot create a mount namespace");
    if (mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0)
        return exec_context_fail(failure, "sandbox: cannot isolate mounts (is / a mount point?)");
    g_autoptr(GArray) places = g_array_new(FALSE, FALSE, sizeof(struct place));
    g_array_set_clear_func(places, place_clear);
    mode_t mask = umask(022);
    bool good = add_all(&(struct plan){context, failure, places});
    g_array_sort(places, compare_places);
    for (guint i = 0; good && i < places->len; i++) {
        const struct place *place = &g_array_index(places, struct place, i);
        file_user_select_for(context->request, place->path);
        good = mount_place(place);
        file_user_select(context->request, false);
        if (!good) exec_context_fail(failure, "sandbox: cannot mount '%s'", place->path);
    }
    umask(mask);
    return good;
}

bool sandbox_make(struct exec_context *context, struct start_failure *failure)
{
    if (!has_mounts(context) && !(could_write_artifacts(context) && may_mount())) return true;
    bool is_isolated = spec_is_isolated(context->spec);
    if (spec_sandbox(context->spec)->private_tmp && !is_isolated) {
        if (!private_tmp_make(context, failure)) return false;
    }
    if (!prepare_to_unshare(context))
        return exec_context_fail(failure, "sandbox: cannot create a mount namespace");
    if (!is_isolated) return mount_all(context, failure);
    context->has_own_root = isolated_root_enter(context, failure);
    return context->has_own_root && isolation_finish(context, failure);
}
