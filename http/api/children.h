/* children.h — functions shared by the handlers for children. HTTP thread only. */
#ifndef BROOD_HTTP_API_CHILDREN_H
#define BROOD_HTTP_API_CHILDREN_H

#include "http/core/request.h"

/* Responds with 404, with a did-you-mean. */
void children_respond_not_found(struct request *request, const char *name);
/* Responds with the child that a command has written, without regard to ?wait. */
void children_respond_written(struct request *request, unsigned status,
                              const struct apply_result *result);
/* Reads ?state into `*state`: a Brood__ChildState, or -1 for any. False after responding with a
 * problem. */
bool children_parse_state(struct request *request, int *state);
/* Responds with 404 and returns false if ?application names one that does not exist. */
bool children_check_application(struct request *request);
/* Validates the name of a signal, which may be NULL. False after responding with a problem. */
bool children_check_signal(struct request *request, const char *signal);
/* Refuses a valid spec whose schedule names a time zone that this server does not have. `at` is the
 * JSON Pointer of the spec. Reads a file. */
bool children_check_time_zone(const Brood__ChildSpec *spec, const char *at, struct fault *fault);

#endif
