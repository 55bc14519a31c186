/* server_main.h — the program `brood server`, from its checked settings to its exit code. */
#ifndef BROOD_SERVER_SERVER_MAIN_H
#define BROOD_SERVER_SERVER_MAIN_H

#include "controlplane/server/config.h"

/* Returns as server_run does, or EXIT_FAILURE with an error. Before any other thread is started. */
int server_main(const struct config *config, GError **error);

#endif
