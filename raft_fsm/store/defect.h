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

/* Asserts what the rules of the state machine guarantee, whatever the commands are. A violation is
 * reported as a defect. Use g_assert only where the code cannot continue. */
#define assert_rule(condition)                                                                     \
    do {                                                                                           \
        if (G_UNLIKELY(!(condition)))                                                              \
            report_defect("%s: '%s' does not hold", __func__, #condition);                         \
    } while (0)

#endif
