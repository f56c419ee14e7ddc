/*
 * Downloading a URL with libcurl. See download.h.
 *
 * Redirects are followed here, because the proxy depends on the URL.
 */
#include "runtime/registry/download.h"

#include <netdb.h>
#include <string.h>
#include <time.h>

#include <curl/curl.h>

#include "base/libcurl.h"
#include "base/limits/build/source.h"
#include "runtime/registry/policy/proxy.h"
#include "runtime/registry/http/transport.h"

#define CONNECT_S 30L
#define RECEIVE (256L << 10)   /* size of libcurl's receive buffer */
#define DISCARD_MAX (1u << 20) /* bytes of the body of a redirect or an error */

struct transfer {
	struct ca_store store;
	const struct download *d;
	struct cancel *cancel;
	CURL *easy;
	struct curl_slist condition, authorization; /* the request's headers */
	size_t discarded;
	int rc; /* the error from `take` */
	struct err *e;
	struct err refusal; /* from `peer_check` */
	char why[CURL_ERROR_SIZE];
};

static int status_of(const struct transfer *t)
{
	long status = 0;

	(void)curl_easy_getinfo(t->easy, CURLINFO_RESPONSE_CODE, &status);
	return (int)status;
}

static size_t on_body(char *p, size_t size, size_t n, void *arg)
{
	struct transfer *t = arg;
	curl_off_t total = -1;

	n *= size;
	if (status_of(t) >= 300) {
		t->discarded += n;
		return t->discarded > DISCARD_MAX ? 0 : n;
	}
	(void)curl_easy_getinfo(t->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &total);
	t->rc = t->d->take(t->d->arg, p, n, MAX_OF(total, 0), t->e);
	return t->rc < 0 ? 0 : n;
}

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
	struct transfer *t = arg;

	return cancel_check(t->cancel, NULL) < 0;
}

