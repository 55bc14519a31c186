/* version_list.h — a `struct saved_files` in the form in which it is edited, and its packed format.
 * Private to lib/model/. Pure; any thread.
 *
 * The state of the second version is kept whole, and each earlier one as a patch of the next newer,
 * so that an expiry, which drops the oldest, has nothing to compute. The sizes decide which
 * versions give way, so a change to state_patch_make needs a new STATE_FORMAT. */
#ifndef BROOD_MODEL_VERSION_LIST_H
#define BROOD_MODEL_VERSION_LIST_H

#include "lib/model/saved_files.h"

struct listed_version {
    struct version version;
    /* Its state: the text if that has this size, the same as the newer one's if the size is 0, and
     * otherwise a packed StatePatch. It borrows from the packed list, or from `buffers`. */
    ProtobufCBinaryData state;
    bool is_dropped; /* by the next version_list_compact */
};

/* What the packed form has before the earlier versions. */
struct version_head {
    uint64_t files_id, count;
    struct version current;
    struct version_past past;
    uint64_t state_bytes;
};

struct version_list {
    struct version_head head; /* packing takes count, current and state_bytes from `versions` */
    GArray *versions;         /* struct listed_version, newest first */
    GArray *links; /* as saved_files_links; packing leaves out those that are not needed */
    GPtrArray *buffers;
};

/* These two accept NULL. The result of the second borrows from `files`. */
struct version_head version_head_of(const struct saved_files *files);
struct version_list version_list_unpack(const struct saved_files *files);
void version_list_clear(struct version_list *list);
typedef struct version_list version_list_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(version_list_scope, version_list_clear)
/* Compacts the list first. Returns NULL as saved_files_relink does. */
struct saved_files *version_list_pack(struct version_list *list);

static inline struct listed_version *version_list_at(const struct version_list *list, size_t at)
{
    return &g_array_index(list->versions, struct listed_version, at);
}
/* The state of the earlier version at this position, for g_free; or NULL. */
char *version_list_state(const struct version_list *list, size_t at);
/* Makes `version` the newest. The one that it replaces, if there is one, had the state `text`,
 * which may be NULL. */
void version_list_push(struct version_list *list, struct version version, const char *text);
/* Removes the versions that are marked as dropped. The newest must not be. */
void version_list_compact(struct version_list *list);

/* Each of the `links` replaces any with the same content. Returns false if one has no content. */
bool version_list_relink(struct version_list *list, Brood__ChainLink *const *links, size_t count);
/* The link that leads to the content, borrowed; or NULL. */
const Brood__ChainLink *version_list_link(const struct version_list *list, uint64_t content_id);
size_t version_list_link_position(const struct version_list *list, const Brood__ChainLink *link);
/* Returns for each link how many other links and versions need it directly, for g_free; or NULL if
 * a chain is incomplete. Versions that are marked as dropped do not count. */
unsigned *version_list_count_users(const struct version_list *list);

#endif
