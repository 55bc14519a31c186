/* user_records.h — gives dynamic users a name on the node, by JSON user records in /run/userdb.
 * nss-systemd(8) reads these since systemd 249, so no file in /etc has to change. Blocks; any
 * thread. */
#ifndef BROOD_AGENT_USERS_USER_RECORDS_H
#define BROOD_AGENT_USERS_USER_RECORDS_H

#include <stdint.h>

/* A record stays for at least this long after user_records_publish, and while its user has a
 * process. */
#define USER_RECORD_KEPT_MS 3600000

/* Creates or renews the records of the user and the group with this id, and now and then removes
 * those that are no longer needed. A process can run without them, so errors are only logged. */
void user_records_publish(uint32_t id);

#endif
