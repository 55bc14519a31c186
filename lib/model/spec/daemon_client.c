#include "lib/model/spec/daemon_client.h"
#include <glib.h>
#include <stdbool.h>
#include <string.h>

#define IS_AMONG(word, ...) g_strv_contains((const char *const[]){__VA_ARGS__, NULL}, word)

static bool selects_remote_podman(const char *variable)
{
    return IS_AMONG(variable, "CONTAINER_HOST", "CONTAINER_CONNECTION");
}

const char *daemon_client_warning(const Brood__ChildSpec *spec)
{
    enum { OTHER, PODMAN, CLIENT } program = OTHER;
    bool is_remote = false;
    for (size_t i = 0; i < spec->n_env; i++)
        is_remote |= selects_remote_podman(spec->env[i]->key);
    for (size_t i = 0; i < spec->n_command; i++) {
        g_auto(GStrv) words = g_strsplit_set(spec->command[i], " \t\n;&|()'\"=", -1);
        for (char **word = words; *word != NULL; word++) {
            const char *slash = strrchr(*word, '/'), *name = slash != NULL ? slash + 1 : *word;
            is_remote |= selects_remote_podman(*word);
            if (IS_AMONG(name, "docker", "docker-compose", "nerdctl", "ctr", "podman-remote") ||
                (program == PODMAN &&
                 IS_AMONG(*word, "--remote", "-r", "--url", "--connection", "-c"))) {
                program = CLIENT;
            } else if (strcmp(name, "podman") == 0) {
                program = is_remote ? CLIENT : PODMAN;
            } else if (IS_AMONG(*word, "run", "start", "up", "exec")) {
                if (program == CLIENT)
                    return "a daemon owns the container's processes, so brood cannot end them and "
                           "they may run twice; use 'podman run --cgroups=split' without --remote";
                program = OTHER; /* the rest is the container's own command */
            }
        }
    }
    return NULL;
}
