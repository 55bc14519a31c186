/* children.c — children: read, list, write, remove; start, stop, restart, move, signal. */
#include "http/api/children.h"
#include "controlplane/decide/scheduler.h"
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/api/waiting.h"
#include "http/auth/auth.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "http/handling/wait_parameters.h"
#include "lib/base/message.h"
#include "lib/base/time_zone.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/signals.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/removed_workloads.h"

#include <string.h>

/* ------------------------------------------------------------------ one */

void children_respond_not_found(struct request *request, const char *name)
{
    struct fault fault = {.code = FAULT_NONE};

    state_no_child(request_read_lock_again(request), name, "", &fault);
    request_read_unlock(request);
    response_fault(request, &fault);
}

static void respond_current(struct request *request)
{
    const char *name = request->arguments[0];
    bool may_be_removed = false;
    if (!request_flag(request, "removed", &may_be_removed)) return;
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child =
        may_be_removed
            ? state_child_or_removed(state, request->caller.rules, BROOD__RULE__RIGHT__READ, name)
            : state_child_or_sleeper(state, name);
    struct child_view view = child_view_acquire_whole(state, child);
    request_read_unlock(request);
    if (view.child == NULL) children_respond_not_found(request, request->arguments[0]);
    else response_child(request, MHD_HTTP_OK, view, render_child);
}

/* Per node: would it be placed there, or why not? */
static void explain(struct request *request)
{
    const struct state *state = request_read_lock(request);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, request->arguments[0]);
    message_autofree Brood__Placing *placing = NULL;

    if (child != NULL) {
        struct scheduler *scheduler = scheduler_new(state);
        placing = scheduler_explain(scheduler, child);
        scheduler_free(scheduler);
    }
    request_read_unlock(request);
    if (placing == NULL) children_respond_not_found(request, request->arguments[0]);
    else response_message(request, MHD_HTTP_OK, &placing->base);
}

void children_get(struct request *request)
{
    bool explained = false;
    if (!request_flag(request, "explain", &explained)) return;
    if (explained) explain(request);
    else respond_current(request);
}

/* ------------------------------------------------------------------ all */

static bool passes_filter(const struct waiter_interest *filter, const struct child_record *child)
{
    return (filter->prefix == NULL || g_str_has_prefix(child->name, filter->prefix)) &&
           (filter->state < 0 || (int)child->state == filter->state) &&
           (filter->node == NULL || g_strcmp0(child->node, filter->node) == 0) &&
           (filter->application == NULL ||
            strcmp(child_application(child), filter->application) == 0) &&
           (filter->group == NULL || child_in_group(child, filter->group));
}

bool children_parse_state(struct request *request, int *state)
{
    const char *name = request_parameter(request, "state");
    *state = name == NULL ? -1 : json_enum_value(&brood__child_state__descriptor, name);
    if (name == NULL || *state >= 0) return true;
    return response_problem(
        request, FAULT_INVALID, "/state",
        "query parameter 'state' must be a child state such as 'running', not '%s'", name);
}

/* "asleep" is how clients show a worker that is stopped until its next request. */
static bool asks_for_sleepers(struct request *request)
{
    return g_strcmp0(request_parameter(request, "state"), "asleep") == 0;
}

bool children_interest(struct request *request, struct waiter_interest *interest)
{
    *interest = (struct waiter_interest){
        .kind = WAITER_CHILDREN,
        .application = request_parameter(request, "application"),
        .service = request_parameter(request, "service"),
        .prefix = request_parameter(request, "prefix"),
        .node = request_parameter(request, "node"),
        .group = request_parameter(request, "group"),
    };
    if (!asks_for_sleepers(request)) return children_parse_state(request, &interest->state);
    interest->state = BROOD__CHILD_STATE__STOPPED;
    return true;
}

/* An empty list for a misspelt application would pass any check that all children are running. */
bool children_check_application(struct request *request)
{
    const char *application = request_parameter(request, "application");
    if (application == NULL) return true;
    const struct state *state = request_read_lock(request);
    bool known = application_has_supervisor(state, application) ||
                 application_lone_workload(state, application) != NULL;
    request_read_unlock(request);
    if (known) return true;
    return response_problem(request, FAULT_NOT_FOUND, "/application", "application '%s' not found",
                            application);
}

