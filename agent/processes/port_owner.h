/* port_owner.h — whether a local TCP port is free, and which process holds it. Loop thread only. */
#ifndef BROOD_AGENT_PROCESSES_PORT_OWNER_H
#define BROOD_AGENT_PROCESSES_PORT_OWNER_H

/* Whether the port is unused at every address. */
bool port_is_free(unsigned number);
/* Could a server with SO_REUSEADDR bind it at every address? */
bool port_is_bindable(unsigned number);
/* Is it bound at the IPv4 wildcard address? A port that is bound at one address only (a resolver at
 * 127.0.0.53), or that we lack the right to bind, does not count. */
bool port_is_taken(unsigned number);

/* A cache of which process holds which port. Scanning /proc takes milliseconds, and a thousand
 * children may find their ports taken at once. */
struct port_owners;
struct port_owners *port_owners_new(void);
void port_owners_free(struct port_owners *owners);
/* Does a visible process hold the port? False for a connection that lingers after its process. */
bool port_owners_know(struct port_owners *owners, unsigned number);
/* "child 'web' (pid 4711, nginx)", "pid 4711 (nginx)" or "a process that the agent cannot see";
 * for g_free. */
char *port_owners_describe(struct port_owners *owners, unsigned number);
/* Like port_owners_describe, for the socket with this inode. */
char *port_owners_describe_socket(struct port_owners *owners, unsigned long inode);

#endif
