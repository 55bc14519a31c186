/* copy_records.h — the file with the records of a node's copies of saved files. A record is named
 * as its directory is in `brood node data ls` (key_files.h). All functions block; any thread. */
#ifndef BROOD_AGENT_SAVES_COPY_RECORDS_H
#define BROOD_AGENT_SAVES_COPY_RECORDS_H

#include "agent/records/store.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>

struct copy_records;
/* Takes ownership of `record`. */
typedef void copy_record_found(const char *name, Brood__CopyRecord *record, void *data);
/* Calls `found` for each record. Nothing is created before the first write. NULL on error. */
struct copy_records *copy_records_open(const char *data_dir, copy_record_found *found, void *data,
                                       GError **error);
/* Accepts NULL. */
void copy_records_close(struct copy_records *records);

/* Replaces the record of `name`, or removes it if `record` is NULL. Unless `is_durable` is set, a
 * loss of power may bring an earlier record back. */
bool copy_records_write(struct copy_records *records, const char *name,
                        const Brood__CopyRecord *record, bool is_durable, GError **error);

#endif
