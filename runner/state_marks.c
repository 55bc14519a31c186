#include "runner/state_marks.h"
#include "base/files/directory_files.h"
#include "base/hash.h"
#include "base/message.h"
#include "base/random.h"
#include "model/spec/spec.h"
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ATTRIBUTE "user.brood.data"
#define MARK_SIZE (2 * RANDOM_ID_BYTES)

static uint32_t hash_of(const Brood__Directory *directory)
{
    return (uint32_t)hash_pair("state", directory->path);
}

static Brood__DataMark *find_mark(Brood__DataMark *const *marks, size_t count,
                                  const Brood__Directory *directory)
{
    if (directory->type != BROOD__DIRECTORY__TYPE__STATE) return NULL;
    for (size_t i = 0; i < count; i++)
        if (marks[i]->path_hash == hash_of(directory)) return marks[i];
    return NULL;
}

/* ---------------------------------------------------------------- one directory */

/* For g_free; NULL if there is none. The child's user can write anything there. */
static char *read_attribute(int directory)
{
    char text[MARK_SIZE + 1] = "";
    bool valid = fgetxattr(directory, ATTRIBUTE, text, MARK_SIZE) == MARK_SIZE &&
                 strspn(text, "0123456789abcdef") == MARK_SIZE;
    return valid ? g_strdup(text) : NULL;
}

/* For g_free. The device number is left out, because it may change at a reboot. */
static char *inode_mark(int directory)
{
    struct statx status = {0};
    statx(directory, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &status);
    bool has_birth = (status.stx_mask & STATX_BTIME) != 0;
    return g_strdup_printf("i%llx.%llx.%x", (unsigned long long)status.stx_ino,
                           has_birth ? (unsigned long long)status.stx_btime.tv_sec : 0,
                           has_birth ? status.stx_btime.tv_nsec : 0);
}

static bool has_mark(int directory, const char *mark)
{
    g_autofree char *found = mark[0] == 'i' ? inode_mark(directory) : read_attribute(directory);
    return g_strcmp0(found, mark) == 0;
}

/* For g_free. An existing attribute is kept, because children may share the directory. It is synced
 * before it is reported: otherwise a power cut would leave the data unrecognised. */
static char *make_mark(int directory)
{
    g_autofree char *random = random_id_new(NULL);
    if (random != NULL) fsetxattr(directory, ATTRIBUTE, random, MARK_SIZE, XATTR_CREATE);
    fsync(directory);
    char *mark = read_attribute(directory);
    return mark != NULL ? mark : inode_mark(directory);
}

/* What is wrong with the directory, for g_free; or NULL. */
static char *find_difference(const struct exec_context *context, const Brood__Directory *directory,
                             const Brood__DataMark *mark)
{
    int opened = directory_open(context, directory);
    if (opened < 0)
        return errno == ENOENT ? g_strdup("does not exist")
                               : g_strdup_printf("cannot be opened: %s", g_strerror(errno));
    const char *difference = NULL;
    if (!has_mark(opened, mark->mark)) difference = "is not the one that it had before";
    else if (mark->filled && !directory_has_files(opened, ".")) difference = "has been emptied";
    close(opened);
    return g_strdup(difference);
}

/* ---------------------------------------------------------------- all of them */

char *state_marks_find_missing(const struct exec_context *context)
{
    const Brood__ChildSpec *spec = context->spec;
    const Brood__RunnerOrder *order = context->order;
    if (!spec_is_bound(spec)) return NULL;
    for (size_t i = 0; i < spec->n_directories; i++) {
        const Brood__Directory *directory = spec->directories[i];
        const Brood__DataMark *mark = find_mark(order->marks, order->n_marks, directory);
        g_autofree char *what = mark != NULL ? find_difference(context, directory, mark) : NULL;
        if (what == NULL) continue;
        g_autofree char *path = directory_path(context, directory);
        g_autofree char *shown = g_utf8_make_valid(path, (gssize)strnlen(path, 200));
        const char *node = g_hash_table_lookup(context->variables, "BROOD_NODE");
        return g_strdup_printf("its data is missing: the state directory '%s' %s; it starts once "
                               "the data is back (is a disk not mounted?); 'brood move %s %s "
                               "--rebind' starts it with whatever is there",
                               shown, what, spec->name, node != NULL ? node : "NODE");
    }
    return NULL;
}

bool state_marks_take(const struct exec_context *context, Brood__RunnerReport *report,
                      struct start_failure *failure)
{
    const Brood__RunnerOrder *order = context->order;
    report->marks = g_new(Brood__DataMark *, context->spec->n_directories);
    for (size_t i = 0; i < context->spec->n_directories; i++) {
        const Brood__Directory *directory = context->spec->directories[i];
        if (directory->type != BROOD__DIRECTORY__TYPE__STATE) continue;
        const Brood__DataMark *known = find_mark(order->marks, order->n_marks, directory);
        /* Never replace the mark of a bound child: its disk may have gone since the check. */
        if (known != NULL && spec_is_bound(context->spec)) {
            report->marks[report->n_marks++] = message_copy(&known->base);
            continue;
        }
        int opened = directory_open(context, directory);
        if (opened < 0) {
            report->n_marks = 0; /* a part of them would replace the whole list */
            return exec_context_fail(failure, "state directory '%.200s' cannot be opened",
                                     directory->path);
        }
        Brood__DataMark *mark = message_new(&brood__data_mark__descriptor);
        mark->path_hash = hash_of(directory);
        mark->mark = make_mark(opened);
        report->marks[report->n_marks++] = mark;
        close(opened);
    }
    state_marks_refresh(context, report, false);
    return true;
}

void state_marks_refresh(const struct exec_context *context, Brood__RunnerReport *report,
                         bool may_be_emptied)
{
    for (size_t i = 0; i < context->spec->n_directories; i++) {
        const Brood__Directory *directory = context->spec->directories[i];
        Brood__DataMark *mark = find_mark(report->marks, report->n_marks, directory);
        if (mark == NULL || (mark->filled && !may_be_emptied)) continue;
        int opened = directory_open(context, directory);
        if (opened < 0) continue;
        if (has_mark(opened, mark->mark)) mark->filled = directory_has_files(opened, ".");
        close(opened);
    }
}
