#include "cli/manifest/source_tree.h"
#include "cli/manifest/ignore_rules.h"
#include "cli/output/table.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/model/limits.h"
#include "lib/pack/unpack_rules.h"
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

/* Running a program creates __pycache__, which must not cause a release. That of an environment is
 * kept, because a node cannot write it, and every start would compile the libraries again. */
static const char default_rules[] = ".git\n.hg\n.svn\n.brood\n" SOURCE_IGNORE_FILE "\n"
                                    ".env\n.env.*\n.envrc\n"
                                    ".ssh\n.gnupg\n.aws\n.azure\n.kube\n.docker\n"
                                    ".netrc\n.git-credentials\n.npmrc\n.pypirc\n.pgpass\n"
                                    "__pycache__/\n!**/lib/python*/**/__pycache__/\n";

/* A node counts the "./" before a path, and a slash after it. */
#define DEPTH_MAX (LIMIT_UNPACK_DEPTH - 1)
#define PATH_BYTES_MAX (UNPACK_PATH_BYTES - 3)

struct listing_walk {
    const char *top;
    GPtrArray *rules, *entries;
};

/* A directory named .env is usually a virtual environment, but may also hold secrets. */
static bool has_environment(const char *directory, const char *name)
{
    g_autofree char *venv = g_build_filename(directory, name, "pyvenv.cfg", NULL);
    g_autofree char *conda = g_build_filename(directory, name, "conda-meta", NULL);
    return g_file_test(venv, G_FILE_TEST_EXISTS) || g_file_test(conda, G_FILE_TEST_EXISTS);
}

static GPtrArray *read_rules(const char *directory, GError **error)
{
    g_autofree char *path = g_build_filename(directory, SOURCE_IGNORE_FILE, NULL), *own = NULL;
    bool exists = lstat(path, &(struct stat){0}) == 0;
    if (exists && !g_file_get_contents(path, &own, NULL, error)) return NULL;
    const char *kept = has_environment(directory, ".env") ? "!/.env\n" : "";
    g_autofree char *text = g_strconcat(default_rules, kept, own, NULL);
    return ignore_rules_parse(text);
}

static bool add_directory(struct listing_walk *walk, const char *path, unsigned depth,
                          GError **error);

static bool add_entry(struct listing_walk *walk, const char *path, unsigned depth, GError **error)
{
    g_autofree char *whole = g_build_filename(walk->top, path, NULL);
    struct stat status = {0};
    int cause = lstat(whole, &status) == 0 ? 0 : errno;
    if (ignore_rules_exclude(walk->rules, path, S_ISDIR(status.st_mode))) return true;
    errno = cause;
    if (cause != 0) return fail_errno(error, "read", whole);
    if (!S_ISREG(status.st_mode) && !S_ISDIR(status.st_mode) && !S_ISLNK(status.st_mode)) {
        g_autofree char *safe = text_for_terminal(whole);
        fprintf(stderr, "warning: leaving out %s, which is a socket, a pipe or a device\n", safe);
        return true;
    }
    if (depth > DEPTH_MAX || strlen(path) > PATH_BYTES_MAX)
        return error_set(error, ERROR_TOO_LARGE,
                         "the path '%.100s' exceeds the limit of %d levels or %d bytes", path,
                         DEPTH_MAX, PATH_BYTES_MAX);
    if (walk->entries->len == LIMIT_UNPACK_ENTRIES)
        return error_set(error, ERROR_TOO_LARGE,
                         "it has more than %d files; list some in " SOURCE_IGNORE_FILE,
                         LIMIT_UNPACK_ENTRIES);
    struct source_entry *entry = g_malloc(sizeof *entry + strlen(path) + 1);
    entry->status = status;
    memcpy(entry->path, path, strlen(path) + 1);
    g_ptr_array_add(walk->entries, entry);
    return !S_ISDIR(status.st_mode) || add_directory(walk, path, depth, error);
}

/* Unlike GDir, it tells an error from the end. */
static bool read_names(const char *path, GPtrArray *names, GError **error)
{
    DIR *directory = opendir(path);
    if (directory == NULL) return fail_errno(error, "read", path);
    for (;;) {
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (entry == NULL) break;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            g_ptr_array_add(names, g_strdup(entry->d_name));
    }
    bool is_complete = errno == 0 || fail_errno(error, "read", path);
    closedir(directory);
    return is_complete;
}

static bool add_directory(struct listing_walk *walk, const char *path, unsigned depth,
                          GError **error)
{
    g_autofree char *whole = g_build_filename(walk->top, path, NULL);
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    if (!read_names(whole, names, error)) return false;
    g_ptr_array_sort(names, compare_strings);
    EACH_POINTER (const char, name, names) {
        g_autofree char *inner = g_build_filename(path, name, NULL);
        if (!add_entry(walk, inner, depth + 1, error)) return false;
    }
    return true;
}

GPtrArray *source_tree_list(const char *directory, GError **error)
{
    g_autoptr(GPtrArray) rules = read_rules(directory, error);
    if (rules == NULL) return NULL;
    g_autoptr(GPtrArray) entries = g_ptr_array_new_with_free_func(g_free);
    if (!add_directory(&(struct listing_walk){directory, rules, entries}, "", 0, error))
        return NULL;
    return g_steal_pointer(&entries);
}
