/*
 * Copying an image's directory into an empty volume.
 *
 * Only empty volumes are filled, so an interrupted copy would stay incomplete. A staged copy is
 * therefore made in a subdirectory of the volume, whose name says whether it is complete, and then
 * moved up. The next attempt discards an incomplete one, and finishes moving a complete one.
 */
#pragma once

#include "base/err.h"

enum volume_fill_flags {
	/* Not for shared storage, where renaming may be slow and other nodes may be copying too. */
	VOLUME_FILL_STAGED = 1,
	VOLUME_FILL_DURABLE = 2,
};

/* Returns 1 if the directory is empty or has a staged copy, 0 if not, or -errno. */
int volume_fill_is_needed(int to);

/* Copies `from` into `to` if that is empty and writable. The caller holds the volume's lock. */
int volume_fill(int from, int to, unsigned flags, struct err *e);
