/* fuzz_object.c — any bytes as a stored object, as its name, and as a bucket's response. */
#include "controlplane/objects/bucket_xml.h"
#include "controlplane/objects/object_cipher.h"
#include "lib/base/error.h"
#include "lib/base/files/memory_file.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>
#include <unistd.h>

static const char key[] = "an object key", content[] = "the only content that was ever encrypted";
static const struct object_name name = {"notes/alice", 7, 9 << 20};

/* Nothing but the original may be read to its end. */
static bool try_object(const uint8_t *data, size_t size)
{
    g_autoptr(GError) error = NULL;
    int file = memory_file_open("object", data, size);
    struct object_reader *reader = object_reader_open(file, key, &name, &error);
    char plain[2 * sizeof content];
    ssize_t count =
        reader != NULL ? object_reader_read(reader, plain, sizeof plain, 0, &error) : -1;
    if (count < 0) g_assert(error_is(error, ERROR_DAMAGED));
    else g_assert(count == sizeof content && memcmp(plain, content, sizeof content) == 0);
    object_reader_close(reader);
    close(file);
    return count >= 0;
}

/* What is accepted becomes a path and a URL. */
static void try_name(const char *text)
{
    struct object_name parsed;
    if (!object_name_parse(text, &parsed)) return;
    g_assert(strcmp(object_text_of(&parsed).text, text) == 0 && text[0] != '.');
    g_assert(text[strspn(text, G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS "._-")] == '\0');
}

static void try_xml(const char *text, size_t size)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *token = NULL;
    g_autoptr(GPtrArray) keys = bucket_xml_read_listing(text, size, &token, &error);
    g_assert((keys == NULL) == (error != NULL));
    g_assert(keys == NULL || token == NULL || keys->len > 0);
    g_autofree char *code = bucket_xml_read_error(text, size);
    g_assert(code == NULL || strpbrk(code, "\r\n\033 ") == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup(size > 0 ? (const char *)data : "", size);
    try_object(data, size);
    try_name(text);
    try_xml((const char *)data, size);
    return 0;
}

static GBytes *seal_content(void)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
    Brood__ObjectHeader header = BROOD__OBJECT_HEADER__INIT;
    copy.name = (char *)name.child;
    copy.version = &version;
    header.copy = &copy;
    GByteArray *sealed = g_byte_array_new();
    struct object_sealer *sealer = object_sealer_new(key, &name, &header, sealed, NULL);
    object_sealer_add(sealer, content, sizeof content, sealed);
    object_sealer_finish(sealer, sealed);
    object_sealer_free(sealer);
    g_assert(try_object(sealed->data, sealed->len));
    return g_byte_array_free_to_bytes(sealed);
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const texts[] = {
        "notes-KEY-alice_20b.0000000007.0000000000900000",
        "<?xml version=\"1.0\"?><ListBucketResult xmlns=\"s3\"><IsTruncated>true</IsTruncated>"
        "<NextContinuationToken>ZA==</NextContinuationToken>"
        "<Contents><Key>a/b&amp;c</Key><Size>1</Size></Contents>"
        "<Contents><Key><![CDATA[d]]></Key></Contents></ListBucketResult>",
        "<Error><Code>NoSuchKey</Code><Message>gone</Message></Error>"};
    for (size_t i = 0; i < G_N_ELEMENTS(texts); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(texts[i], strlen(texts[i])));
    g_ptr_array_add(corpus, seal_content());
}
