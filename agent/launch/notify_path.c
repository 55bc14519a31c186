#include "agent/launch/notify_path.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include <errno.h>
#include <glib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define RUN_DIRECTORY "/run/brood-notify"
#define PREFIX "brood-notify."
#define STALE_SECONDS 60 /* a socket also refuses connections while it is being bound */

static const char *find_directory(void)
{
    if (mkdir(RUN_DIRECTORY, 0755) == 0) chmod(RUN_DIRECTORY, 0755); /* despite the umask */
    if (access(RUN_DIRECTORY, W_OK) == 0) return RUN_DIRECTORY;
    return access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
}

/* The name is random so that nobody can bind it first. */
char *notify_path_new(void)
{
    return g_strdup_printf("%s/" PREFIX "%08x%08x%08x", find_directory(), g_random_int(),
                           g_random_int(), g_random_int());
}

char *notify_abstract_name_new(void)
{
    return g_strdup_printf("@" PREFIX "%08x%08x%08x", g_random_int(), g_random_int(),
                           g_random_int());
}

void notify_path_remove_stale(void)
{
    const char *directory = find_directory();
    g_autoptr(GDir) entries = g_dir_open(directory, 0, NULL);
    autoclose int probe = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (probe < 0) return;
    EACH_FILE_NAME (name, entries) {
        if (!g_str_has_prefix(name, PREFIX)) continue;
        struct sockaddr_un address = {.sun_family = AF_UNIX};
        struct stat status;
        g_snprintf(address.sun_path, sizeof address.sun_path, "%s/%s", directory, name);
        if (lstat(address.sun_path, &status) != 0) continue;
        if (!S_ISSOCK(status.st_mode) || status.st_mtime >= time(NULL) - STALE_SECONDS) continue;
        if (connect(probe, (struct sockaddr *)&address, sizeof address) == 0) continue;
        if (errno == ECONNREFUSED) unlink(address.sun_path);
    }
}
