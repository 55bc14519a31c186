/* save_client.h — uploads and downloads the objects of saved files, over connections that are kept
 * open. All functions block; any thread.
 *
 * Small saves are sent one request at a time. Those that arrive meanwhile share the next one, as
 * in a database's group commit.
 *
 * A request tries each server once. ERROR_AGAIN means that a later attempt may succeed, and leaves
 * it unknown whether an upload was committed. The messages are for users. */
#ifndef BROOD_AGENT_SAVES_SAVE_CLIENT_H
#define BROOD_AGENT_SAVES_SAVE_CLIENT_H

#include "agent/saves/file_capture.h"
#include "lib/model/schema/agent.pb-c.h"
#include "lib/tls/watch.h"

struct save_client;
/* Copies the name of the node, and borrows `tls`, which may be NULL. */
struct save_client *save_client_new(const char *node, struct tls_watch *tls);
void save_client_free(struct save_client *client);

/* Everything is borrowed for the duration of a call. */
struct save_request {
    char *const *servers;   /* URLs without a path; NULL-terminated */
    const char *cluster_id; /* may be NULL */
    uint64_t era_id;
    const Brood__FilesCopy *copy; /* a save follows its version */
    unsigned failures;            /* of earlier attempts; they extend the time limits */
    const atomic_bool *cancelled; /* ends the request within about a second */
};

/* Asks the leader to commit `object` as the next version. `is_unassigned` is CommitSave.is_final.
 * Returns the response, for message_free, or NULL. A deferred save is an ERROR_AGAIN. */
Brood__SaveResponse *save_client_upload(struct save_client *client,
                                        const struct save_request *request,
                                        const struct capture_object *object, bool is_unassigned,
                                        GError **error);
/* Asks the leader for the newest version, and changes nothing. The result of the response is
 * FENCED or OUT_OF_SEQUENCE. */
Brood__SaveResponse *save_client_ask(struct save_client *client, const struct save_request *request,
                                     GError **error);
/* Writes the version's chain to the open `file`, as file_restore.h reads it. Fails with
 * ERROR_NOT_FOUND if an object is missing or damaged. */
bool save_client_download(struct save_client *client, const struct save_request *request,
                          const Brood__FilesVersion *version, int file, GError **error);

#endif
