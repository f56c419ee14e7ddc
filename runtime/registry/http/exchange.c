/*
 * HTTP exchanges on top of libcurl's easy interface. See exchange.h.
 */
#include "runtime/registry/http/exchange.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include <curl/curl.h>

#include "base/clock.h"
#include "base/limits/image.h"
#include "base/limits/registry.h"
#include "runtime/registry/http/certs.h"
#include "runtime/registry/policy/proxy.h"
#include "runtime/registry/http/transport.h"

#define RECEIVE (256L << 10) /* size of libcurl's receive buffer */
#define KEEPALIVE_S 10L      /* between TCP keepalive probes */
#define RESPONSE_EMPTY \
	((struct response){.length = -1, .wait_s = -1, .text = BUF_INIT(LIMIT_IMAGE_CONFIG)})

struct registry_conn {
	CURL *easy; /* NULL before the first exchange */
	struct cancel *cancel;
	const struct registry_settings *settings;
	bool needs_bundle; /* see perform_with_bundle() */
	char why[CURL_ERROR_SIZE];
};

/* The state of an exchange in progress. */
struct running {
	struct registry_conn *conn;
	const struct exchange *x;
	struct response *ret;
	struct origin origin;
	struct registry_certs certs;
	struct ca_store store;
	char *proxy;        /* or NULL */
	bool connected;     /* including TLS and a proxy's tunnel */
	bool responding;    /* the final response has begun */
	bool truncated;     /* the body of an error response was too long */
	int idle_s;         /* the timeout that has expired, or 0 */
	uint64_t active_ms; /* when data last moved */
	curl_off_t uploaded;
	uint64_t n_sent; /* bytes of the request body handed to libcurl */
	int rc;          /* the error from `take`, or from reading the request body */
	struct err *e;
};

struct registry_conn *registry_conn_new(const struct registry_settings *settings,
					struct cancel *cancel)
{
	struct registry_conn *conn = xcalloc(1, sizeof *conn);

	conn->cancel = cancel;
	conn->settings = settings;
	return conn;
}

void registry_conn_free(struct registry_conn *conn)
{
	if (!conn)
		return;
	curl_easy_cleanup(conn->easy);
	free(conn);
}

struct cancel *registry_conn_cancel(struct registry_conn *conn)
{
	return conn->cancel;
}

void response_done(struct response *a)
{
	free(a->type);
	free(a->location);
	free(a->link);
	free(a->digest);
	free(a->range);
	challenge_done(&a->challenge);
	buf_done(&a->text);
	*a = (struct response){0};
}

/* ---- libcurl callbacks ---- */

static bool header_is(const char *line, size_t n, const char *name, char **ret)
{
	size_t len = strlen(name);

	if (n <= len || strncasecmp(line, name, len) != 0 || line[len] != ':')
		return false;
	line += len + 1;
	n -= len + 1;
	while (n > 0 && (*line == ' ' || *line == '\t')) {
		line++;
		n--;
	}
	while (n > 0 && strchr(" \t\r\n", line[n - 1]))
		n--;
	free(*ret);
	*ret = xstrndup(line, n);
	return true;
}

static int status_of(struct running *r)
{
	long status = 0;

	(void)curl_easy_getinfo(r->conn->easy, CURLINFO_RESPONSE_CODE, &status);
	return (int)status;
}

/* Parses Retry-After, which is a number of seconds or a date. Returns -1 if it is neither. */
static int64_t wait_of(const char *text)
{
	time_t when;

	if (*text >= '0' && *text <= '9')
		return strtoll(text, NULL, 10);
	when = curl_getdate(text, NULL);
	return when < 0 ? -1 : MAX_OF((int64_t)(when - time(NULL)), (int64_t)1);
}

