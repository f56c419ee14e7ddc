/*
 * Gateway mode, which buildx and Compose use.
 *
 * While Control.Solve waits, the client calls Ping, Solve and Return here. BuildKit evaluates a
 * result lazily, but we build it at once, within Solve. After Return, Control.Solve exports it.
 */
#include "builder/buildkit/gateway.h"

#include "builder/buildkit/call.h"
#include "builder/buildkit/options.h"
#include "builder/buildkit/result.h"
#include "builder/buildkit/solve.h"

static const char *const gateway_caps[] = {
	"solve.base",     "return",           "returnmap",
	"proto.refarray", "reference.output", "gateway.evaluate",
};

/*
 * buildx silently drops a cache whose type is not announced, and so the user would get no warning
 * that we skip it. Without "exporter.image.attestations", it does not ask for provenance by
 * default. It needs "gc.freespacefilter" to prune with --max-used-space and --min-free-space.
 */
static const char *const llb_caps[] = {"exporter.multiple", "cache.gha", "cache.s3", "cache.azblob",
				       "gc.freespacefilter"};

/* What buildx needs to read a URL through LLB. It reports our reason if they are disabled. */
static const char *const disabled_llb_caps[] = {
	"constraints",
	"platform",
	"meta.description",
	"file.base",
	"source.http",
	"source.git",
	"source.git.fullurl",
	"source.git.httpauth",
	"source.git.keepgitdir",
	"source.git.knownsshhosts",
	"source.git.mountsshsock",
	"source.git.subdir",
	"source.git.checksum",
	"source.git.skipsubmodules",
};

int gateway_ping(struct grpc_call *call, void *table, struct err *e)
{
	struct bk_pong pong = {0};
	int rc;

	for (size_t i = 0; i < ARRAY_LEN(gateway_caps); i++)
		*LIST_ADD(&pong.frontend_caps) =
			(struct bk_capability){.id = xstrdup(gateway_caps[i]), .enabled = true};
	for (size_t i = 0; i < ARRAY_LEN(disabled_llb_caps); i++)
		*LIST_ADD(&pong.llb_caps) =
			(struct bk_capability){.id = xstrdup(disabled_llb_caps[i]),
					       .disabled_reason = xstrdup(LLB_REFUSAL)};
	for (size_t i = 0; i < ARRAY_LEN(llb_caps); i++)
		*LIST_ADD(&pong.llb_caps) =
			(struct bk_capability){.id = xstrdup(llb_caps[i]), .enabled = true};
	rc = grpc_send(call, &bk_pong_table, &pong, e);
	table_done(&bk_pong_table, &pong);
	return rc;
}

/* Receives a call's request, and finds its solve. The caller frees `request` in any case. */
static int gateway_begin(struct grpc_call *call, struct solve_table *table, const struct table *t,
			 void *request, struct solve **ret, struct err *e)
{
	int rc = call_request(call, t, request, e);

	return rc < 0 ? rc : solve_find(table, grpc_metadata(call, BK_BUILD_ID), call, ret, e);
}

static int build_run(struct solve *s, struct grpc_call *call,
		     const struct bk_gateway_request *request, struct bk_result *ret, struct err *e)
{
	const struct build_result *result;
	struct cancel_watch watch;
	int rc;

	if (s->error.message)
		return solve_report(s, call, e);
	if (s->ended || s->built || cancel_is_signaled(&s->returned)) {
		grpc_fail_with(call, GRPC_UNIMPLEMENTED, NULL);
		return err_set(e, -ENOSYS,
			       "Shoal supports only one gateway request for each build");
	}
	cancel_forward(grpc_call_cancelled(call), &watch, &s->cancel);
	rc = solve_build(s, request, &result, e);
	cancel_unwatch(&watch);
	if (rc < 0)
		return solve_report(s, call, e);
	result_describe(result, &s->result);
	table_copy(&bk_result_table, ret, &s->result);
	return 0;
}

int gateway_solve(struct grpc_call *call, void *table, struct err *e)
{
	struct bk_gateway_request request = {0};
	struct bk_gateway_response response = {0};
	auto_solve *s = NULL;
	int rc = gateway_begin(call, table, &bk_gateway_request_table, &request, &s, e);

	if (rc == 0) {
		(void)pthread_mutex_lock(&s->lock);
		rc = build_run(s, call, &request, &response.result, e);
		(void)pthread_mutex_unlock(&s->lock);
	}
	if (rc == 0)
		rc = grpc_send(call, &bk_gateway_response_table, &response, e);
	table_done(&bk_gateway_request_table, &request);
	table_done(&bk_gateway_response_table, &response);
	return rc;
}

/* Every result that the client can name has already been built. */
int gateway_evaluate(struct grpc_call *call, void *table, struct err *e)
{
	return grpc_send(call, NULL, NULL, e);
}

/* Records a failure unless the client has returned the result that it was given. */
static void return_check(struct solve *s, const struct bk_return *returned)
{
	struct err e = ERR_INIT;

	if (returned->error)
		(void)err_set(&e, -ECANCELED, "%s", str_or_empty(returned->error->message));
	else if (s->build && !result_is_unchanged(&s->result, &returned->result))
		(void)err_set(&e, -ENOSYS,
			      "Shoal does not support clients that change the result of a build");
	if (e.code < 0)
		(void)solve_fail(s, &e);
}

int gateway_return(struct grpc_call *call, void *table, struct err *e)
{
	struct bk_return returned = {0};
	auto_solve *s = NULL;
	int rc = gateway_begin(call, table, &bk_return_table, &returned, &s, e);

	if (rc == 0) {
		(void)pthread_mutex_lock(&s->lock);
		if (!s->ended)
			return_check(s, &returned);
		cancel_signal(&s->returned);
		(void)pthread_mutex_unlock(&s->lock);
		rc = grpc_send(call, NULL, NULL, e);
	}
	table_done(&bk_return_table, &returned);
	return rc;
}
