#include "lib/model/spec/dynamic_user.h"
#include <glib.h>
#include <string.h>

char *dynamic_user_name(uint32_t uid)
{
    return g_strdup_printf("brood-%u", uid);
}

bool dynamic_user_check_keys(const Brood__ChildSpec *spec, const struct json_path *at,
                             struct fault *fault)
{
    if (!spec->dynamic_user) return true;
    if (spec->dynamic_user_of != NULL)
        return json_path_refuse_key(at, "dynamic_user_of", fault,
                                    "the keys of an on-demand service cannot share a user");
    struct json_path list = json_path_key(at, "directories");
    for (size_t i = 0; i < spec->n_directories; i++) {
        const Brood__Directory *directory = spec->directories[i];
        if (directory->type == BROOD__DIRECTORY__TYPE__CONFIGURATION) continue;
        if (strstr(directory->path, "${BROOD_NAME}") != NULL) continue;
        if (strstr(directory->path, "${BROOD_REPLICA}") != NULL) continue;
        struct json_path item = json_path_index(&list, i);
        return json_path_refuse_key(&item, "path", fault,
                                    "with 'dynamic_user', keys cannot share a directory: add "
                                    "${BROOD_NAME} or ${BROOD_REPLICA} to the path");
    }
    return true;
}
