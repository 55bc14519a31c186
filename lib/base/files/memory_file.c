#include "lib/base/files/memory_file.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include <sys/mman.h>
#include <unistd.h>

int memory_file_open(const char *name, const void *bytes, size_t size)
{
    int descriptor = memfd_create(name, MFD_CLOEXEC);
    if (descriptor < 0) return -1;
    if (memory_file_replace(descriptor, bytes, size)) return descriptor;
    close_if_open(&descriptor);
    return -1;
}

bool memory_file_replace(int descriptor, const void *bytes, size_t size)
{
    if (ftruncate(descriptor, 0) != 0) return false;
    if (lseek(descriptor, 0, SEEK_SET) != 0) return false;
    if (!new_file_write_all(descriptor, bytes, size)) return false;
    return lseek(descriptor, 0, SEEK_SET) == 0;
}

char *memory_file_path(int descriptor)
{
    return g_strdup_printf("/proc/self/fd/%d", descriptor);
}
