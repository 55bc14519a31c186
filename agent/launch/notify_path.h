/* notify_path.h — where the children's notify sockets are. They have paths because an abstract
 * socket cannot be passed into a container. They are not in the data directory, because the warden
 * binds them and must not wait for a disk. Any thread. */
#ifndef BROOD_AGENT_LAUNCH_NOTIFY_PATH_H
#define BROOD_AGENT_LAUNCH_NOTIFY_PATH_H

/* Returns a new value for NOTIFY_SOCKET, for g_free. */
char *notify_path_new(void);
/* The same for a socket that only a runner uses. It is abstract, so that no file is created. */
char *notify_abstract_name_new(void);
/* Removes the sockets that killed wardens have left behind. */
void notify_path_remove_stale(void);

#endif
