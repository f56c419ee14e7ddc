/*
 * The client's session: the gRPC services through which the daemon reads a build's inputs and
 * delivers its outputs.
 *
 * The daemon chooses only among the names in the spec. It never supplies a path.
 */
#pragma once

#include "base/grpc/grpc.h"
#include "base/limits/ids.h"
#include "cli/build/display.h"
#include "cli/build/inputs.h"
#include "cli/cli.h"
#include "cli/image/archive_file.h"

struct session_output {
	struct archive_file file; /* unless it is a directory */
	bool is_directory;
	_Atomic bool started, complete;
};

struct client_session {
	const struct cli *cli;
	const struct build_spec *spec;
	struct display *display;
	struct build_inputs inputs;
	struct session_output *outputs; /* one for each exporter */
	_Atomic bool uploaded;
	char id[ID_CLUSTER_LEN + 1];
	struct grpc_conn *conn;
};

/*
 * Opens the inputs and outputs of `spec`, and adds the options that name them to its request. Call
 * client_session_close() even after a failure.
 */
int client_session_open(struct client_session *s, const struct cli *c, struct build_spec *spec,
			struct display *display, struct cancel *cancel, struct err *e);
/* Connects to the daemon and starts serving. */
int client_session_start(struct client_session *s, struct err *e);
/* Ends the session, and keeps the output files only if `rc` is 0. Returns `rc` or its own error. */
int client_session_close(struct client_session *s, int rc, struct err *e);

/*
 * Upgrades a new connection at `path` to HTTP/2, and starts gRPC on it: as a server for `methods`,
 * or as a client if that is NULL. The HTTP client of `c` must exist already.
 */
int build_connect(const struct cli *c, const char *path, const char *const *headers,
		  const struct grpc_method *methods, void *arg, struct grpc_conn **ret,
		  struct err *e);

/* The handlers in session_ssh.c */
int session_ssh_check(struct grpc_call *call, void *session, struct err *e);
int session_ssh_forward(struct grpc_call *call, void *session, struct err *e);

/* The handlers in session_content.c */
int session_content_info(struct grpc_call *call, void *session, struct err *e);
int session_content_read(struct grpc_call *call, void *session, struct err *e);
int session_content_write(struct grpc_call *call, void *session, struct err *e);
/* Records the manifest that the build has exported in the indexes of its local caches. */
int session_content_finish(const struct client_session *s, struct err *e);
