/* manifest_search.h — finds the manifests in directories. Blocks; any thread.
 *
 * Overlooking a manifest would prune its workloads, so every visible YAML or JSON file counts as
 * one unless it is known to be a file of variables or an included file. In a directory that a
 * manifest names as its `source`, it is the other way round: most files there are the program's. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_SEARCH_H
#define BROOD_CLI_MANIFEST_MANIFEST_SEARCH_H

#include <glib.h>

/* The arguments of -f, --var and --var-file. Each list ends with NULL, and the last two may be
 * NULL. */
struct manifest_sources {
    char **paths, **vars, **var_files;
};

/* Returns the paths for manifests_read, for g_ptr_array_unref. Each directory is replaced by the
 * manifests below it, depth first and in name order. Symbolic links are followed, but nothing is
 * visited twice. Hidden entries and unused files of other types are appended to `ignored`, for
 * g_free. Returns NULL with an error if an entry cannot be examined, a directory argument has no
 * YAML or JSON file, or an included file looks like a manifest. */
GPtrArray *manifest_search(const struct manifest_sources *sources, GPtrArray *ignored,
                           GError **error);

#endif
