#include "lib/base/files/directory_files.h"
#include <dirent.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

bool directory_has_files(int parent, const char *path)
{
    int directory = openat(parent, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return false;
    DIR *entries = fdopendir(directory);
    if (entries == NULL) {
        close(directory);
        return false;
    }
    bool found = false;
    while (!found) {
        const struct dirent *entry = readdir(entries);
        if (entry == NULL) break;
        found = strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
                strcmp(entry->d_name, "lost+found") != 0;
    }
    closedir(entries);
    return found;
}
