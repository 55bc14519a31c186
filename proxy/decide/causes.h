/* causes.h — why the proxy has not delivered a program's complete response. The includer defines
 * CAUSE(constant, name, status, error, text); there is deliberately no include guard.
 *
 * `name` appears in the access log, the metrics and the Proxy-Status header, and `error` is the
 * error type of that header (RFC 9209). `text` is for visitors, and so reveals nothing internal.
 * `status` is sent only if no response has begun. docs/guides/proxy.md lists the causes. */

CAUSE(INVALID_REQUEST, "invalid_request", 400, "http_request_error",
      "The request is malformed or ambiguous.")
CAUSE(USER_DENIED, "user_denied", 403, "http_request_denied",
      "This local user may not use the proxy. A child needs 'api: {visit: all}' in its spec, and "
      "another program's user needs the proxy's option --allow-user.")
CAUSE(ADDRESS_DENIED, "address_denied", 403, "http_request_denied",
      "This proxy serves only the proxy in front of it.")
CAUSE(UNTRUSTED_KEY, "untrusted_key", 403, "http_request_denied",
      "The key header is not accepted from this address.")
CAUSE(UNKNOWN_HOST, "unknown_host", 404, "destination_not_found",
      "No service has this host name. A service is at SERVICE.DOMAIN, and a key at "
      "KEY--SERVICE.DOMAIN.")
CAUSE(UNKNOWN_KEY, "unknown_key", 404, "destination_not_found", "The service has no such key.")
CAUSE(REQUEST_TIMEOUT, "request_timeout", 408, "http_request_error",
      "The request did not arrive in time.")
CAUSE(LIMIT_REACHED, "limit_reached", 429, "destination_unavailable",
      "The service has reached one of its limits.")
CAUSE(TOO_MANY_CONNECTIONS, "too_many_connections", 429, "connection_limit_reached",
      "The proxy is nearly full, and this program has the most connections.")
CAUSE(HEAD_TOO_LARGE, "head_too_large", 431, "http_request_error",
      "The request has too many or too large headers.")
/* 499 is never sent. It is logged, as by nginx. */
CAUSE(CLIENT_LEFT, "client_left", 499, "http_request_error", "")
CAUSE(CLIENT_STALLED, "client_stalled", 499, "http_request_error", "")
CAUSE(PROXY_STOPPED, "proxy_stopped", 499, "proxy_internal_error", "")

CAUSE(NO_RESPONSE, "no_response", 502, "connection_terminated",
      "The program closed the connection. It may have executed the request.")
CAUSE(INVALID_RESPONSE, "invalid_response", 502, "http_protocol_error",
      "The program's response is not valid. It may have executed the request.")
CAUSE(INCOMPLETE_RESPONSE, "incomplete_response", 502, "http_response_incomplete",
      "The program's response broke off.")
CAUSE(REVOKED, "revoked", 502, "connection_terminated",
      "The connection to the program was closed. It may have executed the request.")
CAUSE(GAVE_WAY, "gave_way", 502, "connection_terminated",
      "The program was stopped to make room for another. It may have executed the request.")
/* Not 503, which invites the client to repeat a request that has been executed. */
CAUSE(SAVE_FAILED, "save_failed", 502, "proxy_internal_error",
      "The request may have been executed, but its changes are not confirmed as saved.")

CAUSE(STARTING, "starting", 503, "destination_unavailable", "The program is starting.")
CAUSE(STOPPED, "stopped", 503, "destination_unavailable", "The service is stopped.")
CAUSE(START_FAILED, "start_failed", 503, "destination_unavailable",
      "The program has failed to start.")
CAUSE(WRONG_PORT, "wrong_port", 503, "connection_refused",
      "The program listens on the wrong port. It must use $PORT, or its manifest must name the "
      "port, as in 'ports: {http: 8000}'. 'brood status' shows where it listens.")
CAUSE(UNPLACED, "unplaced", 503, "destination_unavailable",
      "No node can run the program at present.")
CAUSE(PROXY_DENIED, "proxy_denied", 503, "proxy_configuration_error",
      "The proxy is not allowed to reach the program.")

CAUSE(NOT_READY, "not_ready", 504, "destination_unavailable",
      "The program did not become ready in time, or does not listen on $PORT. Its operator finds "
      "the reason with 'brood status'.")
CAUSE(SERVERS_UNREACHABLE, "servers_unreachable", 504, "destination_unavailable",
      "The program cannot be started or found at present.")
CAUSE(NODE_UNREACHABLE, "node_unreachable", 504, "destination_ip_unroutable",
      "The program's machine cannot be reached.")
CAUSE(CONNECT_FAILED, "connect_failed", 504, "connection_refused",
      "The program does not accept connections.")
CAUSE(RESPONSE_TIMEOUT, "response_timeout", 504, "http_response_timeout",
      "The program did not respond in time. It may have executed the request.")
CAUSE(SAVE_TIMEOUT, "save_timeout", 504, "proxy_internal_error",
      "The request may have been executed, but its changes are not confirmed as saved.")

#undef CAUSE
