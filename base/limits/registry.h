/*
 * Limits of requests to registries.
 */
#pragma once

#define LIMIT_REGISTRY_CONNECT_S 15   /* for the DNS lookup, the connection and the handshake */
#define LIMIT_REGISTRY_RESPONSE_S 120 /* until a response begins; caches can be slow */
#define LIMIT_REGISTRY_COMMIT_S 300   /* the same for a PUT, whose blob the registry verifies */
#define LIMIT_REGISTRY_STALL_S 30     /* without a byte, within a request or response */
#define LIMIT_REGISTRY_OUTAGE_S 30 /* that a running operation waits for its registry to return */
#define LIMIT_REGISTRY_RETRY_AFTER_S 60 /* the sum of the Retry-After delays of one request */
#define LIMIT_REGISTRY_TLS_MEMORY_S 600 /* no credentials over HTTP after a response over HTTPS */
#define LIMIT_REGISTRY_REDIRECTS 10     /* of one request */
