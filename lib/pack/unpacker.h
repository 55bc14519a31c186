/* unpacker.h — runs brood-unpack as a filter for the objects of saved files. The process is
 * confined, can open no file, and is killed if the thread that started it exits.
 *
 * All functions may block. Any thread, but one at a time for each process. */
#ifndef BROOD_PACK_UNPACKER_H
#define BROOD_PACK_UNPACKER_H

#include <glib.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

/* entry_stream.h has the terms. All modes but the first read a chain. */
enum unpacker_mode {
    /* A tar archive (plain, gzip, xz or zstd) → a base, in the archive's order. Owners, setuid
     * bits, devices and sockets are dropped, and missing directories are added. */
    UNPACKER_IMPORT,
    UNPACKER_EXPORT, /* → a tar.zst */
    UNPACKER_READ,   /* → a stream that is not compressed */
    UNPACKER_REBASE, /* → a base */
    UNPACKER_MERGE,  /* differences without their base → one difference */
    UNPACKER_MODES
};

/* The argument of brood-unpack for a mode. */
const char *unpacker_mode_name(enum unpacker_mode mode);

/* The process reads the links of a chain alternately. It asks for each piece by sending the link's
 * position, as a uint32_t, on its standard input. The response is one packet. */
#define UNPACKER_PIECE_BYTES 65536
/* The top directory of an archive may have a *document* besides the files, with the stored state
 * (lib/model/state_document.h). The process reads or writes it as it is, on this descriptor. */
#define UNPACKER_DOCUMENT_NAME ".brood-state.json"
#define UNPACKER_DOCUMENT_BYTES (1 << 20) /* it may be formatted for editing */
#define UNPACKER_DOCUMENT_FILENO 3
/* Stands for `output`, if the caller uses unpacker_read. */
#define UNPACKER_CALLER (-2)

struct unpacker_options {
    const char *program; /* the path of brood-unpack */
    enum unpacker_mode mode;
    /* Files, pipes or sockets, in blocking mode and above 2. They remain the caller's, who may
     * close them after the start. Only UNPACKER_IMPORT has an `input`. */
    int input, output;
    /* The chain, newest first. `read_link` is like pread, and is called from the functions below.
     */
    size_t link_count;
    ssize_t (*read_link)(void *data, size_t position, void *bytes, size_t size, uint64_t offset,
                         GError **error);
    void *data;
    const char *document;         /* for UNPACKER_EXPORT; may be NULL */
    uint64_t max_bytes;           /* that the files may occupy */
    const atomic_bool *cancelled; /* may be NULL; borrowed until the process is freed */
};

struct unpacker;

/* Returns NULL with an error. `output` may be UNPACKER_CALLER. */
struct unpacker *unpacker_start(const struct unpacker_options *options, GError **error);

/* A `read` of byte_stream.h; `unpacker` is a struct unpacker. If the process has failed, it gives
 * the error of unpacker_finish. So it returns 0 only if the output is complete. */
ssize_t unpacker_read(void *unpacker, void *bytes, size_t size, GError **error);

/* Waits for the process. Its output is valid only if this
 * succeeds. `*size_bytes`, unless NULL, is then what the files occupy after UNPACKER_IMPORT, and
 * otherwise the size of the output before compression.
 *
 * ERROR_INVALID means bad input, ERROR_TOO_LARGE a limit, and ERROR_NO_SPACE a full disk. Their
 * texts are for users. ERROR_AGAIN means a cancellation, or an hour of waiting. */
bool unpacker_finish(struct unpacker *unpacker, uint64_t *size_bytes, GError **error);

/* After UNPACKER_IMPORT has finished: whether the archive had any entry besides its document. */
bool unpacker_has_entries(const struct unpacker *unpacker);
/* Likewise its document, which may be any bytes, for g_bytes_unref. It is empty if the archive had
 * none. Returns NULL with an error. */
GBytes *unpacker_read_document(const struct unpacker *unpacker, GError **error);

/* Kills the process if it is still running. Accepts NULL. */
void unpacker_free(struct unpacker *unpacker);

#endif
