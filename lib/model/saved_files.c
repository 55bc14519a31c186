#include "lib/model/saved_files.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include <stdlib.h>
#include <string.h>

/* The first byte of a packed version. */
#define ORIGIN_MASK 0x03
#define IS_RETAINED 0x04
#define HAS_NEW_RELEASE 0x08
#define IS_LOST 0x10
#define FLAGS_MASK 0x1f

/* An object's id is an index and a counter, each of which is close to that of its neighbour. */
#define COUNTER_MASK ((UINT64_C(1) << OBJECT_INDEX_SHIFT) - 1)

/* The oldest ordinary version is kept until the next one has reached this age. */
#define HISTORY_MS (7 * 24 * 60 * 60 * UINT64_C(1000))
/* Added to ages before they are compared by their ratio, because the newest version has none. */
#define AGE_OFFSET_MS 10000
#define AGE_MAX_MS (UINT64_C(1) << 48)

/* So many links are merged at once. Merging costs a process, and about as much as ten saves. */
#define MERGE_LINKS 32
/* A link that is smaller than the later ones together is merged with them, so that each byte is
 * rewritten a logarithmic number of times, as in a size-tiered LSM tree. */
#define TIER_SLACK_BYTES (64 * 1024)
/* A new base is made when a restore would read half as much again as the files have. */
#define WASTE_SLACK_BYTES (UINT64_C(1) << 20)
/* Links that no version needs any more do not wait for others if they are as wasteful. */
#define RUN_SLACK_BYTES (256 * 1024)
/* On a full disk, it is worth merging to save this fraction of the files' size. */
#define SHORT_WASTE_SHARE 8

/* ----------------------------------------------------------------- versions */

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

/* -------------------------------------------------------------------- links */

static int compare_links(const void *a, const void *b)
{
    const Brood__ChainLink *one = a, *other = b;
    return compare_unsigned(other->content_id, one->content_id);
}

/* NULL if there is none. */
static Brood__ChainLink *find_link(const GArray *links, uint64_t content_id)
{
    const Brood__ChainLink wanted = {.content_id = content_id};
    if (links->len == 0) return NULL;
    return bsearch(&wanted, links->data, links->len, sizeof wanted, compare_links);
}

static size_t position_of(const GArray *links, const Brood__ChainLink *link)
{
    return (size_t)(link - (const Brood__ChainLink *)(void *)links->data);
}

/* Returns how many versions and other links need each link directly, for g_free; or NULL if a chain
 * is incomplete. */
static unsigned *count_users(const GArray *links, const Brood__FilesVersion *versions, size_t count)
{
    g_autofree unsigned *users = g_new0(unsigned, links->len + 1);
    EACH_IN (const Brood__FilesVersion, version, versions, count) {
        const Brood__ChainLink *link = find_link(links, version->content_id);
        if (link == NULL) return NULL;
        users[position_of(links, link)]++;
    }
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        if (users[position_of(links, link)] == 0 || link->parent_id == 0) continue;
        const Brood__ChainLink *parent = find_link(links, link->parent_id);
        if (parent == NULL || parent <= link) return NULL;
        users[position_of(links, parent)]++;
    }
    return g_steal_pointer(&users);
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

static void put_version(GString *packed, const Brood__FilesVersion *newer,
                        const Brood__FilesVersion *version)
{
    unsigned flags = (unsigned)version->origin & ORIGIN_MASK;
    if (version->retained) flags |= IS_RETAINED;
    if (version->lost) flags |= IS_LOST;
    if (version->release != newer->release) flags |= HAS_NEW_RELEASE;
    put_number(packed, flags);
    put_step(packed, newer->number, version->number);
    put_step(packed, newer->saved_at, version->saved_at);
    put_step(packed, newer->size_bytes, version->size_bytes);
    if (flags & HAS_NEW_RELEASE) put_number(packed, version->release);
    put_id(packed, newer->content_id, version->content_id);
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

/* Leaves out the links that no version needs. Returns NULL as saved_files_add does. */
static struct saved_files *pack(uint64_t files_id, const Brood__FilesVersion *versions,
                                size_t count, const GArray *links)
{
    static const Brood__FilesVersion no_version = BROOD__FILES_VERSION__INIT;
    static const Brood__ChainLink no_link = BROOD__CHAIN_LINK__INIT;
    g_assert(count <= SAVED_FILES_MAX);
    g_autofree unsigned *users = count_users(links, versions, count);
    if (users == NULL) return NULL;
    g_autoptr(GString) packed = g_string_new(NULL);
    put_number(packed, files_id);
    put_number(packed, count);
    for (size_t i = 0; i < count; i++)
        put_version(packed, i > 0 ? &versions[i - 1] : &no_version, &versions[i]);
    const Brood__ChainLink *newer = &no_link;
    size_t difference_count = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, links) {
        if (users[position_of(links, link)] == 0) continue;
        put_link(packed, newer, link);
        newer = link;
        difference_count += link->parent_id != 0;
    }
    return difference_count <= SAVED_DIFFERENCES_MAX ? copy_packed(packed->str, packed->len) : NULL;
}

