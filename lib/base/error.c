#include "lib/base/error.h"

bool error_set(GError **error, enum error_code code, const char *format, ...)
{
    if (error == NULL) return false;
    va_list arguments;
    va_start(arguments, format);
    g_propagate_error(error, g_error_new_valist(BROOD_ERROR, (int)code, format, arguments));
    va_end(arguments);
    return false;
}

static enum error_code code_from_file_error(int code)
{
    switch (code) {
    case G_FILE_ERROR_INVAL: return ERROR_INVALID;
    case G_FILE_ERROR_NOENT: return ERROR_NOT_FOUND;
    case G_FILE_ERROR_AGAIN: return ERROR_AGAIN;
    case G_FILE_ERROR_NOSPC: return ERROR_NO_SPACE;
    case G_FILE_ERROR_MFILE:
    case G_FILE_ERROR_NFILE: return ERROR_NO_DESCRIPTORS;
    default: return ERROR_FAILED;
    }
}

bool error_is(const GError *error, enum error_code code)
{
    if (error != NULL && error->domain == G_FILE_ERROR)
        return code_from_file_error(error->code) == code;
    return g_error_matches(error, BROOD_ERROR, (int)code);
}

enum error_code error_code_from_errno(int number)
{
    return code_from_file_error(g_file_error_from_errno(number));
}
