/* nodes.h — what the handlers of nodes share with those of machines. HTTP thread only. */
#ifndef BROOD_HTTP_API_NODES_H
#define BROOD_HTTP_API_NODES_H

#include "http/core/request.h"

/* Precedes a confirmation that the node in the path is dead. The state machine refuses a node that
 * is ready, but only the leader knows that a silent one is alive. Returns false after responding
 * with a problem. */
bool nodes_check_not_renewing(struct request *request);

#endif
