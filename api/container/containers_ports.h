/*
 * The ports of a container, as container lists show and filter them.
 */
#pragma once

#include "api/container/containers.h"

struct port_view {
	char *ip;
	int64_t private_port;
	int64_t public_port; /* 0 if it is not published */
	char *type;
};
extern const struct table port_view_table;

struct ports_view {
	LIST_OF(struct port_view) list; /* the strings are borrowed */
};
/* Lists the current ports; a container that is not running has none. Free `ret->list.v`. */
void ports_view_make(const struct container *c, struct ports_view *ret);

/*
 * Validates the filters publish and expose ("80", "80/udp", "8000-8080/tcp"). Returns 0 or -EINVAL.
 */
int ports_filter_check(const struct filters *f, struct err *e);
/* Returns true if either filter matches one of the container's ports, or if neither is set. */
bool ports_filter_match(const struct filters *f, const struct container *c);
