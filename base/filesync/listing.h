/*
 * The first phase of receiving: validating the sender's list, and comparing it with the index.
 *
 * Nothing is written while the two are equal. At the first difference a new list begins, in which
 * unchanged files keep their state and digest.
 */
#pragma once

#include "base/filesync/list.h"
#include "base/filesync/packet.h"

/*
 * Receives the list. Returns 0 if it equals the target's index, or 1 and the mapped list in `ret`,
 * which the caller frees in any case. It does not change the target's directory.
 */
int sync_listing_receive(struct grpc_call *call, const struct filesync_target *target,
			 struct sync_meter *meter, struct sync_list *ret, struct err *e);
/* Adds `n` to `*total`, and returns -EFBIG if that exceeds the target's limit. */
int sync_size_add(const struct filesync_target *target, uint64_t *total, uint64_t n, struct err *e);
