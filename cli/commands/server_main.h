/* server_main.h — the program `brood server`, from its checked settings to its exit code. */
#ifndef BROOD_SERVER_SERVER_MAIN_H
#define BROOD_SERVER_SERVER_MAIN_H

#include "controlplane/server/config.h"

/* A certificate that names no host cannot serve HTTPS. With an API on loopback that requires no
 * tokens, it protects Raft alone; anywhere else it is an error. Reads the files. `config` need not
 * be checked. */
bool server_certificate_is_for_raft_only(const struct config *config);

/* Returns as server_run does, or EXIT_FAILURE with an error. Before any other thread is started. */
int server_main(const struct config *config, GError **error);

#endif
