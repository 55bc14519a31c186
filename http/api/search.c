/* search.c — GET /v1/search: filters, counts and sorts the children, and returns one range of the
 * result. This lets a table show any part of a large cluster without fetching the rest. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/runs.h"

#include <string.h>

#define STATE(name) BROOD__CHILD_STATE__##name
#define QUERY_BYTES 256
#define BATCH_CHILDREN 200 /* a text search may unpack the spec of each */
/* Sleeping keys are searched only until one of these limits is reached. */
#define SLEEPERS_EXAMINED_MAX 1000000
#define SLEEPERS_FOUND_MAX 1000

enum order { BY_NAME, BY_STATE, BY_JOB };
static const char *const order_names[] = {"name", "state", "job", NULL};

enum kind { KIND_ANY, KIND_JOB, KIND_KEYLESS };
static const char *const kind_names[] = {"any", "job", "keyless", NULL};

struct search {
    /* The parameters. NULL and -1 match any child. */
    char **words, **names;
    const char *node, *application, *workload;
    int state, kind, order;
    bool with_specs;
    uint64_t offset, limit;

    char *after;     /* where the next batch begins */
    GSequence *kept; /* the first offset + limit matches so far, in order */
    size_t by_state[CHILD_STATES], matches;
    size_t children, expected, running;

    char *service; /* whose sleepers are being examined, or were examined last */
    size_t sleepers_examined, sleepers_found;
    bool omits_sleepers;

    GString *text;
    uint64_t written; /* items in the text */
};

static void search_free(void *data)
{
    struct search *search = data;
    g_strfreev(search->words);
    g_strfreev(search->names);
    g_free(search->after);
    g_free(search->service);
    g_sequence_free(search->kept);
    if (search->text != NULL) g_string_free(search->text, TRUE);
    g_free(search);
}

/* ------------------------------------------------------------------ the order */

static uint64_t state_rank(Brood__ChildState state)
{
    static const Brood__ChildState problems_first[] = {
        STATE(FAILED),  STATE(LOST),      STATE(BACKOFF),  STATE(UNKNOWN),
        STATE(PENDING), STATE(STARTING),  STATE(STOPPING), STATE(RUNNING),
        STATE(STOPPED), STATE(SCHEDULED), STATE(COMPLETED)};
    static_assert(G_N_ELEMENTS(problems_first) == CHILD_STATES);
    for (size_t rank = 0; rank < CHILD_STATES; rank++)
        if (problems_first[rank] == state) return rank;
    return CHILD_STATES;
}

static uint64_t rank_of(const struct child_record *child, int order)
{
    if (order == BY_NAME) return 0;
    if (order == BY_STATE) return state_rank(child->state);
    if (child->rare->failed_run != 0) return 0;
    return child->spec->scheduled ? 1 : 2;
}

static int compare_children(const void *left, const void *right, void *data)
{
    const struct search *search = data;
    const struct child_record *one = left, *other = right;
    int result = compare_unsigned(rank_of(one, search->order), rank_of(other, search->order));
    return result != 0 ? result : strcmp(one->name, other->name);
}

/* ------------------------------------------------------------------ matching */

static bool has_words(const struct child_record *child, char **words)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    g_autoptr(GString) text = g_string_new(NULL);
    if (child->pid != 0) g_string_printf(text, "%d", (int)child->pid);
    g_autoptr(GPtrArray) fields = child_groups(child);
    const char *const others[] = {child->name, application_name(child->name, child->spec),
                                  child->node, child->reason, child_key(child)};
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++)
        if (others[i] != NULL) g_ptr_array_add(fields, (char *)others[i]);
    /* All of `meta` could be so long that searching it would delay writes. */
    EACH_REPEATED (const Brood__StringEntry, entry, spec, meta)
        if (strcmp(entry->key, "description") == 0) g_ptr_array_add(fields, entry->value);
    EACH_POINTER (const char, field, fields) {
        g_string_append_c(text, ' ');
        g_string_append(text, field);
    }
    g_string_ascii_down(text);
    for (char **word = words; *word != NULL; word++)
        if (strstr(text->str, *word) == NULL) return false;
    return true;
}

/* Applies every filter except ?state. */
static bool matches(const struct search *search, const struct child_record *child)
{
    const struct spec *spec = child->spec;
    if (search->kind == KIND_JOB && !spec_is_job(spec) && !spec->scheduled) return false;
    if (search->kind == KIND_KEYLESS && child->is_worker) return false;
    if (search->application != NULL && strcmp(child_application(child), search->application) != 0)
        return false;
    const char *workload = spec->service != NULL ? spec->service : child->name;
    if (search->workload != NULL && strcmp(workload, search->workload) != 0) return false;
    const char *node = child->node != NULL ? child->node : child_bound_node(child);
    if (search->node != NULL && g_strcmp0(node, search->node) != 0) return false;
    return search->words == NULL || has_words(child, search->words);
}

