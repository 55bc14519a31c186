/* The kernel kills brood-unpack when the thread that has started it exits, which a thread of a pool
 * may do between two calls. So each archive has a thread of its own for that process. */
#include "controlplane/objects/version_archive.h"
#include "controlplane/objects/object_chain.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/random.h"
#include "lib/model/state_document.h"
#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

struct version_archive {
    struct object_store *store;
    atomic_bool cancelled;
    struct unpacker_options options;  /* `helper` closes these descriptors */
    GThread *helper;                  /* NULL: it has not been started, or has been joined */
    GError *error;                    /* with which it has ended */
    struct archive_contents contents; /* as it has reported */
    int socket; /* its output for a stored version, and its input for an upload */

    struct object_chain *chain; /* of a stored version that has files */
    char *document;

    /* An object's header has the size of its files, which an upload reveals only at its end. Until
     * then it is kept in a temporary file, under a key that exists only here. */
    char *spool_key;
    struct object_file *spool;
    struct object_reader *spool_reader;
    uint64_t spool_offset;
};

static const struct object_name spool_name = {.child = "upload"};

/* ------------------------------------------------------------------ threads and sockets */

/* Can be repeated. */
static bool join_helper(struct version_archive *archive, GError **error)
{
    if (archive->helper != NULL) g_thread_join(g_steal_pointer(&archive->helper));
    if (archive->error == NULL) return true;
    g_propagate_error(error, g_error_copy(archive->error));
    return false;
}

static bool open_sockets(int *ours, int *theirs, GError **error)
{
    int pair[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) != 0)
        return fail_errno(error, "connect to", "brood-unpack");
    *ours = pair[0];
    *theirs = pair[1];
    return true;
}

static void close_socket(int *socket)
{
    if (*socket >= 0) close(*socket);
    *socket = -1;
}

static void close_sockets_of_helper(struct version_archive *archive)
{
    close_socket(&archive->options.input);
    close_socket(&archive->options.output);
}

/* Returns false if brood-unpack has exited, which then has the reason. */
static bool send_all(int socket, const uint8_t *bytes, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t count = send(socket, bytes + done, size - done, MSG_NOSIGNAL);
        if (count >= 0) done += (size_t)count;
        else if (errno != EINTR) return false;
    }
    return true;
}

static bool spool_output(struct version_archive *archive, struct unpacker *unpacker, GError **error)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    Brood__FilesCopy copy = BROOD__FILES_COPY__INIT;
    Brood__ObjectHeader header = BROOD__OBJECT_HEADER__INIT;
    copy.name = (char *)spool_name.child;
    copy.version = &version;
    header.copy = &copy;
    g_autoptr(GByteArray) sealed = g_byte_array_new();
    struct object_sealer *sealer =
        object_sealer_new(archive->spool_key, &spool_name, &header, sealed, error);
    if (sealer == NULL) return false;
    g_autofree uint8_t *buffer = g_malloc(OBJECT_RECORD_BYTES);
    ssize_t count;
    do {
        count = unpacker_read(unpacker, buffer, OBJECT_RECORD_BYTES, error);
        if (count < 0) break;
        if (count > 0) object_sealer_add(sealer, buffer, (size_t)count, sealed);
        else object_sealer_finish(sealer, sealed);
        if (archive->spool->size > OBJECT_BYTES_MAX) {
            error_set(error, ERROR_TOO_LARGE, "the files are too large to be stored");
            count = -1;
        } else if (!object_file_append(archive->spool, sealed->data, sealed->len, error)) {
            count = -1;
        }
        g_byte_array_set_size(sealed, 0);
    } while (count > 0);
    object_sealer_free(sealer);
    return count == 0;
}

static void read_contents(struct archive_contents *contents, const struct unpacker *unpacker,
                          GError **error)
{
    contents->has_files = unpacker_has_entries(unpacker);
    g_autoptr(GBytes) document = unpacker_read_document(unpacker, error);
    if (document == NULL || g_bytes_get_size(document) == 0) return;
    struct fault fault;
    if (!state_document_parse(g_bytes_get_data(document, NULL), g_bytes_get_size(document),
                              &contents->state, &contents->alarm_at_ms, &fault))
        error_set(error, fault.code == FAULT_TOO_LARGE ? ERROR_TOO_LARGE : ERROR_INVALID,
                  "in '%s': %s", UNPACKER_DOCUMENT_NAME, fault.detail);
}

static void *run_helper(void *data)
{
    struct version_archive *archive = data;
    GError **error = &archive->error;
    struct unpacker *unpacker = unpacker_start(&archive->options, error);
    close_sockets_of_helper(archive);
    bool is_sound = unpacker != NULL;
    if (is_sound && archive->spool != NULL) is_sound = spool_output(archive, unpacker, error);
    if (is_sound) is_sound = unpacker_finish(unpacker, &archive->contents.size_bytes, error);
    if (is_sound && archive->spool != NULL) read_contents(&archive->contents, unpacker, error);
    unpacker_free(unpacker);
    return NULL;
}

static bool start_helper(struct version_archive *archive, GError **error)
{
    archive->helper = g_thread_try_new("archive", run_helper, archive, error);
    return archive->helper != NULL;
}

struct version_archive *version_archive_new(struct object_store *store, const char *unpacker)
{
    struct version_archive *archive = g_new0(struct version_archive, 1);
    archive->store = store;
    archive->options = (struct unpacker_options){.program = unpacker,
                                                 .input = -1,
                                                 .output = -1,
                                                 .max_bytes = LIMIT_FILES_BYTES,
                                                 .cancelled = &archive->cancelled};
    archive->socket = -1;
    return archive;
}

