/* defect.h — reports a bug in a rule of the state machine that leaves the state valid.
 *
 * An assertion would stop every server at the same log entry, and again at each restart. So a
 * server logs the defect and continues. The tests make this log domain fatal. */
#ifndef BROOD_RAFT_FSM_STORE_DEFECT_H
#define BROOD_RAFT_FSM_STORE_DEFECT_H

#include <glib.h>

#define DEFECT_LOG_DOMAIN "brood-defect"
/* Takes a literal printf format and its arguments. */
#define report_defect(...)                                                                         \
    g_log(DEFECT_LOG_DOMAIN, G_LOG_LEVEL_CRITICAL, "internal error: " __VA_ARGS__)

#endif
