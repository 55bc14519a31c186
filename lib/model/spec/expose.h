/* expose.h — the spec's `expose`, and the host names by which the proxy knows a workload
 * (docs/guides/proxy.md). Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_EXPOSE_H
#define BROOD_MODEL_SPEC_EXPOSE_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

#define EXPOSE_KEY_SEPARATOR "--"
#define EXPOSE_WILDCARD "*."
/* Stands for a key in a URL. No real host name has it, because those are in lower case. */
#define EXPOSE_ANY_KEY "KEY"
/* The service that `brood proxy enable` creates, and the proxy's option for a key header. */
#define EXPOSE_PROXY_SERVICE "proxy"
#define EXPOSE_KEY_HEADER_OPTION "key-header"
/* These words are in the reason of a child that listens on another port than the checked one. */
#define EXPOSE_WRONG_PORT "the program listens on port"
/* Unless the cluster has a proxy_url. */
#define EXPOSE_URL_DEFAULT "http://localhost:4780"

/* Sets an omitted `expose.port`, and declares that port if the spec has none. The spec must own its
 * parts. This precedes validation, because other fields may refer to the port. */
void expose_imply_port(Brood__ChildSpec *spec);
/* The part of spec_check that concerns `expose`. `at` is the path of the spec. */
bool expose_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);
/* Whether `label` is the exposed port. */
bool expose_has_port(const Brood__ChildSpec *spec, const char *label);
/* The number that the spec gives to that port; 0 if it gives none, or has no `expose`. */
uint32_t expose_fixed_port(const Brood__ChildSpec *spec);
/* How long a planned stop keeps serving for the requests in progress; 0 without `expose`. */
uint64_t expose_drain_ms(const Brood__ChildSpec *spec);

/* Whether KEY--WORKLOAD is one label of a host name, which a wildcard certificate covers. */
bool expose_key_fits_label(const char *workload, const char *key);
/* Returns the wildcard that covers `host`, for g_free; NULL if it has only one label. */
char *expose_wildcard_of(const char *host);
/* Splits `host`, which is in lower case and has no port, if it is below `domain`: overwrites its
 * separators, and sets `*key` to NULL if it has none. Only one label can hold a key; with more,
 * `*workload` has them all, and so is no exposed workload's name. Returns false, and changes
 * nothing, if `host` is not below `domain`. */
bool expose_split_host(char *host, const char *domain, const char **workload, const char **key);

/* Whether `url` is SCHEME://DOMAIN[:PORT] in lower case, with the scheme http or https. */
bool expose_url_is_valid(const char *url);
/* The domain of such a URL, for g_free. */
char *expose_url_domain(const char *url);

/* How visitors reach the proxy. */
struct expose_proxy {
    const char *url;     /* valid */
    bool has_key_header; /* it takes keys from a header, and refuses host names that have one */
};
/* These return a string for g_free. The URL of a workload, or with `is_on_demand` the pattern of
 * its keys' URLs, which has EXPOSE_ANY_KEY unless the proxy has a key header. */
char *expose_workload_url(const Brood__Expose *expose, struct expose_proxy proxy,
                          const char *workload, bool is_on_demand);
/* The URL whose host name leads to this key. NULL if there is none. */
char *expose_key_url(const Brood__Expose *expose, struct expose_proxy proxy, const char *workload,
                     const char *key);
/* The value of BROOD_URL. `key` is NULL unless the child is a worker. With a key header, a key gets
 * the URL of its service. Otherwise the result is NULL if no host name leads to the key. */
char *expose_child_url(const Brood__Expose *expose, struct expose_proxy proxy, const char *workload,
                       const char *key);

#endif
