/* origin.h — recognises the requests that a foreign web page makes a browser send. Pure.
 * Arguments are the values of headers; NULL: not sent. */
#ifndef BROOD_BASE_ORIGIN_H
#define BROOD_BASE_ORIGIN_H

/* Sent by brood's own programs, which may therefore call a server by any name. No page can set a
 * header that begins with "Sec-" (Fetch Standard, "forbidden request-header"). */
#define ORIGIN_PROGRAM_HEADER "Sec-Brood-Program"

/* Protects against DNS rebinding, where a page's own name is made to resolve to this machine.
 * Accepts IP addresses, localhost, and `names` (NULL-terminated, or NULL), which may have a port
 * and begin with "*.". A name without a dot cannot be public, so it is accepted too, unless the
 * request has an Origin. */
bool origin_host_is_known(const char *host, const char *origin, const char *const *names);

/* Protects against cross-site requests. Returns true if Origin is absent or matches Host. */
bool origin_is_same(const char *origin, const char *host);
/* A proxy may pass on Host without its port (nginx's $host). Is Origin that host with a port, and
 * does the browser confirm that the page is of the origin to which it sent the request? */
bool origin_is_same_but_for_port(const char *origin, const char *host, const char *fetch_site);
/* Does Sec-Fetch-Site name another origin? An image or a script is fetched without Origin. */
bool origin_site_is_foreign(const char *fetch_site);

#endif
