/* compose.h — a compose file as `docker compose config` (version 2) resolves it. */
#ifndef BROOD_IMPORT_COMPOSE_H
#define BROOD_IMPORT_COMPOSE_H

#include "cli/import/reader.h"

struct compose {
    struct import *import;
    const char *directory;
    cJSON *variables; /* of the shell and .env */
    cJSON *unset;     /* names of variables that were used but not set */
    /* With `extends` and the override file merged in. Every scalar is a string or null; environment
     * and depends_on are maps; env_file is a list of {"path", "required"}. */
    cJSON *services;
};

struct compose compose_load(struct import *import, const char *text);
/* Adds the variables of a .env file or an env_file to `env`. */
void compose_read_variables(struct compose *compose, const char *text, cJSON *env);

/* ---------------------------------------------------------- compose_image.c */

/* Each converts the value of a service's key of that name, which may be NULL, for an image. */
void compose_convert_volumes(const struct compose *compose, struct draft *child,
                             const cJSON *volumes);
void compose_convert_tmpfs(struct draft *child, const cJSON *tmpfs);
void compose_convert_ports(struct draft *child, const cJSON *ports);
/* Says how to reach each other service that this one seems to connect to. `keys` is its entry in
 * `services`. Call it once the child has its command and its environment. */
void compose_report_peers(const struct compose *compose, struct draft *child, const cJSON *keys);

#endif
