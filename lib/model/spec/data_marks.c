#include "lib/model/spec/data_marks.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <glib.h>
#include <string.h>

static_assert(DATA_MARKS_MAX > LIMIT_PROCESS_ITEMS);

bool data_marks_are_valid(Brood__DataMark *const *marks, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (marks[i]->mark == NULL || strlen(marks[i]->mark) > LIMIT_DATA_MARK_SIZE) return false;
    return count <= DATA_MARKS_MAX;
}

void data_marks_copy(Brood__DataMark ***to, size_t *to_count, Brood__DataMark *const *from,
                     size_t count)
{
    Brood__DataMark **copies = g_new(Brood__DataMark *, count);
    for (size_t i = 0; i < count; i++)
        copies[i] = message_copy(&from[i]->base);
    for (size_t i = 0; i < *to_count; i++)
        message_free((*to)[i]);
    g_free(*to);
    *to = copies;
    *to_count = count;
}

bool data_marks_equal(Brood__DataMark *const *a, Brood__DataMark *const *b, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!message_equal(&a[i]->base, &b[i]->base)) return false;
    return true;
}

Brood__DataMark *data_marks_find(Brood__DataMark *const *marks, size_t count, uint32_t path_hash)
{
    for (size_t i = 0; i < count; i++)
        if (marks[i]->path_hash == path_hash) return marks[i];
    return NULL;
}

uint32_t data_marks_hash_of_data_dir(void)
{
    return (uint32_t)hash_pair("data", "");
}
