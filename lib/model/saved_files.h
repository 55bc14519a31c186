/* saved_files.h — the versions of one child (docs/design/versions.md). Pure; any thread.
 *
 * A version is the child's files, stored state and alarm at one moment. The state and the alarm of
 * the newest one are not in the list: they are the child's `struct stored_state`.
 *
 * A version names its files by a *content id*, which is 0 for an empty directory. A *link* is the
 * stored object that leads to a content: a base, or a difference from the earlier content that is
 * its parent. The links from a content down to a base are its *chain*. Versions share links, and a
 * list has only those that they need. A merge replaces several links by one, and changes no content
 * id. version_rule.h adds and drops versions, and chain_merges.h plans merges. */
#ifndef BROOD_MODEL_SAVED_FILES_H
#define BROOD_MODEL_SAVED_FILES_H

#include "lib/model/limits.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>

#define ORIGIN(origin) BROOD__FILES_VERSION__ORIGIN__##origin
/* An object's id is INDEX << OBJECT_INDEX_SHIFT | COUNTER. Up to LIMIT_INDEX, it is exact in JSON.
 */
#define OBJECT_INDEX_SHIFT 16
/* A recovery may combine the links of a backup with those that have replaced them. */
#define SAVED_DIFFERENCES_MAX (2 * LIMIT_FILES_LINKS)

/* Returns 0 for NULL. */
uint64_t files_version_content(const Brood__FilesVersion *version);
/* Whether `version` may have been saved after `other`. Either may be NULL, which is earlier than
 * all. Numbers alone cannot tell, because they repeat after a recovery from a backup. */
bool files_version_is_later(const Brood__FilesVersion *version, const Brood__FilesVersion *other);

/* Times are in ms since 1970, unless noted. The fields without a comment are those of the message
 * Version. */
struct version {
    uint64_t number; /* 0: there is no such version */
    uint64_t saved_at, release;
    Brood__FilesVersion__Origin origin;
    uint64_t files_number; /* FilesVersion.number; 0: the child has not had files until then */
    uint64_t content_id, size_bytes;
    bool lost;
    /* The first and the last release that began with it, or 0. See saved_files_ran_release. */
    uint64_t first_checkpoint, last_checkpoint;
    /* The rest is 0 in the newest version. */
    uint64_t replaced_at;
    uint64_t replaced_ms; /* the same in steady time, from which its age counts */
    uint64_t held_ms;     /* until it has this age, it neither expires nor gives way */
    uint64_t replaced_by;
    uint64_t alarm_at;
    uint32_t state_bytes;
};

/* Immutable and reference-counted. Functions accept NULL, which has no versions, unless noted. */
struct saved_files {
    gatomicrefcount references;
    uint32_t size;
    uint8_t packed[]; /* see version_list.c. A server holds this for every sleeping key */
};
/* A list without versions. */
struct saved_files *saved_files_new(uint64_t files_id);
struct saved_files *saved_files_ref(const struct saved_files *files);
void saved_files_unref(struct saved_files *files);
typedef struct saved_files saved_files_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(saved_files_scope, saved_files_unref)
/* Replaces `*files`, whose reference it releases, and takes ownership of `next`. */
void saved_files_set(struct saved_files **files, struct saved_files *next);

/* For a snapshot. The result borrows from `files`, which must not be NULL. */
ProtobufCBinaryData saved_files_bytes(const struct saved_files *files);
/* The reverse. Returns NULL if the bytes are malformed. */
struct saved_files *saved_files_from_bytes(ProtobufCBinaryData bytes);

/* With the child's name, it identifies the objects. Returns 0 for NULL. */
uint64_t saved_files_id(const struct saved_files *files);

/* ---- Versions. */

size_t saved_files_count(const struct saved_files *files);
/* All of them as struct version, newest first. The caller unrefs the array. */
GArray *saved_files_list(const struct saved_files *files);
/* The newest one. */
struct version saved_files_current(const struct saved_files *files);
struct version saved_files_find(const struct saved_files *files, uint64_t number);
/* The stored state of an earlier version, for g_free; or NULL if it has none. */
char *saved_files_state(const struct saved_files *files, uint64_t number);
/* The memory that the states of the earlier versions take. Cost: O(1). */
size_t saved_files_state_bytes(const struct saved_files *files);

/* What a list remembers even if the versions are gone, so that a restore can tell a child that it
 * need not touch from one that it cannot put back. */
struct version_past {
    uint64_t first_number;  /* 0, unless the versions before it are those of a removed key */
    uint64_t first_at;      /* when the child first had data */
    uint64_t first_release; /* that wrote those data, or 0 */
    uint64_t last_release;  /* the highest that has had the data, or 0 */
    uint64_t releases;      /* bit n: last_release - n has had them too */
    uint64_t last_request;  /* the newest `replaced_by` */
};
struct version_past saved_files_past(const struct saved_files *files);
/* Whether the release has had the data. Only the last 64 numbers are remembered. */
bool saved_files_ran_release(const struct saved_files *files, uint64_t release);

/* ---- Files. */

/* Whether the child has ever had files, and not only a state. */
bool saved_files_has_versions(const struct saved_files *files);
/* The files of the newest version. Their `number` is 0 if the child has never had any. */
Brood__FilesVersion saved_files_newest(const struct saved_files *files);
/* A version with these files, preferably the newest. */
struct version saved_files_find_content(const struct saved_files *files, uint64_t content_id);
/* All links, as Brood__ChainLink by descending content id. The caller unrefs the array. */
GArray *saved_files_links(const struct saved_files *files);
/* Likewise the chain of a content. It is empty if the list has no such content. */
GArray *saved_files_chain(const struct saved_files *files, uint64_t content_id);
bool saved_files_has_object(const struct saved_files *files, uint64_t object_id);
bool saved_files_has_content(const struct saved_files *files, uint64_t content_id);

/* The remaining functions return a new list. `files` must not be NULL. */

/* Each of the `links` replaces any with the same content. Returns NULL if a chain would be
 * incomplete, or there would be more than SAVED_DIFFERENCES_MAX differences. */
struct saved_files *saved_files_relink(const struct saved_files *files,
                                       Brood__ChainLink *const *links, size_t link_count);
/* Marks the versions that need one of these objects as lost. Returns NULL if all of them are. */
struct saved_files *saved_files_lose(const struct saved_files *files, const uint64_t *ids,
                                     size_t id_count);
/* Drops the earlier versions that need any of these objects. If the newest one does, it gets the
 * files of the next that remains, or none. */
struct saved_files *saved_files_without(const struct saved_files *files, const uint64_t *ids,
                                        size_t id_count);
/* Drops all versions but the newest, which must exist. */
struct saved_files *saved_files_only_newest(const struct saved_files *files);

#endif
