/* isolated_root.c — the file system of an isolated child. It begins with a new root that has only
 * the system (system_root.h), and adds what this child is given: its program, its own directories,
 * and the paths that its spec lists (docs/design/isolation.md#files). */
#include "agent/helpers/runner/exec_context.h"
#include "agent/helpers/runner/file_user.h"
#include "agent/isolation/mount_tree.h"
#include "agent/isolation/prepared_namespaces.h"
#include "agent/isolation/system_root.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/interpreter.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/sandbox_paths.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/stat.h>

#define LINKS_MAX 40    /* in one path, as in the kernel */
#define MODULES_MAX 100 /* beside one script; each is a mount */
#define SHARED_MODE 01777

/* If a path has two of these, the later one wins. */
enum kind { LINK, EMPTY, READ_ONLY, WRITABLE };

struct place {
    char *path; /* in the sandbox, without links */
    enum kind kind;
    int tree;     /* of READ_ONLY and WRITABLE: a copy of the node's mounts; else -1 */
    char *target; /* of a LINK */
    mode_t mode;  /* of an EMPTY directory, which covers one of the node */
};

/* The places are collected while the node's files are still in sight. */
struct plan {
    const struct exec_context *context;
    struct start_failure *failure;
    GArray *places; /* struct place */
    /* A canonical path that the spec names → the node's file. Links and other mounts decide whether
     * the child sees it, so that is tried in the end. */
    GHashTable *named;
};

static const struct own_directory {
    const char *path;
    mode_t mode;
} own_directories[] = {
    {"/tmp", SHARED_MODE},           {"/var", 0755},
    {"/var/tmp", SHARED_MODE},       {"/run", 0755},
    {"/dev/shm", SHARED_MODE},       {"/dev/pts", 0755},
    {SANDBOX_AGENT_DIRECTORY, 0755}, {ISOLATION_DIRECTORY, 0700},
};

static const struct own_link {
    const char *path, *target;
} own_links[] = {
    {"/dev/fd", "/proc/self/fd"},
    {"/dev/stdin", "/proc/self/fd/0"},
    {"/dev/stdout", "/proc/self/fd/1"},
    {"/dev/stderr", "/proc/self/fd/2"},
    {"/dev/ptmx", "pts/ptmx"},
    {"/var/run", "../run"},
    {"/var/lock", "../tmp"},
};

static void place_clear(void *data)
{
    struct place *place = data;
    close_if_open(&place->tree);
    g_free(place->path);
    g_free(place->target);
}

/* Parents first. */
static int compare_places(const void *a, const void *b)
{
    const struct place *one = a, *other = b;
    int order = strcmp(one->path, other->path);
    return order != 0 ? order : (int)one->kind - (int)other->kind;
}

/* Whether the child sees the node's file at this path, which has no links. */
static bool is_shown(const struct plan *plan, const char *path)
{
    const struct place *nearest = NULL;
    EACH_ELEMENT (const struct place, place, plan->places) {
        if (place->kind == LINK || !sandbox_path_is_within(path, place->path)) continue;
        if (nearest == NULL || compare_places(place, nearest) > 0) nearest = place;
    }
    return nearest != NULL ? nearest->kind != EMPTY : sandbox_path_is_system(path);
}

/* ---------------------------------------------------------------- the node's paths */

/* A child must not choose what it sees. */
static bool is_of_child(const struct plan *plan, const struct stat *status)
{
    return status->st_uid == plan->context->request->uid || status->st_uid >= DYNAMIC_UID_FIRST;
}

/* Like realpath(3), but adds the links that it follows to the plan, so that the path works in the
 * sandbox too. For g_free; NULL with errno, which is ELOOP if a child has blocked the way. */