/* Sleepers are listed only if all of them match, or a range of their names, so that no request
 * searches through them. */
static bool selects_all_sleepers(const struct waiter_interest *filter)
{
    bool has_prefix = filter->prefix != NULL && filter->prefix[0] != '\0';
    return (filter->service != NULL || has_prefix) && filter->node == NULL &&
           filter->application == NULL && filter->group == NULL &&
           (filter->state < 0 || filter->state == BROOD__CHILD_STATE__STOPPED);
}

/* The names of the readable services whose keys may have the prefix. They are borrowed. */
static GPtrArray *find_services_with_keys(const struct state *state, const struct request *request,
                                          const char *prefix)
{
    GPtrArray *names = g_ptr_array_new();
    g_autofree char *only = key_name_service(prefix);
    EACH_SERVICE (service, state, NULL) {
        if (service->wanted->count != COUNT_ON_DEMAND) continue;
        bool may_match = only != NULL ? strcmp(service->name, only) == 0
                                      : g_str_has_prefix(service->name, prefix);
        if (may_match &&
            access_service(request->caller.rules, BROOD__RULE__RIGHT__READ, service, NULL))
            g_ptr_array_add(names, (char *)service->name);
    }
    return names;
}

/* References to the next SLICES_STEP_RECORDS children that may pass the filter. */
static GPtrArray *read_batch(const struct state *state, const struct request *request,
                             const struct waiter_interest *filter, const char *after,
                             bool with_sleepers)
{
    const char *service = filter->service;
    if (with_sleepers && service == NULL) {
        g_autoptr(GPtrArray) services = find_services_with_keys(state, request, filter->prefix);
        return state_children_page(state, services, after, SLICES_STEP_RECORDS);
    }
    if (with_sleepers &&
        access_name(state, request->caller.rules, BROOD__RULE__RIGHT__READ, service, NULL))
        return state_service_page(state, service, after, SLICES_STEP_RECORDS);
    GPtrArray *batch = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    const char *about = request->about != NULL ? request->about->name : NULL;
    if (service == NULL && after == NULL && about != NULL && key_name_key(about) != NULL) {
        struct child_record *worker = state_child_or_sleeper(state, about);
        if (worker != NULL) g_ptr_array_add(batch, worker);
        return batch;
    }
    EACH_CHILD (child, service == NULL ? walk_children(state, after)
                                       : walk_replicas(state, service, after)) {
        g_ptr_array_add(batch, child_ref(child));
        if (batch->len == SLICES_STEP_RECORDS) break;
    }
    return batch;
}

struct listing {
    struct list list; /* first, for list_respond_data */
    struct waiter_interest filter;
    bool failed_run, is_keyless, with_sleepers, only_sleepers, with_specs;
    GArray *found;  /* struct child_view: the matches in the last batch */
    guint rendered; /* of these */
    bool is_last_batch;
};

static void listing_free(void *data)
{
    struct listing *listing = data;
    list_clear(&listing->list);
    g_array_unref(listing->found);
    g_free(listing);
}

static void find_next_batch(struct request *request, struct listing *listing)
{
    const struct waiter_interest *filter = &listing->filter;
    g_array_set_size(listing->found, 0);
    listing->rendered = 0;
    const struct state *state = request_read_lock_again(request);
    if (request->response.shown_index == 0) request->response.shown_index = state_index(state);
    g_autoptr(GPtrArray) batch =
        read_batch(state, request, filter, listing->list.after, listing->with_sleepers);
    listing->is_last_batch = batch->len < SLICES_STEP_RECORDS;
    EACH_POINTER (const struct child_record, child, batch) {
        /* Names come in order, so no later name can have the prefix. */
        if (filter->prefix != NULL &&
            strncmp(child->name, filter->prefix, strlen(filter->prefix)) > 0) {
            listing->is_last_batch = true;
            break;
        }
        if (passes_filter(filter, child) && selection_has_child(request->about, child) &&
            (!listing->failed_run || child->rare->failed_run != 0) &&
            (!listing->is_keyless || !child->is_worker) &&
            (!listing->only_sleepers || child_is_asleep(child)) &&
            access_child(request->caller.rules, BROOD__RULE__RIGHT__READ, child, NULL)) {
            struct child_view view = child_view_acquire_whole(state, child);
            g_array_append_val(listing->found, view);
        }
    }
    request_read_unlock(request);
    if (listing->is_last_batch) return;
    const struct child_record *last = batch->pdata[batch->len - 1];
    list_advance(&listing->list, last->name);
}

