#include "agent/users/user_records.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/proc/proc.h"
#include "lib/model/spec/isolation.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY "/run/userdb"
#define RECORDS_PER_SWEEP 256

/* The record is NAME.KIND, and a link ID.KIND leads to it. */
static void write_record(uint32_t id, const char *name, const char *kind, const char *text)
{
    g_autofree char *file = g_strdup_printf("%s.%s", name, kind);
    g_autofree char *path = g_build_filename(DIRECTORY, file, NULL);
    g_autofree char *link = g_strdup_printf(DIRECTORY "/%u.%s", id, kind);
    if (utimensat(AT_FDCWD, link, NULL, 0) == 0) return;
    if (mkdir(DIRECTORY, 0755) == 0) chmod(DIRECTORY, 0755); /* despite the umask */
    bool is_written =
        g_file_set_contents_full(path, text, -1, G_FILE_SET_CONTENTS_CONSISTENT, 0644, NULL);
    if (is_written) is_written = chmod(path, 0644) == 0;
    if (is_written) is_written = symlink(file, link) == 0 || errno == EEXIST;
    if (!is_written) g_warning("cannot write the user record '%s': %s", path, g_strerror(errno));
}

static void remove_record(uint32_t id, const char *name, const char *kind)
{
    g_autofree char *path = g_strdup_printf(DIRECTORY "/%s.%s", name, kind);
    g_autofree char *link = g_strdup_printf(DIRECTORY "/%u.%s", id, kind);
    unlink(link);
    unlink(path);
}

static void add_user_of_process(pid_t pid, void *users)
{
    g_autofree char *path = g_strdup_printf("/proc/%d", pid);
    struct stat status;
    if (stat(path, &status) == 0) g_hash_table_add(users, GUINT_TO_POINTER(status.st_uid));
}

static void sweep(void)
{
    g_autoptr(GHashTable) active = g_hash_table_new(NULL, NULL);
    proc_each_process(add_user_of_process, active);
    g_autoptr(GDir) directory = g_dir_open(DIRECTORY, 0, NULL);
    EACH_FILE_NAME (file, directory) {
        uint32_t id = (uint32_t)g_ascii_strtoull(file, NULL, 10);
        if (id == 0 || !g_str_has_suffix(file, ".user")) continue;
        g_autofree char *name = dynamic_user_name(id);
        g_autofree char *path = g_strdup_printf(DIRECTORY "/%s.user", name);
        struct stat status;
        if (stat(path, &status) != 0 || status.st_mtime > time(NULL) - USER_RECORD_KEPT_MS / 1000)
            continue;
        if (g_hash_table_contains(active, GUINT_TO_POINTER(id))) continue;
        remove_record(id, name, "user");
        remove_record(id, name, "group");
    }
}

void user_records_publish(uint32_t id)
{
    static int count;
    g_autofree char *name = dynamic_user_name(id);
    g_autofree char *user = g_strdup_printf(
        "{\"userName\": \"%s\", \"uid\": %u, \"gid\": %u, \"disposition\": \"dynamic\", "
        "\"locked\": true, \"homeDirectory\": \"/\", \"shell\": \"/usr/sbin/nologin\"}\n",
        name, id, id);
    g_autofree char *group = g_strdup_printf(
        "{\"groupName\": \"%s\", \"gid\": %u, \"disposition\": \"dynamic\"}\n", name, id);
    write_record(id, name, "user", user);
    write_record(id, name, "group", group);
    if (g_atomic_int_add(&count, 1) % RECORDS_PER_SWEEP == RECORDS_PER_SWEEP - 1) sweep();
}