static char *resolve(struct plan *plan, const char *path)
{
    g_autofree char *done = g_strdup("/"), *text = g_strdup(path);
    const char *rest = text;
    bool is_below_child = false; /* below its entry in a directory that this child can write */
    for (unsigned links = 0; *(rest += strspn(rest, "/")) != '\0';) {
        g_autofree char *name = g_strndup(rest, strcspn(rest, "/"));
        g_autofree char *next = g_canonicalize_filename(name, done);
        rest += strlen(name);
        struct stat status;
        if (lstat(next, &status) != 0) {
            if (is_below_child && errno != ENOENT) errno = ELOOP;
            return NULL;
        }
        is_below_child |=
            is_of_child(plan, &status) && faccessat(AT_FDCWD, done, W_OK, AT_EACCESS) == 0;
        if (!S_ISLNK(status.st_mode)) {
            g_free(done);
            done = g_steal_pointer(&next);
            continue;
        }
        links++;
        errno = ELOOP;
        if (links > LINKS_MAX || is_of_child(plan, &status)) return NULL;
        char *target = g_file_read_link(next, NULL);
        if (target == NULL) return NULL;
        struct place link = {g_steal_pointer(&next), LINK, .tree = -1, .target = target};
        g_array_append_val(plan->places, link);
        if (target[0] == '/') done[1] = '\0';
        g_autofree char *previous = text;
        rest = text = g_strconcat(target, rest, NULL);
    }
    return g_steal_pointer(&done);
}

/* `source` is on the node, and has no links. Returns false with errno. */
static bool add_tree(struct plan *plan, const char *source, const char *path, enum kind kind)
{
    int tree =
        mount_tree_copy(mount_open_exactly(source), kind == READ_ONLY ? MOUNT_ATTR_RDONLY : 0);
    if (tree < 0) return false;
    struct place place = {g_strdup(path), kind, .tree = tree};
    g_array_append_val(plan->places, place);
    return true;
}

/* If the child has an image, and the plan has got a tree since it had `count` places, lets the
 * child find that tree at `path`. It is copied from the finished sandbox, so that brood's own
 * directories in it are covered. */
static void pass_to_image(const struct plan *plan, guint count, const char *path)
{
    if (plan->context->spec->image == NULL || plan->places->len == count) return;
    const struct place *last = &g_array_index(plan->places, struct place, plan->places->len - 1);
    if (last->tree >= 0) image_root_add(plan->context, last->path, path);
}

static void add_named(struct plan *plan, const char *path)
{
    char *real = realpath(path, NULL);
    if (real != NULL) g_hash_table_insert(plan->named, g_canonicalize_filename(path, "/"), real);
}

/* The node's file at this path, if the child has its own files in that place; otherwise NULL. */
static const char *find_displaced(const struct plan *plan, const char *path)
{
    const char *real = g_hash_table_lookup(plan->named, path);
    return real != NULL && isolation_replaces_path(plan->context->spec, real) ? real : NULL;
}

#define DISPLACED_FORMAT                                                                           \
    "'%.100s' is the node's '%.100s', where an isolated child has its own files; move it, or "     \
    "bind-mount it elsewhere"

static bool fail_to_mount(const struct plan *plan, const char *path)
{
    const char *real = find_displaced(plan, path);
    if (real == NULL) return exec_context_fail(plan->failure, "sandbox: cannot mount '%s'", path);
    errno = ENOENT;
    return exec_context_fail(plan->failure, "sandbox: " DISPLACED_FORMAT, path, real);
}

/* A path of the node, without links. */
typedef struct location {
    char *source;
    char *path; /* where the child finds it */
} location;

static void location_clear(location *found)
{
    g_free(found->source);
    g_free(found->path);
}
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(location, location_clear)

/* The two paths are the same, unless a link leads to the node's own /data or /app. Such a link
 * would lead to the child's, so the file takes the place of the link. Returns false with errno. */
static bool locate(struct plan *plan, const char *given, location *found)
{
    guint count = plan->places->len;
    found->source = resolve(plan, given);
    if (found->source == NULL) return false;
    bool is_replaced = isolation_replaces_path(plan->context->spec, found->source);
    if (is_replaced) g_array_set_size(plan->places, count);
    found->path = is_replaced ? g_canonicalize_filename(given, "/") : g_strdup(found->source);
    return true;
}

/* Shows the node's file, if it exists. With `if_unseen`, a file that the child sees anyway stays as
 * it is. Returns false with errno. */
