/*
 * Looking up a service's ports by their published number.
 *
 * A range of published ports is stored as one entry for each port, so comparing two lists entry by
 * entry would take quadratic time.
 */
#pragma once

#include "base/mem.h"
#include "model/swarm/task_spec.h"

/* The ports that have a published number, sorted by it. It borrows them. */
struct port_index {
	const struct port_config **v;
	size_t n;
};

#define auto_port_index CLEANUP(port_index_done) struct port_index

struct port_index port_index_of(const struct port_config *ports, size_t n);
void port_index_done(struct port_index *x);

/* Returns a port with the protocol and published number of `like` and this mode, or NULL. */
const struct port_config *port_index_find(const struct port_index *x,
					  const struct port_config *like, enum publish_mode mode);
/* Returns whether a port of either mode has this protocol and published number. */
bool port_index_has(const struct port_index *x, enum port_protocol protocol, uint32_t published);
/* Returns a port that has the same protocol and published number as another, or NULL. */
const struct port_config *port_index_duplicate(const struct port_index *x);
