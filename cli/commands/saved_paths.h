/* saved_paths.h — NAME:PATH, by which `cp` and `files ls` name something in a child's files. */
#ifndef BROOD_CLI_COMMANDS_SAVED_PATHS_H
#define BROOD_CLI_COMMANDS_SAVED_PATHS_H

#include "cli/command.h"

/* --version and --at. */
extern const struct cli_option saved_version_options[];
/* Whether either is given. */
bool saved_version_is_given(void);

/* Pure. Whether the text cannot be NAME:PATH. As for docker cp, ./a:b is a local file. */
bool saved_path_is_local(const char *text);
/* Asks whether a child or key has this name, or had it and still has data. */
bool saved_path_has_owner(struct api *api, const char *name);

struct saved_path {
    char *name;
    const char *path; /* borrowed from the text; NULL: all files */
};
void saved_path_clear(struct saved_path *saved);
#define saved_path_autoclear __attribute__((cleanup(saved_path_clear)))
/* Splits a text that is not local. A key may contain colons too, so this may ask which keys exist.
 * Returns the exit code; an error has been printed. */
int saved_path_parse(struct api *api, const char *text, struct saved_path *saved);

/* The request path that reads it, or lists it, in the version that the options select. For g_free;
 * NULL after an error message. */
char *saved_path_request(struct api *api, const struct saved_path *saved, bool lists);
/* Writes it to the file `local` once it is complete, or to standard output if that is "-". Unless
 * `mode` is 0, the file gets those permissions. Returns the exit code; an error has been printed.
 */
int saved_path_download(struct api *api, const struct saved_path *saved, const char *local,
                        unsigned mode);

#endif
