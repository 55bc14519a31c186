/* manifest_export.h — services and children, as the API shows them, in the form that `brood apply`
 * takes. Applying the result changes nothing. Pure. Variables are not escaped. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_EXPORT_H
#define BROOD_CLI_MANIFEST_MANIFEST_EXPORT_H

#include <cjson/cJSON.h>

/* A child's spec as an entry, if `service` is NULL. Otherwise the service with `spec`, one of its
 * revisions, as its template: an entry with `count`, or a manifest around that entry if the service
 * has an update policy. For cJSON_Delete. */
cJSON *manifest_export(const cJSON *service, const cJSON *spec);

/* Appends the manifests of one supervisor to the array `manifests`. `services` and `children` are
 * arrays that may also have those of other supervisors. An update policy is a setting of a whole
 * manifest, so there is one manifest for each policy; and more if the size limit requires it. */
void manifest_export_supervisor(cJSON *manifests, const cJSON *supervisor, const cJSON *services,
                                const cJSON *children);

#endif
