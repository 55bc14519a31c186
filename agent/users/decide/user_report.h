/* user_report.h — what a report says about the user that a child runs as. Pure. */
#ifndef BROOD_AGENT_USERS_DECIDE_USER_REPORT_H
#define BROOD_AGENT_USERS_DECIDE_USER_REPORT_H

#include "lib/model/schema/status.pb-c.h"
#include <glib.h>

/* Completes `report`, a shallow copy of a child's status. Names the user in each failure that may
 * be due to a lack of permission. Omits `user` if the servers can derive it from `spec` or from the
 * agent's `own_user`, so that they need not store it for each child. `is_dynamic` says that
 * the child has a dynamic user. New strings are added to `texts`, which
 * must free them with g_free. */
void user_report_fill(Brood__ChildStatus *report, const Brood__ChildSpec *spec,
                      const char *own_user, bool is_dynamic, GPtrArray *texts);

#endif
