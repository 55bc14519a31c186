/* file_upload.h — PUT /v1/children/{name}/files?path=FILE. HTTP thread of the leader only. */
#ifndef BROOD_HTTP_API_OBJECTS_FILE_UPLOAD_H
#define BROOD_HTTP_API_OBJECTS_FILE_UPLOAD_H

#include "http/core/request.h"

/* Whether the request writes one file, and does not replace all of them. */
bool file_upload_is_meant(const struct request *request);
/* Handles it, whether its body is still to come or it has none. */
void file_upload_begin(struct request *request);

#endif
