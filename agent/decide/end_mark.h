/* end_mark.h — how a child ended, in 32 bits: what is said of its record, in place, when there is
 * no room for a new one. Without it there would be the choice between a record that says that the
 * child should run, and none, which forgets its incarnation. Pure. */
#ifndef BROOD_AGENT_DECIDE_END_MARK_H
#define BROOD_AGENT_DECIDE_END_MARK_H

#include "model/brood.pb-c.h"
#include <stdint.h>

/* Of a status that has ended; never 0, nor UINT32_MAX. */
uint32_t end_mark_of(const Brood__ChildStatus *status);
/* Changes a status that was unpacked before its end. 0 changes nothing. */
void end_mark_apply(Brood__ChildStatus *status, uint32_t mark);

#endif