void version_archive_cancel(struct version_archive *archive)
{
    archive->cancelled = true;
}

void version_archive_free(struct version_archive *archive)
{
    if (archive == NULL) return;
    version_archive_cancel(archive);
    close_socket(&archive->socket);
    join_helper(archive, NULL);
    g_clear_error(&archive->error);
    close_sockets_of_helper(archive);
    object_chain_close(archive->chain);
    object_reader_close(archive->spool_reader);
    object_file_close(archive->spool);
    g_free(archive->spool_key);
    g_free(archive->document);
    g_free(archive->contents.state);
    g_free(archive);
}

/* ------------------------------------------------------------------ a stored version */

bool version_archive_load(struct version_archive *archive, const char *child, uint64_t files_id,
                          uint64_t content_id, enum unpacker_mode mode, const char *document,
                          GError **error)
{
    struct unpacker_options *options = &archive->options;
    if (content_id != 0) {
        archive->chain = object_chain_open(archive->store, child, files_id, content_id, 0, error);
        if (archive->chain == NULL) return false;
        options->link_count = archive->chain->count;
    }
    options->mode = mode;
    options->document = archive->document = g_strdup(document);
    options->read_link = object_chain_read;
    options->data = archive->chain;
    return version_archive_rewind(archive, error);
}

bool version_archive_rewind(struct version_archive *archive, GError **error)
{
    close_socket(&archive->socket); /* an earlier brood-unpack fails at its next write */
    join_helper(archive, NULL);
    g_clear_error(&archive->error);
    if (!open_sockets(&archive->socket, &archive->options.output, error)) return false;
    return start_helper(archive, error);
}

static bool check_merged(struct version_archive *archive, GError **error)
{
    g_autoptr(GError) cause = NULL;
    if (join_helper(archive, &cause)) return true;
    bool is_damaged = error_is(cause, ERROR_INVALID) || error_is(cause, ERROR_TOO_LARGE) ||
                      error_is(cause, ERROR_DAMAGED);
    return error_set(error, is_damaged ? ERROR_DAMAGED : ERROR_AGAIN, "%s", cause->message);
}

static ssize_t read_merged(struct version_archive *archive, void *out, size_t size_max,
                           GError **error)
{
    ssize_t count;
    do {
        count = recv(archive->socket, out, size_max, 0);
    } while (count < 0 && errno == EINTR);
    if (count > 0) return count;
    if (count == 0) return check_merged(archive, error) ? 0 : -1;
    fail_errno(error, "read from", "brood-unpack");
    return -1;
}

/* ------------------------------------------------------------------ an upload */

bool version_archive_begin(struct version_archive *archive, uint64_t max_bytes, GError **error)
{
    archive->options.mode = UNPACKER_IMPORT;
    archive->options.max_bytes = max_bytes;
    archive->options.output = UNPACKER_CALLER;
    archive->spool_key = random_key_new(error);
    if (archive->spool_key == NULL) return false;
    archive->spool = object_store_create_file(archive->store, FOR_SAVE, error);
    if (archive->spool == NULL) return false;
    if (!open_sockets(&archive->socket, &archive->options.input, error)) return false;
    return start_helper(archive, error);
}

bool version_archive_write(struct version_archive *archive, const void *bytes, size_t size,
                           GError **error)
{
    if (send_all(archive->socket, bytes, size)) return true;
    /* An archive may be followed by padding, which is not needed. */
    shutdown(archive->socket, SHUT_WR);
    return join_helper(archive, error);
}

const struct archive_contents *version_archive_finish(struct version_archive *archive,
                                                      GError **error)
{
    shutdown(archive->socket, SHUT_WR);
    if (!join_helper(archive, error)) return NULL;
    archive->spool_reader =
        object_reader_open(archive->spool->descriptor, archive->spool_key, &spool_name, error);
    return archive->spool_reader != NULL ? &archive->contents : NULL;
}

/* ------------------------------------------------------------------ both */

ssize_t version_archive_read(struct version_archive *archive, void *out, size_t size_max,
                             GError **error)
{
    if (archive->cancelled) {
        error_set(error, ERROR_AGAIN, "the transfer was cancelled");
        return -1;
    }
    if (archive->spool == NULL) return read_merged(archive, out, size_max, error);
    ssize_t count =
        object_reader_read(archive->spool_reader, out, size_max, archive->spool_offset, error);
    if (count > 0) archive->spool_offset += (uint64_t)count;
    return count;
}

static bool copy_to_upload(struct version_archive *archive, struct object_upload *upload,
                           GError **error)
{
    g_autofree uint8_t *buffer = g_malloc(OBJECT_RECORD_BYTES);
    for (;;) {
        ssize_t count = version_archive_read(archive, buffer, OBJECT_RECORD_BYTES, error);
        if (count < 0) return false;
        if (count == 0) return object_upload_finish(upload, error);
        if (!object_upload_write(upload, buffer, (size_t)count, error)) return false;
    }
}

struct object_upload *version_archive_store(struct version_archive *archive,
                                            const Brood__FilesCopy *copy, GError **error)
{
    struct object_upload *upload = object_upload_open(archive->store, copy, error);
    if (upload == NULL) return NULL;
    if (copy_to_upload(archive, upload, error)) return upload;
    object_upload_close(upload);
    return NULL;
}
