#include "lib/model/spec/daemon_client.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <stdbool.h>
#include <string.h>

#define IS_AMONG(word, ...) g_strv_contains((const char *const[]){__VA_ARGS__, NULL}, word)
#define REMOTE_VARIABLES "CONTAINER_HOST", "CONTAINER_CONNECTION"
#define SEPARATORS " \t\n;&|()'\"="

/* Whether the word is a group of the short flags of `podman run`, such as -it. */
static bool is_short_flags(const char *word)
{
    return word[0] == '-' && word[1 + strspn(word + 1, "ditPq")] == '\0';
}

/* An option of `podman run` is assumed to take a value unless it is a common flag. */
static bool takes_value(const char *word)
{
    return word[0] == '-' && !is_short_flags(word) &&
           !IS_AMONG(word, "--rm", "--replace", "--init", "--privileged", "--read-only", "--tty",
                     "--interactive");
}

const char *daemon_client_warning(const Brood__ChildSpec *spec)
{
    enum { OTHER, PODMAN, RUN_OPTIONS, CLIENT } program = OTHER;
    bool is_remote = false, is_value = false;
    for (size_t i = 0; i < spec->n_env; i++)
        is_remote |= IS_AMONG(spec->env[i]->key, REMOTE_VARIABLES);
    for (size_t i = 0; i < spec->n_command; i++) {
        for (const char *at = spec->command[i]; *at != '\0';
             at += MAX(strcspn(at, SEPARATORS), 1)) {
            g_autofree char *word = g_strndup(at, strcspn(at, SEPARATORS));
            const char *slash = strrchr(word, '/'), *name = slash != NULL ? slash + 1 : word;
            bool starts = IS_AMONG(word, "run", "start", "up", "exec");
            is_remote |= IS_AMONG(word, REMOTE_VARIABLES);
            if (program == RUN_OPTIONS && word[0] != '\0') {
                const char *rest = at + strlen(word);
                bool detaches = is_short_flags(word) ? strchr(word, 'd') != NULL
                                                     : strcmp(word, "--detach") == 0;
                if (detaches && !g_str_has_prefix(rest, "=false") && !spec_process(spec)->forking)
                    return "brood stops a detached container as soon as the command exits; use "
                           "'podman run --cgroups=split' without -d or --detach";
                if (word[0] != '-' && !is_value) program = OTHER; /* the image */
                is_value = *rest == '=' || takes_value(word);
                continue;
            }
            if (starts && program == CLIENT)
                return "a daemon owns the container's processes, so brood cannot end them and "
                       "they may run twice; use 'podman run --cgroups=split' without --remote";
            if (IS_AMONG(word, "su", "/bin/su", "/usr/bin/su"))
                return "su can move processes to a login session, where brood cannot track them "
                       "reliably; set 'user' instead";
            if (IS_AMONG(name, "docker", "docker-compose", "nerdctl", "ctr", "podman-remote") ||
                (program == PODMAN &&
                 IS_AMONG(word, "--remote", "-r", "--url", "--connection", "-c")))
                program = CLIENT;
            else if (strcmp(name, "podman") == 0) program = is_remote ? CLIENT : PODMAN;
            else if (program == PODMAN && strcmp(word, "run") == 0) program = RUN_OPTIONS;
            else if (starts || strchr(";&|", *at) != NULL) program = OTHER; /* a new command */
        }
    }
    return NULL;
}
