/*
 * The builds of one control connection.
 *
 * A solve is BuildKit's term for one requested build. The client chooses a reference for it and
 * makes several calls with that reference, which arrive in any order and each have a thread:
 * Control.Solve, which lasts as long as the build, Control.Status, and the calls of gateway.c.
 */
#pragma once

#include "builder/builder.h"
#include "builder/buildkit/buildkit.h"
#include "builder/buildkit/status.h"
#include "model/buildkit/control.h"
#include "model/buildkit/gateway.h"

struct solve {
	struct solve_table *table;
	char *ref;
	struct status_queue status;
	struct cancel cancel;
	/* Events; see event.h. */
	struct cancel started;  /* Control.Solve has arrived, and `request` is set */
	struct cancel returned; /* the client has called Return */

	/* Held while the build runs. It protects the following members. */
	pthread_mutex_t lock;
	struct strs warnings;            /* about its exports, until the build takes them */
	struct bk_solve_request request; /* empty once `ended` is set */
	struct session *session;
	struct build *build;
	struct bk_result result; /* as sent to the client in gateway mode */
	struct bk_error error;   /* the first failure; its message is NULL until then */
	bool built, ended;

	/* Protected by the table's lock */
	unsigned refs;
	bool claimed; /* by Control.Solve */
	struct solve *prev, *next;
};

/* The argument of all handlers on a connection. */
struct solve_table {
	struct builder *builder;
	const struct buildkit_observer *observer; /* may be NULL */
	struct cancel *stopping;
	pthread_mutex_t lock;
	struct solve *solves; /* oldest first */
	size_t n_solves;
};

void solve_table_init(struct solve_table *t, struct builder *builder, struct cancel *stopping);
void solve_table_done(struct solve_table *t); /* all handlers must have returned */

/* Waits until Control.Solve has started the solve `ref`, and returns a reference to it. */
int solve_find(struct solve_table *t, const char *ref, struct grpc_call *call, struct solve **ret,
	       struct err *e);
void solve_unref_at(struct solve **s);
#define auto_solve CLEANUP(solve_unref_at) struct solve

/* The following need the solve's lock. */

/* Runs the build. `gateway` is as for options_read_request(). A failure is also recorded. */
int solve_build(struct solve *s, const struct bk_gateway_request *gateway,
		const struct build_result **ret, struct err *e);
/* Records a failure, unless there already is one. Returns `e->code`. */
int solve_fail(struct solve *s, const struct err *e);
/* Prepares `call` to end with the recorded failure, and returns what its handler should return. */
int solve_report(struct solve *s, struct grpc_call *call, struct err *e);

/* Handlers */
int control_solve(struct grpc_call *call, void *table, struct err *e);
int control_status(struct grpc_call *call, void *table, struct err *e);
