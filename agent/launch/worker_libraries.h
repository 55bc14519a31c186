/* worker_libraries.h — gives children the libraries for Python and JavaScript.
 *
 * They are compiled into the agent, and written to its data directory. They therefore match its
 * version, and every child can read them, wherever the program was built or copied. */
#ifndef BROOD_AGENT_LAUNCH_WORKER_LIBRARIES_H
#define BROOD_AGENT_LAUNCH_WORKER_LIBRARIES_H

/* Writes the files that differ. Returns the directory that has python/ and javascript/, for g_free.
 * Returns NULL after a warning if that fails, because most children do not need them. Blocks. */
char *worker_libraries_install(const char *data_dir);

#endif