static bool list_step(struct request *request)
{
    struct listing *listing = request->data;
    if (listing->rendered == listing->found->len) {
        if (listing->is_last_batch) return false;
        find_next_batch(request, listing);
        return true;
    }
    if (!list_has_capacity(&listing->list)) return false;
    const struct child_view *view =
        &g_array_index(listing->found, struct child_view, listing->rendered);
    list_add(&listing->list, view->child->name, render_listed_child(view, listing->with_specs));
    listing->rendered++;
    return true;
}

/* Advances to a name shortly before the prefix, unless the cursor is beyond it. */
static void skip_to_prefix(struct listing *listing)
{
    const char *prefix = listing->filter.prefix;
    if (*prefix == '\0' || g_strcmp0(listing->list.after, prefix) >= 0) return;
    /* No name contains the byte 0xff, which is not valid in UTF-8. */
    g_autofree char *before = g_strconcat(prefix, "\xff", NULL);
    before[strlen(prefix) - 1] -= 1;
    list_advance(&listing->list, before);
}

void children_list(struct request *request)
{
    struct listing *listing = g_new0(struct listing, 1);
    struct waiter_interest *filter = &listing->filter;
    listing->found = child_views_new();
    request_set_data(request, listing, listing_free);
    if (!children_interest(request, filter)) return;
    if (!children_check_application(request)) return;
    if (!name_filter_read(request, ABOUT_OPTIONAL)) return;
    if (!request_flag(request, "failed_run", &listing->failed_run)) return;
    if (!request_flag(request, "keyless", &listing->is_keyless)) return;
    if (!request_flag(request, "specs", &listing->with_specs)) return;
    if (!list_open(&listing->list, request)) return;
    listing->with_sleepers = selects_all_sleepers(filter) && request->about == NULL &&
                             !listing->failed_run && !listing->is_keyless;
    listing->only_sleepers = asks_for_sleepers(request);
    if (listing->only_sleepers && !listing->with_sleepers) {
        response_problem(request, FAULT_INVALID, "/state",
                         "the state 'asleep' needs 'service' or 'prefix', and cannot be combined "
                         "with other filters");
        return;
    }
    if (request->about != NULL && request->about->kind == SELECTS(SERVICE) &&
        filter->service == NULL)
        filter->service = request->about->name; /* uses the index */
    if (listing->with_sleepers && filter->prefix != NULL) skip_to_prefix(listing);
    request->response.shown_index = 0; /* the first batch sets it */
    slices_run(request, list_step, list_respond_data);
}

/* ------------------------------------------------------------------ write */

/* Without ?wait, the body, the ETag and the index are those that this write left, whatever others
 * have changed since. */
void children_respond_written(struct request *request, unsigned status,
                              const struct apply_result *result)
{
    if (result->child == NULL) { /* a repeated request, whose child was removed since */
        response_problem(request, FAULT_NOT_FOUND, "", "'%s' no longer exists",
                         request->arguments[0]);
    } else {
        struct child_view view =
            child_view_acquire_whole(request_read_lock(request), result->child);
        request_read_unlock(request);
        request->response.shown_index = result->index;
        request->response.etag = view.child->modify_index;
        /* Not cached in the record, which a placement or a report is about to replace. */
        response_json(request, status, render_child_text(&view));
        child_view_clear(&view);
    }
}

static void respond_written(struct request *request, unsigned status,
                            const struct apply_result *result)
{
    if (!wait_begin(request, result, status, NULL))
        children_respond_written(request, status, result);
}

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) response_message(request, MHD_HTTP_OK, result->plan->pdata[0]);
    else respond_written(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK, result);
}

/* Must come before spec_canonicalise, after which an explicit "default" looks like no application.
 */
