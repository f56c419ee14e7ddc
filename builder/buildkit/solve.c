/*
 * Control.Solve and Control.Status. See solve.h.
 *
 * A solve stays in the table after it has ended, because its other calls may still be on their way.
 * Its entry is reused when the table is full.
 */
#include "builder/buildkit/solve.h"

#include <assert.h>
#include <string.h>
#include <utlist.h>

#include "base/limits/build/buildkit.h"
#include "base/limits/grpc.h"
#include "base/text/utf8.h"
#include "builder/buildkit/call.h"
#include "builder/buildkit/event.h"
#include "builder/buildkit/excerpt.h"
#include "builder/buildkit/options.h"
#include "builder/buildkit/session.h"
#include "builder/export/relax.h"

/* ---- The table ---- */

static struct solve *solve_add(struct solve_table *t, const char *ref)
{
	struct solve *s = xmalloc(sizeof *s);

	*s = (struct solve){.table = t, .ref = xstrdup(ref), .lock = PTHREAD_MUTEX_INITIALIZER};
	status_init(&s->status);
	cancel_init(&s->cancel);
	cancel_init(&s->started);
	cancel_init(&s->returned);
	DL_APPEND(t->solves, s);
	t->n_solves++;
	return s;
}

static void solve_free(struct solve *s)
{
	table_done(&bk_error_table, &s->error);
	status_done(&s->status);
	cancel_done(&s->cancel);
	cancel_done(&s->started);
	cancel_done(&s->returned);
	(void)pthread_mutex_destroy(&s->lock);
	free(s->ref);
	free(s);
}

void solve_table_init(struct solve_table *t, struct builder *builder, struct cancel *stopping)
{
	*t = (struct solve_table){
		.builder = builder, .stopping = stopping, .lock = PTHREAD_MUTEX_INITIALIZER};
}

void solve_table_done(struct solve_table *t)
{
	struct solve *s, *next;

	DL_FOREACH_SAFE (t->solves, s, next)
		solve_free(s);
	(void)pthread_mutex_destroy(&t->lock);
}

/* Returns the entry for `ref`, which is created if necessary, or NULL if the table is full. */
static struct solve *solve_entry(struct solve_table *t, const char *ref)
{
	struct solve *unused = NULL;

	for (struct solve *s = t->solves; s; s = s->next) {
		if (strcmp(s->ref, ref) == 0)
			return s;
		if (!unused && s->refs == 0)
			unused = s;
	}
	if (t->n_solves == LIMIT_BUILDKIT_SOLVES && unused) {
		assert(unused != t->solves || unused->next); /* the table is full */
		DL_DELETE(t->solves, unused);
		t->n_solves--;
		solve_free(unused);
	}
	return t->n_solves < LIMIT_BUILDKIT_SOLVES ? solve_add(t, ref) : NULL;
}

static int solve_ref(struct solve_table *t, const char *ref, bool claim, struct solve **ret,
		     struct err *e)
{
	struct solve *s;
	int rc = 0;

	if (!str_is_set(ref))
		return err_set(e, -EINVAL, "the request does not say which build it belongs to");
	if (strlen(ref) > LIMIT_BUILDKIT_REF)
		return err_set(e, -EINVAL, "the build's reference is longer than %d bytes",
			       LIMIT_BUILDKIT_REF);
	(void)pthread_mutex_lock(&t->lock);
	s = solve_entry(t, ref);
	if (!s) {
		rc = err_set(e, -EAGAIN,
			     "too many builds at once on one connection (limit %d); build fewer "
			     "targets",
			     LIMIT_BUILDKIT_SOLVES);
	} else if (claim && s->claimed) {
		rc = err_set(e, -EEXIST, "build %s already exists", ref);
	} else {
		s->claimed |= claim;
		s->refs++;
		*ret = s;
	}
	(void)pthread_mutex_unlock(&t->lock);
	return rc;
}

void solve_unref_at(struct solve **at)
{
	struct solve *s = TAKE_PTR(*at);
	struct solve_table *t;

	if (!s)
		return;
	t = s->table;
	(void)pthread_mutex_lock(&t->lock);
	s->refs--;
	(void)pthread_mutex_unlock(&t->lock);
}

int solve_find(struct solve_table *t, const char *ref, struct grpc_call *call, struct solve **ret,
	       struct err *e)
{
	auto_solve *s = NULL;
	int rc = solve_ref(t, ref, false, &s, e);

	if (rc < 0)
		return rc;
	rc = event_wait(&s->started, grpc_call_cancelled(call), LIMIT_BUILDKIT_PAIR_MS, e);
	if (rc == -ETIMEDOUT)
		return err_set(e, -ENOENT, "no such build on this connection: %s", ref);
	if (rc == 0)
		*ret = TAKE_PTR(s);
	return rc;
}

/* ---- Failures ---- */

int solve_fail(struct solve *s, const struct err *e)
{
	if (s->error.message)
		return e->code;
	if (cancel_is_signaled(s->table->stopping)) {
		s->error.code = GRPC_UNAVAILABLE;
		s->error.message = xstrdup("the build was stopped: the daemon is shutting down");
	} else if (cancel_is_signaled(&s->cancel)) {
		s->error.code = GRPC_CANCELLED;
		s->error.message = xstrdup("context canceled"); /* clients match this text */
	} else {
		s->error.code = e->code == -ENOSYS ? GRPC_UNIMPLEMENTED : GRPC_UNKNOWN;
		s->error.message = utf8_repair(err_text(e));
		if (s->build) {
			struct build_failure at = build_failure(s->build);

			excerpt_attach(at.filename, at.text, at.lines, &s->error);
		}
	}
	return e->code;
}

