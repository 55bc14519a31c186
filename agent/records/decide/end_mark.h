/* end_mark.h — encodes how a child ended in 32 bits, which are written into its old record when the
 * disk is too full for a new record (docs/design/processes.md#the-record-file). Pure. */
#ifndef BROOD_AGENT_RECORDS_DECIDE_END_MARK_H
#define BROOD_AGENT_RECORDS_DECIDE_END_MARK_H

#include "lib/model/schema/status.pb-c.h"
#include <stdint.h>

/* `status` must have ended. The mark is never 0 or UINT32_MAX. */
uint32_t end_mark_of(const Brood__ChildStatus *status);
/* Applies a mark to the status in the old record. 0 changes nothing. */
void end_mark_apply(Brood__ChildStatus *status, uint32_t mark);

#endif
