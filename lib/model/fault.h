/* fault.h — an API error: its code, field and message. A plain value: it owns nothing, so it can be
 * returned, copied and kept. Strings that do not fit are truncated. */
#ifndef BROOD_MODEL_FAULT_H
#define BROOD_MODEL_FAULT_H

/* The codes of the API's problem documents, in the order of their HTTP status. */
enum fault_code {
    FAULT_NONE = 0,
    FAULT_INVALID,         /* 400 */
    FAULT_UNAUTHORIZED,    /* 401 */
    FAULT_FORBIDDEN,       /* 403 */
    FAULT_NOT_FOUND,       /* 404 */
    FAULT_NOT_ALLOWED,     /* 405 */
    FAULT_EXISTS,          /* 409 */
    FAULT_CONFLICT,        /* 409 */
    FAULT_LIMIT,           /* 409 */
    FAULT_AHEAD,           /* 409 */
    FAULT_GONE,            /* 410 */
    FAULT_PRECONDITION,    /* 412 */
    FAULT_TOO_LARGE,       /* 413 */
    FAULT_UNSUPPORTED,     /* 415 */
    FAULT_WRONG_CLUSTER,   /* 421 */
    FAULT_REJECTED,        /* 422: the child has replied to a call with an error */
    FAULT_THROTTLED,       /* 429 */
    FAULT_OVERLOADED,      /* 429: the client is over its share; nothing was executed */
    FAULT_INTERNAL,        /* 500 */
    FAULT_NO_LEADER,       /* 503 */
    FAULT_UNAVAILABLE,     /* 503 */
    FAULT_UNKNOWN_OUTCOME, /* 504 */
    FAULT_TIMEOUT,         /* 504 */
    FAULT_CODES
};

struct fault {
    enum fault_code code;
    char field[192];  /* a JSON Pointer into the request, or "" if no field is at fault */
    char detail[448]; /* a sentence for a person */
    bool retryable;   /* retryable even if the code is not; fault_set clears it */
};

/* Fills `fault` (which may be NULL) and returns false, so that a check can end with `return
 * fault_set(…)`. */
bool fault_set(struct fault *fault, enum fault_code code, const char *field, const char *format,
               ...) __attribute__((format(printf, 4, 5)));

/* The name ("not_found"), title and HTTP status (404) of every code but FAULT_NONE. */
const char *fault_code_name(enum fault_code code);
const char *fault_title(enum fault_code code);
unsigned fault_http_status(enum fault_code code);
/* May the same request succeed later without being changed? */
bool fault_retryable(enum fault_code code);

#endif
