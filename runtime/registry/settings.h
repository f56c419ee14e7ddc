/*
 * What an operator says of registries: mirrors, those that may be spoken to without a certificate,
 * proxies, how much is moved at once. The names are those of dockerd's daemon.json. Pure but for
 * certificates, which are read from the disk when a registry is first asked.
 */
#pragma once

#include "base/table/table.h"
#include "runtime/image/format/reference.h"

struct registry_proxies {
	char *http;
	char *https;
	char *none; /* names, domains, addresses and subnets that are reached directly */
};

struct registry_settings {
	struct strs mirrors;  /* of Docker Hub, tried first: "https://mirror.example/" */
	struct strs insecure; /* "host", "host:port" or subnets */
	struct registry_proxies proxies;
	int64_t downloads; /* layers fetched at once, of all images; 0: the default */
	int64_t uploads;
	int64_t attempts; /* for each request */
	char *certs;      /* folder of trusted certificates: HOST[:PORT]/ca.crt */
};
extern const struct table registry_settings_table;

/* Fills what is not set: dockerd's defaults, and the proxies of the environment. */
void registry_settings_fill(struct registry_settings *s);
/* -EINVAL with the reason for what is no address or number. */
int registry_settings_check(const struct registry_settings *s, struct err *e);

/* One way to a repository's registry. */
struct registry_endpoint {
	char *base; /* "https://host:port" or with the path of a mirror, without a slash at the end
		     */
	bool unverified; /* any certificate will do */
	bool mirror;
};
struct registry_endpoints {
	LIST_OF(struct registry_endpoint) list;
};
/* The ways to the registry of `domain`, the best first. For a push mirrors do not count. */
void registry_endpoints_of(const struct registry_settings *s, const char *domain, bool push,
			   struct registry_endpoints *ret);
void registry_endpoints_done(struct registry_endpoints *endpoints);