static bool show(struct plan *plan, const char *given, enum kind kind, bool if_unseen)
{
    g_auto(location) found = {NULL, NULL};
    if (!locate(plan, given, &found)) return errno == ENOENT;
    if (sandbox_path_is_reserved(plan->context->spec, found.path)) return true;
    if (if_unseen && is_shown(plan, found.path)) return true;
    return add_tree(plan, found.source, found.path, kind);
}

/* A child with an image finds it at `path_in_image`. */
static bool add_path(struct plan *plan, const char *path, enum kind kind, const char *path_in_image)
{
    guint count = plan->places->len;
    if (!show(plan, path, kind, false)) return fail_to_mount(plan, path);
    pass_to_image(plan, count, path_in_image);
    return true;
}

/* In a directory that keys share, one of them could otherwise stop all others from starting. */
static bool add_listed_path(struct plan *plan, const char *path, enum kind kind)
{
    guint count = plan->places->len;
    if (show(plan, path, kind, false)) {
        pass_to_image(plan, count, path);
        add_named(plan, path);
        return true;
    }
    if (errno != ELOOP) return fail_to_mount(plan, path);
    exec_context_log("the sandbox omits '%s', because a child's link or file is in the way", path);
    return true;
}

static bool add_path_if_unseen(struct plan *plan, const char *path)
{
    return show(plan, path, READ_ONLY, true) || fail_to_mount(plan, path);
}

/* ---------------------------------------------------------------- the program */

/* Whether the directory has more than a program: brood's own files, or this key's directories,
 * beside which other keys have theirs. The child also keeps its own temporary directories. */
static bool is_too_wide(const struct plan *plan, const char *tree)
{
    EACH_IN (const struct own_directory, each, own_directories, G_N_ELEMENTS(own_directories))
        if (g_str_equal(each->path, tree)) return true;
    EACH_REPEATED (const char, path, plan->context->request->sandbox, hidden)
        if (g_str_equal(path, tree)) return true;
    EACH_REPEATED (const Brood__Directory, directory, plan->context->spec, directories) {
        g_autofree char *path = directory_path(plan->context, directory);
        if (sandbox_path_is_within(path, tree)) return true;
    }
    return false;
}

/* Any child that is not isolated can create a file there. */
static bool is_temporary(const char *path)
{
    EACH_IN (const struct own_directory, each, own_directories, G_N_ELEMENTS(own_directories))
        if (each->mode == SHARED_MODE && sandbox_path_is_within(path, each->path)) return true;
    return false;
}

/* For a script whose directory the child does not see. A link could lead anywhere. */
static bool add_modules(struct plan *plan, const char *script)
{
    if (!sandbox_is_module_of(script, script) || is_temporary(script)) return true;
    g_autofree char *directory = g_path_get_dirname(script);
    g_autoptr(GDir) entries = g_dir_open(directory, 0, NULL);
    g_autoptr(GPtrArray) modules = g_ptr_array_new_with_free_func(g_free);
    EACH_FILE_NAME (name, entries) {
        if (!sandbox_is_module_of(script, name)) continue;
        g_autofree char *path = g_build_filename(directory, name, NULL);
        struct stat status;
        if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode)) continue;
        g_ptr_array_add(modules, g_steal_pointer(&path));
        if (modules->len <= MODULES_MAX) continue;
        exec_context_log("the sandbox omits the modules beside '%s', because they are more than "
                         "%d; give the program a directory of its own",
                         script, MODULES_MAX);
        return true;
    }
    EACH_POINTER (const char, path, modules)
        if (!show(plan, path, READ_ONLY, true)) return false;
    return true;
}

/* Only the last part of `path` may be a link. Returns false with errno. */
static bool add_program_tree(struct plan *plan, const char *path, bool is_directory)
{
    g_autofree char *tree = sandbox_program_tree(path, is_directory);
    bool is_whole = !is_too_wide(plan, tree) && (is_directory || !g_str_equal(tree, path));
    if (is_whole) return show(plan, tree, READ_ONLY, true);
    return is_directory || (show(plan, path, READ_ONLY, true) && add_modules(plan, path));
}

/* `given` is from sandbox_list_programs. If it is a link, the program has files at both ends, as
 * has the interpreter of a virtual environment. Returns false with errno. */
