/* unpacker.h — runs brood-unpack as a filter for the objects of saved files. The process is
 * confined, can open no file, and is killed if the thread that started it exits.
 *
 * All functions may block. Any thread, but one at a time for each process. */
#ifndef BROOD_PACK_UNPACKER_H
#define BROOD_PACK_UNPACKER_H

#include <glib.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum unpacker_mode {
    UNPACKER_PACK, /* a stream of entry_stream.h → a base */
    UNPACKER_READ, /* a base, and optionally a difference → a stream of entry_stream.h */
    /* A tar archive (plain, gzip, xz or zstd), and optionally a difference from it → a base, which
     * is a plain tar.zst. It serves downloads and uploads of versions. Owners, setuid bits, devices
     * and sockets are dropped, and missing directories are added. */
    UNPACKER_REWRITE,
};

/* The argument of brood-unpack for a mode. */
const char *unpacker_mode_name(enum unpacker_mode mode);

#define UNPACKER_DIFFERENCE_FILENO 3
/* Stands for `input` or `output`, if the caller uses unpacker_write or unpacker_read. */
#define UNPACKER_CALLER (-2)

struct unpacker_options {
    const char *program; /* the path of brood-unpack */
    enum unpacker_mode mode;
    /* Files, pipes or sockets, in blocking mode and above 2. They remain the caller's, who may
     * close them after the start. `difference` is -1 if there is none. It and the base are read
     * alternately, so one thread cannot feed both through pipes. */
    int input, difference, output;
    uint64_t max_bytes;           /* of the sum of the files' sizes */
    const atomic_bool *cancelled; /* may be NULL; borrowed until the process is freed */
};

struct unpacker;

/* Returns NULL with an error. Only one of `input` and `output` may be UNPACKER_CALLER. */
struct unpacker *unpacker_start(const struct unpacker_options *options, GError **error);

/* The callbacks of byte_stream.h; `unpacker` is a struct unpacker. If the process has failed, they
 * give the error of unpacker_finish. So a read returns 0 only if the output is complete. */
ssize_t unpacker_read(void *unpacker, void *bytes, size_t size, GError **error);
bool unpacker_write(void *unpacker, const void *bytes, size_t size, GError **error);

/* Ends the input from unpacker_write, and waits for the process. Its output is valid only if this
 * succeeds. `*size_bytes`, unless NULL, is then the sum of the files' sizes.
 *
 * ERROR_INVALID means bad input, ERROR_TOO_LARGE a limit, and ERROR_NO_SPACE a full disk. Their
 * texts are for users. ERROR_AGAIN means a cancellation, or an hour of waiting. */
bool unpacker_finish(struct unpacker *unpacker, uint64_t *size_bytes, GError **error);

/* Kills the process if it is still running. Accepts NULL. */
void unpacker_free(struct unpacker *unpacker);

#endif
