/*
 * Runs a file transfer over a socket pair, with the real sender or one that follows a script.
 */
#pragma once

#include <assert.h>
#include <sys/socket.h>

#include "base/filesync/packet.h"

struct rig_sender {
	/* The real sender is used if this is NULL. */
	int (*script)(struct grpc_call *call, void *arg, struct err *e);
	void *arg;
	struct filesync_source source; /* its filter comes from the request */
	int rc;
	struct err e;
};

static int rig_handle(struct grpc_call *call, void *arg, struct err *e)
{
	struct rig_sender *s = arg;
	CLEANUP(filesync_filter_done) struct filesync_filter filter = {0};
	auto_free char *mount = NULL;

	s->source.filter = &filter;
	s->rc = filesync_request_read(call, &mount, &filter, e);
	if (s->rc == 0)
		s->rc = s->script ? s->script(call, s->arg, e) : filesync_send(call, &s->source, e);
	s->e = *e;
	return s->rc;
}

/* Returns the receiver's result. The sender's is in `sender`. */
static int rig_transfer(struct rig_sender *sender, const struct filesync_filter *filter,
			const struct filesync_target *target, struct err *e)
{
	static const struct grpc_method methods[] = {{"/test.Sync/Copy", rig_handle}, {0}};
	CLEANUP(strs_done) struct strs metadata = {0};
	struct grpc_conn *server = NULL, *client = NULL;
	struct grpc_call *call = NULL;
	int fds[2], rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds);

	assert(rc == 0);
	filesync_request_write("context", filter, &metadata);
	rc = grpc_serve(fds[0], NULL, methods, sender, &server, e);
	if (rc == 0)
		rc = grpc_connect(fds[1], NULL, &client, e);
	if (rc == 0)
		rc = grpc_call_start(client, methods[0].path, &metadata, NULL, &call, e);
	assert(rc == 0);
	rc = filesync_receive(call, target, e);
	if (rc == 0)
		rc = grpc_call_finish(call, e);
	grpc_call_free(call);
	grpc_conn_free(client);
	grpc_conn_free(server);
	return rc;
}
