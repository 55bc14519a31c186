/* manifest_set.h — the manifests of one `brood apply` or `brood diff`: their common options, and
 * the way from files to the servers' responses. Errors are explained on stderr, with their file. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_SET_H
#define BROOD_CLI_MANIFEST_MANIFEST_SET_H

#include "cli/api.h"
#include "cli/manifest/local_blobs.h"
#include "cli/options/options.h"
#include "cli/secret_input.h"

extern const struct cli_option manifest_set_options[];
/* The options that select the files and their variables. The table above omits them. */
extern const struct cli_option manifest_file_options[];
/* Adds each of the NULL-terminated `paths`, as -f does. */
void manifest_set_add_files(char *const *paths);
/* Was -f given? */
bool manifest_set_is_given(void);

struct manifest_set {
    cJSON *manifests;          /* an array */
    GPtrArray *files;          /* see manifests_read */
    GPtrArray *ignored;        /* see manifest_search */
    struct local_blobs *blobs; /* what the manifests need from this machine */
    /* It may be only a part of an application: files were named, and there is no --prune. */
    bool may_be_partial;
};
void manifest_set_clear(struct manifest_set *set);
#define manifest_set_autoclear __attribute__((cleanup(manifest_set_clear)))

/* Reads the files, fills in variables, adds what the options say, and validates the result as a
 * server would. Needs no cluster. Returns the exit code; the caller clears `set` in any case. */
int manifest_set_read(struct manifest_set *set, enum secret_values values);
/* The same without the secrets and the local blobs. Such a set cannot be posted. */
int manifest_set_read_names(struct manifest_set *set);

/* Gets the images, which have placeholders until then. It must precede manifest_set_post. `api` may
 * be NULL; see manifests_resolve_images. Returns the exit code. */
int manifest_set_resolve_images(struct manifest_set *set, struct api *api);

/* The body for POST /v1/apply, for cJSON_Delete. */
cJSON *manifest_set_body(const struct manifest_set *set);

/* The response to POST /v1/apply. */
typedef struct {
    Brood__ApplyResponse *message;
    cJSON *json; /* for -o json, with the fields that this version does not know */
} apply_report;
void apply_report_clear(apply_report *report);
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(apply_report, apply_report_clear)

/* Posts the manifests as one release, and returns the exit code. Unless it is a dry run, first
 * pushes the local blobs, if the servers would accept the release. On success, `*report` is the
 * response; the caller clears it. `plan_id` is NULL, or that of an earlier report, which must still
 * hold. */
int manifest_set_post(const struct manifest_set *set, struct api *api, bool dry_run,
                      const char *plan_id, apply_report *report);

#endif
