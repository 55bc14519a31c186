/* system_root.h — the source of an isolated child's root directory: a mount namespace that has
 * nothing but the node's programs and configuration, its harmless devices, /proc and /sys. Nothing
 * in it depends on the child, so all children of a node can begin with a copy of one
 * (docs/design/isolation.md#files). The functions need root, may block, and return false with
 * errno. */
#ifndef BROOD_AGENT_ISOLATION_SYSTEM_ROOT_H
#define BROOD_AGENT_ISOLATION_SYSTEM_ROOT_H

/* Moves the calling thread into such a namespace. Its /sys shows the interfaces of the thread's
 * network. After a failure, the thread's file system is in an unknown state. */
bool system_root_make(void);

/* In a namespace from system_root_make or a copy of one, which no other process uses: replaces the
 * root directory by an empty tmpfs with these mount options, and moves all of the system there. */
bool system_root_adopt(const char *options);

#endif