static size_t on_header(char *p, size_t size, size_t n, void *arg)
{
	struct running *r = arg;
	struct response *a = r->ret;
	auto_free char *text = NULL;

	n *= size;
	r->active_ms = clock_mono_ms();
	r->responding = r->connected && status_of(r) >= 200;
	if (n > 5 && strncmp(p, "HTTP/", 5) == 0) { /* drop a proxy's or "100 Continue" headers */
		response_done(a);
		*a = (struct response){
			.length = -1, .wait_s = -1, .text = BUF_INIT(LIMIT_IMAGE_CONFIG)};
	} else if (header_is(p, n, "WWW-Authenticate", &text)) {
		(void)challenge_read(text, &a->challenge);
	} else if (header_is(p, n, "Retry-After", &text)) {
		a->wait_s = wait_of(text);
	} else if (header_is(p, n, "Link", &text)) {
		if (!a->link)
			a->link = link_next(text);
	} else if (header_is(p, n, "Content-Range", &text)) {
		if (strncasecmp(text, "bytes ", 6) == 0)
			a->from = strtoull(text + 6, NULL, 10);
	} else {
		(void)(header_is(p, n, "Content-Type", &a->type) ||
		       header_is(p, n, "Location", &a->location) ||
		       header_is(p, n, "Docker-Content-Digest", &a->digest) ||
		       header_is(p, n, "Range", &a->range));
	}
	return n;
}

static size_t on_body(char *p, size_t size, size_t n, void *arg)
{
	struct running *r = arg;

	n *= size;
	if (r->x->take && status_of(r) < 300) {
		r->rc = r->x->take(r->x->arg, p, n);
	} else if (buf_add(&r->ret->text, p, n) < 0) {
		r->truncated = status_of(r) >= 300;
		r->rc = r->truncated ? 0
				     : err_set(r->e, -EMSGSIZE,
					       "the response from %s is larger than %u bytes",
					       r->origin.name, LIMIT_IMAGE_CONFIG);
	}
	r->active_ms = clock_mono_ms();
	return r->rc < 0 || r->truncated ? 0 : n;
}

static size_t on_read(char *p, size_t size, size_t n, void *arg)
{
	struct running *r = arg;
	size_t left = (size_t)((uint64_t)r->x->size - r->n_sent);
	ssize_t got = pread(r->x->file, p, MIN_OF(size * n, left), (off_t)(r->x->at + r->n_sent));

	if (got < 0 || (got == 0 && left > 0)) {
		r->rc = err_sys(r->e, "cannot read the blob to upload");
		return CURL_READFUNC_ABORT;
	}
	r->n_sent += (uint64_t)got;
	if (r->x->sent)
		r->x->sent(r->x->arg, r->n_sent);
	return (size_t)got;
}

/*
 * libcurl rewinds to retry on a connection that the peer had closed. Allow that only if nothing was
 * sent: the registry may have stored some bytes, so the caller must query the offset first.
 */
