/* bootstrap_rig.h — servers for the tests of their agreement: a document on a disk and a copy in
 * memory each. A step is one look at the others, and one write. One set of servers at a time. */
#ifndef BROOD_TESTS_BOOTSTRAP_RIG_H
#define BROOD_TESTS_BOOTSTRAP_RIG_H

#include "controlplane/decide/bootstrap.h"
#include <stdint.h>

#define SERVERS_MAX 8

struct server {
    uint64_t id;
    unsigned expect;
    char *raft, *http;
    char *disk;              /* the document as it was written last; NULL: none */
    char *shown;             /* what the others are answered; NULL: it does not run */
    Brood__ServerSelf *self; /* in memory; NULL: it does not run */
    bool written, started, refused;
    char reason[512];
    char *members; /* it started with; NULL: it never did */
};
extern struct server servers[SERVERS_MAX];
extern size_t server_count;

struct server *server_at(size_t i);
struct server *add_server(uint64_t id, unsigned expect);
void clear_servers(void);
void crash(struct server *server);
/* For brood__server_self__free_unpacked; encode's text for g_free. */
Brood__ServerSelf *new_document(const struct server *server, const char *phase);
char *encode(const Brood__ServerSelf *document);
/* The process begins: what is on the disk is shown; before the first write, nothing that counts. */
void boot(struct server *server);

/* Where a step may be cut off by a crash. */
enum crash_point { NO_CRASH, BEFORE_WRITE, AFTER_WRITE };
typedef bool (*hears_function)(const struct server *asker, const struct server *other);
bool hears_all(const struct server *asker, const struct server *other);
bool hears_nobody(const struct server *asker, const struct server *other);
/* One look at the others, and what follows from it. */
enum bootstrap_decision step(struct server *server, hears_function hears,
                             enum crash_point crash_point);
/* Lets all of them look, again and again, until nothing moves any more. */
void settle(void);

size_t count_started(void);
/* Nobody ever starts with other members than another one. */
void check_same_members(void);
void check_all_started(void);
void check_refused(const struct server *server, const char *why);

#endif
