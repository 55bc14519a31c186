#include "agent/helpers/runner/state_marks.h"
#include "agent/helpers/runner/directory_paths.h"
#include "agent/helpers/runner/file_user.h"
#include "lib/base/each.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/directory_mark.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/spec/data_marks.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* A directory that gets a mark. */
struct place {
    const Brood__Directory *state; /* NULL: BROOD_DATA_DIR */
    uint32_t hash;
};

static uint32_t hash_of_state(const Brood__Directory *directory)
{
    return (uint32_t)hash_pair("state", directory->path);
}

/* Fills `places`, which has room for DATA_MARKS_MAX, and returns their number. */
static size_t list_places(const Brood__ChildSpec *spec, struct place *places)
{
    size_t count = 0;
    EACH_REPEATED (const Brood__Directory, directory, spec, directories)
        if (directory->type == BROOD__DIRECTORY__TYPE__STATE)
            places[count++] = (struct place){directory, hash_of_state(directory)};
    if (count > 0 || spec_is_bound(spec))
        places[count++] = (struct place){NULL, data_marks_hash_of_data_dir()};
    return count;
}

/* For g_free. */
static char *place_path(const struct exec_context *context, const struct place *place)
{
    return place->state != NULL
               ? directory_path(context, place->state)
               : g_strdup(g_hash_table_lookup(context->variables, "BROOD_DATA_DIR"));
}

/* A share may be mounted on this directory too. -1 with errno. */
static int open_data_directory(const struct exec_context *context)
{
    const char *path = context->has_own_root
                           ? ISOLATION_DATA_PATH
                           : g_hash_table_lookup(context->variables, "BROOD_DATA_DIR");
    return file_user_open_directory(context->request, AT_FDCWD, path, O_RDONLY);
}

/* Until place_close, files are accessed as the child's user if root may not. -1 with errno. */
static int place_open(const struct exec_context *context, const struct place *place)
{
    int opened;
    if (place->state != NULL) opened = directory_open(context, place->state);
    else opened = open_data_directory(context);
    if (opened < 0) return -1;
    bool as_child = file_user_is_denied(opened);
    if (place->state != NULL && directory_is_left_to_user(context, place->state)) as_child = true;
    file_user_select(context->request, as_child);
    return opened;
}

static void place_close(const struct exec_context *context, int opened)
{
    file_user_select(context->request, false);
    close(opened);
}

bool state_marks_include(const struct exec_context *context, const Brood__Directory *directory)
{
    const Brood__RunnerRequest *request = context->request;
    return data_marks_find(request->marks, request->n_marks, hash_of_state(directory)) != NULL;
}

/* The mark that the directory must have; NULL if any directory will do. Every child has a
 * BROOD_DATA_DIR, so that counts as data only while it has files. */
static const Brood__DataMark *required_mark(const struct exec_context *context,
                                            const struct place *place)
{
    const Brood__RunnerRequest *request = context->request;
    const Brood__DataMark *mark = data_marks_find(request->marks, request->n_marks, place->hash);
    if (place->state != NULL && place->state->shared) return mark;
    if (mark == NULL || !spec_is_bound(context->spec)) return NULL;
    return place->state != NULL || mark->filled ? mark : NULL;
}

/* ---------------------------------------------------------------- one directory */

/* For g_free. A mark that an earlier start has reported is on the disk already. */
static char *take_mark(const Brood__RunnerRequest *request, const struct place *place, int opened)
{
    const Brood__DataMark *known = data_marks_find(request->marks, request->n_marks, place->hash);
    if (known != NULL && directory_has_mark(opened, known->mark)) return g_strdup(known->mark);
    return directory_make_mark(opened);
}

/* What is wrong with the directory, for g_free; or NULL. */
static char *find_difference(const struct exec_context *context, const struct place *place,
                             const Brood__DataMark *mark)
{
    int opened = place_open(context, place);
    if (opened < 0)
        return errno == ENOENT ? g_strdup("does not exist")
                               : g_strdup_printf("cannot be opened: %s", g_strerror(errno));
    const char *difference = NULL;
    if (!directory_has_mark(opened, mark->mark))
        difference = "is not the directory that the child used before";
    else if (mark->filled && !directory_has_files(opened, ".")) difference = "has been emptied";
    place_close(context, opened);
    return g_strdup(difference);
}

/* ---------------------------------------------------------------- all of them */

/* The path in a form that fits into a report, for g_free. */
static char *shown_path(const struct exec_context *context, const struct place *place)
{
    g_autofree char *path = place_path(context, place);
    return g_utf8_make_valid(path, (gssize)strnlen(path, 200));
}

char *state_marks_find_unmounted(const struct exec_context *context)
{
    EACH_REPEATED (const Brood__Directory, directory, context->spec, directories) {
        if (!directory->shared) continue;
        enum storage storage = directory_storage(context, directory);
        if (storage == STORAGE_MOUNTED || storage == STORAGE_REMOTE) continue;
        const char *cause =
            storage == STORAGE_UNKNOWN ? g_strerror(errno) : "no file system is mounted for it";
        g_autofree char *shown = shown_path(context, &(struct place){.state = directory});
        return g_strdup_printf(
            "data is missing: the shared directory '%s' is not available on this node: %s", shown,
            cause);
    }
    return NULL;
}

