/* advice.h — sentences for operators that both the servers and the command line print. Pure. The
 * caller frees each result with g_free. */
#ifndef BROOD_MODEL_ADVICE_H
#define BROOD_MODEL_ADVICE_H

#include "lib/model/fault.h"
#include "lib/model/limits.h"
#include "lib/model/schema/api.pb-c.h"

enum advice_code {
#define ROW(code, text) ADVICE_##code,
#include "lib/model/advice_codes.h"
#undef ROW
};

/* A child's name as one word of a shell command. Operators paste advice into a shell, and a tenant
 * chooses the name of a key. The text lasts until the end of the statement. */
struct shell_word {
    char text[2 * LIMIT_CHILD_NAME_SIZE + 1];
};
struct shell_word advice_word(const char *name);

/* The text of a code, with `first` and `second` in place of {1} and {2}. A subject that the text
 * does not use is NULL. */
char *advice_text(enum advice_code code, const char *first, const char *second);
/* `reason`, followed by a semicolon and that text. */
char *advice_append(const char *reason, enum advice_code code, const char *first,
                    const char *second);
/* Appends the advice to the detail of a fault that has been set. Like fault_set, it accepts NULL,
 * clears `retryable`, and returns false. */
bool fault_advise(struct fault *fault, enum advice_code code, const char *first,
                  const char *second);

/* For a service that is left on mixed releases or with surplus replicas: what is wrong, and the
 * commands that repair it. */
char *advice_describe_mixed_service(const Brood__Service *service);
char *advice_for_mixed_service(const Brood__Service *service);
/* The commands that continue a paused rollout or roll it back. */
char *advice_for_paused_rollout(const char *id, bool awaits_promotion);

#endif