static bool is_expected_to_run(const struct child_record *child)
{
    if (child->state == STATE(FAILED)) return !spec_is_job(child->spec);
    return child->state != STATE(STOPPED) && child->state != STATE(COMPLETED) &&
           child->state != STATE(SCHEDULED);
}

static void keep_if_matching(struct search *search, const struct child_record *child)
{
    if (!matches(search, child)) return;
    search->by_state[child->state]++;
    if (search->state >= 0 && (int)child->state != search->state) return;
    search->matches++;
    if (search->matches > search->offset + search->limit) {
        GSequenceIter *last = g_sequence_iter_prev(g_sequence_get_end_iter(search->kept));
        if (compare_children(child, g_sequence_get(last), search) > 0) return;
        g_sequence_remove(last);
    }
    g_sequence_insert_sorted(search->kept, child_ref(child), compare_children, search);
}

static void examine(const struct request *request, const struct child_record *child)
{
    struct search *search = request->data;
    if (!access_child(request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL)) return;
    search->children++;
    search->expected += is_expected_to_run(child);
    search->running += child->state == STATE(RUNNING);
    keep_if_matching(search, child);
}

static bool examine_next_batch(struct request *request)
{
    struct search *search = request->data;
    g_autofree char *after = g_steal_pointer(&search->after);
    size_t examined = 0;
    EACH_CHILD (child, walk_children(request_read_lock_again(request), after)) {
        examine(request, child);
        examined++;
        if (examined < BATCH_CHILDREN) continue;
        search->after = g_strdup(child->name);
        break;
    }
    request_read_unlock(request);
    return search->after != NULL;
}

static bool examine_named(struct request *request)
{
    const struct search *search = request->data;
    const struct state *state = request_read_lock_again(request);
    for (char **name = search->names; *name != NULL; name++) {
        g_autoptr(child_scope) child = state_child_or_sleeper(state, *name);
        bool is_repeated = g_strv_contains((const char *const *)name + 1, *name);
        if (child != NULL && !is_repeated) examine(request, child);
    }
    request_read_unlock(request);
    return false;
}

/* ------------------------------------------------------------------ sleeping keys */

static bool may_have_matches(const struct request *request, const struct workload *service)
{
    const struct search *search = request->data;
    const char *application = service->wanted->spec->application;
    if (service->wanted->count != COUNT_ON_DEMAND) return false;
    if (search->workload != NULL && strcmp(service->name, search->workload) != 0) return false;
    if (search->application != NULL && strcmp(application, search->application) != 0) return false;
    return access_service(request->caller.rules, BROOD__RULE__RIGHT__READ, service, NULL);
}

/* Only the names are compared, because a child record for each key would cost too much. */
static bool sleeper_has_words(const struct key_record *key, const char *application, char **words)
{
    for (char **word = words; *word != NULL; word++)
        if (strcasestr(key->name, *word) == NULL && strcasestr(application, *word) == NULL)
            return false;
    return true;
}

/* Examines the next sleepers of the service. Leaves search->after NULL if none is left. */
static void examine_sleepers_of(const struct request *request, const struct state *state,
                                const struct workload *service)
{
    struct search *search = request->data;
    const char *application = application_name(service->name, service->wanted->spec);
    g_autofree char *after = g_steal_pointer(&search->after);
    size_t examined = 0;
    EACH_KEY (key, walk_sleepers(state, service->name, after)) {
        search->omits_sleepers = search->sleepers_examined == SLEEPERS_EXAMINED_MAX ||
                                 search->sleepers_found == SLEEPERS_FOUND_MAX;
        if (search->omits_sleepers) return;
        search->sleepers_examined++;
        /* One that has fallen asleep during the search may have been found as a child. */
        bool was_asleep = key->modify_index <= request->response.shown_index;
        if (was_asleep && sleeper_has_words(key, application, search->words)) {
            g_autoptr(child_scope) child = key_as_child(state, key);
            search->sleepers_found++;
            keep_if_matching(search, child);
        }
        examined++;
        if (examined < BATCH_CHILDREN) continue;
        search->after = g_strdup(key->name);
        return;
    }
}

static bool examine_next_sleepers(struct request *request)
{
    struct search *search = request->data;
    const struct state *state = request_read_lock_again(request);
    const struct workload *service = NULL;
    if (search->after != NULL) service = state_service(state, search->service);
    if (service == NULL) {
        struct record_walk services = walk_services(state, search->service);
        service = services.next(&services);
        g_clear_pointer(&search->after, g_free);
        if (service != NULL) string_set(&search->service, service->name);
    }
    if (service != NULL && may_have_matches(request, service))
        examine_sleepers_of(request, state, service);
    else g_clear_pointer(&search->after, g_free);
    request_read_unlock(request);
    return service != NULL && !search->omits_sleepers;
}

/* ------------------------------------------------------------------ the response */