static int on_seek(void *arg, curl_off_t offset, int origin)
{
	struct running *r = arg;

	if (origin != SEEK_SET)
		return CURL_SEEKFUNC_CANTSEEK;
	return r->n_sent == (uint64_t)offset ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

/* libcurl calls this at least once a second. Its own timeout cannot tell a wait from a stall. */
static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t uploaded)
{
	struct running *r = arg;
	uint64_t now = clock_mono_ms();
	bool awaiting = !r->x->brief && !r->responding && uploaded >= r->x->size;
	int idle_s = policy_idle_s(r->x->method, awaiting);

	(void)a, (void)b, (void)c;
	if (!r->connected || uploaded != r->uploaded)
		r->active_ms = now;
	r->uploaded = uploaded;
	if (now - r->active_ms > (uint64_t)idle_s * 1000)
		r->idle_s = idle_s;
	return r->idle_s || cancel_is_signaled(r->conn->cancel);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl defines the signature */
static int on_connected(void *arg, char *remote, char *local, int remote_port, int local_port)
{
	struct running *r = arg;

	(void)remote, (void)local, (void)remote_port, (void)local_port;
	r->connected = true;
	r->active_ms = clock_mono_ms();
	return CURL_PREREQFUNC_OK;
}

/* With keepalive probes, this detects a dead peer long before the wait for a response ends. */
static int on_socket(void *arg, curl_socket_t fd, curlsocktype purpose)
{
	const unsigned ms = LIMIT_REGISTRY_STALL_S * 1000;

	(void)arg, (void)purpose;
	(void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
	return CURL_SOCKOPT_OK;
}

/* ---- Building the request ---- */

static void tls_set(const struct running *r, CURL *c)
{
	const struct registry_certs *certs = &r->certs;
	struct curl_blob blob = {.data = certs->authorities.p,
				 .len = certs->authorities.len,
				 .flags = CURL_BLOB_COPY};

	transport_options_set(c, &r->store);
	if (r->x->unverified) {
		(void)curl_easy_setopt(c, CURLOPT_SSL_VERIFYPEER, 0L);
		(void)curl_easy_setopt(c, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	if (blob.len) { /* this replaces the host's bundle, but not its directories */
		(void)curl_easy_setopt(c, CURLOPT_CAINFO_BLOB, &blob);
		(void)curl_easy_setopt(c, CURLOPT_PROXY_CAINFO_BLOB, &blob);
	}
	if (certs->cert) {
		(void)curl_easy_setopt(c, CURLOPT_SSLCERT, certs->cert);
		(void)curl_easy_setopt(c, CURLOPT_SSLKEY, certs->key);
		(void)curl_easy_setopt(c, CURLOPT_KEYPASSWD, ""); /* never prompt for one */
	}
}

static struct curl_slist *header_add(struct curl_slist *all, const char *name, const char *value)
{
	auto_free char *text = value ? xasprintf("%s: %s", name, value) : NULL;
	struct curl_slist *ret = text ? curl_slist_append(all, text) : all;

	if (text && !ret)
		abort();
	return ret;
}

static struct curl_slist *headers_of(const struct exchange *x)
{
	struct curl_slist *all = header_add(NULL, "User-Agent",
					    x->user_agent ? x->user_agent : "shoal/" SHOAL_VERSION);

	all = header_add(all, "Accept", x->accept);
	all = header_add(all, "Authorization", x->authorization);
	all = header_add(all, "Content-Type", x->text ? str_or_empty(x->type) : x->type);
	all = header_add(all, "Content-Range", x->range);
	return header_add(all, "Expect", ""); /* do not wait for "100 Continue" */
}

static void headers_free(struct curl_slist *all)
{
	for (struct curl_slist *h = all; h; h = h->next)
		if (strncmp(h->data, "Authorization", 13) == 0)
			explicit_bzero(h->data, strlen(h->data));
	curl_slist_free_all(all);
}

static void body_set(struct running *r, CURL *c)
{
	const struct exchange *x = r->x;

	if (x->sends) {
		(void)curl_easy_setopt(c, CURLOPT_UPLOAD, 1L);
		(void)curl_easy_setopt(c, CURLOPT_READFUNCTION, on_read);
		(void)curl_easy_setopt(c, CURLOPT_READDATA, r);
		(void)curl_easy_setopt(c, CURLOPT_SEEKFUNCTION, on_seek);
		(void)curl_easy_setopt(c, CURLOPT_SEEKDATA, r);
		(void)curl_easy_setopt(c, CURLOPT_INFILESIZE_LARGE, (curl_off_t)x->size);
	} else if (x->text) {
		(void)curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)x->size);
		(void)curl_easy_setopt(c, CURLOPT_POSTFIELDS, x->text);
	}
	if (x->method && strcmp(x->method, "HEAD") == 0)
		(void)curl_easy_setopt(c, CURLOPT_NOBODY, 1L);
	else if (x->method)
		(void)curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, x->method);
}

static void options_set(struct running *r, CURL *c)
{
	const struct exchange *x = r->x;

	curl_easy_reset(c);
	(void)curl_easy_setopt(c, CURLOPT_URL, x->url);
	(void)curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
	(void)curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
	/* do not wait for a pending DNS lookup */
	(void)curl_easy_setopt(c, CURLOPT_QUICK_EXIT, 1L);
	(void)curl_easy_setopt(c, CURLOPT_ERRORBUFFER, r->conn->why);
	(void)curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, (long)LIMIT_REGISTRY_CONNECT_S);
	(void)curl_easy_setopt(c, CURLOPT_TCP_KEEPALIVE, 1L);
	(void)curl_easy_setopt(c, CURLOPT_TCP_KEEPIDLE, KEEPALIVE_S);
	(void)curl_easy_setopt(c, CURLOPT_TCP_KEEPINTVL, KEEPALIVE_S);
	(void)curl_easy_setopt(c, CURLOPT_SOCKOPTFUNCTION, on_socket);
	(void)curl_easy_setopt(c, CURLOPT_PREREQFUNCTION, on_connected);
	(void)curl_easy_setopt(c, CURLOPT_PREREQDATA, r);
	(void)curl_easy_setopt(c, CURLOPT_BUFFERSIZE, RECEIVE);
	(void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, on_header);
	(void)curl_easy_setopt(c, CURLOPT_HEADERDATA, r);
	(void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_body);
	(void)curl_easy_setopt(c, CURLOPT_WRITEDATA, r);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_progress);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, r);
	(void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
	/* CURLOPT_RESUME_FROM would fail on an error response or a redirect that has a body. */
	if (x->from && *x->from) {
		auto_free char *range = xasprintf("%llu-", (unsigned long long)*x->from);

		(void)curl_easy_setopt(c, CURLOPT_RANGE, range);
	}
	/* Empty strings keep libcurl from reading the environment. */
	(void)curl_easy_setopt(c, CURLOPT_PROXY, str_or_empty(r->proxy));
	(void)curl_easy_setopt(c, CURLOPT_NOPROXY, "");
	tls_set(r, c);
	body_set(r, c);
}

