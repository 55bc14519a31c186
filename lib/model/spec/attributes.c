#include "lib/model/spec/attributes.h"
#include <glib.h>
#include <linux/capability.h>
#include <string.h>

#define NAMED(constant) [constant] = #constant

static int find(const char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (g_strcmp0(names[i], name) == 0) return (int)i;
    return -1;
}

int capability_from_name(const char *name)
{
    static const char *const names[] = {NAMED(CAP_CHOWN),
                                        NAMED(CAP_DAC_OVERRIDE),
                                        NAMED(CAP_DAC_READ_SEARCH),
                                        NAMED(CAP_FOWNER),
                                        NAMED(CAP_FSETID),
                                        NAMED(CAP_KILL),
                                        NAMED(CAP_SETGID),
                                        NAMED(CAP_SETUID),
                                        NAMED(CAP_SETPCAP),
                                        NAMED(CAP_LINUX_IMMUTABLE),
                                        NAMED(CAP_NET_BIND_SERVICE),
                                        NAMED(CAP_NET_BROADCAST),
                                        NAMED(CAP_NET_ADMIN),
                                        NAMED(CAP_NET_RAW),
                                        NAMED(CAP_IPC_LOCK),
                                        NAMED(CAP_IPC_OWNER),
                                        NAMED(CAP_SYS_MODULE),
                                        NAMED(CAP_SYS_RAWIO),
                                        NAMED(CAP_SYS_CHROOT),
                                        NAMED(CAP_SYS_PTRACE),
                                        NAMED(CAP_SYS_PACCT),
                                        NAMED(CAP_SYS_ADMIN),
                                        NAMED(CAP_SYS_BOOT),
                                        NAMED(CAP_SYS_NICE),
                                        NAMED(CAP_SYS_RESOURCE),
                                        NAMED(CAP_SYS_TIME),
                                        NAMED(CAP_SYS_TTY_CONFIG),
                                        NAMED(CAP_MKNOD),
                                        NAMED(CAP_LEASE),
                                        NAMED(CAP_AUDIT_WRITE),
                                        NAMED(CAP_AUDIT_CONTROL),
                                        NAMED(CAP_SETFCAP),
                                        NAMED(CAP_MAC_OVERRIDE),
                                        NAMED(CAP_MAC_ADMIN),
                                        NAMED(CAP_SYSLOG),
                                        NAMED(CAP_WAKE_ALARM),
                                        NAMED(CAP_BLOCK_SUSPEND),
                                        NAMED(CAP_AUDIT_READ),
                                        NAMED(CAP_PERFMON),
                                        NAMED(CAP_BPF),
                                        NAMED(CAP_CHECKPOINT_RESTORE)};
    return find(names, G_N_ELEMENTS(names), name);
}

int rlimit_from_name(const char *name)
{
    static const char *const names[] = {[RLIMIT_AS] = "as",
                                        [RLIMIT_CORE] = "core",
                                        [RLIMIT_CPU] = "cpu",
                                        [RLIMIT_DATA] = "data",
                                        [RLIMIT_FSIZE] = "fsize",
                                        [RLIMIT_LOCKS] = "locks",
                                        [RLIMIT_MEMLOCK] = "memlock",
                                        [RLIMIT_MSGQUEUE] = "msgqueue",
                                        [RLIMIT_NICE] = "nice",
                                        [RLIMIT_NOFILE] = "nofile",
                                        [RLIMIT_NPROC] = "nproc",
                                        [RLIMIT_RSS] = "rss",
                                        [RLIMIT_RTPRIO] = "rtprio",
                                        [RLIMIT_RTTIME] = "rttime",
                                        [RLIMIT_SIGPENDING] = "sigpending",
                                        [RLIMIT_STACK] = "stack"};
    return find(names, G_N_ELEMENTS(names), name);
}

static bool parse_one(const char *text, rlim_t *limit)
{
    guint64 number = G_MAXUINT64;
    if (strcmp(text, "infinity") != 0 &&
        !g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, &number, NULL))
        return false;
    *limit = (rlim_t)MIN(number, RLIM_INFINITY);
    return true;
}

bool rlimit_parse(const char *text, struct rlimit *limit)
{
    const char *colon = strchr(text, ':');
    g_autofree char *soft = g_strndup(text, strcspn(text, ":"));
    if (!parse_one(soft, &limit->rlim_cur)) return false;
    if (!parse_one(colon != NULL ? colon + 1 : text, &limit->rlim_max)) return false;
    return limit->rlim_cur <= limit->rlim_max;
}