static bool write_next_item(struct request *request)
{
    struct search *search = request->data;
    GSequenceIter *next =
        g_sequence_get_iter_at_pos(search->kept, (int)(search->offset + search->written));
    if (g_sequence_iter_is_end(next) || search->text->len >= LIST_PAGE_BYTES) return false;
    struct child_view view =
        child_view_acquire_whole(request_read_lock_again(request), g_sequence_get(next));
    request_read_unlock(request);
    g_autofree char *item = render_listed_child(&view, search->with_specs);
    child_view_clear(&view);
    if (search->written > 0) g_string_append_c(search->text, ',');
    g_string_append(search->text, item);
    search->written++;
    return true;
}

static void respond(struct request *request)
{
    struct search *search = request->data;
    GString *text = g_steal_pointer(&search->text);
    g_string_append_printf(
        text, "],\"matches\":%zu,\"children\":%zu,\"expected\":%zu,\"running\":%zu,\"by_state\":{",
        search->matches, search->children, search->expected, search->running);
    const char *separator = "";
    for (int state = 0; state < CHILD_STATES; state++) {
        if (search->by_state[state] == 0) continue;
        g_string_append_printf(text, "%s\"%s\":%zu", separator,
                               render_child_state((Brood__ChildState)state),
                               search->by_state[state]);
        separator = ",";
    }
    g_string_append_printf(text, "},\"omits_sleeping_keys\":%s}",
                           search->omits_sleepers ? "true" : "false");
    request_clear_data(request);
    response_json(request, MHD_HTTP_OK, g_string_free(text, FALSE));
}

static void write_items(struct request *request)
{
    struct search *search = request->data;
    search->text = g_string_new("{\"items\":[");
    slices_run(request, write_next_item, respond);
}

static void examine_sleepers(struct request *request)
{
    const struct search *search = request->data;
    bool has_words = search->words != NULL && search->words[0] != NULL;
    if (has_words && search->kind == KIND_ANY)
        slices_run(request, examine_next_sleepers, write_items);
    else write_items(request);
}

/* ------------------------------------------------------------------ the parameters */

/* Sets `*choice` to the value's position in `names`. False after responding with a problem. */
static bool read_choice(struct request *request, const char *parameter, const char *const *names,
                        int *choice)
{
    const char *value = request_parameter(request, parameter);
    if (value == NULL) return true;
    for (int i = 0; names[i] != NULL; i++) {
        if (strcmp(names[i], value) != 0) continue;
        *choice = i;
        return true;
    }
    g_autofree char *field = g_strconcat("/", parameter, NULL);
    g_autofree char *known = g_strjoinv(", ", (char **)names);
    return response_problem(request, FAULT_INVALID, field, "query parameter '%s' must be one of %s",
                            parameter, known);
}

static bool read_words_and_names(struct request *request, struct search *search)
{
    const char *query = request_parameter(request, "q");
    if (query != NULL) {
        if (strlen(query) > QUERY_BYTES)
            return response_problem(request, FAULT_INVALID, "/q",
                                    "query parameter 'q' must have at most %d bytes", QUERY_BYTES);
        g_autofree char *lower = g_ascii_strdown(query, -1);
        search->words = g_strsplit(lower, " ", -1);
    }
    const char *names = request_parameter(request, "names");
    if (names == NULL) return true;
    /* A key may contain commas. */
    g_autoptr(child_scope) worker = state_child_or_sleeper(request_read_lock(request), names);
    request_read_unlock(request);
    search->names = g_strsplit(names, ",", worker != NULL ? 1 : -1);
    if (g_strv_length(search->names) <= BATCH_CHILDREN) return true;
    return response_problem(request, FAULT_INVALID, "/names",
                            "query parameter 'names' must have at most %d names", BATCH_CHILDREN);
}

void search_get(struct request *request)
{
    struct search *search = g_new0(struct search, 1);
    search->node = request_parameter(request, "node");
    search->application = request_parameter(request, "application");
    search->workload = request_parameter(request, "workload");
    search->limit = LIMIT_LIST_DEFAULT;
    search->kept = g_sequence_new((GDestroyNotify)child_unref);
    request_set_data(request, search, search_free);
    if (!read_words_and_names(request, search)) return;
    if (!children_parse_state(request, &search->state)) return;
    if (!read_choice(request, "kind", kind_names, &search->kind)) return;
    if (!read_choice(request, "sort", order_names, &search->order)) return;
    if (!request_flag(request, "specs", &search->with_specs)) return;
    if (!request_number(request, "offset", 0, LIMIT_CHILDREN, &search->offset)) return;
    if (!request_number(request, "limit", 1, LIMIT_LIST_MAX, &search->limit)) return;
    request->response.shown_index = request_state_index(request);
    if (search->names != NULL) slices_run(request, examine_named, write_items);
    else slices_run(request, examine_next_batch, examine_sleepers);
}
