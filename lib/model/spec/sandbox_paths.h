/* sandbox_paths.h — which of the node's paths an isolated child sees, and where it finds its own
 * files (docs/design/isolation.md#files). Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_SANDBOX_PATHS_H
#define BROOD_MODEL_SPEC_SANDBOX_PATHS_H

#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>

/* Takes the place of the agent's directories, for what a child gets from those: `api`, the channel
 * and the libraries. See isolation.h for /data and /app. */
#define SANDBOX_AGENT_DIRECTORY "/.brood"

/* Takes a path of the node. */
#define SANDBOX_UNSEEN_FORMAT                                                                      \
    "an isolated child sees the node's '%.200s' only if sandbox.read_only or sandbox.writable "    \
    "has it"

/* NULL-terminated lists of the node's paths that every isolated child can read, if they exist. The
 * first are as old as the operating system, and the others come with software that is added. */
extern const char *const sandbox_system_paths[];
extern const char *const sandbox_software_paths[];

/* Whether `path` is `directory`, or below it. Both are canonical. */
bool sandbox_path_is_within(const char *path, const char *directory);
/* Whether this canonical path is among sandbox_system_paths, or below one. */
bool sandbox_path_is_system(const char *path);
/* Whether the sandbox has something else at this canonical path, which the node's must not replace.
 */
bool sandbox_path_is_reserved(const Brood__ChildSpec *spec, const char *path);

/* Whether a child with an image gets this canonical path from brood, whatever the image has there.
 * /run and the spec's lists are not counted. */
bool image_path_is_supplied(const Brood__ChildSpec *spec, const char *path);

/* The paths by which the spec names its program: the absolute paths among the arguments of all its
 * commands, the scripts that those of a shell run, its working directory, and the directories of
 * its PATH. Each directory ends with a slash. A path with a variable is left out, because a visitor
 * may choose the value. A spec with an image has none. For g_ptr_array_unref. */
GPtrArray *sandbox_list_programs(const Brood__ChildSpec *spec);

/* The tree that belongs to one of those paths, which has been made canonical: usually the file's
 * directory, or the parent of a directory such as `bin`. It is never a directory of unrelated
 * things, such as /srv or a home, unless `is_directory` says that the spec names it. For g_free. */
char *sandbox_program_tree(const char *path, bool is_directory);

/* Whether a script may load the file `name` beside it, because both are in the same language. */
bool sandbox_is_module_of(const char *script, const char *name);

/* Whether the sandbox that was built for `running` has all programs that `next` names. */
bool sandbox_has_programs(const Brood__ChildSpec *running, const Brood__ChildSpec *next);

/* The canonical paths that occur in the spec's command or environment, but that its sandbox would
 * not have. For g_ptr_array_unref. */
GPtrArray *sandbox_list_unseen(const Brood__ChildSpec *spec);

/* Whether an error message says that a file is missing. */
bool sandbox_mentions_missing_file(const char *message);

/* If an error message says that a file is missing, and the child would not see that file even if
 * the node had it: says so, and names the remedy. For g_free; otherwise NULL. */
char *sandbox_explain_missing_path(const Brood__ChildSpec *spec, const char *message);

#endif
