/* quota.h — divides one resource among named clients, by the rule of threshold.h. Pure;
 * for one thread. */
#ifndef BROOD_BASE_QUOTA_H
#define BROOD_BASE_QUOTA_H

struct quota;
/* The caller chooses the unit of `capacity` and of all amounts. */
struct quota *quota_new(unsigned capacity);
void quota_free(struct quota *quota);

/* Whether the client may acquire more, in any amount. */
bool quota_has_capacity(const struct quota *quota, const char *client);
/* Copies the name. */
void quota_acquire(struct quota *quota, const char *client, unsigned amount);
/* The client must hold at least `amount`. */
void quota_return(struct quota *quota, const char *client, unsigned amount);
/* Releases what all clients hold. */
void quota_reset(struct quota *quota);

#endif