/* The list with other versions, whose contents it has. */
static struct saved_files *repack(const struct saved_files *files,
                                  const Brood__FilesVersion *versions, size_t count)
{
    g_autoptr(GArray) links = saved_files_links(files);
    return pack(saved_files_id(files), versions, count, links);
}

/* ---------------------------------------------------------------- unpacking */

struct reader {
    const uint8_t *at, *end;
    bool is_malformed;
    uint64_t files_id;
    uint64_t versions_left;
    /* The last ones that were read. */
    Brood__FilesVersion version;
    Brood__ChainLink link;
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

static struct reader reader_of(const struct saved_files *files)
{
    struct reader reader = {.version = BROOD__FILES_VERSION__INIT, .link = BROOD__CHAIN_LINK__INIT};
    if (files == NULL) return reader;
    reader.at = files->packed;
    reader.end = files->packed + files->size;
    reader.files_id = get_number(&reader);
    reader.versions_left = get_number(&reader);
    return reader;
}

/* Advances reader->version to the next older one. Returns false at the end. */
static bool read_version(struct reader *reader)
{
    if (reader->versions_left == 0 || reader->is_malformed) return false;
    reader->versions_left--;
    const Brood__FilesVersion newer = reader->version;
    Brood__FilesVersion *version = &reader->version;
    uint64_t flags = get_number(reader);
    version->origin = (Brood__FilesVersion__Origin)(flags & ORIGIN_MASK);
    version->retained = (flags & IS_RETAINED) != 0;
    version->has_lost = version->lost = (flags & IS_LOST) != 0;
    version->number = get_step(reader, newer.number);
    version->saved_at = get_step(reader, newer.saved_at);
    version->size_bytes = get_step(reader, newer.size_bytes);
    if (flags & HAS_NEW_RELEASE) version->release = get_number(reader);
    version->has_content_id = true;
    version->content_id = get_id(reader, newer.content_id);
    bool is_ordered = version->number != 0 && (newer.number == 0 || version->number < newer.number);
    if (flags > FLAGS_MASK || !is_ordered) reader->is_malformed = true;
    return !reader->is_malformed;
}

/* The same for reader->link. It skips the versions that are left. */
static bool read_link(struct reader *reader)
{
    while (read_version(reader)) {}
    if (reader->at == reader->end || reader->is_malformed) return false;
    Brood__ChainLink *link = &reader->link;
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

/* ------------------------------------------------------------------- lists */

struct saved_files *saved_files_new(uint64_t files_id)
{
    g_autoptr(GArray) links = saved_files_links(NULL);
    return pack(files_id, NULL, 0, links);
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

struct saved_files *saved_files_from_bytes(ProtobufCBinaryData bytes)
{
    if (bytes.len == 0 || bytes.len > UINT32_MAX) return NULL;
    g_autoptr(saved_files_scope) files = copy_packed(bytes.data, bytes.len);
    struct reader reader = reader_of(files);
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = 0, retained = 0;
    if (reader.versions_left > SAVED_FILES_MAX) return NULL;
    for (; read_version(&reader); count++) {
        versions[count] = reader.version;
        retained += reader.version.retained != 0;
    }
    g_autoptr(GArray) links = saved_files_links(NULL);
    size_t difference_count = 0;
    while (read_link(&reader)) {
        g_array_append_val(links, reader.link);
        difference_count += reader.link.parent_id != 0;
    }
    if (reader.is_malformed || difference_count > SAVED_DIFFERENCES_MAX ||
        retained > LIMIT_FILES_RETAINED)
        return NULL;
    g_autofree unsigned *users = count_users(links, versions, count);
    return users != NULL ? g_steal_pointer(&files) : NULL;
}

uint64_t saved_files_id(const struct saved_files *files)
{
    return reader_of(files).files_id;
}

bool saved_files_has_versions(const struct saved_files *files)
{
    return reader_of(files).versions_left > 0;
}

size_t saved_files_list(const struct saved_files *files,
                        Brood__FilesVersion versions[SAVED_FILES_MAX])
{
    size_t count = 0;
    for (struct reader reader = reader_of(files); read_version(&reader);)
        versions[count++] = reader.version;
    return count;
}

Brood__FilesVersion saved_files_newest(const struct saved_files *files)
{
    struct reader reader = reader_of(files);
    read_version(&reader);
    return reader.version;
}

Brood__FilesVersion saved_files_find(const struct saved_files *files, uint64_t number)
{
    for (struct reader reader = reader_of(files); read_version(&reader);)
        if (reader.version.number == number) return reader.version;
    return (Brood__FilesVersion)BROOD__FILES_VERSION__INIT;
}

GArray *saved_files_links(const struct saved_files *files)
{
    GArray *links = g_array_new(FALSE, FALSE, sizeof(Brood__ChainLink));
    for (struct reader reader = reader_of(files); read_link(&reader);)
        g_array_append_val(links, reader.link);
    return links;
}

GArray *saved_files_chain(const struct saved_files *files, uint64_t content_id)
{
    GArray *chain = saved_files_links(NULL);
    for (struct reader reader = reader_of(files); content_id != 0 && read_link(&reader);) {
        if (reader.link.content_id != content_id) continue;
        g_array_append_val(chain, reader.link);
        content_id = reader.link.parent_id;
    }
    return chain;
}

bool saved_files_has_object(const struct saved_files *files, uint64_t object_id)
{
    for (struct reader reader = reader_of(files); read_link(&reader);)
        if (reader.link.object_id == object_id) return true;
    return false;
}

bool saved_files_has_content(const struct saved_files *files, uint64_t content_id)
{
    for (struct reader reader = reader_of(files); read_link(&reader);)
        if (reader.link.content_id == content_id) return true;
    return false;
}

/* ------------------------------------------------------------------ merges */

uint64_t saved_files_merged_bytes(const Brood__ChainLink *plan)
{
    return MIN(plan->bytes, plan->whole_bytes);
}

static bool is_wasteful(const Brood__ChainLink *plan, uint64_t slack_bytes)
{
    return plan->bytes > plan->whole_bytes + plan->whole_bytes / 2 + slack_bytes;
}

/* The link that would replace the whole chain of the newest version; all zeros if that is a base.
 */
static Brood__ChainLink join_chain(const struct saved_files *files)
{
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    if (chain->len < 2) return (Brood__ChainLink)BROOD__CHAIN_LINK__INIT;
    Brood__ChainLink base = g_array_index(chain, Brood__ChainLink, 0);
    base.parent_id = base.bytes = 0;
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        base.bytes += link->bytes;
    return base;
}

uint64_t saved_files_waste_bytes(const struct saved_files *files)
{
    const Brood__ChainLink base = join_chain(files);
    uint64_t bytes = base.bytes - saved_files_merged_bytes(&base);
    return bytes > base.whole_bytes / SHORT_WASTE_SHARE ? bytes : 0;
}

static Brood__ChainLink plan_base(const struct saved_files *files, struct merge_bounds bounds)
{
    Brood__ChainLink base = join_chain(files);
    bool is_due = is_wasteful(&base, WASTE_SLACK_BYTES);
    /* A new base frees nothing while older versions need the old one. */
    if (bounds.is_short && reader_of(files).versions_left == 1)
        is_due = saved_files_waste_bytes(files) > 0;
    if (!is_due || bounds.floor_id != 0 || saved_files_merged_bytes(&base) > bounds.max_bytes)
        base.content_id = 0;
    return base;
}

struct planning {
    const GArray *links;
    const unsigned *users;
    struct merge_bounds bounds;
};

/* The parent of `link`, if nothing else needs it; or NULL. */
static const Brood__ChainLink *sole_parent(const struct planning *planning,
                                           const Brood__ChainLink *link)
{
    if (link->parent_id <= planning->bounds.floor_id) return NULL;
    const Brood__ChainLink *parent = find_link(planning->links, link->parent_id);
    return planning->users[position_of(planning->links, parent)] == 1 ? parent : NULL;
}

/* Plans a merge that ends with `top`. `*is_passed` gets the links that a later plan need not begin
 * with. */
static Brood__ChainLink plan_run(const struct planning *planning, const Brood__ChainLink *top,
                                 bool *is_passed)
{
    bool is_crowded = planning->links->len >= LIMIT_FILES_LINKS / 2, is_due = false;
    Brood__ChainLink merged = *top;
    uint64_t later_bytes = top->bytes;
    size_t count = 1;
    for (const Brood__ChainLink *later = top, *link; (link = sole_parent(planning, later)) != NULL;
         later = link) {
        if (MIN(later_bytes + link->bytes, top->whole_bytes) > planning->bounds.max_bytes) break;
        is_passed[position_of(planning->links, link)] = true;
        count++;
        if (is_crowded || link->bytes <= later_bytes + TIER_SLACK_BYTES) {
            merged.parent_id = link->parent_id;
            merged.bytes = later_bytes + link->bytes;
            is_due = is_crowded || count >= MERGE_LINKS || is_wasteful(&merged, RUN_SLACK_BYTES) ||
                     later->content_id <= planning->bounds.old_id;
        }
        later_bytes += link->bytes;
    }
    if (!is_due) merged.content_id = 0;
    return merged;
}

Brood__ChainLink saved_files_plan_merge(const struct saved_files *files, struct merge_bounds bounds)
{
    Brood__ChainLink plan = plan_base(files, bounds);
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions);
    g_autoptr(GArray) links = saved_files_links(files);
    g_autofree unsigned *users = count_users(links, versions, count);
    g_autofree bool *is_passed = g_new0(bool, links->len + 1);
    const struct planning planning = {links, users, bounds};
    EACH_ELEMENT (const Brood__ChainLink, link, links)
        if (plan.content_id == 0 && !is_passed[position_of(links, link)])
            plan = plan_run(&planning, link, is_passed);
    return plan;
}

/* ---------------------------------------------------------------- retention */

/* A clock may have been set back. */
static uint64_t age_ms(const Brood__FilesVersion *newest, const Brood__FilesVersion *version)
{
    return MIN(newest->saved_at - MIN(version->saved_at, newest->saved_at), AGE_MAX_MS);
}

/* The position of the ordinary version to drop, or 0 if no more than `keep` are left. It is the one
 * whose neighbours are closest in the ratio of their ages. */
static size_t find_surplus(const Brood__FilesVersion *versions, size_t count, uint32_t keep)
{
    size_t ordinary[SAVED_FILES_MAX + 1], total = 0;
    for (size_t i = 0; i < count; i++)
        if (!versions[i].retained) ordinary[total++] = i;
    if (total <= keep || total < 2) return 0;
    size_t surplus = ordinary[total - 1];
    if (age_ms(versions, &versions[ordinary[total - 2]]) >= HISTORY_MS) return surplus;
    uint64_t smallest = UINT64_MAX;
    for (size_t i = 1; i + 1 < total; i++) {
        uint64_t newer_ms = age_ms(versions, &versions[ordinary[i - 1]]) + AGE_OFFSET_MS;
        uint64_t older_ms = age_ms(versions, &versions[ordinary[i + 1]]) + AGE_OFFSET_MS;
        uint64_t ratio = older_ms * 1024 / newer_ms;
        if (ratio > smallest) continue;
        smallest = ratio;
        surplus = ordinary[i];
    }
    return surplus;
}

/* Returns the new count. */
static size_t thin_out(Brood__FilesVersion *versions, size_t count, uint32_t keep)
{
    for (size_t surplus; (surplus = find_surplus(versions, count, keep)) != 0;) {
        count -= 1;
        memmove(&versions[surplus], &versions[surplus + 1], (count - surplus) * sizeof *versions);
    }
    return count;
}

struct saved_files *saved_files_add(const struct saved_files *files,
                                    const Brood__FilesVersion *version,
                                    Brood__ChainLink *const *links, size_t link_count,
                                    uint32_t keep)
{
    g_autoptr(GArray) all = saved_files_links(files);
    for (size_t i = 0; i < link_count; i++) {
        if (links[i]->content_id == 0) return NULL;
        guint at = 0;
        while (at < all->len &&
               compare_links(&g_array_index(all, Brood__ChainLink, at), links[i]) < 0)
            at++;
        if (find_link(all, links[i]->content_id) != NULL) g_array_remove_index(all, at);
        g_array_insert_vals(all, at, links[i], 1);
    }
    Brood__FilesVersion versions[SAVED_FILES_MAX + 1];
    size_t count = saved_files_list(files, versions + 1);
    if (version == NULL) return pack(saved_files_id(files), versions + 1, count, all);
    g_assert(version->number > (count > 0 ? versions[1].number : 0));
    versions[0] = *version;
    versions[0].retained = false;
    count = thin_out(versions, count + 1, MIN(keep, LIMIT_FILES_VERSIONS));
    return pack(saved_files_id(files), versions, count, all);
}

struct saved_files *saved_files_repeat(const struct saved_files *files,
                                       const Brood__FilesVersion *earlier, uint64_t at_ms)
{
    Brood__FilesVersion version = *earlier;
    version.number = saved_files_newest(files).number + 1;
    version.saved_at = at_ms;
    version.origin = ORIGIN(RESTORE);
    version.retained = false;
    return saved_files_add(files, &version, NULL, 0, LIMIT_FILES_VERSIONS);
}

struct saved_files *saved_files_retain_newest(const struct saved_files *files)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions), retained = 0;
    g_assert(count > 0);
    versions[0].retained = true;
    for (size_t i = 0; i < count; i++) {
        retained += versions[i].retained != 0;
        if (retained > LIMIT_FILES_RETAINED) versions[i].retained = false;
    }
    return repack(files, versions, count);
}

