#include "http/api/name_filter.h"
#include "http/api/handlers.h"
#include "http/core/response.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/workloads.h"

static bool is_key(const struct selection *about)
{
    return about->kind == SELECTS(CHILD) && strchr(about->name, '/') != NULL;
}

bool name_filter_read(struct request *request, enum about_need need)
{
    const char *text = request_parameter(request, "about");
    if (text == NULL)
        return need != ABOUT_REQUIRED || response_problem(request, FAULT_INVALID, "/about",
                                                          "query parameter 'about' is required");
    struct fault fault = {.code = FAULT_NONE};
    const struct state *state = request_read_lock(request);
    selection_free(request->about);
    request->about = selection_new(state, text);
    if (selection_check_unambiguous(request->about, &fault) &&
        selection_is_readable(request->about, state, request->caller.rules, &fault) &&
        need != ABOUT_HISTORY && !selection_exists(request->about, state))
        fault_set(&fault, FAULT_NOT_FOUND, "", "%s '%s' not found",
                  is_key(request->about) ? "key" : "service, child, rollout, application or node",
                  text);
    request_read_unlock(request);
    if (fault.code == FAULT_NONE) return true;
    return response_fault(request, &fault);
}

/* The workloads of an application, while they are written: first those without a count. */
struct workloads {
    GPtrArray *children;
    guint next_child;
    char *last_service;
    bool has_begun, has_items;
};

static void workloads_free(void *data)
{
    struct workloads *workloads = data;
    g_ptr_array_unref(workloads->children);
    g_free(workloads->last_service);
    g_free(workloads);
}

static void write_workload(GString *out, struct workloads *workloads, const char *name)
{
    Brood__Selection__Workload workload = BROOD__SELECTION__WORKLOAD__INIT;
    workload.name = (char *)name;
    g_autofree char *text = json_encode_text(&workload.base, NULL);
    if (workloads->has_items) g_string_append_c(out, ',');
    g_string_append(out, text);
    workloads->has_items = true;
}

/* Returns false if no workload is left. */
static bool write_next_workload(struct request *request, const struct state *state, GString *out)
{
    struct workloads *workloads = request->data;
    if (workloads->next_child < workloads->children->len) {
        const struct child_record *child = workloads->children->pdata[workloads->next_child];
        workloads->next_child++;
        if (child->spec->service != NULL) return true;
        if (child_is_single(child) && state_service(state, child->name) == NULL)
            write_workload(out, workloads, child->name);
        return true;
    }
    EACH_SERVICE (service, state, workloads->last_service) {
        if (!selection_has_service(request->about, service)) continue;
        write_workload(out, workloads, service->name);
        g_free(workloads->last_service);
        workloads->last_service = g_strdup(service->name);
        return true;
    }
    return false;
}

static bool write_supervisor(struct request *request, GString *out)
{
    struct workloads *workloads = request->data;
    if (!workloads->has_begun)
        g_string_append_printf(out, "{\"kind\":\"application\",\"name\":\"%s\",\"workloads\":[",
                               request->about->name);
    workloads->has_begun = true;
    bool more = true;
    const struct state *state = request_read_lock_again(request);
    for (unsigned i = 0; i < SLICES_STEP_RECORDS && more; i++)
        more = write_next_workload(request, state, out);
    request_read_unlock(request);
    if (!more) g_string_append(out, "]}");
    return more;
}

/* The application of the selected service or child, for g_free; NULL for other kinds. */
static char *find_application(struct request *request)
{
    const struct selection *about = request->about;
    if (about->kind != SELECTS(SERVICE) && about->kind != SELECTS(CHILD)) return NULL;
    const struct state *state = request_read_lock(request);
    const struct workload *workload = state_workload(state, about->name);
    const struct child_record *child = state_child(state, about->name);
    char *application = NULL;
    if (workload != NULL)
        application = g_strdup(application_name(about->name, workload->wanted->spec));
    else if (child != NULL) application = g_strdup(child_application(child));
    request_read_unlock(request);
    return application;
}

void name_filter_resolve(struct request *request)
{
    if (!name_filter_read(request, ABOUT_REQUIRED)) return;
    if (request->about->kind != SELECTS(APPLICATION)) {
        Brood__Selection response = BROOD__SELECTION__INIT;
        response.kind = request->about->kind;
        response.name = (char *)request->about->name;
        g_autofree char *application = find_application(request);
        response.application = application;
        response_message(request, MHD_HTTP_OK, &response.base);
        return;
    }
    /* Names are not secret. Omitting some would make an operation on all of them look complete. */
    struct workloads *workloads = g_new0(struct workloads, 1);
    workloads->children = state_supervised(request_read_lock(request), request->about->name);
    request_read_unlock(request);
    request_set_data(request, workloads, workloads_free);
    slices_respond(request, "application/json", write_supervisor);
}
