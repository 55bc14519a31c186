#include "lib/model/machine.h"
#include "lib/base/message.h"

/* A resource is low when less than this, and less than a tenth of its total, is free. */
#define ENOUGH_BYTES (UINT64_C(64) << 20)
#define ENOUGH_INODES 1000
#define ENOUGH_PIDS 100
#define ENOUGH_MEMORY_BYTES (UINT64_C(512) << 20)

Brood__MachineResources machine_resources(struct resources measured)
{
    Brood__MachineResources message = BROOD__MACHINE_RESOURCES__INIT;
    MESSAGE_SET(&message, free_bytes, measured.bytes.free);
    MESSAGE_SET(&message, total_bytes, measured.bytes.total);
    MESSAGE_SET(&message, free_inodes, measured.inodes.free);
    MESSAGE_SET(&message, total_inodes, measured.inodes.total);
    MESSAGE_SET(&message, free_pids, measured.pids.free);
    MESSAGE_SET(&message, total_pids, measured.pids.total);
    MESSAGE_SET(&message, free_memory_bytes, measured.memory.free);
    MESSAGE_SET(&message, total_memory_bytes, measured.memory.total);
    MESSAGE_SET(&message, read_only, measured.read_only);
    return message;
}

static bool is_low(uint64_t left, uint64_t total, uint64_t enough, bool was_low)
{
    return left < MIN(enough, total / 10) * (was_low ? 3 : 2) / 2;
}

uint64_t machine_memory_margin(uint64_t total_bytes)
{
    return MIN(ENOUGH_MEMORY_BYTES, total_bytes / 10);
}

/* This begins above the margin, so that new keys go to other nodes before any has to give way. */
static bool is_memory_low(const Brood__MachineResources *has, bool was_low)
{
    uint64_t margin = machine_memory_margin(has->total_memory_bytes);
    return has->free_memory_bytes < margin * (was_low ? 4 : 3) / 2;
}

Brood__Machine__Condition machine_condition(const Brood__MachineResources *resources,
                                            Brood__Machine__Condition before)
{
    const Brood__MachineResources *has = resources;
    if (has->read_only) return MACHINE(READ_ONLY);
    if (is_low(has->free_bytes, has->total_bytes, ENOUGH_BYTES, before == MACHINE(LOW_SPACE)))
        return MACHINE(LOW_SPACE);
    if (is_low(has->free_inodes, has->total_inodes, ENOUGH_INODES, before == MACHINE(LOW_INODES)))
        return MACHINE(LOW_INODES);
    if (is_low(has->free_pids, has->total_pids, ENOUGH_PIDS, before == MACHINE(LOW_PIDS)))
        return MACHINE(LOW_PIDS);
    if (is_memory_low(has, before == MACHINE(LOW_MEMORY))) return MACHINE(LOW_MEMORY);
    return MACHINE(NONE);
}

bool machine_is_broken(Brood__Machine__Condition condition)
{
    return condition == MACHINE(READ_ONLY) || condition == MACHINE(EXITS_BLOCKED);
}

const char *machine_describe(Brood__Machine__Condition condition)
{
    switch (condition) {
    case MACHINE(READ_ONLY):
        return "its disk is read-only or has failed, or its data directory is gone";
    case MACHINE(EXITS_BLOCKED): return "its agent cannot record or report exits";
    case MACHINE(LOW_SPACE): return "its disk is almost out of space";
    case MACHINE(LOW_INODES): return "its disk is almost out of inodes";
    case MACHINE(LOW_PIDS): return "it has almost reached its limit on processes or on open files";
    case MACHINE(LOW_MEMORY): return "it is almost out of memory";
    case MACHINE(UNRELIABLE): return "it was lost repeatedly, or while its agent was connected";
    case MACHINE(CHILDREN_FAIL): return "several children failed there, but run on other nodes";
    default: return "";
    }
}