char *state_marks_find_missing(const struct exec_context *context)
{
    struct place places[DATA_MARKS_MAX];
    size_t count = list_places(context->spec, places);
    EACH_IN (const struct place, place, places, count) {
        const Brood__DataMark *mark = required_mark(context, place);
        g_autofree char *what = mark != NULL ? find_difference(context, place, mark) : NULL;
        if (what == NULL) continue;
        g_autofree char *shown = shown_path(context, place);
        const char *node = g_hash_table_lookup(context->variables, "BROOD_NODE");
        return g_strdup_printf(
            "data is missing: the %s directory '%s' %s (is a disk not mounted?). The child starts "
            "when the data is back. To use what is there now, run 'brood child move %s %s "
            "--rebind'",
            place->state != NULL ? "state" : "data", shown, what,
            advice_word(context->spec->name).text, node != NULL ? node : "NODE");
    }
    return NULL;
}

/* For a rollback to a spec with other paths. The list is ordered by last use, so the oldest go. */
static void keep_former_marks(const Brood__RunnerRequest *request, Brood__RunnerReport *report)
{
    for (size_t i = 0; i < request->n_marks && report->n_marks < DATA_MARKS_MAX; i++)
        if (data_marks_find(report->marks, report->n_marks, request->marks[i]->path_hash) == NULL)
            report->marks[report->n_marks++] = message_copy(&request->marks[i]->base);
}

/* Records the kind of storage in the mark of a state directory, and warns if `shared` seems to be
 * missing from the spec. */
static void record_storage(const struct exec_context *context, const struct place *place,
                           Brood__RunnerReport *report)
{
    const Brood__RunnerRequest *request = context->request;
    Brood__DataMark *mark = data_marks_find(report->marks, report->n_marks, place->hash);
    if (place->state == NULL || mark == NULL) return;
    enum storage storage = directory_storage(context, place->state);
    MESSAGE_SET(mark, remote, storage == STORAGE_REMOTE);
    MESSAGE_SET(mark, mounted, storage == STORAGE_REMOTE || storage == STORAGE_MOUNTED);
    if (place->state->shared || report->storage_warning != NULL) return;
    const Brood__DataMark *previous =
        data_marks_find(request->marks, request->n_marks, place->hash);
    bool is_replaced = previous != NULL && strcmp(previous->mark, mark->mark) != 0;
    g_autofree char *shown = shown_path(context, place);
    if (mark->remote)
        report->storage_warning = g_strdup_printf(
            "the state directory '%s' is on a network file system, but is not declared as shared",
            shown);
    else if (is_replaced && previous->mounted && !mark->mounted)
        report->storage_warning = g_strdup_printf(
            "started without its earlier files: the state directory '%s' was on a file system that "
            "is not mounted on this node",
            shown);
}

bool state_marks_take(const struct exec_context *context, Brood__RunnerReport *report,
                      struct start_failure *failure)
{
    struct place places[DATA_MARKS_MAX];
    size_t count = list_places(context->spec, places);
    report->marks = g_new(Brood__DataMark *, DATA_MARKS_MAX);
    EACH_IN (const struct place, place, places, count) {
        const Brood__DataMark *required = required_mark(context, place);
        /* Never replace such a mark: its disk may have gone since the check. */
        if (required != NULL) {
            report->marks[report->n_marks++] = message_copy(&required->base);
            continue;
        }
        g_autofree char *path = place_path(context, place);
        int opened = place_open(context, place);
        if (opened < 0) {
            report->n_marks = 0; /* a partial list would replace the complete one */
            return exec_context_fail(failure, "cannot open directory '%.200s'", path);
        }
        Brood__DataMark *mark = message_new(&brood__data_mark__descriptor);
        mark->path_hash = place->hash;
        mark->mark = take_mark(context->request, place, opened);
        report->marks[report->n_marks++] = mark;
        place_close(context, opened);
    }
    EACH_IN (const struct place, place, places, count)
        record_storage(context, place, report);
    keep_former_marks(context->request, report);
    state_marks_refresh(context, report, false);
    return true;
}

void state_marks_refresh(const struct exec_context *context, Brood__RunnerReport *report,
                         bool may_be_emptied)
{
    struct place places[DATA_MARKS_MAX];
    size_t count = list_places(context->spec, places);
    EACH_IN (const struct place, place, places, count) {
        Brood__DataMark *mark = data_marks_find(report->marks, report->n_marks, place->hash);
        if (mark == NULL || (mark->filled && !may_be_emptied)) continue;
        int opened = place_open(context, place);
        if (opened < 0) continue;
        if (directory_has_mark(opened, mark->mark)) mark->filled = directory_has_files(opened, ".");
        place_close(context, opened);
    }
}