static bool add_program(struct plan *plan, const char *given)
{
    bool is_directory = g_str_has_suffix(given, "/");
    g_auto(location) file = {NULL, NULL}, parent = {NULL, NULL};
    struct stat status;
    if (!locate(plan, given, &file) || stat(file.source, &status) != 0) return errno != EACCES;
    if (!(is_directory ? S_ISDIR(status.st_mode) : S_ISREG(status.st_mode))) return true;
    if (is_of_child(plan, &status) && is_temporary(file.source)) return true;
    if (!add_program_tree(plan, file.path, is_directory)) return false;
    if (is_directory || g_str_equal(file.path, given)) return true;
    g_autofree char *above = g_path_get_dirname(given), *name = g_path_get_basename(given);
    if (!locate(plan, above, &parent)) return false;
    g_autofree char *link = g_build_filename(parent.path, name, NULL);
    return add_program_tree(plan, link, false);
}

/* For g_free; NULL if the file names none, or if a child may have written it. */
static char *find_interpreter(const struct plan *plan, const char *path)
{
    g_autofree char *interpreter = interpreter_of_script(path);
    struct stat status;
    if (interpreter == NULL || interpreter[0] != '/' || stat(path, &status) != 0) return NULL;
    if (is_of_child(plan, &status) || faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) == 0) return NULL;
    return g_steal_pointer(&interpreter);
}

static bool add_programs(struct plan *plan)
{
    const Brood__ChildSpec *spec = plan->context->spec;
    g_autoptr(GPtrArray) paths = sandbox_list_programs(spec);
    const char *brood = plan->context->request->sandbox->brood_program;
    if (brood != NULL) g_ptr_array_add(paths, g_strdup(brood));
    EACH_POINTER (const char, path, paths) {
        add_named(plan, path);
        if (sandbox_path_is_reserved(spec, path)) continue;
        bool is_added = add_program(plan, path);
        g_autofree char *interpreter = is_added ? find_interpreter(plan, path) : NULL;
        if (interpreter != NULL) is_added = add_program(plan, interpreter);
        if (is_added) continue;
        /* Any other argument may be meant for something else than opening. */
        if (errno != EACCES || g_str_equal(path, spec->command[0]))
            return fail_to_mount(plan, path);
        exec_context_log("the sandbox omits '%s': %s", path, g_strerror(errno));
    }
    return true;
}

/* ---------------------------------------------------------------- the plan */

static const char *variable(const struct plan *plan, const char *name)
{
    return g_hash_table_lookup(plan->context->variables, name);
}

/* Shows one of the agent's directories at another path, unless `source` is NULL or missing, as it
 * may be in a late clean-up. */
static bool add_own(struct plan *plan, const char *source, const char *path, enum kind kind)
{
    if (source == NULL) return true;
    g_autofree char *real = realpath(source, NULL);
    if (real == NULL) return errno == ENOENT || fail_to_mount(plan, source);
    return add_tree(plan, real, path, kind) || fail_to_mount(plan, source);
}

/* The same for one that a child with an image finds at `path_in_image`. */
static bool give_own(struct plan *plan, const char *source, const char *path, enum kind kind,
                     const char *path_in_image)
{
    guint count = plan->places->len;
    if (!add_own(plan, source, path, kind)) return false;
    pass_to_image(plan, count, path_in_image);
    return true;
}

static bool give_read_only(struct plan *plan, const char *source, const char *path)
{
    return give_own(plan, source, path, READ_ONLY, path);
}

static bool add_image(struct plan *plan)
{
    g_autofree char *folder = image_folder(plan->context->spec);
    if (folder == NULL) return true;
    g_autofree char *agent = exec_context_agent_directory(plan->context);
    g_autofree char *source = g_build_filename(agent, ARTIFACTS_DIRECTORY, folder, NULL);
    return add_own(plan, source, IMAGE_FILES, READ_ONLY);
}

/* The agent replaces the file, so a mount of the file itself would keep its old content. */
static bool add_directory_of(struct plan *plan, const char *name)
{
    if (variable(plan, name) == NULL) return true;
    g_autofree char *source = g_path_get_dirname(variable(plan, name));
    g_autofree char *last = g_path_get_basename(source);
    g_autofree char *path = g_build_filename(SANDBOX_AGENT_DIRECTORY, last, NULL);
    return give_read_only(plan, source, path);
}

