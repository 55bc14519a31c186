/* The routes by which servers exchange objects, and all downloads. */
#include "http/api/objects/object_transfer.h"
#include "controlplane/objects/object_chain.h"
#include "controlplane/objects/object_pins.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/transfer_body.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include <sys/uio.h>
#include <unistd.h>

#define LINK_SIZE_BYTES 8
#define COMPLETE_WAIT_MS 1500 /* several rounds of the store's upkeep */
#define COMPLETE_POLL_MS 20

bool object_fault_set(struct fault *fault, const GError *error)
{
    enum fault_code code = FAULT_UNAVAILABLE;
    if (error_is(error, ERROR_NOT_FOUND) || error_is(error, ERROR_STALE)) code = FAULT_NOT_FOUND;
    else if (error_is(error, ERROR_DAMAGED)) code = FAULT_GONE;
    else if (error_is(error, ERROR_TOO_LARGE)) code = FAULT_TOO_LARGE;
    else if (error_is(error, ERROR_BUSY)) code = FAULT_THROTTLED;
    return fault_set(fault, code, "", "%s", error->message);
}

static bool read_name(const struct request *request, struct object_name *name, struct fault *fault)
{
    if (object_name_parse(request->arguments[0], name)) return true;
    return fault_set(fault, FAULT_INVALID, "/object", "the object's name is invalid");
}

/* Servers make such a request for every save, which would flood the audit log. */
static void skip_audit_of_servers(struct request *request)
{
    bool is_open = request->thread->server->options.tls == NULL;
    if (request->from_server || is_open) request->caller.audited = true;
}

/* ------------------------------------------------------------------ sending */

enum form {
    FORM_CHAIN, /* the plaintext of all links of the content that the name's id stands for */
    FORM_BLOB,  /* its plaintext */
    FORM_ENCRYPTED,
    FORM_LOCAL, /* this server's own file, which the receiver verifies */
};

struct download {
    struct outbound outbound;
    struct object_store *store;
    struct object_name name;
    enum form form;
    struct object *object;      /* without a reader in FORM_LOCAL */
    struct object_chain *chain; /* instead of that */
};

static void download_clear(void *data)
{
    struct download *download = data;
    object_close(download->object);
    object_chain_close(download->chain);
    outbound_clear(&download->outbound);
}

/* Each link follows its size. `offset` counts from the start of that. */
static ssize_t read_link(struct object_reader *link, char *out, size_t size_max, uint64_t offset)
{
    if (offset >= LINK_SIZE_BYTES)
        return object_reader_read(link, out, size_max, offset - LINK_SIZE_BYTES, NULL);
    uint8_t size[LINK_SIZE_BYTES];
    little_endian_put(size, object_reader_size(link), sizeof size);
    size_max = MIN(size_max, sizeof size - (size_t)offset);
    memcpy(out, size + offset, size_max);
    return (ssize_t)size_max;
}

static ssize_t read_chain(void *data, char *out, size_t size_max, uint64_t offset)
{
    const struct object_chain *chain = ((const struct download *)data)->chain;
    size_t total = 0;
    for (size_t i = 0; i < chain->count; i++) {
        struct object_reader *link = chain->objects[i]->reader;
        uint64_t end = LINK_SIZE_BYTES + object_reader_size(link);
        while (offset < end && total < size_max) {
            ssize_t size = read_link(link, out + total, size_max - total, offset);
            if (size <= 0) return -1;
            total += (size_t)size;
            offset += (uint64_t)size;
        }
        offset -= MIN(offset, end);
    }
    return (ssize_t)total;
}

/* A blob is sent before it has been verified, so its damage may show only now. */
static ssize_t read_record(struct download *download, char *out, size_t size_max, uint64_t offset)
{
    ssize_t size = object_reader_read(download->object->reader, out, size_max, offset, NULL);
    if (size >= 0) return size;
    struct object *good = object_store_read(download->store, &download->name, NULL);
    if (good == NULL) return -1;
    object_close(download->object);
    download->object = good;
    return object_reader_read(good->reader, out, size_max, offset, NULL);
}

