/* api_fixture.h — a real server of one member with its API, in a thread of the test, and a plain
 * HTTP client. */
#ifndef BROOD_TESTS_UNIT_HTTP_API_FIXTURE_H
#define BROOD_TESTS_UNIT_HTTP_API_FIXTURE_H

#include <cjson/cJSON.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Of agents, who never renew it: longer than any test takes. */
#define API_LEASE_MS 200000

/* One server, or three; ready to write when it returns. */
void api_open(void);
void api_open_three(void);
void api_close(void);
/* Which server is asked from now on: 0 …; at first the leader. */
void api_ask_server(size_t i);
size_t api_leader(void);
unsigned api_port(void);
/* As if the state were one from an older copy. */
void api_begin_era(void);
/* As if the disk of the asked server had failed. */
void api_fail(const char *why);
/* As if the asked server were placing children en masse. No poll may be under way. */
void api_exhaust_answer_budget(void);

struct answer {
    unsigned status;
    char *head; /* status line and headers */
    char *body;
    cJSON *json; /* NULL when the body is none */
};

/* One request on a connection of its own; `headers` are whole lines with \r\n, or "". The answer is
 * valid until three more were asked for. */
struct answer *ask(const char *method, const char *path, const char *headers, const char *body);
/* The same with a JSON body, or NULL for none, and an expectation. */
struct answer *expect(unsigned status, const char *method, const char *path, const char *body);
/* A problem with this code and field (NULL: any). */
struct answer *expect_problem(const char *code, const char *field, const char *method,
                              const char *path, const char *body);
/* Asks in a thread of its own; `asked_answer` waits for what came. */
struct asked;
struct asked *ask_later(const char *method, const char *path, const char *body);
struct answer *asked_answer(struct asked *asked);
bool asked_is_done(struct asked *asked);
/* Until so many requests wait in the asked server: what was asked later has arrived. */
void wait_for_waiting(unsigned count);

/* A header's value, in a buffer of its own until the next call; NULL: not there. */
const char *header(const struct answer *answer, const char *name);
const char *text_of(const cJSON *object, const char *path); /* "child/spec/name" */
double number_of(const cJSON *object, const char *path);
uint64_t index_of(const struct answer *answer); /* X-Brood-Index */

/* A connection for streams. */
int api_connect(void);
void send_text(int fd, const char *text);
/* Reads until `wanted` has come (or 20 s have passed: then the test fails); returns everything, for
 * free(). */
char *read_until(int fd, const char *wanted);

#define SPEC "{\"command\":[\"/bin/sleep\",\"1000\"]}"

#endif
