/* progress.h — shows on stderr how far a long step has come. A terminal gets one line that is
 * rewritten. A pipe gets a plain line every ten seconds. A quick step shows only its result. */
#ifndef BROOD_CLI_OUTPUT_PROGRESS_H
#define BROOD_CLI_OUTPUT_PROGRESS_H

#include <stdint.h>

struct progress {
    const char *label, *activity; /* borrowed */
    uint64_t total_bytes;
    int64_t next_line_ms;
    bool is_line_open; /* on a terminal */
};

/* Lines have the form "LABEL: ACTIVITY, 40% of 12 MiB". */
struct progress progress_begin(const char *label, const char *activity, uint64_t total_bytes);
void progress_update(struct progress *progress, uint64_t done_bytes);
/* Erases the terminal's line, and prints "LABEL: RESULT (12MiB)" unless `result` is NULL. */
void progress_end(struct progress *progress, const char *result);

#endif
