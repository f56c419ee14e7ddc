/*
 * A file that somebody still writes to, for those who read it meanwhile: how far it is there. The
 * fetcher of a layer gives one to who unpacks the layer.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct blob_arrival {
	/*
	 * Blocks until the file has more than `at` bytes, or all that it will have: how many they
	 * are. -errno with the reason when the rest does not come.
	 */
	int64_t (*wait)(void *arg, uint64_t at, struct err *e);
	/* Whether nobody wants it any more; who waits looks again after image_store_wake(). */
	bool (*is_over)(void *arg);
	void *arg;
	uint64_t size; /* of the whole file, as announced */
};
