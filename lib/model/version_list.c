#include "lib/model/version_list.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/state_patch.h"
#include <stdlib.h>
#include <string.h>

/* The packed form is a sequence of numbers: the head, the earlier versions with their states, and
 * the links. Each version and link is written as its difference from the next newer one. */

/* The first number of a version. The usual flags fit into one byte. */
#define ORIGIN_MASK 0x07
#define HAS_NEW_RELEASE 0x08
#define HAS_NEW_FILES 0x10
#define HAS_STATE 0x20
#define HAS_ALARM 0x40
#define IS_CHECKPOINT 0x80
#define HAS_REQUEST 0x100
#define IS_LOST 0x200
#define FLAGS_MASK 0x3ff

/* An object's id is an index and a counter, each of which is close to that of its neighbour. */
#define COUNTER_MASK ((UINT64_C(1) << OBJECT_INDEX_SHIFT) - 1)

/* -------------------------------------------------------------------- links */

static int compare_links(const void *a, const void *b)
{
    const Brood__ChainLink *one = a, *other = b;
    return compare_unsigned(other->content_id, one->content_id);
}

const Brood__ChainLink *version_list_link(const struct version_list *list, uint64_t content_id)
{
    const Brood__ChainLink wanted = {.content_id = content_id};
    if (list->links->len == 0) return NULL;
    return bsearch(&wanted, list->links->data, list->links->len, sizeof wanted, compare_links);
}

size_t version_list_link_position(const struct version_list *list, const Brood__ChainLink *link)
{
    return (size_t)(link - (const Brood__ChainLink *)(void *)list->links->data);
}

unsigned *version_list_count_users(const struct version_list *list)
{
    g_autofree unsigned *users = g_new0(unsigned, list->links->len + 1);
    EACH_ELEMENT (const struct listed_version, listed, list->versions) {
        if (listed->is_dropped || listed->version.content_id == 0) continue;
        const Brood__ChainLink *link = version_list_link(list, listed->version.content_id);
        if (link == NULL) return NULL;
        users[version_list_link_position(list, link)]++;
    }
    EACH_ELEMENT (const Brood__ChainLink, link, list->links) {
        if (users[version_list_link_position(list, link)] == 0 || link->parent_id == 0) continue;
        const Brood__ChainLink *parent = version_list_link(list, link->parent_id);
        if (parent == NULL || parent <= link) return NULL;
        users[version_list_link_position(list, parent)]++;
    }
    return g_steal_pointer(&users);
}

bool version_list_relink(struct version_list *list, Brood__ChainLink *const *links, size_t count)
{
    GArray *all = list->links;
    for (size_t i = 0; i < count; i++) {
        if (links[i]->content_id == 0) return false;
        guint at = 0;
        while (at < all->len &&
               compare_links(&g_array_index(all, Brood__ChainLink, at), links[i]) < 0)
            at++;
        if (version_list_link(list, links[i]->content_id) != NULL) g_array_remove_index(all, at);
        g_array_insert_vals(all, at, links[i], 1);
    }
    return true;
}

/* ------------------------------------------------------------------- states */

static struct json_text text_of(const char *text)
{
    return (struct json_text){text, strlen(text)};
}

/* Replaces `*text`, the state of the next newer version, with that of `listed`. Both are for
 * g_free, or NULL. Returns false if it is malformed. */
static bool decode_state(const struct listed_version *listed, char **text)
{
    const ProtobufCBinaryData state = listed->state;
    size_t size = listed->version.state_bytes;
    if (size != 0 && state.len == 0) return *text != NULL && strlen(*text) == size;
    g_autofree char *newer = g_steal_pointer(text);
    if (size == 0) return true;
    if (state.len == size) {
        *text = g_strndup((const char *)state.data, size);
    } else if (newer != NULL) {
        message_autofree Brood__StatePatch *patch =
            brood__state_patch__unpack(NULL, state.len, state.data);
        if (patch != NULL) *text = state_patch_apply(text_of(newer), patch);
    }
    return *text != NULL && strlen(*text) == size;
}

