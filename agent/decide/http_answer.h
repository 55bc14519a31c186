/* http_answer.h — the answer to a check's GET, as far as it matters: its status, and what its page
 * says. Pure. */
#ifndef BROOD_AGENT_DECIDE_HTTP_ANSWER_H
#define BROOD_AGENT_DECIDE_HTTP_ANSWER_H

#include <stdbool.h>
#include <stddef.h>

#define HTTP_ANSWER_BYTES 4096 /* what comes later is passed over */

/* All zero: nothing has come. */
struct http_answer {
    size_t size;
    char text[HTTP_ANSWER_BYTES + 1];
};
void http_answer_add(struct http_answer *answer, const char *bytes, size_t size);
bool http_answer_is_full(const struct http_answer *answer);
/* Has enough come for its status? That is 0 when it is no HTTP. */
bool http_answer_has_status(const struct http_answer *answer, unsigned *status);
/* The text of its page, without line ends, cut as last words are; for g_free. NULL: there is none,
 * or it is made for a browser. */
char *http_answer_words(const struct http_answer *answer);

#endif
