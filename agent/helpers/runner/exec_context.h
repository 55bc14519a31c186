/* exec_context.h — the environment of all commands of one child: variables, directories and
 * sandbox. All functions may block. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_EXEC_CONTEXT_H
#define BROOD_AGENT_HELPERS_RUNNER_EXEC_CONTEXT_H

#include "agent/life/decide/start_failure.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/model/spec/sandbox_paths.h"
#include <glib.h>
#include <sys/resource.h>

/* In the sandbox of an isolated child. Only root can enter it. */
#define ISOLATION_DIRECTORY SANDBOX_AGENT_DIRECTORY "/runner"
/* There, the files of its image, as the node has unpacked them. */
#define IMAGE_FILES ISOLATION_DIRECTORY "/image"

/* A mount namespace and a root directory in it, as descriptors. */
struct view {
    int mounts, root;
};

/* A directory of the child's own in place of /tmp or /var/tmp. */
struct private_tmp {
    char *target;     /* that path, without links; NULL: none, and the other members are unset */
    char *source;     /* what is mounted on it */
    int parent, lock; /* the node's directory at `target`, and the one that holds `source` */
};
#define PRIVATE_TMPS 2

struct exec_context {
    const Brood__RunnerRequest *request;
    const Brood__ChildSpec *spec; /* the request's, without scratch directories */
    GHashTable *variables; /* name → value; with the node's paths, and without those of env_files */
    struct view outside;   /* outside the sandbox; -1: no sandbox, or it cannot be left */
    int directory_locks;   /* its claims on directories; -1: it has none */
    GSList *relocated;     /* of the spec's directories: see directory_paths.h */
    struct private_tmp tmps[PRIVATE_TMPS];
    bool is_made;        /* the directories and the sandbox have been created */
    bool is_cleaning_up; /* commands run even without their working directory or env_files */

    /* These are set only in the runner of an isolated child. */
    bool has_own_root;        /* the runner has entered it, and no longer sees the node's paths */
    int runner_socket;        /* in a new process: gets the listener of its filter; else -1 */
    int warden;               /* a pidfd, for the node's namespaces; else -1 */
    int mount_changes;        /* has POLLPRI when etc_files_cover may have work; else -1 */
    struct rlimit open_files; /* of the child, with `warden` */
    uint64_t file_size_limit; /* the soft RLIMIT_FSIZE of a new process; UINT64_MAX: none */
    GArray *image_mounts;     /* from image_root_begin until image_root_make */
};

/* exec_context.c. Borrows `request`, and lasts as long as the process. */
void exec_context_open(struct exec_context *context, const Brood__RunnerRequest *request);
/* Copies `count` strings of the form NAME=value. */
void exec_context_set_variables(struct exec_context *context, char *const *variables, size_t count);
/* Writes a line into the child's log. */
void exec_context_log(const char *format, ...) G_GNUC_PRINTF(1, 2);
/* Sets a failure that a retry on this node would not fix. The reason is the text followed by the
 * description of errno. Returns false. */
