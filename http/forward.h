/* forward.h — a follower hands a request over to the leader, and its answer back. HTTP thread only.
 */
#ifndef BROOD_HTTP_FORWARD_H
#define BROOD_HTTP_FORWARD_H

#include "http/request.h"

#define FORWARD_WAITED_HEADER "X-Brood-Waited-Ms"  /* by the client, before it was forwarded */
#define FORWARD_TAKEN_HEADER "X-Brood-Taken-Index" /* request.taken_revision */

/* Forwards the whole request to the leader; with ?redirect answers 307 instead; 503 when there is
 * none, or when the request was forwarded already. Without a leader it waits for one first, for the
 * time of an election: nothing of the request has been sent by then. */
void forward_to_leader(struct request *request);
/* Another server leads: reads that were sent to the last one are sent anew. A leader that has lost
 * its power, or is cut off, would not answer them, and many wait for just what follows from that.
 */
void forward_on_leader(struct http_thread *thread);
/* Whether it was forwarded to this server as the leader of another term. A follower's connection to
 * a leader that is cut off keeps what was sent on it, and delivers it seconds later, when the wire
 * is whole: by then nobody waits for it, and its sender may be dead. */
bool forward_is_late(const struct request *request);

#endif