static curl_socket_t on_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *to)
{
	struct transfer *t = arg;

	if (t->d->peer_check && t->d->peer_check(&to->addr, &t->refusal) < 0)
		return CURL_SOCKET_BAD;
	return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

static void options_set(struct transfer *t)
{
	CURL *c = t->easy;

	ca_store_find(&t->store);
	transport_options_set(c, &t->store);
	(void)curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
	(void)curl_easy_setopt(c, CURLOPT_NOPROXY, "");
	(void)curl_easy_setopt(c, CURLOPT_USERAGENT, "shoal/" SHOAL_VERSION);
	(void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
	(void)curl_easy_setopt(c, CURLOPT_QUICK_EXIT, 1L);
	(void)curl_easy_setopt(c, CURLOPT_FILETIME, 1L);
	(void)curl_easy_setopt(c, CURLOPT_ERRORBUFFER, t->why);
	(void)curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
	(void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_LIMIT, 1L);
	(void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_TIME, t->d->stall_s);
	(void)curl_easy_setopt(c, CURLOPT_BUFFERSIZE, RECEIVE);
	(void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_body);
	(void)curl_easy_setopt(c, CURLOPT_WRITEDATA, t);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_progress);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, t);
	(void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
}

static void headers_set(struct transfer *t, const struct origin *target)
{
	struct curl_slist *headers = t->condition.data ? &t->condition : NULL;
	struct origin first;

	if (t->d->authorization && origin_parse(t->d->url, &first) == 0 &&
	    strcmp(first.host, target->host) == 0 && (target->tls || !first.tls)) {
		t->authorization = (struct curl_slist){(char *)t->d->authorization, headers};
		headers = &t->authorization;
	}
	(void)curl_easy_setopt(t->easy, CURLOPT_HTTPHEADER, headers);
}

static int perform(struct transfer *t, const char *url, const struct registry_proxies *proxies)
{
	struct origin origin;
	auto_free char *proxy =
		origin_parse(url, &origin) == 0 ? proxy_for(proxies, &origin) : NULL;
	CURLcode rc;
	int code;

	t->discarded = 0;
	t->refusal = ERR_INIT;
	headers_set(t, &origin);
	(void)curl_easy_setopt(t->easy, CURLOPT_URL, url);
	(void)curl_easy_setopt(t->easy, CURLOPT_PROXY, str_or_empty(proxy));
	rc = curl_easy_perform(t->easy);
	if (t->rc < 0 || rc == CURLE_OK || t->discarded > DISCARD_MAX)
		return t->rc;
	if (rc == CURLE_ABORTED_BY_CALLBACK)
		return cancel_check(t->cancel, t->e);
	if (rc == CURLE_COULDNT_CONNECT && t->refusal.code)
		return err_set(t->e, t->refusal.code, "%s", err_text(&t->refusal));
	code = err_set(t->e, rc == CURLE_OPERATION_TIMEDOUT ? -ETIMEDOUT : -ECONNRESET, "%s",
		       proxy_safe_message(t->why, curl_easy_strerror(rc)));
	return rc == CURLE_PEER_FAILED_VERIFICATION ? ca_store_explain(&t->store, code, t->e)
						    : code;
}

static int follow(struct transfer *t, const struct registry_proxies *proxies)
{
	auto_free char *url = xstrdup(t->d->url);

	for (int i = 0; i <= LIMIT_DOWNLOAD_REDIRECTS; i++) {
		int rc = perform(t, url, proxies);
		char *next = NULL;

		(void)curl_easy_getinfo(t->easy, CURLINFO_REDIRECT_URL, &next);
		if (rc < 0 || !next || status_of(t) == 304)
			return rc;
		str_set(&url, next);
	}
	return err_set(t->e, -ELOOP, "too many redirects (limit %d)", LIMIT_DOWNLOAD_REDIRECTS);
}

static void result_fill(const struct transfer *t, struct download_result *ret)
{
	struct curl_header *header;
	curl_off_t modified = -1;

	(void)curl_easy_getinfo(t->easy, CURLINFO_FILETIME_T, &modified);
	*ret = (struct download_result){.status = status_of(t), .modified_s = MAX_OF(modified, 0)};
	if (curl_easy_header(t->easy, "ETag", 0, CURLH_HEADER, -1, &header) == CURLHE_OK)
		ret->etag = xstrdup(header->value);
	/* libcurl's own decoding would fail on the other values, which servers do send. */
	if (curl_easy_header(t->easy, "Content-Encoding", 0, CURLH_HEADER, -1, &header) ==
	    CURLHE_OK)
		ret->gzip = strcasecmp(header->value, "gzip") == 0;
}

int registry_download(struct registry *r, const struct download *d, struct cancel *cancel,
		      struct download_result *ret, struct err *e)
{
	auto_free char *condition = d->etag ? xasprintf("If-None-Match: %s", d->etag) : NULL;
	struct transfer t = {.d = d, .cancel = cancel, .condition.data = condition, .e = e};
	struct registry_settings settings = {0};
	int rc = libcurl_load(e);

	if (rc < 0)
		return rc;
	t.easy = curl_easy_init();
	if (!t.easy)
		abort();
	registry_settings_get(r, &settings);
	options_set(&t);
	(void)curl_easy_setopt(t.easy, CURLOPT_OPENSOCKETFUNCTION, on_socket);
	(void)curl_easy_setopt(t.easy, CURLOPT_OPENSOCKETDATA, &t);
	rc = follow(&t, &settings.proxies);
	if (rc == 0)
		result_fill(&t, ret);
	curl_easy_cleanup(t.easy);
	table_done(&registry_settings_table, &settings);
	return rc;
}

/* Ends the transfer at the final status line, so that a receiver cannot flood it. */
static size_t on_post_header(char *p, size_t size, size_t n, void *arg)
{
	struct transfer *t = arg;

	t->discarded += size * n;
	return status_of(t) >= 200 || t->discarded > DISCARD_MAX ? 0 : size * n;
}

static int post_perform(struct transfer *t, const struct json_post *p,
			const struct registry_proxies *proxies)
{
	struct curl_slist expect = {.data = (char *)"Expect:"};
	struct curl_slist type = {(char *)"Content-Type: application/json", &expect};
	struct curl_slist headers = {p->header, &type};
	struct origin origin;
	auto_free char *proxy =
		origin_parse(p->url, &origin) == 0 ? proxy_for(proxies, &origin) : NULL;
	CURLcode rc;

	(void)curl_easy_setopt(t->easy, CURLOPT_URL, p->url);
	(void)curl_easy_setopt(t->easy, CURLOPT_PROXY, str_or_empty(proxy));
	(void)curl_easy_setopt(t->easy, CURLOPT_HTTPHEADER, &headers);
	(void)curl_easy_setopt(t->easy, CURLOPT_POSTFIELDS, p->json);
	(void)curl_easy_setopt(t->easy, CURLOPT_TIMEOUT_MS, p->timeout_ms);
	(void)curl_easy_setopt(t->easy, CURLOPT_HEADERFUNCTION, on_post_header);
	(void)curl_easy_setopt(t->easy, CURLOPT_HEADERDATA, t);
	(void)curl_easy_setopt(t->easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
	rc = curl_easy_perform(t->easy);
	if ((rc == CURLE_WRITE_ERROR || rc == CURLE_OK) && status_of(t) >= 200)
		return status_of(t);
	if (rc == CURLE_OPERATION_TIMEDOUT)
		return err_set(t->e, -ETIMEDOUT, "the receiver did not respond within %ld ms",
			       p->timeout_ms);
	if (rc == CURLE_WRITE_ERROR || rc == CURLE_OK)
		return err_set(t->e, -EPROTO, "the receiver's response has no final status");
	return err_set(t->e, -EIO, "the request failed: %s", curl_easy_strerror(rc));
}

static int body_refuse(void *arg, const void *p, size_t n, int64_t total, struct err *e)
{
	return -EPROTO;
}

int registry_post(struct registry *r, const struct json_post *p, struct cancel *cancel,
		  struct err *e)
{
	const struct download d = {.take = body_refuse};
	struct transfer t = {.d = &d, .cancel = cancel, .e = e};
	struct registry_settings settings = {0};
	int rc = libcurl_load(e);

	if (rc < 0)
		return rc;
	t.easy = curl_easy_init();
	if (!t.easy)
		abort();
	registry_settings_get(r, &settings);
	options_set(&t);
	rc = post_perform(&t, p, &settings.proxies);
	curl_easy_cleanup(t.easy);
	table_done(&registry_settings_table, &settings);
	return rc;
}

static size_t on_fetch_body(char *p, size_t size, size_t n, void *arg)
{
	return buf_add(arg, p, size * n) == 0 ? size * n : 0;
}

/* libcurl keeps all headers in memory, and before 8.3 without a limit. */
static size_t on_fetch_header(char *p, size_t size, size_t n, void *arg)
{
	struct transfer *t = arg;

	t->discarded += size * n;
	return t->discarded > DISCARD_MAX ? 0 : size * n;
}

/* Records the address, which libcurl reports only after it has connected. */
static curl_socket_t on_fetch_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *to)
{
	struct http_fetched *ret = arg;
	char text[NI_MAXHOST];

	if (getnameinfo(&to->addr, to->addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0 &&
	    (!ret->address || strcmp(text, ret->address) < 0))
		str_set(&ret->address, text);
	return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

static void fetch_options_set(struct transfer *t, const struct http_fetch *f,
			      struct http_fetched *ret)
{
	CURL *c = t->easy;

	options_set(t);
	(void)curl_easy_setopt(c, CURLOPT_URL, f->url);
	(void)curl_easy_setopt(c, CURLOPT_NOBODY, (long)f->head);
	(void)curl_easy_setopt(c, CURLOPT_TIMEOUT_MS, f->timeout_ms);
	(void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_fetch_body);
	(void)curl_easy_setopt(c, CURLOPT_WRITEDATA, &ret->body);
	(void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, on_fetch_header);
	(void)curl_easy_setopt(c, CURLOPT_HEADERDATA, t);
	(void)curl_easy_setopt(c, CURLOPT_OPENSOCKETFUNCTION, on_fetch_socket);
	(void)curl_easy_setopt(c, CURLOPT_OPENSOCKETDATA, ret);
	if (f->body)
		(void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, f->body);
	if (f->roots) {
		struct curl_blob blob = {f->roots, strlen(f->roots), CURL_BLOB_COPY};

		(void)curl_easy_setopt(c, CURLOPT_CAINFO, NULL);
		(void)curl_easy_setopt(c, CURLOPT_CAPATH, NULL);
		(void)curl_easy_setopt(c, CURLOPT_CAINFO_BLOB, &blob);
	}
}

static const char *fetch_header(const struct transfer *t, const char *name)
{
	struct curl_header *h;

	return curl_easy_header(t->easy, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK ? h->value
										     : NULL;
}

/* A date is compared with the server's clock if the response has that. */
static int64_t fetch_retry_after_s(const struct transfer *t)
{
	time_t now = curl_getdate(str_or_empty(fetch_header(t, "Date")), NULL);
	const char *text = str_or_empty(fetch_header(t, "Retry-After"));
	int64_t s = *text >= '0' && *text <= '9'
			    ? strtoll(text, NULL, 10)
			    : curl_getdate(text, NULL) - (now < 0 ? time(NULL) : now);

	return MAX_OF(s, 0);
}

static int fetch_error(const struct transfer *t, const struct http_fetch *f, CURLcode rc)
{
	int code = rc == CURLE_OPERATION_TIMEDOUT ? -ETIMEDOUT : -ECONNRESET;

	if (rc == CURLE_WRITE_ERROR)
		return err_set(t->e, -EMSGSIZE, "the response is larger than %zu bytes", f->max);
	code = err_set(t->e, rc == CURLE_COULDNT_RESOLVE_HOST ? -EHOSTUNREACH : code, "%s",
		       proxy_safe_message(t->why, curl_easy_strerror(rc)));
	return rc == CURLE_PEER_FAILED_VERIFICATION && !f->roots
		       ? ca_store_explain(&t->store, code, t->e)
		       : code;
}

int registry_fetch(struct registry *r, const struct http_fetch *f,
		   const struct fetch_extras *extras, struct cancel *cancel,
		   struct http_fetched *ret, struct err *e)
{
	auto_free char *type = xasprintf("Content-Type: %s", str_or_empty(f->type)), *proxy = NULL;
	struct curl_slist expect = {.data = (char *)"Expect:"}, headers = {type, &expect};
	struct curl_slist more[ARRAY_LEN(extras->headers)], *first = f->body ? &headers : NULL;
	const struct download d = {0};
	struct transfer t = {.d = &d, .cancel = cancel, .e = e};
	struct registry_settings settings = {0};
	struct origin origin;
	CURLcode result;
	int rc = libcurl_load(e);

	if (rc < 0)
		return rc;
	t.easy = curl_easy_init();
	if (!t.easy)
		abort();
	registry_settings_get(r, &settings);
	if (!f->direct && origin_parse(f->url, &origin) == 0)
		proxy = proxy_for(&settings.proxies, &origin);
	table_done(&registry_settings_table, &settings);
	ret->body = BUF_INIT(f->max);
	fetch_options_set(&t, f, ret);
	(void)curl_easy_setopt(t.easy, CURLOPT_PROXY, str_or_empty(proxy));
	for (size_t i = 0; i < ARRAY_LEN(more) && extras->headers[i]; i++) {
		more[i] = (struct curl_slist){extras->headers[i], first};
		first = &more[i];
	}
	(void)curl_easy_setopt(t.easy, CURLOPT_HTTPHEADER, first);
	(void)curl_easy_setopt(t.easy, CURLOPT_CUSTOMREQUEST, extras->method);
	result = curl_easy_perform(t.easy);
	ret->status = status_of(&t);
	ret->location = xstrdup(fetch_header(&t, "Location"));
	ret->nonce = xstrdup(fetch_header(&t, "Replay-Nonce"));
	ret->retry_after_s = fetch_retry_after_s(&t);
	curl_easy_cleanup(t.easy);
	return result == CURLE_OK ? 0 : fetch_error(&t, f, result);
}

void registry_fetched_done(struct http_fetched *r)
{
	free(r->location);
	free(r->nonce);
	free(r->address);
	buf_done(&r->body);
}
