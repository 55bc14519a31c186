#include "http/api/problems.h"

#include "controlplane/decide/problems.h"
#include "http/api/alarms.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "lib/base/clock.h"
#include "lib/base/message.h"

static void add_alarm(const Brood__Alarm *alarm, void *search)
{
    problem_search_add_alarm(search, alarm);
}

Brood__ClusterProblems *problems_find(struct request *request)
{
    struct problem_search *search = problem_search_new(request->caller.rules, clock_wall_ms());
    alarms_each(request->thread, request_read_lock(request), add_alarm, search);
    request_read_unlock(request);
    alarms_each_of_followers(request->thread, add_alarm, search);
    uint64_t index = request->shown_index;
    for (bool more = true; more;) {
        more = problem_search_step(search, request_read_lock(request));
        request_read_unlock(request);
    }
    request->shown_index = index; /* later changes may be missing from the first steps */
    return problem_search_finish(search);
}

void problems_list(struct request *request)
{
    http_thread_status(request->thread);
    message_autofree Brood__ClusterProblems *problems = problems_find(request);
    response_message(request, MHD_HTTP_OK, &problems->base);
}
