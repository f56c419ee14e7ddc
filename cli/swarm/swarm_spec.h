/*
 * Reading and changing the swarm's settings.
 *
 * The settings stay in JSON between the two steps, so that an update keeps those that this version
 * does not know.
 */
#pragma once

#include <jansson.h>

#include "cli/cli.h"

/* Gets the response to GET /swarm. Release `*ret` with json_decref(). */
int swarm_read(struct cli *c, json_t **ret, struct err *e);
/*
 * Sends the spec of `swarm`, conditional on its version. `rotate` is NULL, or a query parameter to
 * turn on, such as "rotateWorkerToken".
 */
int swarm_write(struct cli *c, const json_t *swarm, const char *rotate, struct err *e);
bool swarm_autolocks(const json_t *swarm);

/*
 * Applies the flags of `swarm init` and `swarm update` that were given. An external CA without
 * "cacert" gets the certificate `root`, which may be NULL.
 */
int swarm_spec_apply(const struct flags *f, json_t *spec, const char *root, struct err *e);
/* Like swarm_spec_apply(), for only --cert-expiry and --external-ca. */
int swarm_spec_apply_ca(const struct flags *f, json_t *spec, const char *root, struct err *e);
/* Sets `section`.`key` in `spec` and takes over `value`. */
void swarm_spec_set(json_t *spec, const char *section, const char *key, json_t *value);
/* Reads a PEM file into a JSON string. Release `*ret` with json_decref(). */
int swarm_pem_read(const char *path, json_t **ret, struct err *e);
/* Applies the flags of `swarm update` about standby copies to `spec`. */
int swarm_standby_apply(const struct flags *f, json_t *spec, struct err *e);

/* What a node is told when it joins a swarm without encryption. */
#define SWARM_PLAIN_NOTE "Traffic between the nodes of this swarm is not encrypted."
