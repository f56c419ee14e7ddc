/*
 * The clients' requests.
 */
#include <stdarg.h>
#include <stdio.h>

#include "base/mem.h"
#include "sim/container/rig.h"

#define BODY_MAX 4096

const char *const request_names[REQUEST_KINDS] = {
	[REQUEST_START] = "start",
	[REQUEST_STOP] = "stop",
	[REQUEST_RESTART] = "restart",
	[REQUEST_KILL] = "kill",
	[REQUEST_TERM] = "kill?signal=TERM",
	[REQUEST_SIGNAL] = "kill?signal=USR1",
	[REQUEST_RM] = "rm",
	[REQUEST_RM_FORCE] = "rm --force",
	[REQUEST_WAIT] = "wait",
	[REQUEST_WAIT_NEXT] = "wait?condition=next-exit",
	[REQUEST_WAIT_REMOVED] = "wait?condition=removed",
	[REQUEST_ATTACH] = "attach?stream=1&stdout=1&stderr=1",
	[REQUEST_EXEC] = "exec",
	[REQUEST_PAUSE] = "pause",
	[REQUEST_UNPAUSE] = "unpause",
	[REQUEST_RESIZE] = "resize?h=24&w=80",
	[REQUEST_TOP] = "top",
	[REQUEST_CREATE] = "create",
	[REQUEST_EXEC_ATTACHED] = "exec start",
	[REQUEST_EXEC_DETACHED] = "exec start --detach",
};

void request_fail(const struct request *r, const char *format, ...)
{
	char text[256];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(text, sizeof text, format, args);
	va_end(args);
	FAIL("request %u (%s, status %d): %s", r->number, request_names[r->kind], r->status, text);
}

const struct request *request_since(const struct subject *s, unsigned kinds, uint64_t since,
				    const struct request *except)
{
	const struct request *r = rig.requests;

	while (r && (r == except || r->subject != s || !(kinds & 1u << r->kind) ||
		     (r->ended && r->ended < since)))
		r = r->next;
	return r;
}

static struct request *request_new(enum request_kind kind, struct subject *s)
{
	struct request *r = xcalloc(1, sizeof *r);

	*r = (struct request){.kind = kind,
			      .number = rig.requests ? rig.requests->number + 1 : 1,
			      .subject = s,
			      .run = s->run,
			      .sent = tick(),
			      .body = BUF_INIT(BODY_MAX),
			      .next = rig.requests};
	TRACE("request %u: %s", r->number, request_names[kind]);
	return rig.requests = r;
}

static void create_send(struct request *r)
{
	static const char *const policies[] = {"no", "always", "unless-stopped", "on-failure"};
	const struct subject *s = r->subject;
	auto_free char *target = xasprintf("/containers/create?name=%s", s->name);
	auto_buf body = BUF_INIT(BODY_MAX);

	(void)buf_adds(&body, "{\"Image\":\"image\",\"Cmd\":[\"program\"],");
	if (s->has_probe)
		(void)buf_addf(
			&body,
			"\"Healthcheck\":{\"Test\":[\"CMD\",\"probe\"],\"Interval\":%u000000},",
			5 + below(30));
	(void)buf_adds(&body, "\"HostConfig\":{");
	if (s->has_volume)
		(void)buf_addf(&body, "\"Binds\":[\"%s:/data\"],", s->name);
	(void)buf_addf(&body, "\"AutoRemove\":%s,\"RestartPolicy\":{\"Name\":\"%s\"}}}",
		       s->auto_remove ? "true" : "false", policies[s->policy]);
	http_send(r, "POST", target, buf_text(&body));
}

struct request *request_send(enum request_kind kind, struct subject *s)
{
	struct request *r = request_new(kind, s);
	auto_buf target = BUF_INIT(BODY_MAX);
	bool removes = kind == REQUEST_RM || kind == REQUEST_RM_FORCE;
	const char *body = NULL;

	if (kind == REQUEST_CREATE) {
		create_send(r);
		return r;
	}
	if (KINDS_STARTING & 1u << kind)
		s->stopped = NULL;
	if (removes)
		(void)buf_addf(&target, "/containers/%s?force=%d", s->id, kind == REQUEST_RM_FORCE);
	else
		(void)buf_addf(&target, "/containers/%s/%s", s->id, request_names[kind]);
	if (kind == REQUEST_STOP || kind == REQUEST_RESTART)
		(void)buf_addf(&target, "?t=%u", s->has_probe && percent(80) ? 0 : below(3));
	if (kind == REQUEST_EXEC) {
		r->has_input = percent(50);
		body = r->has_input
			       ? "{\"Cmd\":[\"cat\"],\"AttachStdout\":true,\"AttachStdin\":true}"
			       : "{\"Cmd\":[\"echo\"],\"AttachStdout\":true}";
	}
	http_send(r,
		  removes               ? "DELETE"
		  : kind == REQUEST_TOP ? "GET"
					: "POST",
		  buf_text(&target), body);
	return r;
}

static void exec_start_send(void *arg)
{
	const struct request *created = arg;
	bool detach = !created->has_input && percent(30);
	auto_free char *target = xasprintf("/exec/%s/start", created->exec);
	struct request *r;

	rig.work--;
	if (!rig.serving)
		return;
	r = request_new(detach ? REQUEST_EXEC_DETACHED : REQUEST_EXEC_ATTACHED, created->subject);
	r->has_input = created->has_input;
	memcpy(r->exec, created->exec, sizeof r->exec);
	http_send(r, "POST", target, detach ? "{\"Detach\":true}" : "{}");
}

void request_responded(struct request *r)
{
	r->responded = tick();
	rig.progress = rig.sim.now;
	TRACE("request %u: status %d %.*s", r->number, r->status,
	      (int)strcspn(buf_text(&r->body), "\n"), r->status >= 400 ? buf_text(&r->body) : "");
	if (r->status == 101 && !r->gone)
		check_stream_opened(r);
	if (r->status == 101 && r->has_input)
		http_input(r, 1 + below(100), percent(50));
}

void request_ended(struct request *r)
{
	if (r->ended)
		request_fail(r, "the response has ended twice");
	r->ended = tick();
	if (r->status == 101 || (KINDS_WAITING & 1u << r->kind))
		TRACE("request %u ends %.*s", r->number, (int)strcspn(buf_text(&r->body), "\n"),
		      buf_text(&r->body));
	if (r->gone)
		return;
	if (r->status == 101)
		check_stream_ended(r);
	else
		check_response(r);
	if (r->kind == REQUEST_EXEC && r->status == 201) {
		(void)sscanf(buf_text(&r->body), "{\"Id\":\"%64[0-9a-f]", r->exec);
		rig.work++;
		(void)daemon_after(some_time(), exec_start_send, r);
	}
}
