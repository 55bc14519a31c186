#include "lib/model/saved_files.h"
#include <string.h>

/* The first byte of a packed version. */
#define ORIGIN_MASK 0x03
#define IS_RETAINED 0x04
#define HAS_DIFFERENCE 0x08
#define HAS_NEW_BASE 0x10
#define HAS_NEW_RELEASE 0x20
#define IS_LOST 0x40
#define FLAGS_MASK 0x7f

/* An object's id is an index and a counter, each of which is close to that of its neighbour. */
#define COUNTER_MASK ((UINT64_C(1) << OBJECT_INDEX_SHIFT) - 1)

#define VARINT_BYTES_MAX 10
#define PACKED_BYTES_MAX ((1 + SAVED_FILES_MAX * 9) * VARINT_BYTES_MAX)

/* The oldest ordinary version is kept until the next one has reached this age. */
#define HISTORY_MS (7 * 24 * 60 * 60 * UINT64_C(1000))
/* Added to ages before they are compared by their ratio, because the newest version has none. */
#define AGE_OFFSET_MS 10000
#define AGE_MAX_MS (UINT64_C(1) << 48)

/* ----------------------------------------------------------------- versions */

uint64_t files_version_last_object(const Brood__FilesVersion *version)
{
    return version != NULL ? MAX(version->base_id, version->difference_id) : 0;
}

bool files_version_is_later(const Brood__FilesVersion *version, const Brood__FilesVersion *other)
{
    if (version == NULL) return false;
    return version->number > (other != NULL ? other->number : 0) ||
           files_version_last_object(version) > files_version_last_object(other);
}

/* ------------------------------------------------------------------ packing */

struct writer {
    uint8_t bytes[PACKED_BYTES_MAX];
    size_t size;
};

static void put_number(struct writer *writer, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        writer->bytes[writer->size++] = (uint8_t)(number | 0x80);
    writer->bytes[writer->size++] = (uint8_t)number;
}

/* Uses the zigzag encoding, so that a small step in either direction is a small number. */
static void put_step(struct writer *writer, uint64_t from, uint64_t to)
{
    uint64_t step = to - from;
    put_number(writer, step >> 63 ? ~(step << 1) : step << 1);
}

static void put_object(struct writer *writer, uint64_t from, uint64_t to)
{
    put_step(writer, from >> OBJECT_INDEX_SHIFT, to >> OBJECT_INDEX_SHIFT);
    put_step(writer, from & COUNTER_MASK, to & COUNTER_MASK);
}

/* The id against which the difference of `version` is packed. */
static uint64_t neighbouring_object(const Brood__FilesVersion *newer,
                                    const Brood__FilesVersion *version)
{
    bool is_sibling = newer->has_difference_id && newer->base_id == version->base_id;
    return is_sibling ? newer->difference_id : version->base_id;
}

static void put_version(struct writer *writer, const Brood__FilesVersion *newer,
                        const Brood__FilesVersion *version)
{
    unsigned flags = (unsigned)version->origin & ORIGIN_MASK;
    if (version->retained) flags |= IS_RETAINED;
    if (version->lost) flags |= IS_LOST;
    if (version->has_difference_id) flags |= HAS_DIFFERENCE;
    if (version->base_id != newer->base_id) flags |= HAS_NEW_BASE;
    if (version->release != newer->release) flags |= HAS_NEW_RELEASE;
    put_number(writer, flags);
    put_step(writer, newer->number, version->number);
    put_step(writer, newer->saved_at, version->saved_at);
    put_step(writer, newer->size_bytes, version->size_bytes);
    if (flags & HAS_NEW_RELEASE) put_number(writer, version->release);
    if (flags & HAS_NEW_BASE) put_object(writer, newer->base_id, version->base_id);
    if (flags & HAS_DIFFERENCE)
        put_object(writer, neighbouring_object(newer, version), version->difference_id);
}

static struct saved_files *copy_packed(const uint8_t *bytes, size_t size)
{
    struct saved_files *files = g_malloc(sizeof *files + size);
    g_atomic_ref_count_init(&files->references);
    files->size = (uint16_t)size;
    memcpy(files->packed, bytes, size);
    return files;
}

static struct saved_files *pack(uint64_t files_id, const Brood__FilesVersion *versions,
                                size_t count)
{
    static const Brood__FilesVersion none = BROOD__FILES_VERSION__INIT;
    g_assert(count <= SAVED_FILES_MAX);
    struct writer writer;
    writer.size = 0;
    put_number(&writer, files_id);
    for (size_t i = 0; i < count; i++)
        put_version(&writer, i > 0 ? &versions[i - 1] : &none, &versions[i]);
    return copy_packed(writer.bytes, writer.size);
}

/* ---------------------------------------------------------------- unpacking */