static bool add_libraries(struct plan *plan)
{
    const char *search_path = variable(plan, "PYTHONPATH");
    if (search_path == NULL || !g_str_has_suffix(search_path, "/" LIBRARIES_DIRECTORY "/python"))
        return true;
    g_autofree char *agent = exec_context_agent_directory(plan->context);
    g_autofree char *source = g_build_filename(agent, LIBRARIES_DIRECTORY, NULL);
    return give_read_only(plan, source, SANDBOX_AGENT_DIRECTORY "/" LIBRARIES_DIRECTORY);
}

static bool add_own_files(struct plan *plan)
{
    const Brood__RunnerRequest *request = plan->context->request;
    if (!add_image(plan)) return false;
    if (!give_own(plan, variable(plan, "BROOD_DATA_DIR"), ISOLATION_DATA_PATH, WRITABLE,
                  isolation_data_path(request->spec)))
        return false;
    if (!give_read_only(plan, variable(plan, "BROOD_ARTIFACTS"), ISOLATION_ARTIFACTS_PATH))
        return false;
    if (!add_directory_of(plan, "BROOD_CHANNEL_SOCKET")) return false;
    if (!add_directory_of(plan, "BROOD_TOKEN_FILE") || !add_libraries(plan)) return false;
    /* Otherwise the variable comes from the spec, and could name any file. */
    bool notifies = spec_uses_notify(request->spec) || spec_process(request->spec)->accept_main_pid;
    if (!notifies || request->cleanup_only) return true;
    const char *socket = variable(plan, "NOTIFY_SOCKET");
    return add_path(plan, socket, READ_ONLY, socket);
}

static bool add_declared_directories(struct plan *plan)
{
    const struct exec_context *context = plan->context;
    bool is_added = true;
    for (size_t i = 0; is_added && i < context->spec->n_directories; i++) {
        g_autofree char *path = directory_path(context, context->spec->directories[i]);
        g_autofree char *in_image = directory_path_in_image(context->spec->directories[i]);
        file_user_select_for(context->request, path);
        is_added = add_path(plan, path, WRITABLE, in_image);
        file_user_select(context->request, false);
    }
    return is_added;
}

/* A mount point is open to everyone, so call this as the child's user: it must be able to reach the
 * originals. */
static bool add_paths_of_spec(struct plan *plan)
{
    const Brood__Sandbox *sandbox = spec_sandbox(plan->context->spec);
    EACH_REPEATED (const char, path, sandbox, read_only)
        if (!add_listed_path(plan, path, READ_ONLY)) return false;
    EACH_REPEATED (const char, path, sandbox, writable)
        if (!add_listed_path(plan, path, WRITABLE)) return false;
    if (plan->context->spec->image != NULL) return true; /* it brings its own software */
    for (const char *const *path = sandbox_software_paths; *path != NULL; path++)
        if (!show(plan, *path, READ_ONLY, true) && errno != EACCES)
            return fail_to_mount(plan, *path);
    g_autoptr(GPtrArray) unseen = sandbox_list_unseen(plan->context->spec);
    EACH_POINTER (const char, path, unseen)
        add_named(plan, path);
    return add_programs(plan);
}

/* Covers a directory that the child would see as part of a larger tree. */
static void cover(struct plan *plan, const char *path, mode_t mode)
{
    guint count = plan->places->len;
    g_auto(location) found = {NULL, NULL};
    bool exists = locate(plan, path, &found);
    g_array_set_size(plan->places, count); /* the child needs no link to it */
    if (!exists || sandbox_path_is_reserved(plan->context->spec, found.path)) return;
    if (!is_shown(plan, found.path)) return;
    struct place place = {g_steal_pointer(&found.path), EMPTY, .tree = -1, .mode = mode};
    g_array_append_val(plan->places, place);
}

