/* child_actions.c — what may be asked of a child that exists: start, stop, restart, move, signal.
 */
#include "http/api/child_wait.h"
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/response.h"
#include "model/spec.h"

#include <string.h>

void children_request(struct request *request, Brood__ChildRequest__Kind kind, const char *node,
                      const char *signal, write_done done)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__ChildRequest asked = BROOD__CHILD_REQUEST__INIT;
    Brood__Condition condition;

    if (!writing_condition(request, &condition, &asked.condition)) return;
    asked.name = (char *)request->arguments[0];
    asked.kind = kind;
    asked.node = (char *)node;
    asked.signal = (char *)signal;
    command.kind_case = BROOD__COMMAND__KIND_CHILD_REQUEST;
    command.child_request = &asked;
    writing_propose(request, &command, done);
}

static void reached(struct request *request, unsigned status)
{
    children_answer(request, status, request->arguments[0]);
}

static void action_done(struct request *request, struct apply_result *result)
{
    struct child_wait wait;

    if (!child_wait_parse(request, &wait)) return;
    if (wait.until != CHILD_WAIT_NOT && !request->dry_run) {
        child_wait_start(request, &wait, request->arguments[0], result->child, MHD_HTTP_OK,
                         reached);
    } else {
        children_answer_result(request, MHD_HTTP_OK, result);
    }
}

static void act(struct request *request, Brood__ChildRequest__Kind kind)
{
    struct child_wait wait;
    if (child_wait_parse(request, &wait) && request_check_empty(request))
        children_request(request, kind, NULL, NULL, action_done);
}

void children_start(struct request *request)
{
    act(request, BROOD__CHILD_REQUEST__KIND__START);
}

void children_stop(struct request *request)
{
    act(request, BROOD__CHILD_REQUEST__KIND__STOP);
}

void children_restart(struct request *request)
{
    act(request, BROOD__CHILD_REQUEST__KIND__RESTART);
}

void children_move(struct request *request)
{
    struct child_wait wait;
    Brood__MoveRequest *body = NULL;

    if (!child_wait_parse(request, &wait)) return;
    body = request_decode(request, &brood__move_request__descriptor);
    if (body == NULL) return;
    children_request(request, BROOD__CHILD_REQUEST__KIND__MOVE, body->node, NULL, action_done);
    brood__move_request__free_unpacked(body, NULL);
}

static void signal_done(struct request *request, struct apply_result *result)
{
    children_answer_result(request, MHD_HTTP_OK, result);
}

void children_signal(struct request *request)
{
    Brood__SignalRequest *body = request_decode(request, &brood__signal_request__descriptor);

    if (body == NULL) return;
    if (body->signal == NULL || signal_from_name(body->signal) == 0) {
        response_problem(request, FAULT_INVALID, "/signal",
                         body->signal == NULL
                             ? "'signal' is missing%s"
                             : "there is no signal '%s'; give its name, such as SIGHUP",
                         body->signal == NULL ? "" : body->signal);
    } else {
        children_request(request, BROOD__CHILD_REQUEST__KIND__SIGNAL, NULL, body->signal,
                         signal_done);
    }
    brood__signal_request__free_unpacked(body, NULL);
}
