#include "agent/helpers/warden/kernel/process_tag.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

void process_tag_set(uint64_t tag)
{
    if (tag != 0) setrlimit(RLIMIT_LOCKS, &(struct rlimit){tag, RLIM_INFINITY});
}

uint64_t process_tag_get(pid_t pid)
{
    static const char label[] = "Max file locks";
    struct rlimit limit;
    if (prlimit(pid, RLIMIT_LOCKS, NULL, &limit) == 0)
        return limit.rlim_cur != RLIM_INFINITY ? limit.rlim_cur : 0;
    if (errno == ESRCH) return 0;
    /* For another user's process, prlimit needs CAP_SYS_RESOURCE. The slower file does not. */
    char text[2048];
    if (!proc_read(pid, "limits", text, sizeof text)) return 0;
    const char *at = strstr(text, label);
    return at != NULL ? strtoull(at + strlen(label), NULL, 10) : 0;
}
