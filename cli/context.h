/*
 * Reading the docker CLI's contexts.
 *
 * A context is a named endpoint. Under the configuration directory, contexts/meta/ID/meta.json
 * describes it and contexts/tls/ID/docker holds its certificates, where ID is the SHA-256 of the
 * name. `docker context` creates and changes them.
 */
#pragma once

#include "cli/config_file.h"
#include "cli/endpoint.h"

/* Gets the context's endpoint, without headers. Call cli_endpoint_done() even after a failure. */
int context_load(const struct cli *c, const char *name, struct cli_endpoint *ret, struct err *e);
/* Returns an array with the meta.json of every context that can be read. The caller releases it. */
json_t *context_list(const struct cli *c);
/* Returns the address in a meta.json, or "". */
const char *context_url(const json_t *meta);