/* ---- Results and errors ---- */

/* Resolves a Location header against `base`. Returns NULL if it is missing or invalid. */
static char *location_whole(const char *base, const char *location)
{
	CURLU *u = location ? curl_url() : NULL;
	char *text = NULL, *ret = NULL;

	if (u && curl_url_set(u, CURLUPART_URL, base, 0) == CURLUE_OK &&
	    curl_url_set(u, CURLUPART_URL, location, 0) == CURLUE_OK &&
	    curl_url_get(u, CURLUPART_URL, &text, 0) == CURLUE_OK)
		ret = xstrdup(text);
	curl_free(text);
	curl_url_cleanup(u);
	return ret;
}

static int fail(struct running *r, enum failure_kind kind, int code)
{
	r->ret->failure.kind = kind;
	return code;
}

static int tunnel_failed(struct running *r, long status)
{
	if (status == 407)
		return fail(r, FAILURE_FINAL, err_set(r->e, -EPROTO, PROXY_LOGIN_MESSAGE));
	return fail(r, status >= 500 ? FAILURE_CONNECT : FAILURE_PROXY,
		    err_set(r->e, -EPROTO,
			    "the proxy returned HTTP status %ld for a connection to %s: check the "
			    "name, or add it to no-proxy",
			    status, r->origin.name));
}

