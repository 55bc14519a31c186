/* confine.h — gives up all that unpacking does not need, before the archive is read. */
#ifndef BROOD_UNPACK_CONFINE_H
#define BROOD_UNPACK_CONFINE_H

/* Confines this process to its working directory, as far as its rights and the kernel allow, and
 * limits its memory. If it was root, that directory is given to nobody, whom it becomes.
 * Exits with a message if a step fails that should work. */
void confine(void);

#endif