struct reader {
    const uint8_t *at, *end;
    bool is_malformed;
    uint64_t files_id;
    Brood__FilesVersion version; /* the last one that was read */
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

static uint64_t get_object(struct reader *reader, uint64_t from)
{
    uint64_t index = get_step(reader, from >> OBJECT_INDEX_SHIFT);
    return index << OBJECT_INDEX_SHIFT | (get_step(reader, from & COUNTER_MASK) & COUNTER_MASK);
}

static struct reader reader_of(const struct saved_files *files)
{
    struct reader reader = {.version = BROOD__FILES_VERSION__INIT};
    if (files == NULL) return reader;
    reader.at = files->packed;
    reader.end = files->packed + files->size;
    reader.files_id = get_number(&reader);
    return reader;
}

/* Advances reader->version to the next older one. Returns false at the end. */
static bool read_version(struct reader *reader)
{
    if (reader->at == reader->end || reader->is_malformed) return false;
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
    if (flags & HAS_NEW_BASE) version->base_id = get_object(reader, newer.base_id);
    version->has_base_id = true;
    version->has_difference_id = (flags & HAS_DIFFERENCE) != 0;
    version->difference_id = 0;
    if (version->has_difference_id)
        version->difference_id = get_object(reader, neighbouring_object(&newer, version));
    bool is_ordered = version->number != 0 && (newer.number == 0 || version->number < newer.number);
    if (flags > FLAGS_MASK || !is_ordered) reader->is_malformed = true;
    return !reader->is_malformed;
}

/* ------------------------------------------------------------------- lists */

struct saved_files *saved_files_new(uint64_t files_id)
{
    return pack(files_id, NULL, 0);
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
    if (bytes.len == 0 || bytes.len > PACKED_BYTES_MAX) return NULL;
    g_autoptr(saved_files_scope) files = copy_packed(bytes.data, bytes.len);
    struct reader reader = reader_of(files);
    size_t count = 0, retained = 0;
    for (; read_version(&reader); count++)
        retained += reader.version.retained != 0;
    if (reader.is_malformed || count > SAVED_FILES_MAX || retained > LIMIT_FILES_RETAINED)
        return NULL;
    return g_steal_pointer(&files);
}

uint64_t saved_files_id(const struct saved_files *files)
{
    return reader_of(files).files_id;
}

bool saved_files_has_versions(const struct saved_files *files)
{
    struct reader reader = reader_of(files);
    return reader.at != reader.end;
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

/* Returns the new count. */
static size_t add_once(uint64_t *ids, size_t count, uint64_t id)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i] == id) return count;
    ids[count] = id;
    return count + 1;
}

size_t saved_files_objects(const struct saved_files *files, uint64_t ids[2 * SAVED_FILES_MAX])
{
    size_t count = 0;
    for (struct reader reader = reader_of(files); read_version(&reader);) {
        count = add_once(ids, count, reader.version.base_id);
        if (reader.version.has_difference_id)
            count = add_once(ids, count, reader.version.difference_id);
    }
    return count;
}

bool saved_files_has_object(const struct saved_files *files, uint64_t object_id)
{
    for (struct reader reader = reader_of(files); read_version(&reader);) {
        const Brood__FilesVersion *version = &reader.version;
        if (version->base_id == object_id) return true;
        if (version->has_difference_id && version->difference_id == object_id) return true;
    }
    return false;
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

struct saved_files *saved_files_add(const struct saved_files *files,
                                    const Brood__FilesVersion *version, uint32_t keep)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX + 1];
    size_t count = 1 + saved_files_list(files, versions + 1);
    g_assert(version->number > (count > 1 ? versions[1].number : 0));
    versions[0] = *version;
    versions[0].retained = false;
    for (;;) {
        size_t surplus = find_surplus(versions, count, MIN(keep, LIMIT_FILES_VERSIONS));
        if (surplus == 0) return pack(saved_files_id(files), versions, count);
        count -= 1;
        memmove(&versions[surplus], &versions[surplus + 1], (count - surplus) * sizeof *versions);
    }
}

struct saved_files *saved_files_repeat(const struct saved_files *files,
                                       const Brood__FilesVersion *earlier, uint64_t at_ms)
{
    Brood__FilesVersion version = *earlier;
    version.number = saved_files_newest(files).number + 1;
    version.saved_at = at_ms;
    version.origin = ORIGIN(RESTORE);
    version.retained = false;
    return saved_files_add(files, &version, LIMIT_FILES_VERSIONS);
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
    return pack(saved_files_id(files), versions, count);
}

struct saved_files *saved_files_lose_newest(const struct saved_files *files)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions);
    g_assert(count > 0);
    versions[0].lost = true;
    return pack(saved_files_id(files), versions, count);
}

struct saved_files *saved_files_without_oldest(const struct saved_files *files)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = saved_files_list(files, versions), oldest = 0;
    for (size_t i = 1; i < count; i++)
        if (!versions[i].retained) oldest = i;
    if (oldest == 0 || versions[0].lost) return NULL;
    count -= 1;
    memmove(&versions[oldest], &versions[oldest + 1], (count - oldest) * sizeof *versions);
    return pack(saved_files_id(files), versions, count);
}

static bool needs_any(const Brood__FilesVersion *version, const uint64_t *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i] == version->base_id ||
            (version->has_difference_id && ids[i] == version->difference_id))
            return true;
    return false;
}

struct saved_files *saved_files_without(const struct saved_files *files, const uint64_t *ids,
                                        size_t id_count)
{
    Brood__FilesVersion versions[SAVED_FILES_MAX];
    size_t count = 0;
    for (struct reader reader = reader_of(files); read_version(&reader);)
        if (!needs_any(&reader.version, ids, id_count)) versions[count++] = reader.version;
    return pack(saved_files_id(files), versions, count);
}
