/*
 * The warnings about exposed ports.
 *
 * A port is *exposed* if it is published on the uplink, to all clients, although nobody has marked
 * it as public, on a host whose firewall it bypasses (net/firewall/bypassed.h). The uplink is the
 * default route's interface. Even its private addresses may be behind 1:1 NAT. Nodes report such
 * ports among the warnings of `info`, from which `shoal status` and `shoald --check` take them.
 */
#pragma once

#include "base/table/table.h"

/* A rule that was inserted above Shoal's works at first, which would seem to refute the warning. */
#define EXPOSURE_CAVEAT                                                                     \
	"Do not rely on a rule that blocks them now: after a firewall reload or a reboot, " \
	"Shoal inserts its accept rules above it."

/* Each kind of port has its own remedy. */
enum exposure_kind { EXPOSURE_MESH, EXPOSURE_HOST_MODE, EXPOSURE_CONTAINER, EXPOSURE_KINDS };
extern const char *const exposure_remedies[EXPOSURE_KINDS];

/* A list of ports, such as "service db (5432/tcp), service web (80/tcp, 443/tcp)". */
struct exposure {
	char *text;     /* NULL while the list is empty; the caller frees it */
	size_t omitted; /* owners that did not fit */
};

/* Adds the ports of one service or container, if there are any. */
void exposure_add(struct exposure *x, enum exposure_kind kind, const char *name,
		  const struct strs *ports);
/* Returns the warning of `info` for a list that is not empty. The caller frees it. */
char *exposure_warning(const struct exposure *x, enum exposure_kind kind, const char *firewall);
/*
 * Returns the remedy within a warning of `info`, and sets `*ret_text` to the rest, which the caller
 * frees. Returns NULL if the warning is about something else.
 */
const char *exposure_split(const char *warning, char **ret_text);

/* These are the same for the opposite case, in which the firewall blocks the proxy's ports. */
char *blocked_proxy_warning(const char *text, const char *remedy);
const char *blocked_proxy_split(const char *warning, char **ret_text);
