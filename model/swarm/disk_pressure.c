/*
 * How a node's disk pressure is shown. See disk_pressure.h.
 */
#include "model/swarm/disk_pressure.h"

#include <string.h>

#include "base/mem.h"

const char *disk_pressure_text(const struct node *n)
{
	const char *pressure = n->description.disk_pressure;

	if (n->status.state != NODE_READY || !str_is_set(pressure))
		return NULL;
	if (n->description.disk_unwritable)
		return strcmp(pressure, DISK_PRESSURE_INODES) == 0
			       ? "low disk space: no free inodes"
			       : "read-only disk";
	return strcmp(pressure, DISK_PRESSURE_INODES) == 0 ? "low disk space: inodes"
							   : "low disk space";
}

char *disk_pressure_version(const struct node *n)
{
	const char *version = str_or_empty(n->description.engine.version);
	const char *text = disk_pressure_text(n);

	return text ? xasprintf("%s (%s)", version, text) : xstrdup(version);
}