static ssize_t read_plain(void *data, char *out, size_t size_max, uint64_t offset)
{
    struct download *download = data;
    size_t total = 0;
    while (total < size_max) {
        ssize_t size = read_record(download, out + total, size_max - total, offset + total);
        if (size < 0) return -1;
        if (size == 0) break;
        total += (size_t)size;
    }
    return (ssize_t)total;
}

static ssize_t read_encrypted(void *data, char *out, size_t size_max, uint64_t offset)
{
    const struct download *download = data;
    return pread(download->object->file->descriptor, out, size_max, (off_t)offset);
}

static ssize_t try_read_encrypted(void *data, char *out, size_t size_max, uint64_t offset)
{
    const struct download *download = data;
    ssize_t size = preadv2(download->object->file->descriptor, &(struct iovec){out, size_max}, 1,
                           (off_t)offset, RWF_NOWAIT);
    return MAX(size, 0);
}

static void open_object(void *data)
{
    struct download *download = data;
    struct outbound *outbound = data;
    g_autoptr(GError) error = NULL;
    if (download->form == FORM_LOCAL) {
        download->object = g_new0(struct object, 1);
        download->object->file =
            object_disk_read(object_store_disk(download->store), &download->name, &error);
    } else if (download->form == FORM_CHAIN) {
        const struct object_name *name = &download->name;
        download->chain =
            object_chain_open(download->store, name->child, name->files_id, name->id, 0, &error);
    } else if (download->form == FORM_BLOB) {
        download->object = object_store_stream(download->store, &download->name, &error);
    } else {
        download->object = object_store_read(download->store, &download->name, &error);
    }
    if (error != NULL) {
        object_fault_set(&outbound->transfer.fault, error);
    } else if (download->form == FORM_CHAIN) {
        for (size_t i = 0; i < download->chain->count; i++)
            outbound->size +=
                LINK_SIZE_BYTES + object_reader_size(download->chain->objects[i]->reader);
        outbound->read = read_chain;
    } else if (download->form == FORM_BLOB) {
        outbound->size = object_reader_size(download->object->reader);
        outbound->read = read_plain;
    } else {
        outbound->size = download->object->file->size;
        outbound->read = read_encrypted;
        outbound->try_read = try_read_encrypted;
    }
}

static void send_object(struct request *request, const struct object_name *name, enum form form)
{
    struct fault fault;
    bool is_blob = object_name_is_blob(name);
    enum transfer_kind kind = form == FORM_BLOB ? BLOB_SEND : OBJECT_SEND;
    struct download *download = transfer_begin(request, kind, sizeof *download, &fault);
    if (download == NULL) {
        response_fault(request, &fault);
        return;
    }
    download->outbound.transfer.clear = download_clear;
    download->outbound.transfer.is_background = is_blob;
    download->store = request->thread->server->objects;
    download->name = *name;
    download->form = form;
    transfer_try(request, open_object, outbound_respond);
}

void object_send_blob(struct request *request, const struct object_name *name)
{
    send_object(request, name, FORM_BLOB);
}

void object_send_chain(struct request *request, const char *child, uint64_t files_id,
                       uint64_t content_id)
{
    const struct object_name name = object_name_of(child, files_id, content_id);
    send_object(request, &name, FORM_CHAIN);
}

void objects_get(struct request *request)
{
    struct object_name name;
    struct fault fault;
    bool is_local = false;
    if (!request_flag(request, "local", &is_local)) return;
    if (!read_name(request, &name, &fault)) {
        response_fault(request, &fault);
        return;
    }
    if (is_local) skip_audit_of_servers(request);
    send_object(request, &name, is_local ? FORM_LOCAL : FORM_ENCRYPTED);
}

