/* data_rig.h — helpers for the tests of children that have data. Most act on the child "db". */
#ifndef BROOD_TESTS_UNIT_CONTROLPLANE_DATA_RIG_H
#define BROOD_TESTS_UNIT_CONTROLPLANE_DATA_RIG_H

#include "tests/unit/controlplane/decisions.h"

#define STATE_DIRECTORY "'directories':[{'type':'state','path':'db'}]"
#define WITH_FILES(mode) "'files':'" #mode "'"
#define CHILD(state) BROOD__CHILD_STATE__##state
#define REQUEST(kind) child_request("db", BROOD__CHILD_REQUEST__KIND__##kind, NULL)
#define NODE(kind) BROOD__NODE_CHANGE__KIND__##kind

const struct child_record *db(void);
void must(Brood__Command *command);
Brood__ChildStatus *status_of(Brood__Command *command);
void put(const char *fields);
/* Lets the leader decide, after any back-off. Returns the node of "db", or "nowhere". */
const char *place(void);
void runs(void);
void ends(void);
/* "db" runs on n1, and n2 is empty. */
void start_on_n1(const char *fields);
void ck_waits(const char *words);
void restore_from_snapshot(void);
Brood__Command *manifest(const char *name, const char *count, const char *fields);
/* The number of children that wait for their data. */
size_t count_awaiting_data(void);

#endif