int solve_report(struct solve *s, struct grpc_call *call, struct err *e)
{
	auto_buf details = BUF_INIT(LIMIT_GRPC_MESSAGE);

	(void)tlv_write(&bk_error_table, &s->error, &details);
	grpc_fail_with(call, (enum grpc_code)s->error.code, s->error.details.n ? &details : NULL);
	return err_set(e, -EIO, "%s", s->error.message);
}

/* ---- Building ---- */

int solve_build(struct solve *s, const struct bk_gateway_request *gateway,
		const struct build_result **ret, struct err *e)
{
	struct build_request request = {0};
	int rc = options_read_request(&s->request, gateway, &request, e);

	s->built = true;
	request.warnings = s->warnings;
	s->warnings = (struct strs){0};
	relax_caches(&request.cache_from, RELAX_IMPORTS, &request.warnings);
	if (rc == 0 && str_is_set(s->request.source_policy_session))
		rc = session_policy_check(s->request.source_policy_session, &s->cancel, e);
	if (rc == 0 && str_is_set(s->request.session))
		rc = session_find(s->request.session, &s->cancel, &s->session, e);
	if (rc == 0)
		rc = build_new(s->table->builder,
			       &(struct build_options){.request = &request,
						       .client = session_client(s->session),
						       .sink = status_sink(&s->status),
						       .cancel = &s->cancel},
			       &s->build, e);
	table_done(&build_request_table, &request);
	if (rc == 0)
		rc = build_solve(s->build, ret, e);
	if (rc < 0)
		(void)solve_fail(s, e);
	return rc;
}

/* Lets the client drive the build through the gateway, until it returns a result or an error. */
static int gateway_await(struct solve *s, struct err *e)
{
	int rc;

	(void)pthread_mutex_unlock(&s->lock);
	rc = event_wait(&s->returned, &s->cancel, EVENT_FOREVER, e);
	(void)pthread_mutex_lock(&s->lock);
	return rc;
}

static int solve_run(struct solve *s, struct build_exports *exports, struct strmap *ret,
		     struct err *e)
{
	const struct build_result *result;
	int rc = options_read_exports(&s->request, exports, e);

	relax_caches(&exports->cache_to, RELAX_EXPORTS, &s->warnings);
	if (rc == 0)
		rc = export_check(exports, e);
	if (rc == 0)
		rc = str_is_set(s->request.frontend) ? solve_build(s, NULL, &result, e)
						     : gateway_await(s, e);
	if (rc < 0 || s->error.message)
		return rc;
	/* Clients run an empty build to learn the daemon's capabilities. */
	if (!s->build && exports->outputs.list.n + exports->cache_to.list.n > 0)
		return err_set(e, -EINVAL, "cannot export: the client requested no build");
	return s->build ? build_export(s->build, exports, ret, e) : 0;
}

/* Frees everything but the error and the unsent progress. */
static void solve_end(struct solve *s)
{
	s->ended = true;
	status_close(&s->status);
	build_free(TAKE_PTR(s->build));
	session_unref(TAKE_PTR(s->session));
	strs_done(&s->warnings);
	table_done(&bk_result_table, &s->result);
	table_done(&bk_solve_request_table, &s->request);
}

int control_solve(struct grpc_call *call, void *table, struct err *e)
{
	struct cancel_watch on_client, on_stop, on_cancel;
	struct bk_solve_request request = {0};
	struct bk_solve_response response = {0};
	struct build_exports exports = {0};
	auto_solve *s = NULL;
	int rc = call_request(call, &bk_solve_request_table, &request, e);

	if (rc == 0)
		rc = solve_ref(table, request.ref, true, &s, e);
	if (!s) {
		table_done(&bk_solve_request_table, &request);
		return rc;
	}
	cancel_forward(grpc_call_cancelled(call), &on_client, &s->cancel);
	cancel_forward(s->table->stopping, &on_stop, &s->cancel);
	cancel_watch(&s->cancel, &on_cancel, status_cancel, &s->status);
	(void)pthread_mutex_lock(&s->lock);
	s->request = request;
	cancel_signal(&s->started);
	if (solve_run(s, &exports, &response.exporter_response, e) < 0)
		(void)solve_fail(s, e);
	if (s->table->observer && (s->built || exports.outputs.list.n > 0))
		s->table->observer->built(s->table->observer->arg, &exports,
					  &s->request.entitlements, s->error.message != NULL);
	solve_end(s);
	rc = s->error.message ? solve_report(s, call, e) : 0;
	(void)pthread_mutex_unlock(&s->lock);
	cancel_unwatch(&on_cancel);
	cancel_unwatch(&on_stop);
	cancel_unwatch(&on_client);
	if (rc == 0)
		rc = grpc_send(call, &bk_solve_response_table, &response, e);
	table_done(&bk_solve_response_table, &response);
	table_done(&build_targets_table, &exports.outputs);
	table_done(&build_targets_table, &exports.cache_to);
	return rc;
}

static int status_send(void *call, const void *p, size_t n, struct err *e)
{
	return grpc_send_raw(call, p, n, e);
}

int control_status(struct grpc_call *call, void *table, struct err *e)
{
	struct bk_status_request request = {0};
	auto_solve *s = NULL;
	int rc = call_request(call, &bk_status_request_table, &request, e);

	if (rc == 0)
		rc = solve_find(table, request.ref, call, &s, e);
	table_done(&bk_status_request_table, &request);
	if (rc < 0)
		return rc;
	return status_read(&s->status, status_send, call, grpc_call_cancelled(call), e);
}