/* `text` is the state of `listed`, and `newer` that of the next newer version. Both may be NULL. */
static void encode_state(struct version_list *list, struct listed_version *listed, const char *text,
                         const char *newer)
{
    size_t size = text != NULL ? strlen(text) : 0;
    listed->version.state_bytes = (uint32_t)size;
    listed->state = (ProtobufCBinaryData){0};
    if (text == NULL || g_strcmp0(text, newer) == 0) return;
    message_autofree Brood__StatePatch *patch =
        newer != NULL ? state_patch_make(text_of(newer), text_of(text)) : NULL;
    size_t patch_size = patch != NULL ? brood__state_patch__get_packed_size(patch) : size;
    listed->state.len = MIN(patch_size, size);
    listed->state.data = g_malloc(listed->state.len);
    g_ptr_array_add(list->buffers, listed->state.data);
    if (patch_size < size) brood__state_patch__pack(patch, listed->state.data);
    else memcpy(listed->state.data, text, size);
}

static void decode_valid_state(const struct listed_version *listed, char **text)
{
    bool is_valid = decode_state(listed, text);
    g_assert(is_valid); /* saved_files_from_bytes has checked that */
}

char *version_list_state(const struct version_list *list, size_t at)
{
    char *text = NULL;
    for (size_t i = 1; i <= at; i++)
        decode_valid_state(version_list_at(list, i), &text);
    return text;
}

void version_list_push(struct version_list *list, struct version version, const char *text)
{
    if (list->versions->len > 1) {
        g_autofree char *older = version_list_state(list, 1);
        encode_state(list, version_list_at(list, 1), older, text);
    }
    if (list->versions->len > 0) encode_state(list, version_list_at(list, 0), text, NULL);
    g_array_prepend_vals(list->versions, &(struct listed_version){.version = version}, 1);
}

/* The last position at which a version stays, but loses the one on which its state may depend. */
static size_t find_last_orphan(const struct version_list *list)
{
    for (size_t at = list->versions->len; at-- > 2;) {
        const struct listed_version *listed = version_list_at(list, at);
        if (listed[-1].is_dropped && !listed->is_dropped && listed->version.state_bytes != 0)
            return at;
    }
    return 0;
}

void version_list_compact(struct version_list *list)
{
    g_autofree char *text = NULL, *kept = NULL;
    for (size_t at = 1, last = find_last_orphan(list); at <= last; at++) {
        struct listed_version *listed = version_list_at(list, at);
        if (listed->is_dropped && !listed[-1].is_dropped) string_set(&kept, text);
        decode_valid_state(listed, &text);
        if (!listed->is_dropped && listed[-1].is_dropped) encode_state(list, listed, text, kept);
    }
    for (guint at = list->versions->len; at-- > 1;)
        if (version_list_at(list, at)->is_dropped) g_array_remove_index(list->versions, at);
}

/* ------------------------------------------------------------------ packing */

static void put_number(GString *packed, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        g_string_append_c(packed, (char)(number | 0x80));
    g_string_append_c(packed, (char)number);
}

/* Uses the zigzag encoding, so that a small step in either direction is a small number. */
static void put_step(GString *packed, uint64_t from, uint64_t to)
{
    uint64_t step = to - from;
    put_number(packed, step >> 63 ? ~(step << 1) : step << 1);
}

static void put_id(GString *packed, uint64_t from, uint64_t to)
{
    put_step(packed, from >> OBJECT_INDEX_SHIFT, to >> OBJECT_INDEX_SHIFT);
    put_step(packed, from & COUNTER_MASK, to & COUNTER_MASK);
}

static unsigned flags_of(const struct version *newer, const struct version *version)
{
    unsigned flags = (unsigned)version->origin & ORIGIN_MASK;
    if (version->release != newer->release) flags |= HAS_NEW_RELEASE;
    if (version->files_number != newer->files_number || version->content_id != newer->content_id)
        flags |= HAS_NEW_FILES;
    if (version->state_bytes != 0) flags |= HAS_STATE;
    if (version->alarm_at != 0) flags |= HAS_ALARM;
    if (version->last_checkpoint != 0) flags |= IS_CHECKPOINT;
    if (version->held_ms != 0 || version->replaced_by != 0) flags |= HAS_REQUEST;
    if (version->lost) flags |= IS_LOST;
    return flags;
}

