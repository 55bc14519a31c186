#include "controlplane/decide/disk_reserve.h"
#include <glib.h>

uint64_t disk_reserve_bytes(int64_t configured, uint64_t total_bytes, uint64_t snapshot_bytes)
{
    if (configured == 0) return 0;
    uint64_t bytes =
        configured > 0 ? (uint64_t)configured : MIN(DISK_RESERVE_DEFAULT_BYTES, total_bytes / 4);
    return bytes + snapshot_bytes;
}

/* Hysteresis: the threshold is higher if the free space `was` already below it. */
static bool is_below(bool was, uint64_t bytes, uint64_t free_bytes)
{
    return free_bytes < bytes + (was ? bytes / 16 : 0);
}

enum disk_level disk_level_next(enum disk_level level, uint64_t reserve_bytes, uint64_t free_bytes)
{
    if (is_below(level == DISK_SCARCE, reserve_bytes / 2, free_bytes)) return DISK_SCARCE;
    if (is_below(level != DISK_ENOUGH, reserve_bytes, free_bytes)) return DISK_LOW;
    return DISK_ENOUGH;
}

bool disk_level_admits(enum disk_level level, Brood__Command__KindCase kind)
{
    switch (kind) {
    case BROOD__COMMAND__KIND_ADD_SERVER:
    case BROOD__COMMAND__KIND_REMOVE_SERVER:
    case BROOD__COMMAND__KIND_PUT_SERVER_RELEASE:
    case BROOD__COMMAND__KIND_BEGIN_ERA:
    case BROOD__COMMAND__KIND_CREATE_TOKEN:
    case BROOD__COMMAND__KIND_REVOKE_TOKEN:
    case BROOD__COMMAND__KIND_PUT_CLUSTER: /* all these are needed to replace a server */
    case BROOD__COMMAND__KIND_REGISTER_NODE:
    case BROOD__COMMAND__KIND_NODE_CHANGE:
    case BROOD__COMMAND__KIND_SETTLE_ERA:
    case BROOD__COMMAND__KIND_ASSIGN:
    case BROOD__COMMAND__KIND_REPORT:
    case BROOD__COMMAND__KIND_FORGET:
    case BROOD__COMMAND__KIND_ADVANCE_SCHEDULES:
    case BROOD__COMMAND__KIND_DELETE_BLOB: /* makes room */
    case BROOD__COMMAND__KIND_DEPLOYMENT_TIMEOUT:
    case BROOD__COMMAND__KIND_DEPLOYMENT_REQUEST: /* so that a running rollout can be stopped */
    case BROOD__COMMAND__KIND_PUT_NAME:           /* refreshes of registered names */
    case BROOD__COMMAND__KIND_DELETE_NAME:
    case BROOD__COMMAND__KIND_EXPIRE_NAMES: return true;
    case BROOD__COMMAND__KIND_SERVICE_REQUEST:
    case BROOD__COMMAND__KIND_PUT_SUPERVISOR:
    case BROOD__COMMAND__KIND_DELETE_SUPERVISOR:
    case BROOD__COMMAND__KIND_PUT_CHILD:
    case BROOD__COMMAND__KIND_PUT_BLOB:
    case BROOD__COMMAND__KIND_CHILD_REQUEST:
    case BROOD__COMMAND__KIND_APPLY_MANIFEST:
    case BROOD__COMMAND__KIND_PUT_MEMBER:
    case BROOD__COMMAND__KIND_RESEAL_SECRETS:
    case BROOD__COMMAND__KIND_REBALANCE:
    case BROOD__COMMAND__KIND__NOT_SET:
    default: return level == DISK_ENOUGH;
    }
}