static bool check_supervisor(const Brood__ChildSpec *spec, const char *application,
                             struct fault *fault)
{
    if (application == NULL || strcmp(spec->application, application) == 0 ||
        spec->application == brood__child_spec__application__default_value) {
        return true;
    }
    return fault_set(fault, FAULT_INVALID, "/application",
                     "the application in the body must match '%s' in the path", application);
}

bool children_check_time_zone(const Brood__ChildSpec *spec, const char *at, struct fault *fault)
{
    g_autoptr(GError) error = NULL;
    if (spec->schedule == NULL) return true;
    g_autoptr(GTimeZone) zone = time_zone_load(spec->schedule->time_zone, &error);
    if (zone != NULL) return true;
    g_autofree char *field = g_strconcat(at, "/schedule/time_zone", NULL);
    return fault_set(fault, FAULT_INVALID, field, "%s", error->message);
}

struct spec_reading {
    const char *name, *application, *like; /* from the request's target; each may be NULL */
    Brood__ChildSpec **spec;
};

static bool read_spec(const cJSON *body, void *data, struct fault *fault)
{
    const struct spec_reading *reading = data;
    const char *name = reading->name, *supervisor = reading->application;
    message_free(*reading->spec);
    Brood__ChildSpec *spec = *reading->spec =
        (void *)json_decode(&brood__child_spec__descriptor, body, "", fault);

    if (spec == NULL) return false;
    if (name != NULL && spec->name == NULL) spec->name = g_strdup(name);
    if (name != NULL && strcmp(spec->name, name) != 0)
        return fault_set(fault, FAULT_INVALID, "/name",
                         "the name in the body must match '%s' in the path", name);
    /* It may refer to what it inherits, so the state machine validates the rest. */
    if (reading->like != NULL) {
        if (!name_check(spec->name, "/name", fault)) return false;
        if (!name_check(reading->like, "/like", fault)) return false;
        return spec_check_secrets(spec, fault);
    }
    if (!spec_check(spec, "", fault)) return false;
    if (!children_check_time_zone(spec, "", fault)) return false;
    if (!check_supervisor(spec, supervisor, fault)) return false;
    /* protobuf-c marks an unset string by the pointer to its default, which is not on the heap. */
    if (supervisor != NULL && spec->application == brood__child_spec__application__default_value)
        spec->application = g_strdup(supervisor);
    spec_canonicalise(spec);
    return true;
}

/* The body as a valid, canonical spec. `name` and `application` are what the path says, or NULL.
 * Returns NULL after responding with a problem. */
static Brood__ChildSpec *decode_spec(struct request *request, const char *name,
                                     const char *application)
{
    message_autofree Brood__ChildSpec *spec = NULL;
    struct spec_reading reading = {name, application, request_parameter(request, "like"), &spec};
    bool good = request_read_spec(request, &brood__child_spec__descriptor, read_spec, &reading);
    return good ? g_steal_pointer(&spec) : NULL;
}

/* A run is begun by a POST, so that an Idempotency-Key keeps a repeated request from running the
 * job twice. */
void children_put(struct request *request)
{
    bool begins_run = request->method == HTTP_POST;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    put.has_begins_run = put.begins_run = begins_run;
    if (!request_condition(request, &put.condition)) return;
    bool replaces = !begins_run, adopts = false;
    if (!request_flag(request, "replace", &replaces)) return;
    if (!request_flag(request, "adopt", &adopts)) return;
    put.has_keeps_spec = put.keeps_spec = !replaces;
    put.has_adopt = put.adopt = adopts;
    put.like = (char *)request_parameter(request, "like");
    put.spec = decode_spec(request, request->arguments[0], NULL);
    if (put.spec == NULL) return;
    request_write(request, COMMAND(PUT_CHILD, .put_child = &put), put_done);
    message_free(put.spec);
}

static void create_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) {
        put_done(request, result);
    } else if (result->child == NULL) { /* a repeated request, whose child was removed since */
        response_problem(request, FAULT_NOT_FOUND, "", "'%s' was started, but no longer exists",
                         request->arguments[0]);
    } else {
        respond_written(request, MHD_HTTP_CREATED, result);
    }
}

