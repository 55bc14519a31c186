/* applications.c — /v1/applications: the list, one application, its settings, and its releases. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/views/application_views.h"

#include <string.h>

#define TOPIC(name) (1u << BROOD__EVENT__TOPIC__##name)

/* Events do not name their application, so any change of a workload ends a blocking query. */
bool applications_interest(struct request *request, struct waiter_interest *interest)
{
    (void)request;
    *interest = (struct waiter_interest){.kind = WAITER_EVENTS,
                                         .state = -1,
                                         .topics = TOPIC(CHILD) | TOPIC(SERVICE) |
                                                   TOPIC(APPLICATION) | TOPIC(ROLLOUT)};
    return true;
}

/* ------------------------------------------------------------------ the list */

struct filter {
    const char *application; /* or NULL */
    bool with_jobs, with_removed;
};

/* Returns false after responding with a problem. */
static bool read_filter(struct request *request, struct filter *filter)
{
    *filter = (struct filter){.application = request_parameter(request, "application"),
                              .with_jobs = true};
    if (!request_flag(request, "removed", &filter->with_removed)) return false;
    if (request_parameter(request, "jobs") == NULL) return true;
    return request_flag(request, "jobs", &filter->with_jobs);
}

/* One that a manifest has named lingers after its last workload, and would only be in the way. */
static bool is_put_explicitly(const struct application_view *view)
{
    return view->is_supervisor && view->settings != NULL && !view->settings->by_manifest;
}

/* Returns NULL if the application is not listed. */
static Brood__Application *describe_listed(const struct application_view *view,
                                           const struct filter *filter)
{
    if (filter->application != NULL && strcmp(filter->application, view->name) != 0) return NULL;
    message_autofree Brood__Application *shown =
        application_describe(view, &(struct application_query){0});
    if (shown->removed) return filter->with_removed ? g_steal_pointer(&shown) : NULL;
    if (shown->n_workloads == 0) return is_put_explicitly(view) ? g_steal_pointer(&shown) : NULL;
    bool is_job = !view->is_supervisor && strcmp(shown->workloads[0]->kind, "job") == 0;
    return is_job && !filter->with_jobs ? NULL : g_steal_pointer(&shown);
}

static bool list_next(struct request *request)
{
    struct list *list = request->data;
    struct filter filter;
    if (!read_filter(request, &filter)) return false;

    struct application_view view;
    message_autofree Brood__Application *shown = NULL;
    const struct state *state = request_read_lock_again(request);
    g_autofree char *name = g_strdup(application_candidate_after(state, list->after));
    if (name != NULL && application_view_init(&view, state, request->caller.rules, name))
        shown = describe_listed(&view, &filter);
    request_read_unlock(request);

    if (shown != NULL) {
        if (!list_has_capacity(list)) return false;
        list_add_message(list, name, &shown->base);
    }
    list_advance(list, name);
    return name != NULL;
}

void applications_list(struct request *request)
{
    if (children_check_application(request)) list_run(request, list_next);
}

/* ------------------------------------------------------------------ one application */

/* Finds the application in the path, and keeps the read lock. Otherwise releases the lock, responds
 * with a problem, and returns false. */
static bool lock_application(struct request *request, struct application_view *view)
{
    struct fault fault = {.code = FAULT_NONE};
    const struct state *state = request_read_lock(request);
    if (application_view_find(view, state, request->caller.rules, request->arguments[0], &fault))
        return true;
    request_read_unlock(request);
    return response_fault(request, &fault);
}

void applications_get(struct request *request)
{
    struct application_query query = {
        .workloads_after = request_parameter(request, "workloads_after"), .with_details = true};
    struct application_view view;
    if (!lock_application(request, &view)) return;
    message_autofree Brood__Application *shown = application_describe(&view, &query);
    request_read_unlock(request);
    request->response.etag = shown->modify_index;
    request->response.outruns_etag = true; /* which covers only the settings */
    response_message(request, MHD_HTTP_OK, &shown->base);
}

static void put_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) {
        response_put_action(request, MHD_HTTP_OK, result);
        return;
    }
    message_autofree Brood__Application *shown = application_describe_written(
        request_read_lock(request), request->caller.rules, result->supervisor);
    request_read_unlock(request);
    request->response.etag = shown->modify_index;
    request->response.shown_index = result->index;
    response_message(request, result->created ? MHD_HTTP_CREATED : MHD_HTTP_OK, &shown->base);
}

struct settings_reading {
    const char *name; /* in the path */
    Brood__ApplicationSettings **spec;
};

static bool read_settings(const cJSON *body, void *data, struct fault *fault)
{
    const struct settings_reading *reading = data;
    message_free(*reading->spec);
    Brood__ApplicationSettings *spec = *reading->spec =
        (void *)json_decode(&brood__application_settings__descriptor, body, "", fault);
    if (spec == NULL) return false;
    if (spec->name == NULL) spec->name = g_strdup(reading->name);
    if (strcmp(spec->name, reading->name) == 0) return supervisor_check(spec, "", fault);
    return fault_set(fault, FAULT_INVALID, "/name",
                     "the name in the body must match '%s' in the path", reading->name);
}

void applications_put(struct request *request)
{
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    struct settings_reading reading = {request->arguments[0], &put.spec};

    if (!request_condition(request, &put.condition)) return;
    if (request_read_spec(request, &brood__application_settings__descriptor, read_settings,
                          &reading))
        request_write(request, COMMAND(PUT_SUPERVISOR, .put_supervisor = &put), put_done);
    message_free(put.spec);
}

