/*
 * The progress of a file that is still being downloaded.
 *
 * The fetcher provides a struct blob_arrival so that a layer can be unpacked while it arrives.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct blob_arrival {
	/*
	 * Blocks until the file has more than `at` bytes or is complete. Returns its current size,
	 * or -errno if the download failed.
	 */
	int64_t (*wait)(void *arg, uint64_t at, struct err *e);
	/* Returns whether the pull was cancelled. Waiters check again after image_store_wake(). */
	bool (*is_over)(void *arg);
	/* Cancels all waits for this blob, present and future. Any thread may call it. */
	void (*abandon)(void *arg);
	void *arg;
	uint64_t size; /* the declared size of the complete file */
};
