/* port_diagnosis.h — explains a refused connection by where the child does listen. Pure. */
#ifndef BROOD_AGENT_CHECKS_DECIDE_PORT_DIAGNOSIS_H
#define BROOD_AGENT_CHECKS_DECIDE_PORT_DIAGNOSIS_H

#include "lib/model/schema/spec.pb-c.h"
#include "lib/model/schema/status.pb-c.h"
#include <glib.h>

/* `port` has refused the connection. `listening` has the uint16_t ports of the child's listening
 * TCP sockets. `spec` is that of its assignment. Returns what the program does and what to change,
 * for g_free. */
char *port_diagnosis_describe(const Brood__ChildSpec *spec, const Brood__ChildStatus *status,
                              uint32_t port, const GArray *listening);

#endif
