/*
 * The mapping from errno to HTTP status, and the response helpers. See error.h.
 */
#include "api/error.h"

#include <stdio.h>
#include <string.h>

#include "api/call.h"
#include "api/extension.h"
#include "api/shape.h"
#include "base/http/http_server.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/table/table.h"
#include "model/wire/error_code.h"

static const struct {
	int code;
	int status;
} statuses[] = {
	{EINVAL, 400},
	{ERANGE, 400},
	{E2BIG, 400},
	{ENAMETOOLONG, 400},
	{EBADMSG, 400},
	{ECONNRESET, 400}, /* the client's upload was interrupted, so nobody reads the status */
	{ECANCELED, 400},
	{EKEYREVOKED, 401},
	{EPERM, 403},
	{EACCES, 403},
	{ENOENT, 404},
	{EEXIST, 409},
	{EBUSY, 409},
	{ESRCH, 409}, /* not running */
	{ENOEXEC, 400},
	/* "update out of sequence". Docker's clients match the message, not the status. */
	{ESTALE, 409},
	{ENOTEMPTY, 409},
	{EOVERFLOW, 410}, /* no longer in the history */
	{EMSGSIZE, 413},
	{EUSERS, 429},
	{ENOSYS, 501},
	{EOPNOTSUPP, 501},
	{EAGAIN, 503},
	{EHOSTUNREACH, 503},
	{ENETUNREACH, 503},
	{ENOTCONN, 503},
	{ETIMEDOUT, 503},
	{ECONNREFUSED, 503},
	{ENOSPC, 503},
	{EINPROGRESS, 503}, /* the outcome is unknown; the message says to check before retrying */
};

int api_error_status(int code)
{
	for (size_t i = 0; i < ARRAY_LEN(statuses); i++)
		if (statuses[i].code == -code)
			return statuses[i].status;
	return 500;
}

void api_error_write(const char *message, struct buf *ret)
{
	(void)buf_adds(ret, "{\"message\":");
	(void)json_quote(ret, message, strlen(message));
	(void)buf_adds(ret, "}\n");
}

void http_reply_error(struct http_req *req, int status, const char *message)
{
	/* JSON escaping expands a byte to at most six. */
	struct buf b = BUF_INIT(strlen(message) * 6 + 64);

	api_error_write(message, &b);
	http_reply(req, status, "application/json", &b);
}

void api_reply_status(struct api_req *r, int status, const char *message)
{
	auto_free char *text = xstrdup(message);

	access_token_redact(text); /* a message may quote any part of the request */
	call_explain(r, text);
	http_reply_error(r->http, status, text);
}

void api_error_code(struct api_req *r, const char *code)
{
	http_reply_header(r->http, ERROR_CODE_HEADER, code);
}

static void reply_errno(struct api_req *r, int code, const char *message)
{
	if (code == -ESTALE)
		api_error_code(r, ERROR_CODE_OUTDATED);
	api_reply_status(r, api_error_status(code), message);
}

void api_reply_error(struct api_req *r, const struct err *e)
{
	if (e->code == -EKEYREVOKED) /* the leader knows better than this manager did */
		call_unauthorized(r, e);
	else
		reply_errno(r, e->code, err_text(e));
}

void api_reply_fail(struct api_req *r, int code, const char *fmt, ...)
{
	char text[ERR_MSG_MAX];
	va_list args;

	va_start(args, fmt);
	vsnprintf(text, sizeof(text), fmt, args);
	va_end(args);
	reply_errno(r, code, text);
}

void api_reply_json(struct api_req *r, int status, struct buf *json)
{
	if (buf_addc(json, '\n') < 0) {
		buf_done(json);
		api_reply_fail(r, -ENOMEM, "the response is larger than %zu bytes", json->max);
		return;
	}
	http_reply(r->http, status, "application/json", json);
}

void api_reply_table(struct api_req *r, int status, const struct table *t, const void *obj)
{
	struct buf b = BUF_INIT(LIMIT_HTTP_ANSWER);

	json_write(t, obj, &b);
	api_reply_json(r, status, &b);
}

void api_reply_shaped(struct api_req *r, const struct table *t, const void *obj,
		      const struct api_member *members)
{
	struct buf json = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)api_shape_write(t, obj, members, r->minor, &json);
	api_reply_json(r, 200, &json);
}

void api_reply_empty(struct api_req *r, int status)
{
	http_reply(r->http, status, NULL, NULL);
}

void api_done_200(void *arg, int status, const struct err *e)
{
	if (status < 0)
		api_reply_error(arg, e);
	else
		api_reply_empty(arg, 200);
}

void api_done_204(void *arg, int status, const struct err *e)
{
	if (status < 0)
		api_reply_error(arg, e);
	else
		api_reply_empty(arg, 204);
}

void api_reply_created(struct api_req *r, const char *id)
{
	struct buf json = BUF_INIT(LIMIT_HTTP_ANSWER);

	(void)buf_adds(&json, "{\"Id\":");
	(void)json_quote(&json, id, strlen(id));
	(void)buf_addc(&json, '}');
	api_reply_json(r, 201, &json);
}

static int body_read(struct api_req *r, const struct table *t, void *ret, bool warn,
		     const struct table *const *known, struct err *e)
{
	if (!r->body || r->body->len == 0)
		return err_set(e, -EINVAL, "invalid JSON: the request has no body");
	if (strcmp(buf_text(r->body), "null") == 0 || strcmp(buf_text(r->body), "null\n") == 0)
		return json_read(t, "{}", 2, ret, e);
	return warn ? extension_body_read(r, t, ret, known, e)
		    : json_read(t, r->body->p, r->body->len, ret, e);
}

int api_req_read(struct api_req *r, const struct table *t, void *ret, struct err *e)
{
	return body_read(r, t, ret, extension_has_route(r), NULL, e);
}

int api_req_read_warn(struct api_req *r, const struct table *t, void *ret,
		      const struct table *const *known)
{
	return body_read(r, t, ret, true, known, &r->err);
}
