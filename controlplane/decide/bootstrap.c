#include "controlplane/decide/bootstrap.h"
#include "lib/base/message.h"
#include <glib.h>
#include <string.h>

static bool is_complete(const Brood__ServerSelf *document)
{
    return document->has_id && document->raft != NULL && document->http != NULL &&
           document->phase != NULL;
}

static const Brood__Server *find_member(const Brood__ServerSelf *document, uint64_t id)
{
    for (size_t i = 0; i < document->n_members; i++)
        if (document->members[i]->id == id) return document->members[i];
    return NULL;
}

static bool same_members(const Brood__ServerSelf *a, const Brood__ServerSelf *b)
{
    if (a->n_members != b->n_members) return false;
    for (size_t i = 0; i < a->n_members; i++) {
        if (a->members[i]->id != b->members[i]->id ||
            g_strcmp0(a->members[i]->raft, b->members[i]->raft) != 0 ||
            g_strcmp0(a->members[i]->http, b->members[i]->http) != 0) {
            return false;
        }
    }
    return true;
}

static void free_members(Brood__ServerSelf *document)
{
    for (size_t i = 0; i < document->n_members; i++)
        message_free(document->members[i]);
    g_free(document->members);
}

G_GNUC_PRINTF(3, 4)
static enum bootstrap_decision refuse(char *reason, size_t size, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_vsnprintf(reason, size, format, arguments);
    va_end(arguments);
    return BOOTSTRAP_REFUSE;
}

static int compare_ids(const void *a, const void *b)
{
    const Brood__ServerSelf *left = *(Brood__ServerSelf *const *)a,
                            *right = *(Brood__ServerSelf *const *)b;
    return left->id < right->id ? -1 : left->id > right->id;
}

/* The distinct servers among self and others, sorted by id. */
static GPtrArray *distinct(Brood__ServerSelf *self, Brood__ServerSelf *const *others, size_t count)
{
    GPtrArray *found = g_ptr_array_new();
    g_ptr_array_add(found, self);
    for (size_t i = 0; i < count; i++) {
        bool known = !is_complete(others[i]);
        for (guint j = 0; j < found->len && !known; j++)
            known = ((const Brood__ServerSelf *)g_ptr_array_index(found, j))->id == others[i]->id;
        if (!known) g_ptr_array_add(found, others[i]);
    }
    g_ptr_array_sort(found, compare_ids);
    return found;
}

static void set_members(Brood__ServerSelf *self, const GPtrArray *found)
{
    self->n_members = found->len;
    self->members = g_new0(Brood__Server *, found->len);
    for (guint i = 0; i < found->len; i++) {
        const Brood__ServerSelf *document = g_ptr_array_index(found, i);
        Brood__Server *member = self->members[i] = message_new(&brood__server__descriptor);
        MESSAGE_SET(member, id, document->id);
        member->raft = g_strdup(document->raft);
        member->http = g_strdup(document->http);
    }
}

/* Refuses two servers with one id, or with one address. */
static enum bootstrap_decision find_duplicate(const Brood__ServerSelf *a,
                                              const Brood__ServerSelf *b, char *reason, size_t size)
{
    bool same_raft = strcmp(a->raft, b->raft) == 0, same_http = strcmp(a->http, b->http) == 0;
    if (a->id == b->id && !(same_raft && same_http)) {
        return refuse(reason, size,
                      "two servers have the id %" G_GUINT64_FORMAT
                      ": one with --raft %s and --http %s, one with --raft "
                      "%s and --http %s",
                      a->id, a->raft, a->http, b->raft, b->http);
    }
    if (a->id != b->id && (same_raft || same_http)) {
        return refuse(reason, size,
                      "servers %" G_GUINT64_FORMAT " and %" G_GUINT64_FORMAT
                      " have the same --%s address, %s",
                      a->id, b->id, same_raft ? "raft" : "http", same_raft ? a->raft : a->http);
    }
    return BOOTSTRAP_WAIT;
}

/* A server is listed as a member only after it wrote its document, and a server is initialised only
 * after all members wrote the list. A server that has less on disk has lost its data, including its
 * votes and its log. */
