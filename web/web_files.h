/* web_files.h — the dashboard's files and the API's description, compiled into the program.
 * The table is made from web/ at build time by embed.sh. Everything in it is constant and lives as
 * long as the program; any thread may read it. */
#ifndef BROOD_WEB_WEB_FILES_H
#define BROOD_WEB_WEB_FILES_H

#include <stddef.h>

struct web_file {
    const char *path; /* of the URL: "/" is the page itself, others are such as "/app.js" */
    const char *type; /* for Content-Type, with its charset where it has one */
    const unsigned char *content;
    size_t size;
    const char *etag; /* a checksum of the content, quoted for the ETag header */
};

/* Send the page with this Content-Security-Policy: nothing in web/ needs more. */
#define WEB_CONTENT_SECURITY_POLICY                                                                \
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; "                \
    "img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

extern const struct web_file web_files[];
extern const size_t web_file_count;

/* The file whose path is "/" and `name`, or NULL. */
const struct web_file *web_file_find(const char *name);

#endif