static bool make_plan(struct plan *plan)
{
    const Brood__RunnerRequest *request = plan->context->request;
    if (!add_own_files(plan) || !add_declared_directories(plan)) return false;
    file_user_select(request, true);
    bool is_added = add_paths_of_spec(plan);
    file_user_select(request, false);
    if (!is_added) return false;
    EACH_REPEATED (const char, path, request->sandbox, hidden)
        cover(plan, path, 0755);
    cover(plan, "/var/tmp", SHARED_MODE);
    /* Only a token with the root right can name these. */
    EACH_REPEATED (const char, file, request->spec, env_files)
        if (!add_path_if_unseen(plan, file + (file[0] == '-'))) return false;
    g_array_sort(plan->places, compare_places);
    return true;
}

/* ---------------------------------------------------------------- the new root */

/* The functions that follow return false with errno. */

/* The root has the temporary files, which count towards the child's memory limit. A full file
 * system is easier to handle than being killed, so it is smaller than that. */
static bool enter_new_root(const struct exec_context *context)
{
    bool is_entered = prepared_namespaces_enter_root(context->request->sandbox->prepared)
                          ? unshare(CLONE_NEWNS) == 0
                          : system_root_make();
    if (!is_entered) return false;
    g_autoptr(GString) options = g_string_new("mode=0755");
    uint64_t memory_bytes = spec_limits(context->spec).memory_bytes;
    if (memory_bytes > 0)
        g_string_append_printf(options, ",size=%" G_GUINT64_FORMAT, memory_bytes / 2);
    if (!system_root_adopt(options->str)) return false;
    EACH_IN (const struct own_directory, each, own_directories, G_N_ELEMENTS(own_directories))
        if (mkdir(each->path, each->mode) != 0) return false;
    EACH_IN (const struct own_link, each, own_links, G_N_ELEMENTS(own_links))
        if (symlink(each->target, each->path) != 0) return false;
    return true;
}

static bool make_link(const struct place *place)
{
    g_autofree char *above = g_path_get_dirname(place->path);
    g_autofree char *name = g_path_get_basename(place->path);
    autoclose int parent = mount_point_make(above, true);
    if (parent < 0) return false;
    return symlinkat(place->target, parent, name) == 0 || errno == EEXIST;
}

static bool make_empty(const struct place *place)
{
    char source[] = ISOLATION_DIRECTORY "/XXXXXX";
    if (mkdtemp(source) == NULL || chmod(source, place->mode) != 0) return false;
    autoclose int tree = mount_tree_copy(mount_open_exactly(source), 0);
    return tree >= 0 && mount_tree_attach(tree, place->path);
}

static bool make_place(const struct plan *plan, const struct place *place)
{
    if (place->kind == EMPTY) return make_empty(place);
    if (place->kind != LINK) return mount_tree_attach(place->tree, place->path);
    return sandbox_path_is_reserved(plan->context->spec, place->path) || make_link(place);
}

static bool build(const struct plan *plan)
{
    const Brood__RunnerRequest *request = plan->context->request;
    if (!enter_new_root(plan->context))
        return exec_context_fail(plan->failure, "isolation: cannot create the root directory");
    EACH_ELEMENT (const struct place, place, plan->places) {
        file_user_select_for(request, place->path);
        bool is_made = make_place(plan, place);
        file_user_select(request, false);
        if (!is_made) return fail_to_mount(plan, place->path);
    }
    return true;
}

/* A program may run on without a file, or fail without naming it. */
static bool check_named(const struct plan *plan)
{
    EACH_HASH_KEY (const char, path, plan->named) {
        if (access(path, F_OK) == 0) continue;
        const char *real = find_displaced(plan, path);
        if (real == NULL) exec_context_log(SANDBOX_UNSEEN_FORMAT, path);
        else if (g_str_equal(path, plan->context->spec->command[0]))
            return fail_to_mount(plan, path);
        else exec_context_log(DISPLACED_FORMAT, path, real);
    }
    return true;
}

bool isolated_root_enter(const struct exec_context *context, struct start_failure *failure)
{
    g_autoptr(GArray) places = g_array_new(FALSE, FALSE, sizeof(struct place));
    g_array_set_clear_func(places, place_clear);
    g_autoptr(GHashTable) named = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    struct plan plan = {context, failure, places, named};
    if (!make_plan(&plan)) return false;
    mode_t mask = umask(0);
    bool is_built = build(&plan);
    umask(mask);
    return is_built && check_named(&plan);
}
