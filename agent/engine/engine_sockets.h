/*
 * API sockets that are bind-mounted into containers.
 *
 * A bind mount refers to a file, not to its path. A restarted daemon has to create a new socket
 * file, so running containers would be left with one that refuses connections.
 */
#pragma once

#include "base/table/table.h"

struct engine;

/*
 * Replaces dead sockets in running containers wherever the mount's source now resolves to one of
 * `paths`, on which the daemon must be listening. It copies `paths`, works in the background and
 * logs failures.
 */
void engine_sockets_remount(struct engine *engine, const struct strs *paths);
