/* file_name.h — the name of a child's files and cgroups. Pure; any thread; needs only libc, because
 * the warden uses it.
 *
 * It is the child's name, unless that is the name of a key. SERVICE/KEY becomes
 * SERVICE-KEY-TEXT, where TEXT is the key with `_XX` for each byte other than a letter, a digit,
 * '.' and '-'. If that would be too long, it becomes SERVICE-KEY_TEXT, where TEXT is the key in
 * base64url (RFC 4648). Keys are hostile, so the result has only characters that no path or shell
 * treats specially. Other names have no capital letters, so no two children share a file name. */
#ifndef BROOD_MODEL_FILE_NAME_H
#define BROOD_MODEL_FILE_NAME_H

#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

#define FILE_NAME_MARK "-KEY"
#define FILE_NAME_KEY_SIZE ((LIMIT_KEY_BYTES * 8 + 5) / 6)
/* With its zero. It leaves room for the epoch and the other parts of a cgroup's name. */
#define FILE_NAME_SIZE (LIMIT_ON_DEMAND_NAME_SIZE + sizeof FILE_NAME_MARK + FILE_NAME_KEY_SIZE + 1)

/* Passed by value, so that `file_name_of(name).text` lasts until the end of the statement.
 * That is too short for a macro that keeps its argument, as g_string_append does since GLib 2.76.
 */
struct file_name {
    char text[FILE_NAME_SIZE];
};

/* Writes at most FILE_NAME_KEY_SIZE bytes and a zero. Returns false if the key needs more. */
static inline bool file_name_escape(const unsigned char *key, size_t size, char *out)
{
    const char *end = out + FILE_NAME_KEY_SIZE;
    for (size_t i = 0; i < size; i++) {
        bool is_letter = (key[i] >= 'a' && key[i] <= 'z') || (key[i] >= 'A' && key[i] <= 'Z');
        bool is_plain = is_letter || strchr("0123456789.-", key[i]) != NULL;
        if (end - out < (is_plain ? 1 : 3)) return false;
        if (is_plain) *out++ = (char)key[i];
        else out += snprintf(out, 4, "_%02X", key[i]);
    }
    *out = '\0';
    return true;
}

static inline void file_name_base64(const unsigned char *key, size_t size, char *out)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    for (size_t bit = 0; bit < size * 8; bit += 6) {
        size_t i = bit / 8;
        unsigned pair = (unsigned)key[i] << 8 | (i + 1 < size ? key[i + 1] : 0);
        *out++ = digits[pair >> (10 - bit % 8) & 63];
    }
    *out = '\0';
}

/* The file name of a child. A name that is too long to be valid is cut off. */
static inline struct file_name file_name_of(const char *name)
{
    struct file_name file = {""};
    const char *slash = strchr(name, '/');
    if (slash == NULL) {
        memcpy(file.text, name, strnlen(name, LIMIT_CHILD_NAME_SIZE));
        return file;
    }
    size_t size = (size_t)(slash - name);
    if (size > LIMIT_ON_DEMAND_NAME_SIZE) size = LIMIT_ON_DEMAND_NAME_SIZE;
    memcpy(file.text, name, size);
    char *form = stpcpy(file.text + size, FILE_NAME_MARK);
    const unsigned char *key = (const unsigned char *)slash + 1;
    size_t key_size = strnlen(slash + 1, LIMIT_KEY_BYTES);
    *form = file_name_escape(key, key_size, form + 1) ? '-' : '_';
    if (*form == '_') file_name_base64(key, key_size, form + 1);
    return file;
}

#endif