/* Returns 0 if TLS is not the cause. libcurl reports some causes only in OpenSSL's words. */
static int tls_failed(struct running *r, CURLcode rc, const char *why)
{
	const char *host = r->origin.name, *dir = r->conn->settings->certs;
	const char *alert = strstr(why, " alert ");

	if (rc == CURLE_PEER_FAILED_VERIFICATION) {
		(void)err_set(r->e, -EKEYREJECTED,
			      "the certificate of %s is not trusted (%s): put its CA "
			      "certificate in %s/%s/ca.crt",
			      host, why, dir, host);
		return fail(r, FAILURE_UNTRUSTED, ca_store_explain(&r->store, -EKEYREJECTED, r->e));
	}
	if (rc == CURLE_SSL_CACERT_BADFILE && !r->certs.authorities.len)
		return err_set(r->e, -EINVAL,
			       "cannot load the host's CA certificates (%s): reinstall the package "
			       "ca-certificates, or correct " CA_FILE_VARIABLE,
			       why);
	if (rc == CURLE_SSL_CERTPROBLEM || rc == CURLE_SSL_CACERT_BADFILE ||
	    (rc == CURLE_BAD_FUNCTION_ARGUMENT && r->certs.cert))
		return err_set(r->e, -EINVAL, "cannot use the certificates for %s in %s: %s", host,
			       dir, why);
	if (alert && (strstr(alert, "certificate") || strstr(alert, "unknown ca") ||
		      strstr(alert, "handshake failure"))) {
		r->ret->connected = true;
		return err_set(r->e, -EPROTO,
			       "%s refused the TLS connection (%s): if it requires a client "
			       "certificate, put a valid client.cert and client.key in %s/%s",
			       host, alert + 1, dir, host);
	}
	if (rc == CURLE_SSL_CONNECT_ERROR &&
	    (strstr(why, "wrong version number") || strstr(why, "packet length too long")))
		return fail(r, FAILURE_NOT_TLS,
			    err_set(r->e, -EPROTO,
				    "registry %s: the server does not use TLS (a registry that "
				    "uses plain HTTP must be listed in insecure-registries)",
				    host));
	return 0;
}

static int connection_failed(struct running *r, CURLcode rc, const char *why)
{
	const char *host = r->origin.name, *via = r->proxy ? " (through the proxy)" : "";
	int code = rc == CURLE_OPERATION_TIMEDOUT ? -ETIMEDOUT : -ECONNRESET;

	switch (rc) {
	case CURLE_COULDNT_RESOLVE_HOST:
		return fail(r, FAILURE_NAME,
			    err_set(r->e, -EHOSTUNREACH,
				    "cannot resolve registry %s: check its name and the DNS "
				    "configuration",
				    host));
	case CURLE_COULDNT_RESOLVE_PROXY:
		return fail(r, FAILURE_NAME,
			    err_set(r->e, -EHOSTUNREACH,
				    "registry %s: %s: check the daemon's proxy settings", host,
				    why));
	case CURLE_UNSUPPORTED_PROTOCOL:
	case CURLE_WEIRD_SERVER_REPLY:
	case CURLE_URL_MALFORMAT:
		return err_set(r->e, -EPROTO, "registry %s%s: %s", host, via, why);
	case CURLE_COULDNT_CONNECT:
		code = -ECONNREFUSED;
		r->connected = false; /* libcurl was replacing a connection that had been closed */
		break;
	default:
		break;
	}
	return fail(r, r->connected ? FAILURE_BROKEN : FAILURE_CONNECT,
		    err_set(r->e, code, "registry %s%s: %s", host, via, why));
}

static int failed(struct running *r, CURLcode result)
{
	const char *why = proxy_safe_message(r->conn->why, curl_easy_strerror(result));
	bool served = r->x->take && r->responding && r->ret->status < 300;
	long tunnel = 0;
	int rc;

	response_done(r->ret);
	r->ret->connected = r->connected;
	r->ret->failure.served = served;
	if (r->rc < 0) /* the callback has set the message */
		return fail(r, FAILURE_LOCAL, r->rc);
	if (r->idle_s)
		return fail(r, r->responding ? FAILURE_BROKEN : FAILURE_SILENT,
			    err_set(r->e, -ETIMEDOUT, "registry %s: no data for %d seconds",
				    r->origin.name, r->idle_s));
	if (result == CURLE_ABORTED_BY_CALLBACK)
		return fail(r, FAILURE_LOCAL,
			    err_set(r->e, -ECANCELED, "the operation was cancelled"));
	(void)curl_easy_getinfo(r->conn->easy, CURLINFO_HTTP_CONNECTCODE, &tunnel);
	if (tunnel >= 300)
		return tunnel_failed(r, tunnel);
	rc = tls_failed(r, result, why);
	if (rc < 0 && r->certs.skipped.code) {
		const struct err tls = *r->e;

		return err_set(r->e, rc, "%.200s; %.300s", r->certs.skipped.msg, tls.msg);
	}
	return rc < 0 ? rc : connection_failed(r, result, why);
}

