#include "cli/options/node_labels.h"
#include "lib/base/error.h"
#include "lib/model/spec/constraint.h"
#include <string.h>

bool node_labels_check(char *const *labels, const char *node, GError **error)
{
    for (char *const *label = labels; label != NULL && *label != NULL; label++) {
        const char *equals = strchr(*label, '=');
        if (equals == NULL || equals == *label)
            return error_set(error, ERROR_INVALID,
                             "--label: invalid label '%s': expected KEY=VALUE", *label);
        g_autofree char *key = g_strndup(*label, (size_t)(equals - *label));
        if (!label_is_valid(key))
            return error_set(
                error, ERROR_INVALID,
                "--label: invalid key '%s': must be 1 to 63 letters, digits, '.', '_', '-' or '/'",
                key);
        if (label_is_automatic(key))
            return error_set(error, ERROR_INVALID,
                             "--label: '%s' is reserved; brood sets it by itself", key);
        if (strcmp(key, LABEL_NODE) == 0 && strcmp(equals + 1, node) != 0)
            return error_set(error, ERROR_INVALID,
                             "--label: '" LABEL_NODE "' is reserved for the node's name");
    }
    return true;
}
