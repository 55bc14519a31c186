/* signals.h — the names of signals. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_SIGNALS_H
#define BROOD_MODEL_SPEC_SIGNALS_H

/* The number of a signal such as "SIGTERM"; 0 for anything else, including "TERM" and "15". */
int signal_from_name(const char *name);
/* "SIGTERM", or "SIGRTMIN+2", or NULL. Static. */
const char *signal_to_name(int signal);

#endif