static int perform(struct running *r)
{
	struct curl_slist *headers = headers_of(r->x);
	struct response *ret = r->ret;
	CURL *c = r->conn->easy;
	auto_free char *location = NULL, *link = NULL;
	curl_off_t length = -1;
	CURLcode rc;

	*r->conn->why = '\0';
	options_set(r, c);
	(void)curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers);
	rc = curl_easy_perform(c);
	headers_free(headers);
	ret->status = status_of(r);
	if (rc != CURLE_OK && !r->truncated)
		return failed(r, rc);
	(void)curl_easy_getinfo(c, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
	location = TAKE_PTR(ret->location);
	ret->location = location_whole(r->x->url, location);
	link = TAKE_PTR(ret->link);
	ret->link = location_whole(r->x->url, link);
	ret->length = length;
	ret->connected = true;
	return 0;
}

/*
 * Repeats an exchange that could not connect through a proxy whose setting has no port. Earlier
 * releases used libcurl's default of 1080. Keeps the first error unless that port has a proxy.
 */
static int perform_at_old_port(const struct running *first, int rc)
{
	auto_free char *proxy = proxy_at_old_port(&first->conn->settings->proxies, &first->origin);
	const struct response failure = *first->ret;
	const struct err why = *first->e;
	struct running r = *first;
	int second;

	if (!proxy)
		return rc;
	r.proxy = proxy;
	*r.ret = RESPONSE_EMPTY;
	second = perform(&r);
	if (second == 0 || r.ret->failure.kind != FAILURE_CONNECT)
		return second;
	*r.ret = failure;
	*r.e = why;
	return rc;
}

/*
 * Repeats an exchange whose server the CAs in certs.d do not verify, with the host's bundle added.
 * It is left out at first because parsing it costs more than a handshake.
 */
static int perform_with_bundle(struct running *r)
{
	r->conn->needs_bundle = true;
	registry_certs_trust(&r->certs, r->store.file);
	*r->ret = RESPONSE_EMPTY;
	*r->e = ERR_INIT;
	return perform(r);
}

int registry_conn_exchange(struct registry_conn *conn, const struct exchange *x,
			   struct response *ret, struct err *e)
{
	struct running r = {.conn = conn, .x = x, .ret = ret, .e = e};
	bool hides_bundle;
	int rc;

	*ret = RESPONSE_EMPTY;
	if (origin_parse(x->url, &r.origin) < 0)
		return err_set(e, -EPROTO, "the request has no valid HTTP or HTTPS URL");
	if (x->authorization && strpbrk(x->authorization, "\r\n"))
		return err_set(e, -EPROTO, "the token for %s contains a line break", r.origin.name);
	if (!conn->easy)
		conn->easy = curl_easy_init();
	if (!conn->easy)
		abort();
	r.proxy = proxy_for(&conn->settings->proxies, &r.origin);
	registry_certs_load(conn->settings->certs, &r.origin, x->registry, &r.certs);
	ca_store_find(&r.store);
	hides_bundle = r.certs.authorities.len && r.store.file;
	rc = hides_bundle && conn->needs_bundle ? perform_with_bundle(&r) : perform(&r);
	if (rc < 0 && ret->failure.kind == FAILURE_UNTRUSTED && hides_bundle && !conn->needs_bundle)
		rc = perform_with_bundle(&r);
	if (rc < 0 && r.proxy && !ret->connected &&
	    (ret->failure.kind == FAILURE_CONNECT || ret->failure.kind == FAILURE_PROXY) &&
	    !r.n_sent)
		rc = perform_at_old_port(&r, rc);
	registry_certs_done(&r.certs);
	free(r.proxy);
	return rc;
}
