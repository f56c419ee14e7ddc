/*
 * One HTTP request on a connected socket. See http_exchange.h.
 */
#include "base/http/http_exchange.h"

#include "base/clock.h"
#include "base/http/http_client_impl.h"
#include "base/limits/daemon.h"

int http_exchange(int fd, const struct http_call *call, struct http_answer *ret)
{
	auto_buf head = BUF_INIT(LIMIT_HTTP_HEADERS);
	struct http_wire w = {.fd = fd, .call = call};
	int rc;

	if (call->timeout_ms)
		w.deadline_ns = clock_mono_ns() + call->timeout_ms * NS_PER_MS;
	buf_addf(&head, "%s %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n", call->method,
		 call->path);
	buf_addf(&head, "Content-Type: %s\r\nContent-Length: %zu\r\n", call->body_type,
		 call->body_len);
	for (const char *const *h = call->headers; h && *h; h++)
		buf_addf(&head, "%s\r\n", *h);
	rc = buf_adds(&head, "\r\n");
	if (rc < 0)
		return rc;
	http_answer_init(ret, call);
	rc = http_wire_run(&w, &head, ret);
	if (rc < 0)
		http_answer_done(ret);
	return rc;
}
