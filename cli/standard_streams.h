/* standard_streams.h — the standard streams and the terminal of this process, for a command that
 * passes them on. Their file status flags are shared with other processes, and are never changed.
 * Main thread only. */
#ifndef BROOD_CLI_STANDARD_STREAMS_H
#define BROOD_CLI_STANDARD_STREAMS_H

#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>

/* Occupies those of the descriptors 0 to 2 that are closed, so that no file or connection is later
 * mistaken for a standard stream. Such an input is empty, and writes to such an output still fail.
 * Call it before opening anything. */
void standard_streams_reserve(void);
/* Whether standard input was one of those, and so seems to be empty. */
bool standard_input_was_closed(void);
/* Where stdout or stderr is a terminal, replaces it by a stream that passes everything through
 * terminal_filter.h, so that no command can print a tenant's control sequences. */
void standard_streams_protect(void);
/* Whether anything has been printed on stdout. */
bool standard_output_is_used(void);
/* Prints text with brood's own control sequences on stdout or stderr, past that filter. Whatever it
 * quotes must have been through text_for_terminal. */
void terminal_print(FILE *stream, const char *text);
/* Whether standard input is a pipe, socket or file that has unread data now. */
bool standard_input_has_data(void);
/* Whether standard input is a pipe that some process can still write to. */
bool standard_input_has_writer(void);
/* Returns a new descriptor for uv_poll, which is readable whenever a read of standard input would
 * not block; or -1 with errno set. */
int standard_input_watch(void);
/* Writes all bytes, and blocks as long as necessary. Returns false with errno set. */
bool standard_stream_write(int fd, const char *bytes, size_t size);
/* The same for stdout or stderr, through the filter if that is a terminal. */
bool standard_stream_write_filtered(int fd, const char *bytes, size_t size);

/* Whether all three streams are terminals, and this process is not in the background. */
bool terminal_is_interactive(void);
/* All zero if there is no terminal. */
struct winsize terminal_size(void);
/* If standard input is a terminal, passes every key to this process, without echo. That lasts until
 * terminal_restore, or until a signal other than SIGKILL ends the process. */
void terminal_make_raw(void);
void terminal_restore(void);

#endif
