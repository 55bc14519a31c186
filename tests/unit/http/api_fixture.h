/* api_fixture.h — a real server of one member with its API, in a thread of the test, and a plain
 * HTTP client. */
#ifndef BROOD_TESTS_UNIT_HTTP_API_FIXTURE_H
#define BROOD_TESTS_UNIT_HTTP_API_FIXTURE_H

#include <cjson/cJSON.h>
#include <stddef.h>
#include <stdint.h>

/* Of agents, who never renew it: longer than any test takes. */
#define API_LEASE_MS 200000

/* One server, or three; ready to write when it returns. */
void api_open(void);
void api_open_three(void);
void api_close(void);
/* Selects the server for the following requests: 0 …; at first the leader. */
void api_select_server(size_t i);
size_t api_leader(void);
unsigned api_port(void);
/* As if the state were one from an older copy. */
void api_begin_era(void);
/* As if the disk of the selected server had failed. */
void api_fail(const char *why);
/* As if the selected server were placing children en masse. No poll may be under way. */
void api_exhaust_assignment_budget(void);

struct response {
    unsigned status;
    char *head; /* status line and headers */
    char *body;
    cJSON *json; /* NULL when the body is none */
};

/* One request on a connection of its own; `headers` are whole lines with \r\n, or "". The response
 * is valid until three more were requested. */
struct response *send_request(const char *method, const char *path, const char *headers,
                              const char *body);
/* The same with a JSON body, or NULL for none, and an expectation. */
struct response *expect(unsigned status, const char *method, const char *path, const char *body);
/* A problem with this code and field (NULL: any). */
struct response *expect_problem(const char *code, const char *field, const char *method,
                                const char *path, const char *body);
/* Sends in a thread of its own; `async_wait` waits for the response. */
struct async_request;
struct async_request *send_async(const char *method, const char *path, const char *body);
struct response *async_wait(struct async_request *async);
bool async_is_done(struct async_request *async);
/* Until so many requests wait in the selected server: those of send_async have arrived. */
void wait_for_waiting(unsigned count);

/* A header's value, in a buffer of its own until the next call; NULL: not there. */
const char *header(const struct response *response, const char *name);
const char *text_of(const cJSON *object, const char *path); /* "child/spec/name" */
double number_of(const cJSON *object, const char *path);
uint64_t index_of(const struct response *response); /* X-Brood-Index */

/* A connection for streams. */
int api_connect(void);
void send_text(int fd, const char *text);
/* Reads until `wanted` has come (or 20 s have passed: then the test fails); returns everything, for
 * free(). */
char *read_until(int fd, const char *wanted);

#define SPEC "{\"command\":[\"/bin/sleep\",\"1000\"]}"

#endif
