/*
 * Probes that container labels define.
 *
 * A health probe replaces the command of Docker's health check. A readiness probe decides whether a
 * task gets traffic. A label names a port but no host, so a probe can reach only its own container.
 */
#pragma once

#include "model/host/container.h"

enum probe_purpose { PROBE_HEALTH, PROBE_READINESS };
enum probe_kind { PROBE_NONE, PROBE_HTTP, PROBE_TCP, PROBE_COMMAND };

struct probe_target {
	enum probe_kind kind;
	const char *label; /* the label that defines it, or NULL */
	uint16_t port;
	const char *path; /* borrowed from the labels */
	struct strs command;
};
void probe_target_done(struct probe_target *t);

/* Returns whether `name` is a label that defines a probe. */
bool label_is_probe(const char *name);
/* Returns whether a label defines a probe for this purpose. An empty label defines none. */
bool probe_is_labelled(const struct strmap *labels, enum probe_purpose purpose);
/*
 * Finds a container's probe, in its labels or its health check. `network_mode` may be NULL. Returns
 * 0 or -EINVAL. The caller releases `ret` with probe_target_done() in both cases.
 */
int probe_target_read(const struct container_config *c, const char *network_mode,
		      enum probe_purpose purpose, struct probe_target *ret, struct err *e);
/* Validates both probes. `check` and `network_mode` may be NULL. Returns 0 or -EINVAL. */
int probe_labels_check(const struct strmap *labels, struct healthcheck *check,
		       const char *network_mode, struct err *e);