/* `newer` is all zeros for the newest version. */
static void put_version(GString *packed, const struct version *newer,
                        const struct listed_version *listed)
{
    const struct version *version = &listed->version;
    unsigned flags = flags_of(newer, version);
    put_number(packed, flags);
    put_step(packed, newer->number, version->number);
    put_step(packed, newer->saved_at, version->saved_at);
    if (flags & HAS_NEW_RELEASE) put_number(packed, version->release);
    if (flags & HAS_NEW_FILES) {
        put_step(packed, newer->files_number, version->files_number);
        put_step(packed, newer->size_bytes, version->size_bytes);
        put_id(packed, newer->content_id, version->content_id);
    }
    if (flags & IS_CHECKPOINT) {
        put_number(packed, version->first_checkpoint);
        put_step(packed, version->first_checkpoint, version->last_checkpoint);
    }
    if (newer->number == 0) return;
    put_step(packed, version->saved_at, version->replaced_at);
    /* The two clocks usually keep their distance. */
    put_step(packed, newer->replaced_at - newer->replaced_ms,
             version->replaced_at - version->replaced_ms);
    if (flags & HAS_REQUEST) {
        put_number(packed, version->held_ms);
        put_number(packed, version->replaced_by);
    }
    if (flags & HAS_ALARM) put_step(packed, version->saved_at, version->alarm_at);
    if ((flags & HAS_STATE) == 0) return;
    put_number(packed, version->state_bytes);
    put_number(packed, listed->state.len);
    if (listed->state.len > 0)
        g_string_append_len(packed, (const char *)listed->state.data, (gssize)listed->state.len);
}

static void put_versions(GString *packed, const struct version_list *list)
{
    const struct listed_version *current = version_list_at(list, 0);
    const struct version_past *past = &list->head.past;
    put_version(packed, &(struct version){0}, current);
    put_step(packed, current->version.saved_at, past->first_at);
    put_number(packed, past->first_number);
    put_number(packed, past->first_release);
    put_number(packed, past->last_release);
    put_number(packed, past->releases);
    put_number(packed, past->last_request);
    if (list->versions->len == 1) return;
    g_autoptr(GString) earlier = g_string_sized_new(1024);
    size_t state_bytes = 0;
    for (size_t at = 1; at < list->versions->len; at++) {
        put_version(earlier, &current[at - 1].version, &current[at]);
        state_bytes += current[at].state.len;
    }
    put_number(packed, state_bytes);
    put_number(packed, earlier->len); /* so that a reader of links can skip them */
    g_string_append_len(packed, earlier->str, (gssize)earlier->len);
}

/* A link's content is usually the parent of the one before it. */
static void put_link(GString *packed, const Brood__ChainLink *newer, const Brood__ChainLink *link)
{
    put_id(packed, newer->parent_id, link->content_id);
    put_id(packed, link->content_id, link->parent_id);
    put_id(packed, link->content_id, link->object_id);
    put_number(packed, link->bytes);
    put_step(packed, newer->whole_bytes, link->whole_bytes);
}

static struct saved_files *copy_packed(const void *bytes, size_t size)
{
    struct saved_files *files = g_malloc(sizeof *files + size);
    g_atomic_ref_count_init(&files->references);
    files->size = (uint32_t)size;
    memcpy(files->packed, bytes, size);
    return files;
}

struct saved_files *version_list_pack(struct version_list *list)
{
    static const Brood__ChainLink no_link = BROOD__CHAIN_LINK__INIT;
    version_list_compact(list);
    g_assert(list->versions->len <= LIMIT_VERSIONS);
    g_autofree unsigned *users = version_list_count_users(list);
    if (users == NULL) return NULL;
    g_autoptr(GString) packed = g_string_sized_new(1024);
    put_number(packed, list->head.files_id);
    put_number(packed, list->versions->len);
    if (list->versions->len > 0) put_versions(packed, list);
    const Brood__ChainLink *newer = &no_link;
    size_t difference_count = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, list->links) {
        if (users[version_list_link_position(list, link)] == 0) continue;
        put_link(packed, newer, link);
        newer = link;
        difference_count += link->parent_id != 0;
    }
    return difference_count <= SAVED_DIFFERENCES_MAX ? copy_packed(packed->str, packed->len) : NULL;
}