struct saved_files *saved_files_without_oldest(const struct saved_files *files, bool will_merge)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions), oldest = 0;
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    size_t in_chain = 0;
    for (size_t i = 1; i < count; i++) {
        if (versions[i].retained) continue;
        if (find_link(chain, versions[i].content_id) == NULL) oldest = i;
        else in_chain = i;
    }
    if (oldest == 0 && will_merge && saved_files_waste_bytes(files) > 0) oldest = in_chain;
    if (oldest == 0 || versions[0].lost) return NULL;
    count -= 1;
    memmove(&versions[oldest], &versions[oldest + 1], (count - oldest) * sizeof *versions);
    return repack(files, versions, count);
}

static bool needs_any(const struct saved_files *files, const Brood__FilesVersion *version,
                      const uint64_t *ids, size_t count)
{
    g_autoptr(GArray) chain = saved_files_chain(files, version->content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        for (size_t i = 0; i < count; i++)
            if (ids[i] == link->object_id) return true;
    return false;
}

struct saved_files *saved_files_lose(const struct saved_files *files, const uint64_t *ids,
                                     size_t id_count)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions);
    bool has_changed = false;
    EACH_IN (Brood__FilesVersion, version, versions, count)
        if (!version->lost && needs_any(files, version, ids, id_count))
            version->lost = has_changed = true;
    return has_changed ? repack(files, versions, count) : NULL;
}

struct saved_files *saved_files_without(const struct saved_files *files, const uint64_t *ids,
                                        size_t id_count)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = 0;
    for (struct reader reader = reader_of(files); read_version(&reader);)
        if (!needs_any(files, &reader.version, ids, id_count)) versions[count++] = reader.version;
    return repack(files, versions, count);
}

struct saved_files *saved_files_only_newest(const struct saved_files *files)
{
    const Brood__FilesVersion newest = saved_files_newest(files);
    g_assert(newest.number != 0);
    return repack(files, &newest, 1);
}