static void delete_done(struct request *request, struct apply_result *result)
{
    Brood__WorkloadsResponse response = BROOD__WORKLOADS_RESPONSE__INIT;
    g_autoptr(GPtrArray) steps = g_ptr_array_new();
    message_autofree Brood__JsonValue *plan = render_plan(steps);
    response.plan = plan;
    request->response.shown_index = result->index;
    if (!wait_begin(request, result, MHD_HTTP_OK, &response.base))
        response_message(request, request->dry_run ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED,
                         &response.base);
}

/* Removes the workloads in a release, which can be rolled back. The application itself is deleted
 * only with `forget`, or if no workload, secret or way back is lost with it. */
void applications_delete(struct request *request)
{
    Brood__DeleteSupervisor command = BROOD__DELETE_SUPERVISOR__INIT;
    bool forget = false, force = false;
    if (!request_flag(request, "forget", &forget)) return;
    if (!request_flag(request, "force", &force)) return;
    command.name = (char *)request->arguments[0];
    bool is_unused = application_is_unused(request_read_lock(request), command.name);
    request_read_unlock(request);
    if (!request_condition(request, &command.condition)) return;
    if (!forget && command.condition != NULL) {
        response_problem(request, FAULT_INVALID, "",
                         "If-Match and If-None-Match need 'forget', because the ETag of an "
                         "application does not cover its workloads");
        return;
    }
    if (!forget && !is_unused) {
        workloads_act_on_application(request);
        return;
    }
    if (!request_check_empty(request)) return;
    command.has_force = command.force = force;
    command.has_if_unused = command.if_unused = !forget;
    request->goal = GOAL_SUPERVISOR_REMOVED;
    request_write(request, COMMAND(DELETE_SUPERVISOR, .delete_supervisor = &command), delete_done);
}

void releases_list(struct request *request)
{
    struct application_view view;
    if (!lock_application(request, &view)) return;
    g_autoptr(GPtrArray) releases = application_describe_releases(&view, 0);
    request_read_unlock(request);
    struct list list;
    list_init(&list, request);
    EACH_POINTER (const Brood__ApplicationRelease, release, releases)
        list_add_message(&list, NULL, &release->base);
    list_respond(&list);
}

/* ------------------------------------------------------------------ one release */

/* Specs are compared in slices and without the lock, because a release can change thousands. */
struct comparison {
    Brood__ApplicationRelease *release;
    GPtrArray *before, *after; /* a reference to a spec, or NULL, for each of its changes */
    size_t compared;
};

static void comparison_free(void *data)
{
    struct comparison *comparison = data;
    message_free(comparison->release);
    g_ptr_array_unref(comparison->before);
    g_ptr_array_unref(comparison->after);
    g_free(comparison);
}

static struct spec *readable_spec(const struct application_view *view,
                                  const struct release_entry *entry)
{
    if (entry == NULL || entry->revision == NULL) return NULL;
    return entry_is_readable(view->record, entry, view->token) ? spec_ref(entry_spec(entry)) : NULL;
}

/* Takes ownership of `release`. */
static struct comparison *comparison_new(const struct application_view *view,
                                         Brood__ApplicationRelease *release)
{
    struct comparison *comparison = g_new0(struct comparison, 1);
    comparison->release = release;
    comparison->before = g_ptr_array_new_with_free_func((GDestroyNotify)spec_unref);
    comparison->after = g_ptr_array_new_with_free_func((GDestroyNotify)spec_unref);
    EACH_REPEATED (const Brood__ReleaseChange, change, release, changes) {
        const struct release_entry *entry =
            application_entry(view->record, change->name, release->number);
        const struct release_entry *earlier =
            entry != NULL ? entry_predecessor(view->record, entry) : NULL;
        g_ptr_array_add(comparison->before, readable_spec(view, earlier));
        g_ptr_array_add(comparison->after, readable_spec(view, entry));
    }
    return comparison;
}

static bool compare_next(struct request *request)
{
    struct comparison *comparison = request->data;
    size_t i = comparison->compared;
    if (i == comparison->release->n_changes) return false;
    comparison->compared += 1;
    if (comparison->before->pdata[i] == NULL || comparison->after->pdata[i] == NULL) return true;
    message_autofree Brood__ChildSpec *before = spec_unpack(comparison->before->pdata[i]);
    message_autofree Brood__ChildSpec *after = spec_unpack(comparison->after->pdata[i]);
    comparison->release->changes[i]->diff = render_diff(before, after);
    return true;
}

static void respond_compared(struct request *request)
{
    const struct comparison *comparison = request->data;
    response_message(request, MHD_HTTP_OK, &comparison->release->base);
}

void releases_get(struct request *request)
{
    const char *text = request->arguments[1];
    guint64 number = 0;
    if (!g_ascii_string_to_unsigned(text, 10, 1, G_MAXINT64, &number, NULL)) {
        response_problem(request, FAULT_NOT_FOUND, "", "'%s' is not a release number", text);
        return;
    }
    struct application_view view;
    if (!lock_application(request, &view)) return;
    g_autoptr(GPtrArray) found = application_describe_releases(&view, number);
    struct comparison *comparison =
        found->len > 0 ? comparison_new(&view, g_ptr_array_steal_index(found, 0)) : NULL;
    request_read_unlock(request);
    if (comparison == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "",
                         "release %s of '%s' does not exist, or is no longer kept", text,
                         request->arguments[0]);
        return;
    }
    request_set_data(request, comparison, comparison_free);
    slices_run(request, compare_next, respond_compared);
}