/* ---------------------------------------------------------------- unpacking */

struct reader {
    const uint8_t *at, *end;
    bool is_malformed;
    struct version_head head;
    size_t earlier_bytes; /* of the versions that follow the head */
};

static uint64_t get_number(struct reader *reader)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && reader->at < reader->end; shift += 7) {
        uint8_t byte = *reader->at++;
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) return number;
    }
    reader->is_malformed = true;
    return 0;
}

static uint64_t get_step(struct reader *reader, uint64_t from)
{
    uint64_t number = get_number(reader);
    return from + (number & 1 ? ~(number >> 1) : number >> 1);
}

static uint64_t get_id(struct reader *reader, uint64_t from)
{
    uint64_t index = get_step(reader, from >> OBJECT_INDEX_SHIFT);
    return index << OBJECT_INDEX_SHIFT | (get_step(reader, from & COUNTER_MASK) & COUNTER_MASK);
}

/* A number of bytes that must follow. */
static size_t get_size(struct reader *reader)
{
    uint64_t size = get_number(reader);
    if (size <= (size_t)(reader->end - reader->at)) return (size_t)size;
    reader->is_malformed = true;
    return 0;
}

static void get_state(struct reader *reader, struct listed_version *listed)
{
    uint64_t text_size = get_number(reader);
    size_t size = get_size(reader);
    if (text_size > LIMIT_STATE_BYTES) reader->is_malformed = true;
    listed->version.state_bytes = (uint32_t)text_size;
    listed->state = (ProtobufCBinaryData){size, (uint8_t *)reader->at};
    reader->at += size;
}

static struct listed_version get_version(struct reader *reader, const struct version *newer)
{
    uint64_t flags = get_number(reader);
    struct listed_version listed = {0};
    struct version *version = &listed.version;
    version->origin = (Brood__FilesVersion__Origin)(flags & ORIGIN_MASK);
    version->lost = (flags & IS_LOST) != 0;
    version->number = get_step(reader, newer->number);
    version->saved_at = get_step(reader, newer->saved_at);
    version->release = flags & HAS_NEW_RELEASE ? get_number(reader) : newer->release;
    version->files_number = newer->files_number;
    version->size_bytes = newer->size_bytes;
    version->content_id = newer->content_id;
    if (flags & HAS_NEW_FILES) {
        version->files_number = get_step(reader, newer->files_number);
        version->size_bytes = get_step(reader, newer->size_bytes);
        version->content_id = get_id(reader, newer->content_id);
    }
    if (flags & IS_CHECKPOINT) {
        version->first_checkpoint = get_number(reader);
        version->last_checkpoint = get_step(reader, version->first_checkpoint);
    }
    bool is_ordered =
        version->number != 0 && (newer->number == 0 || version->number < newer->number);
    if (flags > FLAGS_MASK || version->origin > ORIGIN(DELETION) || !is_ordered)
        reader->is_malformed = true;
    if (newer->number == 0) return listed;
    version->replaced_at = get_step(reader, version->saved_at);
    version->replaced_ms =
        version->replaced_at - get_step(reader, newer->replaced_at - newer->replaced_ms);
    if (flags & HAS_REQUEST) {
        version->held_ms = get_number(reader);
        version->replaced_by = get_number(reader);
    }
    if (flags & HAS_ALARM) version->alarm_at = get_step(reader, version->saved_at);
    if (flags & HAS_STATE) get_state(reader, &listed);
    return listed;
}

/* The result has read the head. */
static struct reader reader_of(const struct saved_files *files)
{
    struct reader reader = {0};
    if (files == NULL) return reader;
    struct version_head *head = &reader.head;
    reader.at = files->packed;
    reader.end = files->packed + files->size;
    head->files_id = get_number(&reader);
    head->count = get_number(&reader);
    if (head->count == 0) return reader;
    head->current = get_version(&reader, &(struct version){0}).version;
    head->past.first_at = get_step(&reader, head->current.saved_at);
    head->past.first_number = get_number(&reader);
    head->past.first_release = get_number(&reader);
    head->past.last_release = get_number(&reader);
    head->past.releases = get_number(&reader);
    head->past.last_request = get_number(&reader);
    if (head->count == 1) return reader;
    head->state_bytes = get_number(&reader);
    reader.earlier_bytes = get_size(&reader);
    return reader;
}

