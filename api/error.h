/*
 * Error responses, simple responses and JSON request bodies.
 *
 * Handlers report a failure as an errno, and the table in error.c maps it to the HTTP status.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

struct api_member;
struct api_req;
struct http_req;
struct table;

/* Returns the HTTP status for a negative errno, or 500 for one that is not in the table. */
int api_error_status(int code);
/* Responds with {"message": ...} and the status for the error's code. */
void api_reply_error(struct api_req *r, const struct err *e);
/* Like api_reply_error(), with a negative errno and a formatted message. */
void api_reply_fail(struct api_req *r, int code, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Like api_reply_error(), for a status that no errno stands for, such as 401. */
void api_reply_status(struct api_req *r, int status, const char *message);
/* Adds a code of model/wire/error_code.h to the error response that follows. */
void api_error_code(struct api_req *r, const char *code);
/* Responds with JSON text and a trailing newline. Takes ownership of `json`. */
void api_reply_json(struct api_req *r, int status, struct buf *json);
/* Responds with an object as JSON, using its field table. */
void api_reply_table(struct api_req *r, int status, const struct table *t, const void *obj);
/* Responds with 200 and an object in the shape of the client's API version (shape.h). */
void api_reply_shaped(struct api_req *r, const struct table *t, const void *obj,
		      const struct api_member *members);
/* Responds without a body, for example with 204 or 304. */
void api_reply_empty(struct api_req *r, int status);
/* Completion callbacks. They respond to the request `arg` with the error, or without a body. */
void api_done_200(void *arg, int status, const struct err *e);
void api_done_204(void *arg, int status, const struct err *e);
/* Responds with 201 and {"Id": ...}. */
void api_reply_created(struct api_req *r, const char *id);
/* Appends the body of an error response. */
void api_error_write(const char *message, struct buf *ret);

/* Like api_reply_status(), but the audit log does not get the message. Handlers must not use it. */
void http_reply_error(struct http_req *req, int status, const char *message);

/*
 * Parses the JSON body into the zeroed `ret`, which table_done() frees. Returns 0 or -EINVAL. As in
 * Go, null means {}. An empty body is an error, so a handler whose body is optional checks
 * r->body->len first.
 */
int api_req_read(struct api_req *r, const struct table *t, void *ret, struct err *e);
/* Like api_req_read(), but warns on Docker's routes too. See extension_body_read() for `known`. */
int api_req_read_warn(struct api_req *r, const struct table *t, void *ret,
		      const struct table *const *known);
