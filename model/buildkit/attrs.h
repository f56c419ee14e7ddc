/*
 * Writing the options of a build into a Solve request, as attributes of the Dockerfile frontend.
 */
#pragma once

#include "model/buildkit/control.h"

#define HOST_GATEWAY "host-gateway"

/* Sets the attribute `prefix` + `key`, unless `value` is NULL. */
void bk_attr_set(struct bk_solve_request *r, const char *prefix, const char *key,
		 const char *value);
/* Adds `value` to the comma-separated list in an attribute. */
void bk_attr_append(struct bk_solve_request *r, const char *key, const char *value);
/* Grants an entitlement, such as "network.host". */
void bk_entitlement_add(struct bk_solve_request *r, const char *entitlement);
void bk_ulimit_add(struct bk_solve_request *r, const char *name, int64_t soft, int64_t hard);
/* Sets the network of RUN steps. "host" implies the entitlement for it. */
void bk_network_set(struct bk_solve_request *r, const char *mode);

/* Returns the form of a name under which the builder looks up a context. The caller frees it. */
char *bk_context_key(const char *name);
/* Parses a value of --add-host, and appends "NAME=ADDRESS". The address may be HOST_GATEWAY. */
int bk_host_parse(const char *text, struct strs *ret, struct err *e);
