/* bucket_xml.h — reads the XML responses of S3, which are not trusted. Pure; any thread. */
#ifndef BROOD_OBJECTS_BUCKET_XML_H
#define BROOD_OBJECTS_BUCKET_XML_H

#include <glib.h>

/* Reads a ListBucketResult. Returns its keys, for g_ptr_array_unref. If more follow, it sets
 * `*token` to what requests them, for g_free. NULL with ERROR_INVALID, also if more are announced
 * but there are none. */
GPtrArray *bucket_xml_read_listing(const char *text, size_t size, char **token, GError **error);
/* The code in an error response, such as "NoSuchKey", for g_free. NULL unless there is a short one
 * of letters and digits. The message is ignored, because it may quote the request. */
char *bucket_xml_read_error(const char *text, size_t size);

#endif