void objects_pin(struct request *request)
{
    uint64_t holder = OBJECT_PIN_OWN_HOLDER + 1, index = 0, duration_ms = 0;
    if (!request_check_empty(request)) return;
    if (!request_number(request, "holder", OBJECT_PIN_OWN_HOLDER + 1, UINT32_MAX, &holder)) return;
    if (!request_number(request, "snapshot_index", 0, LIMIT_INDEX, &index)) return;
    if (!request_number(request, "duration_ms", 0, OBJECT_PIN_MS, &duration_ms)) return;
    struct object_pins *pins = object_store_pins(request->thread->server->objects);
    if (request->dry_run || object_pins_renew(pins, holder, index, duration_ms, clock_boot_ms()))
        response_no_content(request);
    else response_problem(request, FAULT_CONFLICT, "", "too many backups are in progress");
}

/* ------------------------------------------------------------------ receiving from the leader */

struct copy {
    struct inbound inbound;
    struct object_store *store;
    struct object_name name;
    struct object_file *file;
    struct status_board *status;
    enum object_purpose purpose;
    uint64_t size;
};

static void copy_clear(void *data)
{
    struct copy *copy = data;
    object_file_close(copy->file);
    inbound_clear(&copy->inbound);
}

static void write_copy(void *data, const GByteArray *bytes, bool is_last)
{
    struct copy *copy = data;
    g_autoptr(GError) error = NULL;
    if (copy->file == NULL)
        copy->file = object_store_create_file(copy->store, copy->purpose, &error);
    if (error == NULL) object_file_append(copy->file, bytes->data, bytes->len, &error);
    if (error == NULL && is_last)
        object_disk_keep(object_store_disk(copy->store), copy->file, &copy->name, &error);
    if (error == NULL) return;
    if (error_is(error, ERROR_NO_SPACE))
        server_status_set_refused(copy->status, copy->purpose, copy->size);
    fault_set(&copy->inbound.transfer.fault, FAULT_UNAVAILABLE, "", "%s", error->message);
    g_clear_pointer(&copy->file, object_file_close);
}

bool objects_receive(struct request *request, struct fault *fault)
{
    struct object_name name;
    uint64_t size;
    bool is_merge = false;
    skip_audit_of_servers(request);
    if (!target_flag(&request->target, "merge", &is_merge, fault)) return false;
    if (!read_name(request, &name, fault)) return false;
    if (!inbound_read_size(request, OBJECT_BYTES_MAX, &size, fault)) return false;
    if (size == 0) return fault_set(fault, FAULT_INVALID, "", "the request has no body");
    struct copy *copy = transfer_begin(request, OBJECT_COPY, sizeof *copy, fault);
    if (copy == NULL) return false;
    copy->inbound.transfer.clear = copy_clear;
    copy->inbound.transfer.is_background = object_name_is_blob(&name);
    copy->inbound.write = write_copy;
    copy->inbound.received = response_no_content;
    copy->store = request->thread->server->objects;
    copy->name = name;
    copy->status = request->thread->plane->status;
    copy->purpose = is_merge ? FOR_MERGE : FOR_SAVE;
    if (object_name_is_blob(&name)) copy->purpose = FOR_PUSH;
    copy->size = size;
    inbound_begin(request);
    return true;
}

/* ------------------------------------------------------------------ completeness */

void objects_check(struct request *request)
{
    uint64_t index = 0;
    if (!request_number(request, "min_index", 0, LIMIT_INDEX, &index)) return;
    if (object_store_is_complete(request->thread->server->objects, index))
        response_no_content(request);
    else if (request_age_ms(request) < COMPLETE_WAIT_MS && !request->disconnected)
        request_pause(request, COMPLETE_POLL_MS, objects_check);
    else
        response_problem(request, FAULT_CONFLICT, "",
                         "this server is still copying saved or pushed files");
}
