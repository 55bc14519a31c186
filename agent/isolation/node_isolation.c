#include "agent/isolation/node_isolation.h"
#include "lib/base/files/user_quotas.h"
#include <glib.h>
#include <linux/capability.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <unistd.h>

const char *node_isolation_obstacle(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{0}};
    const uint32_t needed = 1u << CAP_SYS_ADMIN | 1u << CAP_NET_ADMIN | 1u << CAP_SYS_PTRACE;
    if (geteuid() != 0) return "the agent does not run as root";
    if (syscall(SYS_capget, &header, sets) != 0 || (sets[0].effective & needed) != needed)
        return "the agent lacks CAP_SYS_ADMIN, CAP_NET_ADMIN or CAP_SYS_PTRACE";
    return NULL;
}

bool node_has_quotas(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "data", NULL);
    return user_quotas_are_enforced(path);
}
