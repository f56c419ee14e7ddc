/*
 * Exporting and importing volumes. A part of the engine's public interface (engine.h).
 */
#pragma once

#include "agent/engine/engine.h"
#include "model/wire/transfer.h"

/*
 * Joins `client` to the server of an export or import. Returns -EBUSY if the volume is in use, or
 * -EAGAIN at LIMIT_VOLUME_TRANSFERS. The errors of agent/volume/volume_archive.h close the
 * transfer.
 */
int engine_volume_transfer(struct engine *engine, const struct transfer_request *request,
			   struct transfer_end *client, struct err *e);