/* POST /v1/applications/{name}/children */
void children_create(struct request *request)
{
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    put.spec = decode_spec(request, NULL, request->arguments[0]);
    if (put.spec == NULL) return;
    request_set_name(request, put.spec->name);
    put.has_create_only = put.create_only = true;
    request_write(request, COMMAND(PUT_CHILD, .put_child = &put), create_done);
    message_free(put.spec);
}

/* ------------------------------------------------------------------ actions */

static void action_done(struct request *request, struct apply_result *result)
{
    /* A start that would create a key has no child to show. */
    if (request->dry_run && result->created) response_put_action(request, MHD_HTTP_OK, result);
    else respond_written(request, MHD_HTTP_OK, result);
}

static void write_action(struct request *request, void *data)
{
    Brood__ChildRequest *command = data;
    bool removes = command->kind == BROOD__CHILD_REQUEST__KIND__REMOVE;
    request_write(request, COMMAND(CHILD_REQUEST, .child_request = command),
                  removes ? wait_for_removal : action_done);
}

/* A request that would be refused anyway, and a dry run, do not wake the key. */
static void act_on_worker(struct request *request, Brood__ChildRequest *command)
{
    if (!wait_check(request)) return;
    Brood__Caller caller = auth_caller(request);
    Brood__Command *whole = COMMAND(CHILD_REQUEST, .child_request = command);
    whole->caller = &caller;
    struct apply_result tried = {0};
    shared_state_try(request->thread->plane->state, whole, &tried);
    bool is_valid = tried.fault.code == FAULT_NONE || tried.needs_worker;
    /* The condition has held, and the wake-up changes the ETag. */
    if (tried.needs_worker) command->condition = NULL;
    if (request->dry_run && tried.needs_worker) action_done(request, &tried);
    else if (request->dry_run || !is_valid || command->rebind) write_action(request, command);
    else workers_await(request, write_action, message_copy(&command->base), message_free);
    apply_result_clear(&tried);
}

/* `body` supplies the command's fields of the same names. It may be NULL. */
static void act(struct request *request, Brood__ChildRequest__Kind kind,
                const ProtobufCMessage *body)
{
    Brood__ChildRequest command = BROOD__CHILD_REQUEST__INIT;
    bool force = false;
    if (!request_flag(request, "force", &force)) return;
    if (!request_condition(request, &command.condition)) return;
    command.name = (char *)request->arguments[0];
    command.kind = kind;
    command.has_force = command.force = force;
    if (body != NULL) message_borrow_fields(&command.base, body);
    bool is_key = key_name_key(command.name) != NULL;
    if (is_key && request->route->needs_worker && request->caller.denial == NULL)
        act_on_worker(request, &command);
    else write_action(request, &command);
}

void children_act(struct request *request)
{
    if (request_check_empty(request)) act(request, request->route->action, NULL);
}

void children_start(struct request *request)
{
    message_autofree Brood__WorkerPut *body =
        request_decode(request, &brood__worker_put__descriptor);
    if (body != NULL) act(request, BROOD__CHILD_REQUEST__KIND__START, &body->base);
}

void children_restart(struct request *request)
{
    message_autofree Brood__ChildRestartRequest *body =
        request_decode(request, &brood__child_restart_request__descriptor);
    if (body != NULL) act(request, BROOD__CHILD_REQUEST__KIND__RESTART, &body->base);
}

void children_move(struct request *request)
{
    message_autofree Brood__MoveRequest *body =
        request_decode(request, &brood__move_request__descriptor);
    if (body != NULL) act(request, BROOD__CHILD_REQUEST__KIND__MOVE, &body->base);
}

bool children_check_signal(struct request *request, const char *signal)
{
    if (signal == NULL)
        return response_problem(request, FAULT_INVALID, "/signal", "'signal' is required");
    if (signal_from_name(signal) != 0) return true;
    return response_problem(request, FAULT_INVALID, "/signal",
                            "unknown signal '%s'; use a name such as SIGHUP", signal);
}

void children_signal(struct request *request)
{
    message_autofree Brood__SignalRequest *body =
        request_decode(request, &brood__signal_request__descriptor);
    if (body != NULL && children_check_signal(request, body->signal))
        act(request, BROOD__CHILD_REQUEST__KIND__SIGNAL, &body->base);
}
