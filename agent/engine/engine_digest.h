/*
 * Naming an image by a registry's digest without pulling it. See
 * runtime/image/store/store_digest.h.
 */
#pragma once

#include "agent/engine/engine.h"

void engine_image_add_digest(struct engine *e, const char *source, const char *repository,
			     const char *digest, engine_done done, void *arg);
