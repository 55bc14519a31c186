/* advice.h — sentences for operators that both the servers and the command line print. Pure. The
 * caller frees each result with g_free. */
#ifndef BROOD_MODEL_ADVICE_H
#define BROOD_MODEL_ADVICE_H

#include "lib/model/schema/api.pb-c.h"
#include <stdbool.h>

/* For a service that is left on mixed revisions or with surplus replicas: what is wrong, and the
 * commands that repair it. */
char *advice_describe_mixed_service(const Brood__Service *service);
char *advice_for_mixed_service(const Brood__Service *service);
/* The commands that continue a paused deployment or roll it back. */
char *advice_for_paused_deployment(const char *id, bool awaits_promotion);

#endif
