/*
 * The policy for endpoints, credentials and retries.
 *
 * Every request to a registry is decided here, whether it belongs to a pull, push, login,
 * inspection or build. Nothing here does I/O. README.md has the same rules as
 * tables.
 *
 * An operation is one pull, push, login or inspection. An endpoint is the registry or one of its
 * mirrors, together with what the operation has learned about it.
 */
#pragma once

#include <stdatomic.h>

#include "runtime/registry/policy/origin.h"
#include "runtime/registry/policy/settings.h"

/* ---- Failures ---- */

enum failure_kind {
	FAILURE_FINAL,     /* a protocol error, or an unusable or rejected client certificate */
	FAILURE_LOCAL,     /* cancelled, or the caller could not store or supply the body */
	FAILURE_NAME,      /* the host name does not resolve */
	FAILURE_CONNECT,   /* no connection, or no TLS handshake */
	FAILURE_PROXY,     /* the proxy forbids the connection */
	FAILURE_NOT_TLS,   /* the server answers the handshake in another protocol */
	FAILURE_UNTRUSTED, /* the server's certificate */
	FAILURE_BROKEN,    /* an established connection was lost, or stalled */
	FAILURE_SILENT,    /* the request was sent, and no response began */
	FAILURE_STATUS,    /* an error response */
};

struct failure {
	enum failure_kind kind;
	int status;      /* FAILURE_STATUS: of the registry or its token server */
	int64_t wait_s;  /* FAILURE_STATUS: Retry-After, or -1 */
	bool served;     /* the endpoint has served this operation before */
	bool restarting; /* it refuses connections, but has served an earlier operation */
};

/* ---- Endpoints ---- */

enum endpoint_state {
	ENDPOINT_INSECURE = 1 << 0,   /* certificates are not verified, and HTTP is allowed */
	ENDPOINT_RESOLVED = 1 << 1,   /* its addresses need not be compared with subnets (again) */
	ENDPOINT_TLS = 1 << 2,        /* it has completed a TLS handshake in this operation */
	ENDPOINT_TLS_RECENT = 1 << 3, /* or in a recent one */
	ENDPOINT_PLAIN = 1 << 4,      /* it has responded over HTTP after HTTPS failed */
	ENDPOINT_SERVED = 1 << 5,     /* it has responded with success or "not found" */
	ENDPOINT_OPEN = 1 << 6,       /* /v2/ has no challenge */
	ENDPOINT_DEMOTED = 1 << 7,    /* a mirror that has failed */
};

struct endpoint {
	char *base;       /* "https://host:port", plus a mirror's path; no trailing slash */
	char *plain_base; /* the same over HTTP; NULL for mirrors and Docker Hub */
	struct origin origin, plain_origin;
	bool mirror;
	atomic_uint state; /* enum endpoint_state; the operation's threads share it */
};

struct endpoints {
	LIST_OF(struct endpoint) list; /* the mirrors, and last the registry */
};

/* Lists the endpoints for `domain`. Only reads from Docker Hub use mirrors. */
void policy_endpoints(const struct registry_settings *s, const char *domain, bool push,
		      struct endpoints *ret);
void endpoints_done(struct endpoints *endpoints);
/* Returns whether `ip` is a loopback address or in a subnet of insecure-registries. */
bool policy_is_insecure_address(const struct registry_settings *s, const struct net_ip *ip);

/* Returns whether to look up the endpoint's addresses, because being insecure would help it. */
bool policy_should_resolve(const struct endpoint *ep, const struct failure *f);
/* Returns whether to try HTTP after HTTPS failed with `f`. */
bool policy_should_try_plain(const struct endpoint *ep, const struct failure *f);
/* Returns whether the failure over HTTP says more than that over HTTPS before it. */
bool policy_plain_failure_counts(const struct failure *https, const struct failure *http,
				 bool has_error_code);

enum mirror_verdict {
	MIRROR_STOP,   /* the request fails */
	MIRROR_PASS,   /* try the next endpoint */
	MIRROR_DEMOTE, /* the same, and ask this mirror last for the rest of the operation */
};
enum mirror_verdict policy_after_mirror(const struct failure *f, bool head);
/* Returns whether a mirror that failed is worth another try, now that the registry has failed. */
bool policy_mirror_is_needed(const struct endpoint *mirror, const struct failure *registry);

/* ---- Credentials and redirects ---- */

/* Returns whether a TLS handshake `age_ms` ago still keeps credentials off plain HTTP. */
bool policy_tls_is_recent(uint64_t age_ms);
/* Returns whether the user's credentials may answer a challenge from `target`. */
bool policy_login_applies(const struct endpoint *ep, const struct origin *target);
/* Returns whether they may go to `realm`, the token server that `challenger` has named. */
bool policy_login_reaches_realm(const struct origin *challenger, const struct origin *realm);
/* Returns whether they follow the token server's redirect. */
bool policy_login_follows(const struct origin *realm, const struct origin *target);
/* Returns whether to get the challenge from /v2/, after a response that has none. */
bool policy_should_ping(const struct endpoint *ep, int status, bool authorized);
/* Returns whether a request may continue at `to`. A blob is protected by its digest. */
bool policy_may_follow(const struct endpoint *ep, const struct origin *from,
		       const struct origin *to, bool blob);

/* ---- Timeouts and retries ---- */

/* Returns the seconds for which a connection may be idle, while it awaits a response or not. */
int policy_idle_s(const char *method, bool awaiting);
/* Returns whether a later attempt may succeed. */
bool policy_is_transient(const struct failure *f);

/* The failed attempts of one request. Zero it at first, and whenever a transfer makes progress. */
struct retry {
	int64_t failures;
	uint64_t since_ms; /* the time of the first */
	int64_t waited_s;  /* on account of Retry-After */
};
/* Counts a failure. Returns the milliseconds until the next attempt, or -1 to give up. */
int64_t policy_retry_ms(struct retry *r, const struct failure *f, int64_t attempts, uint64_t now_ms,
			uint64_t random);
