#include "http/api/authority.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "raft_fsm/store/sealed_secrets.h"

Brood__Authority *authority_for_request(struct request *request)
{
    const Brood__Authority *stored = state_authority(request_read_lock(request));
    Brood__Authority *copy = stored != NULL ? message_copy(&stored->base) : NULL;
    request_read_unlock(request);
    if (copy == NULL)
        response_problem(request, FAULT_CONFLICT, "",
                         "this cluster does not issue its own certificates, because it was not "
                         "created by 'brood init'");
    return copy;
}
