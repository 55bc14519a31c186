#include "cli/node_join.h"

#include "base/new_file.h"
#include "cli/command.h"
#include "cli/token_lookup.h"
#include <errno.h>
#include <stdio.h>

#define TOKEN_FILE "node-token"
#define OFFERED_FILE                                                                               \
    "node-token.offered" /* the cluster may have taken it, and its answer be lost */
#define ASK_MS 3000
#define PAUSE_US 1000000

bool node_token_read(const char *data_dir, char **secret)
{
    g_autofree char *path = g_build_filename(data_dir, TOKEN_FILE, NULL);
    return token_read_file(path, false, secret);
}

/* EXIT_DONE: it is this node's token. EXIT_DENIED: it is not. Otherwise nobody could say. */
static int ask_about(const char *node, const char *secret)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open_as(secret, &exit_code);
    reply_autoclear struct reply reply = {0};
    if (api == NULL) return exit_code;
    api_limit(api, ASK_MS);
    if (!api_get(api, "/v1/tokens/self", &reply)) return reply.exit_code;
    return json_is(reply.json, "kind", "node") && json_is(reply.json, "name", node) ? EXIT_DONE
                                                                                    : EXIT_DENIED;
}

static int offer(const char *node, const char *join_token, const char *secret)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open_as(join_token, &exit_code);
    reply_autoclear struct reply reply = {0};
    g_autofree char *path = api_path("/v1/agents/", node, "/join");
    if (api == NULL) return exit_code;
    while (
        !token_submit(api, path, (Brood__TokenRequest)BROOD__TOKEN_REQUEST__INIT, secret, &reply)) {
        /* An earlier attempt may have used the join token up. */
        int known =
            reply.status >= 400 && reply.status < 500 ? ask_about(node, secret) : EXIT_FAILED;
        if (known == EXIT_DONE) break;
        if (known == EXIT_DENIED)
            return command_fail(reply.exit_code,
                                "cannot join: %s; 'brood token join %s' makes a new join token",
                                reply.error, node);
        g_warning("waiting to join: %s", reply.error);
        g_usleep(PAUSE_US);
    }
    return EXIT_DONE;
}

/* Never with the node's former secret: that may have been revoked because it was stolen. */
static int join(const char *node, const char *data_dir, const char *join_token)
{
    g_autofree char *offered = g_build_filename(data_dir, OFFERED_FILE, NULL);
    g_autofree char *kept = g_build_filename(data_dir, TOKEN_FILE, NULL);
    g_autofree char *secret = NULL;
    if (!token_read_file(offered, false, &secret)) return EXIT_FAILED;
    if (secret == NULL && (secret = token_generate(offered)) == NULL) return EXIT_FAILED;
    int exit_code = offer(node, join_token, secret);
    if (exit_code != EXIT_DONE) {
        remove(offered);
        return exit_code;
    }
    g_autoptr(GError) error = NULL;
    if (rename(offered, kept) != 0)
        return command_fail(EXIT_FAILED, "rename %s: %s", offered, g_strerror(errno));
    return new_file_store_folder(data_dir, &error)
               ? EXIT_DONE
               : command_fail(EXIT_FAILED, "%s", error->message);
}

int node_join(const char *node, const char *data_dir, const char *join_file)
{
    g_autofree char *own = NULL, *join_token = NULL,
                    *variable = g_strdup(g_getenv("BROOD_JOIN_TOKEN"));
    g_unsetenv("BROOD_JOIN_TOKEN");
    if (!node_token_read(data_dir, &own)) return EXIT_FAILED;
    if (join_file != NULL) {
        if (!token_read_file(join_file, own == NULL, &join_token)) return EXIT_DENIED;
    } else if (variable != NULL && *variable != '\0' &&
               !token_take(variable, "BROOD_JOIN_TOKEN", &join_token)) {
        return EXIT_DENIED;
    }
    if (join_token == NULL || (own != NULL && ask_about(node, own) != EXIT_DENIED))
        return EXIT_DONE;
    return join(node, data_dir, join_token);
}