/* Advances `link`, which begins as all zeros, to the next one. Returns false at the end. */
static bool read_link(struct reader *reader, Brood__ChainLink *link)
{
    if (reader->at == reader->end || reader->is_malformed) return false;
    reader->at += reader->earlier_bytes;
    reader->earlier_bytes = 0;
    if (reader->at == reader->end) return false;
    uint64_t newer_id = link->content_id;
    link->content_id = get_id(reader, link->parent_id);
    link->parent_id = get_id(reader, link->content_id);
    link->object_id = get_id(reader, link->content_id);
    link->bytes = get_number(reader);
    link->whole_bytes = get_step(reader, link->whole_bytes);
    if (link->content_id == 0 || (newer_id != 0 && link->content_id >= newer_id))
        reader->is_malformed = true;
    return !reader->is_malformed;
}

static GArray *read_links(struct reader *reader)
{
    GArray *links = g_array_new(FALSE, FALSE, sizeof(Brood__ChainLink));
    for (Brood__ChainLink link = BROOD__CHAIN_LINK__INIT; read_link(reader, &link);)
        g_array_append_val(links, link);
    return links;
}

static struct version_list read_list(struct reader *reader)
{
    guint count = (guint)MIN(reader->head.count, LIMIT_VERSIONS);
    struct version_list list = {
        .head = reader->head,
        .versions = g_array_sized_new(FALSE, FALSE, sizeof(struct listed_version), count + 1),
        .buffers = g_ptr_array_new_with_free_func(g_free)};
    struct listed_version listed = {.version = reader->head.current};
    struct reader earlier = *reader;
    for (guint i = 0; i < count; i++) {
        if (i > 0) listed = get_version(&earlier, &version_list_at(&list, i - 1)->version);
        g_array_append_val(list.versions, listed);
    }
    reader->is_malformed |= earlier.is_malformed || count != reader->head.count ||
                            (size_t)(earlier.at - reader->at) != reader->earlier_bytes;
    list.links = read_links(reader);
    return list;
}

struct version_head version_head_of(const struct saved_files *files)
{
    return reader_of(files).head;
}

struct version_list version_list_unpack(const struct saved_files *files)
{
    struct reader reader = reader_of(files);
    return read_list(&reader);
}

void version_list_clear(struct version_list *list)
{
    g_array_unref(list->versions);
    g_array_unref(list->links);
    g_ptr_array_unref(list->buffers);
}

GArray *saved_files_links(const struct saved_files *files)
{
    struct reader reader = reader_of(files);
    return read_links(&reader);
}

bool saved_files_has_object(const struct saved_files *files, uint64_t object_id)
{
    struct reader reader = reader_of(files);
    for (Brood__ChainLink link = BROOD__CHAIN_LINK__INIT; read_link(&reader, &link);)
        if (link.object_id == object_id) return true;
    return false;
}

bool saved_files_has_content(const struct saved_files *files, uint64_t content_id)
{
    struct reader reader = reader_of(files);
    for (Brood__ChainLink link = BROOD__CHAIN_LINK__INIT; read_link(&reader, &link);)
        if (link.content_id == content_id) return true;
    return false;
}

struct saved_files *saved_files_from_bytes(ProtobufCBinaryData bytes)
{
    if (bytes.len == 0 || bytes.len > UINT32_MAX) return NULL;
    g_autoptr(saved_files_scope) files = copy_packed(bytes.data, bytes.len);
    struct reader reader = reader_of(files);
    g_auto(version_list_scope) list = read_list(&reader);
    if (reader.is_malformed) return NULL;
    g_autofree char *text = NULL;
    EACH_ELEMENT (const struct listed_version, listed, list.versions)
        if (!decode_state(listed, &text) || (text != NULL && !g_utf8_validate(text, -1, NULL)))
            return NULL;
    return version_list_pack(&list); /* which checks the chains, and counts the bytes again */
}
