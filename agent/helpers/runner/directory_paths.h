/* directory_paths.h — where a child's directories are, and how to reach them safely. Root works
 * here in places that the child's user can write to, so every step uses descriptors, not paths.
 *
 * A confined directory must not add a name to /var/lib or its siblings, because the system's
 * software may trust that name. It is *relocated* to a subdirectory that belongs to brood
 * (docs/guides/tokens.md). All functions may block. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DIRECTORY_PATHS_H
#define BROOD_AGENT_HELPERS_RUNNER_DIRECTORY_PATHS_H

#include "agent/helpers/runner/exec_context.h"

/* The mode of a relocated directory between its creation and its first change of owner. */
#define DIRECTORY_MODE_UNFINISHED 0
/* The extended attribute that says for whom a relocated directory was created. */
#define DIRECTORY_CHILD_ATTRIBUTE "trusted.brood.child"

/* In all functions, `directory` is an element of the context's spec. */
bool directory_is_relocated(const struct exec_context *context, const Brood__Directory *directory);
/* Whether it may be changed only with the rights of the child's user. */
bool directory_is_left_to_user(const struct exec_context *context,
                               const Brood__Directory *directory);
/* As directory_path, for `part`, which is the beginning of the directory's relative path. */
char *directory_part_path(const struct exec_context *context, const Brood__Directory *directory,
                          const char *part);

/* These return a descriptor for the caller to close, or -1 with errno. Where root is denied access,
 * they try again as the child's user. */

/* Opens it for reading, without creating it. */
int directory_open(const struct exec_context *context, const Brood__Directory *directory);
/* The same, but creates it and its parents if necessary. A new directory is private. */
int directory_create(const struct exec_context *context, const Brood__Directory *directory,
                     bool *is_new);
/* Opens the parent of `part` with O_PATH. */
int directory_open_parent(const struct exec_context *context, const Brood__Directory *directory,
                          const char *part);

enum storage {
    STORAGE_UNKNOWN, /* errno says why */
    STORAGE_SYSTEM,  /* the local file system of / or /var/lib */
    STORAGE_MOUNTED, /* another mount, which may be local or shared */
    STORAGE_REMOTE,  /* a network or cluster file system */
};
/* The storage that holds the directory, or on which it would be created. */
enum storage directory_storage(const struct exec_context *context,
                               const Brood__Directory *directory);

#endif
