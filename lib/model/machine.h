/* machine.h — the condition of a node or a server (docs/design/placement.md#conditions). Pure. */
#ifndef BROOD_MODEL_MACHINE_H
#define BROOD_MODEL_MACHINE_H

#include "lib/base/resources.h"
#include "lib/model/schema/status.pb-c.h"

#define MACHINE(name) BROOD__MACHINE__CONDITION__##name

/* Converts a measurement. The message is a plain value. */
Brood__MachineResources machine_resources(struct resources measured);
/* The condition that the resources show. Ending the condition `before` takes more than its
 * threshold, so that a machine near the threshold does not alternate. */
Brood__Machine__Condition machine_condition(const Brood__MachineResources *resources,
                                            Brood__Machine__Condition before);
/* The bytes of memory that a node keeps free, by putting unused keys to sleep. */
uint64_t machine_memory_margin(uint64_t total_bytes);
/* Whether no child can be started in this condition. */
bool machine_is_broken(Brood__Machine__Condition condition);
/* A static clause for people; "" for NONE. */
const char *machine_describe(Brood__Machine__Condition condition);

#endif
