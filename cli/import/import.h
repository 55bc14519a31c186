/* import.h — turns the files of other supervisors into manifests, and names what is lost.
 * Pure: it accesses the machine only through `struct import_machine`. One thread. */
#ifndef BROOD_IMPORT_IMPORT_H
#define BROOD_IMPORT_IMPORT_H

#include <cjson/cJSON.h>
#include <glib.h>

/* These files are written by hand; a long unit file is about 6 KiB. */
#define IMPORT_FILE_BYTES (256u * 1024)

enum file_kind { FILE_MISSING, FILE_PRESENT, FILE_DIRECTORY };

/* The machine whose services are imported. Paths are absolute, or "-" for standard input. What a
 * function returns belongs to its caller. */
struct import_machine {
    enum file_kind (*kind)(const char *path);
    /* May stop reading beyond IMPORT_FILE_BYTES. Returns NULL and sets `error` on failure. */
    GString *(*read)(const char *path, GError **error);
    /* The paths that match a shell pattern, sorted. A relative pattern starts at `directory`. */
    char **(*find)(const char *directory, const char *pattern);
    /* Where a symbolic link points, or NULL. */
    char *(*link)(const char *path);
    /* Returns a JavaScript file's exports as JSON. This member is NULL without --evaluate. */
    GString *(*evaluate)(const char *path, GError **error);
    const char *directory, *host;
    char **environment;
    unsigned processors;
};

/* The options of `brood import` that have these names. Each may be zero. */
struct import_options {
    char *format, *name, *formation;
    char **env, **profile, **require;
    bool all, defaults, healthchecks, permanent;
};

/* Worst first. */
enum loss_kind {
    LOSS_REFUSED,    /* the service is not in the manifest */
    LOSS_LOST,       /* it may not start, or behaves differently */
    LOSS_UNCONFINED, /* it runs with more privileges than before */
    LOSS_NOTE,       /* informational; no requested behaviour is lost */
    LOSS_NONE,
};

/* A child while it is imported. */
struct draft {
    struct import *import;
    const char *name;
    const char *original; /* its name at the source, such as "nginx.service" */
    const char *format, *path;
    cJSON *spec;
    cJSON *reasons;   /* a field, such as "limits.pids" → why it has its value */
    cJSON *after;     /* the original names of services that start first */
    cJSON *before;    /* the original names of services that start later */
    cJSON *wants;     /* the original names of services that each start of this one starts */
    cJSON *wanted_by; /* the same relation, declared by the other side */
    double priority;  /* lowest first in the manifest */
    bool is_job, left_out;
    bool is_omitted; /* left out on purpose, so it is not reported as refused */
};

/* Set the first two members and call import_begin. The import owns everything that its functions
 * return. */
struct import {
    const struct import_machine *machine;
    const struct import_options *options;
    const char *error;   /* the first input error; if it is set, the results are invalid */
    GPtrArray *children; /* struct draft */
    /* Private: */
    GPtrArray *losses, *memory, *trees;
    GHashTable *reported;
    cJSON *triggers, *enabled; /* caches of unit_triggers.c */
    size_t bytes;
    const char *format, *path; /* being read */
    bool is_disabled;          /* the service being read is disabled at the source */
};
void import_begin(struct import *import);
void import_end(struct import *import);

/* Reads a file, or the services in a directory. */
void import_path(struct import *import, const char *path);
/* Reads the unit that `shown`, the output of `systemctl show --all UNIT`, describes. */
void import_running(struct import *import, const char *shown);
/* Call after the last input. Leaves the valid children in `children`, in start order. */
void import_finish(struct import *import);

/* The results, after import_finish. */
const char *import_yaml(struct import *import);
const char *import_json(struct import *import);
const char *import_losses_text(struct import *import);
const char *import_losses_json(struct import *import);
enum loss_kind import_worst_loss(const struct import *import);

#endif