static enum bootstrap_decision find_loss(const Brood__ServerSelf *self, bool written, bool joins,
                                         const Brood__ServerSelf *other, char *reason, size_t size)
{
    bool initialised = strcmp(other->phase, BOOTSTRAP_INITIALISED) == 0;
    bool known = find_member(other, self->id) != NULL;
    if (other->id == self->id) return BOOTSTRAP_WAIT;
    if (known && (!written || (initialised && self->n_members == 0))) {
        return refuse(reason, size,
                      "server %" G_GUINT64_FORMAT " lists this server (id %" G_GUINT64_FORMAT
                      ") as a member, but this server's data is missing; a server "
                      "that has lost its data must not rejoin under its old id",
                      other->id, self->id);
    }
    if (known || !initialised) return BOOTSTRAP_WAIT;
    if (joins) return BOOTSTRAP_JOIN;
    return refuse(reason, size,
                  "the cluster of server %" G_GUINT64_FORMAT
                  " is already running without this server; to join it, start this server without "
                  "--bootstrap-expect, and list only the other servers in --join",
                  other->id);
}

/* Returns REFUSE, JOIN or WAIT. A refusal because of any response wins. */
static enum bootstrap_decision find_conflict(const Brood__ServerSelf *self, bool written,
                                             bool joins, Brood__ServerSelf *const *others,
                                             size_t count, char *reason, size_t size)
{
    enum bootstrap_decision decision = BOOTSTRAP_WAIT, found = BOOTSTRAP_WAIT;
    for (size_t i = 0; i < count && found != BOOTSTRAP_REFUSE; i++) {
        if (!is_complete(others[i])) continue;
        found = find_duplicate(self, others[i], reason, size);
        for (size_t j = 0; j < i && found == BOOTSTRAP_WAIT; j++)
            if (is_complete(others[j])) found = find_duplicate(others[j], others[i], reason, size);
        if (found == BOOTSTRAP_WAIT)
            found = find_loss(self, written, joins, others[i], reason, size);
        if (found != BOOTSTRAP_WAIT) decision = found;
    }
    return decision;
}

/* All members must show the same list before any starts. An initialised server has already seen
 * that they do. */
static enum bootstrap_decision compare_with_all(const Brood__ServerSelf *self,
                                                const GPtrArray *found, char *reason, size_t size)
{
    size_t agreeing = 0;
    bool initialised = false;
    EACH_POINTER (const Brood__ServerSelf, other, found) {
        if (other->n_members == 0 || find_member(self, other->id) == NULL) continue;
        if (!same_members(self, other)) {
            return refuse(reason, size,
                          "server %" G_GUINT64_FORMAT
                          " has a different list of initial servers than this server; compare "
                          "their --join and --bootstrap-expect options",
                          other->id);
        }
        agreeing++;
        initialised = initialised || strcmp(other->phase, BOOTSTRAP_INITIALISED) == 0;
    }
    return initialised || agreeing == self->n_members ? BOOTSTRAP_START : BOOTSTRAP_WAIT;
}

/* Adopts the list of members, unless another server has written a different one. */
static enum bootstrap_decision adopt_members(Brood__ServerSelf *self, const GPtrArray *found,
                                             char *reason, size_t size)
{
    Brood__ServerSelf proposal = BROOD__SERVER_SELF__INIT;
    set_members(&proposal, found);
    if (compare_with_all(&proposal, found, reason, size) == BOOTSTRAP_REFUSE) {
        free_members(&proposal);
        return BOOTSTRAP_REFUSE;
    }
    MESSAGE_BORROW(self, members, &proposal);
    return BOOTSTRAP_AGREE;
}

enum bootstrap_decision bootstrap_decide(Brood__ServerSelf *self, bool written, unsigned expect,
                                         Brood__ServerSelf *const *others, size_t count,
                                         char *reason, size_t reason_size)
{
    bool joins = self->n_members == 0 && (expect == 0 || self->token != NULL);
    enum bootstrap_decision decision =
        find_conflict(self, written, joins, others, count, reason, reason_size);
    if (decision != BOOTSTRAP_WAIT) return decision;
    if (joins) return BOOTSTRAP_WAIT;
    if (!written) return BOOTSTRAP_PREPARE;
    g_autoptr(GPtrArray) found = distinct(self, others, count);
    if (self->n_members > 0) return compare_with_all(self, found, reason, reason_size);
    if (found->len > expect) {
        return refuse(reason, reason_size, "%u servers responded, but --bootstrap-expect is %u",
                      found->len, expect);
    }
    if (found->len < expect) return BOOTSTRAP_WAIT;
    return adopt_members(self, found, reason, reason_size);
}

char *bootstrap_cluster_name(const Brood__ServerSelf *document)
{
    if (document->cluster != NULL) return g_strdup(document->cluster);
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < document->n_members; i++) {
        g_string_append_printf(text, "%" G_GUINT64_FORMAT "=%s\n", document->members[i]->id,
                               document->members[i]->raft);
    }
    return g_string_free(text, document->n_members == 0);
}
