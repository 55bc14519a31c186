/* confine.h — confines brood-unpack before it reads its input, as far as its privileges and the
 * kernel allow, and limits its memory. If it runs as root, it becomes user `nobody`. Both functions
 * exit with a message if a step fails unexpectedly. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_CONFINE_H
#define BROOD_AGENT_HELPERS_UNPACK_CONFINE_H

/* Leaves access to the working directory, which root gives to `nobody`. */
void confine_to_directory(void);
/* Leaves only the descriptors up to `last`. No file or socket can be opened. */
void confine_to_descriptors(int last);

#endif
