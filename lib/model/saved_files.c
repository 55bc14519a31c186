#include "lib/model/saved_files.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/version_list.h"

uint64_t files_version_content(const Brood__FilesVersion *version)
{
    return version != NULL ? version->content_id : 0;
}

bool files_version_is_later(const Brood__FilesVersion *version, const Brood__FilesVersion *other)
{
    if (version == NULL) return false;
    return version->number > (other != NULL ? other->number : 0) ||
           files_version_content(version) > files_version_content(other);
}

/* -------------------------------------------------------------------- lists */

struct saved_files *saved_files_new(uint64_t files_id)
{
    g_auto(version_list_scope) list = version_list_unpack(NULL);
    list.head.files_id = files_id;
    return version_list_pack(&list);
}

struct saved_files *saved_files_ref(const struct saved_files *files)
{
    struct saved_files *shared = (struct saved_files *)files;
    if (shared != NULL) g_atomic_int_inc(&shared->references);
    return shared;
}

void saved_files_unref(struct saved_files *files)
{
    if (files != NULL && g_atomic_int_dec_and_test(&files->references)) g_free(files);
}

void saved_files_set(struct saved_files **files, struct saved_files *next)
{
    saved_files_unref(*files);
    *files = next;
}

ProtobufCBinaryData saved_files_bytes(const struct saved_files *files)
{
    return (ProtobufCBinaryData){files->size, (uint8_t *)files->packed};
}

uint64_t saved_files_id(const struct saved_files *files)
{
    return version_head_of(files).files_id;
}

/* ----------------------------------------------------------------- versions */

size_t saved_files_count(const struct saved_files *files)
{
    return (size_t)version_head_of(files).count;
}

GArray *saved_files_list(const struct saved_files *files)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    GArray *versions = g_array_sized_new(FALSE, FALSE, sizeof(struct version), list.versions->len);
    EACH_ELEMENT (const struct listed_version, listed, list.versions)
        g_array_append_val(versions, listed->version);
    return versions;
}

struct version saved_files_current(const struct saved_files *files)
{
    return version_head_of(files).current;
}

struct version saved_files_find(const struct saved_files *files, uint64_t number)
{
    g_autoptr(GArray) versions = saved_files_list(files);
    EACH_ELEMENT (const struct version, version, versions)
        if (version->number == number) return *version;
    return (struct version){0};
}

char *saved_files_state(const struct saved_files *files, uint64_t number)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    for (size_t at = 1; at < list.versions->len; at++)
        if (version_list_at(&list, at)->version.number == number)
            return version_list_state(&list, at);
    return NULL;
}

size_t saved_files_state_bytes(const struct saved_files *files)
{
    return (size_t)version_head_of(files).state_bytes;
}

struct version_past saved_files_past(const struct saved_files *files)
{
    return version_head_of(files).past;
}

bool saved_files_ran_release(const struct saved_files *files, uint64_t release)
{
    const struct version_past past = saved_files_past(files);
    uint64_t distance = past.last_release - release;
    return distance < 64 && (past.releases >> distance & 1) != 0;
}

/* -------------------------------------------------------------------- files */

bool saved_files_has_versions(const struct saved_files *files)
{
    return saved_files_current(files).files_number != 0;
}

Brood__FilesVersion saved_files_newest(const struct saved_files *files)
{
    const struct version current = saved_files_current(files);
    Brood__FilesVersion newest = BROOD__FILES_VERSION__INIT;
    if (current.files_number == 0) return newest;
    newest.number = current.files_number;
    newest.saved_at = current.saved_at;
    newest.size_bytes = current.size_bytes;
    newest.release = current.release;
    newest.origin = current.origin;
    newest.has_lost = newest.lost = current.lost;
    MESSAGE_SET(&newest, content_id, current.content_id);
    return newest;
}

struct version saved_files_find_content(const struct saved_files *files, uint64_t content_id)
{
    g_autoptr(GArray) versions = saved_files_list(files);
    EACH_ELEMENT (const struct version, version, versions)
        if (version->content_id == content_id) return *version;
    return (struct version){0};
}

GArray *saved_files_chain(const struct saved_files *files, uint64_t content_id)
{
    GArray *chain = saved_files_links(files);
    guint length = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, chain) {
        if (link->content_id != content_id) continue;
        content_id = link->parent_id;
        g_array_index(chain, Brood__ChainLink, length++) = *link;
    }
    return g_array_set_size(chain, length);
}

struct saved_files *saved_files_relink(const struct saved_files *files,
                                       Brood__ChainLink *const *links, size_t link_count)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    return version_list_relink(&list, links, link_count) ? version_list_pack(&list) : NULL;
}

static bool needs_any(const struct version_list *list, const struct version *version,
                      const uint64_t *ids, size_t count)
{
    for (const Brood__ChainLink *link = version_list_link(list, version->content_id); link != NULL;
         link = version_list_link(list, link->parent_id))
        for (size_t i = 0; i < count; i++)
            if (ids[i] == link->object_id) return true;
    return false;
}

struct saved_files *saved_files_lose(const struct saved_files *files, const uint64_t *ids,
                                     size_t id_count)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    bool has_changed = false;
    EACH_ELEMENT (struct listed_version, listed, list.versions)
        if (!listed->version.lost && needs_any(&list, &listed->version, ids, id_count))
            listed->version.lost = has_changed = true;
    return has_changed ? version_list_pack(&list) : NULL;
}

struct saved_files *saved_files_without(const struct saved_files *files, const uint64_t *ids,
                                        size_t id_count)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    struct version sound = {0};
    for (size_t at = list.versions->len; at-- > 0;) {
        struct listed_version *listed = version_list_at(&list, at);
        if (!needs_any(&list, &listed->version, ids, id_count)) {
            sound = listed->version;
        } else if (at > 0) {
            listed->is_dropped = true;
        } else {
            listed->version.files_number = sound.files_number;
            listed->version.content_id = sound.content_id;
            listed->version.size_bytes = sound.size_bytes;
            listed->version.origin = sound.origin;
            listed->version.lost = sound.lost;
            listed->version.first_checkpoint = listed->version.last_checkpoint = 0;
        }
    }
    return version_list_pack(&list);
}

struct saved_files *saved_files_only_newest(const struct saved_files *files)
{
    g_auto(version_list_scope) list = version_list_unpack(files);
    g_assert(list.versions->len > 0);
    g_array_set_size(list.versions, 1);
    return version_list_pack(&list);
}
