/* name_filter.h — the query parameter ?about=NAME, which limits a read to what belongs to that
 * name. HTTP thread only. */
#ifndef BROOD_HTTP_API_NAME_FILTER_H
#define BROOD_HTTP_API_NAME_FILTER_H

#include "http/core/request.h"
#include "raft_fsm/views/selection.h"

enum about_need {
    ABOUT_HISTORY,  /* the parameter is optional, and may name something that has been removed */
    ABOUT_OPTIONAL, /* if it is given, the name must exist */
    ABOUT_REQUIRED,
};

/* Sets `request->about`, which stays NULL without the parameter. Takes the read lock. Returns false
 * after responding with a problem. */
bool name_filter_read(struct request *request, enum about_need need);

#endif