bool exec_context_fail(struct start_failure *failure, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* The agent's data directory, for g_free. */
char *exec_context_agent_directory(const struct exec_context *context);
/* The text of a regular file of at most `size_max` bytes, for g_free. NULL with errno. */
char *exec_context_read_file(const char *path, size_t size_max);
/* The same for a path whose links are resolved as if the directory `root` were the root. */
char *exec_context_read_below(int root, const char *path, size_t size_max);

/* directory_paths.c. Decides where the directories are. Sets RUNTIME_DIRECTORY and the related
 * variables, unless the spec does. It may be repeated until the directories are made. */
void directories_locate(struct exec_context *context);
/* The absolute path of one of the spec's directories, for g_free. */
char *directory_path(const struct exec_context *context, const Brood__Directory *directory);
/* Where a child with an image finds the directory, for g_free. */
char *directory_path_in_image(const Brood__Directory *directory);

/* directories.c */
/* For a key: sets aside the directories that a deleted key of the same name has left, and brings
 * back its own. Call it before the directories are examined or made. */
bool directories_claim_for_key(const struct exec_context *context, struct start_failure *failure);
bool directories_make(struct exec_context *context, struct start_failure *failure);
/* Removes the runtime directories that are not preserved and that no other child uses. */
void directories_remove(const struct exec_context *context);

/* private_tmp.c. Fills `tmps`; call it outside the sandbox. */
bool private_tmp_make(struct exec_context *context, struct start_failure *failure);
/* Removes them with their content. The caller must not have them mounted. */
void private_tmp_remove(const struct exec_context *context);

/* sandbox.c. Each moves the calling process, and does nothing if the spec asks for no mounts,
 * except that sandbox_make protects the artifacts from a child that has the agent's user. */
bool sandbox_make(struct exec_context *context, struct start_failure *failure);
bool sandbox_join(const struct exec_context *context, pid_t runner, struct start_failure *failure);
bool sandbox_leave(const struct exec_context *context, struct start_failure *failure);
/* Removes its private directories. Call it last, after sandbox_leave. */
void sandbox_remove(const struct exec_context *context);

/* isolated_root.c. Moves the calling process into the file system of an isolated child. After a
 * failure, only sandbox_leave restores its own. */
bool isolated_root_enter(const struct exec_context *context, struct start_failure *failure);

/* image_root.c, for a child with an image. Its runner stays in the sandbox of isolated_root.c. */
void image_root_begin(struct exec_context *context);
/* Lets the child find the sandbox's `source`, which has no links, at `path`. NULL stands for a new
 * scratch directory. */
void image_root_add(const struct exec_context *context, const char *source, const char *path);
/* Builds the child's root. Call it once, when the sandbox has all its mounts. */
bool image_root_make(struct exec_context *context, struct start_failure *failure);
/* Moves a new process there. From then on every path is hostile, so the process must call nothing
 * that loads code or settings, such as NSS. */
bool image_root_enter(const struct exec_context *context, struct start_failure *failure);
/* As exec_context_read_file, for a path of the child. */
char *image_root_read_file(const char *path, size_t size_max);

/* isolate.c, for an isolated child. Its runner calls isolation_begin, private_network_open and
 * sandbox_make, in this order. */
bool isolation_begin(struct exec_context *context, struct start_failure *failure);
/* The last step of sandbox_make. */
bool isolation_finish(struct exec_context *context, struct start_failure *failure);
/* The first step of sandbox_join. `view` is that of `runner`. */
bool isolation_join(const struct view *view, pid_t runner, struct start_failure *failure);
/* Like sandbox_leave, but returns to all of the node's namespaces. It accepts any child. Only a new
 * process may call it, because others enter the namespaces that the runner is in. */
bool isolation_leave(const struct exec_context *context, struct start_failure *failure);
/* In a new process in the sandbox: the first as root, and the second with no_new_privs. */
bool isolation_limit_files(const struct exec_context *context, struct start_failure *failure);
bool isolation_filter_calls(const struct exec_context *context, struct start_failure *failure);

/* etc_files.c. Covers those of the files that are not covered. Call it in the sandbox. */
bool etc_files_cover(const struct exec_context *context, struct start_failure *failure);
/* Each takes a file's text, which it may change, and returns the child's, for g_free. */
char *etc_edit_passwd(const struct exec_context *context, char *text);
char *etc_edit_group(const struct exec_context *context, char *text);
char *etc_edit_resolv_conf(const struct exec_context *context, char *text);
/* Replaces the file; readers of the earlier one keep that. Returns false with errno. */
bool etc_file_write(const char *path, const char *text);

/* execute.c. Turns the calling process into `hook`, or into the spec's command if that is NULL. It
 * dies with `parent`. `main_pid` is 0 while there is no main process. Returns only if it fails. */
struct start_failure exec_context_execute(struct exec_context *context, const Brood__Hook *hook,
                                          pid_t parent, pid_t main_pid);

#endif
