/*
 * What all handlers of the control connection share.
 */
#pragma once

#include "base/grpc/grpc.h"

/* Receives the only message of a call into the zeroed `ret`. Returns 0 or -errno. */
static inline int call_request(struct grpc_call *call, const struct table *t, void *ret,
			       struct err *e)
{
	int rc = grpc_receive(call, t, ret, e);

	if (rc == 0)
		return err_set(e, -EBADMSG, "the call has no request message");
	return rc < 0 ? rc : 0;
}
