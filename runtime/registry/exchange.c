/*
 * HTTP exchanges on top of libcurl's easy interface. See exchange.h.
 */
#include "runtime/registry/exchange.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include <curl/curl.h>

#include "base/file.h"
#include "base/limits/image.h"

#define CONNECT_S 15L
#define STALL_S 30L          /* default inactivity timeout */
#define RECEIVE (256L << 10) /* size of libcurl's receive buffer */
#define CA_MAX (4u << 20)    /* maximum bytes of one host's CA certificates */
/* As in Go, requests to the local host never use a proxy. */
#define DIRECT "localhost,127.0.0.0/8,::1"

struct registry_conn {
	CURL *easy;
	struct cancel *cancel;
	const struct registry_settings *settings;
	char why[CURL_ERROR_SIZE];
};

/* The state of an exchange in progress. */
struct running {
	struct registry_conn *conn;
	const struct exchange *x;
	struct response *ret;
	uint64_t n_sent; /* bytes of the request body handed to libcurl */
	int rc;          /* the error from `take`, or from reading the request body */
	struct err *e;
};

struct registry_conn *registry_conn_new(const struct registry_settings *settings,
					struct cancel *cancel)
{
	struct registry_conn *conn = xcalloc(1, sizeof *conn);

	conn->easy = curl_easy_init();
	if (!conn->easy)
		abort();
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

static size_t on_header(char *p, size_t size, size_t n, void *arg)
{
	struct running *r = arg;
	struct response *a = r->ret;
	auto_free char *text = NULL;

	n *= size;
	if (n > 5 && strncmp(p, "HTTP/", 5) == 0) { /* drop a proxy's or "100 Continue" headers */
		response_done(a);
		*a = (struct response){
			.length = -1, .wait_s = -1, .text = BUF_INIT(LIMIT_IMAGE_CONFIG)};
	} else if (header_is(p, n, "WWW-Authenticate", &text)) {
		(void)challenge_read(text, &a->challenge);
	} else if (header_is(p, n, "Retry-After", &text)) {
		a->wait_s = *text >= '0' && *text <= '9' ? strtol(text, NULL, 10) : -1;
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

static int status_of(struct running *r)
{
	long status = 0;

	(void)curl_easy_getinfo(r->conn->easy, CURLINFO_RESPONSE_CODE, &status);
	return (int)status;
}

static size_t on_body(char *p, size_t size, size_t n, void *arg)
{
	struct running *r = arg;

	n *= size;
	if (r->x->take && status_of(r) < 300) {
		r->rc = r->x->take(r->x->arg, p, n);
		return r->rc < 0 ? 0 : n;
	}
	/* The body of an error response may be truncated. */
	if (buf_add(&r->ret->text, p, n) < 0 && status_of(r) < 300) {
		r->rc = -EMSGSIZE;
		return 0;
	}
	return n;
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

static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
	struct running *r = arg;

	(void)a, (void)b, (void)c, (void)d;
	return cancel_is_signaled(r->conn->cancel);
}

/* ---- Building the request ---- */

/*
 * Loads a host's directory in certs.d. Each NAME.crt is trusted in addition to the system's CAs;
 * NAME.cert and NAME.key are a client certificate.
 */
static void trust(struct running *r, const char *dir_path)
{
	auto_buf all = BUF_INIT(CA_MAX);
	DIR *dir = opendir(dir_path);
	struct curl_blob blob;

	if (!dir)
		return;
	for (struct dirent *d; (d = readdir(dir));) {
		auto_buf text = BUF_INIT(CA_MAX);
		auto_free char *path = xasprintf("%s/%s", dir_path, d->d_name);
		const char *dot = strrchr(d->d_name, '.');

		if (dot && strcmp(dot, ".crt") == 0 && file_read_at(AT_FDCWD, path, &text) == 0) {
			(void)buf_add(&all, text.p, text.len);
			(void)buf_addc(&all, '\n');
		} else if (dot && strcmp(dot, ".cert") == 0) {
			auto_free char *key = xasprintf("%s/%.*s.key", dir_path,
							(int)(dot - d->d_name), d->d_name);

			(void)curl_easy_setopt(r->conn->easy, CURLOPT_SSLCERT, path);
			(void)curl_easy_setopt(r->conn->easy, CURLOPT_SSLKEY, key);
		}
	}
	(void)closedir(dir);
	blob = (struct curl_blob){.data = all.p, .len = all.len, .flags = CURL_BLOB_COPY};
	if (all.len)
		(void)curl_easy_setopt(r->conn->easy, CURLOPT_CAINFO_BLOB, &blob);
}

static void proxy(struct running *r)
{
	const struct registry_proxies *p = &r->conn->settings->proxies;
	bool tls = strncmp(r->x->url, "https:", 6) == 0;
	auto_free char *direct =
		xasprintf(DIRECT "%s%s", str_is_set(p->none) ? "," : "", str_or_empty(p->none));

	/* "" disables proxies. The settings have already read the environment, by Go's rules. */
	(void)curl_easy_setopt(r->conn->easy, CURLOPT_PROXY,
			       str_or_empty(tls ? p->https : p->http));
	(void)curl_easy_setopt(r->conn->easy, CURLOPT_NOPROXY, direct);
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
	struct curl_slist *all = header_add(NULL, "User-Agent", "shoal/" SHOAL_VERSION);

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
	(void)curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT, CONNECT_S);
	(void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_LIMIT, 1L);
	(void)curl_easy_setopt(c, CURLOPT_LOW_SPEED_TIME, x->stall_s ? x->stall_s : STALL_S);
	(void)curl_easy_setopt(c, CURLOPT_BUFFERSIZE, RECEIVE);
	(void)curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, on_header);
	(void)curl_easy_setopt(c, CURLOPT_HEADERDATA, r);
	(void)curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, on_body);
	(void)curl_easy_setopt(c, CURLOPT_WRITEDATA, r);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, on_progress);
	(void)curl_easy_setopt(c, CURLOPT_XFERINFODATA, r);
	(void)curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
	/* CURLOPT_RESUME_FROM would fail on an error response or a redirect that has a body. */
	if (x->from) {
		auto_free char *range = xasprintf("%llu-", (unsigned long long)x->from);

		(void)curl_easy_setopt(c, CURLOPT_RANGE, range);
	}
	if (x->unverified) {
		(void)curl_easy_setopt(c, CURLOPT_SSL_VERIFYPEER, 0L);
		(void)curl_easy_setopt(c, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	if (x->certs)
		trust(r, x->certs);
	proxy(r);
	body_set(r, c);
}

/* ---- Results and errors ---- */

static int code_of(CURLcode rc)
{
	switch (rc) {
	case CURLE_ABORTED_BY_CALLBACK:
		return -ECANCELED;
	case CURLE_COULDNT_RESOLVE_HOST:
	case CURLE_COULDNT_RESOLVE_PROXY:
		return -EHOSTUNREACH;
	case CURLE_COULDNT_CONNECT:
		return -ECONNREFUSED;
	case CURLE_PEER_FAILED_VERIFICATION:
		return -EKEYREJECTED;
	case CURLE_OPERATION_TIMEDOUT:
		return -ETIMEDOUT;
	case CURLE_SSL_CONNECT_ERROR:
	case CURLE_UNSUPPORTED_PROTOCOL:
	case CURLE_WEIRD_SERVER_REPLY:
	case CURLE_URL_MALFORMAT:
		return -EPROTO;
	default:
		return -ECONNRESET;
	}
}

static char *host_of(const char *url)
{
	const char *host = strstr(url, "://");

	host = host ? host + 3 : url;
	return xstrndup(host, strcspn(host, "/?"));
}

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

static int failed(struct running *r, CURLcode rc)
{
	const char *why = *r->conn->why ? r->conn->why : curl_easy_strerror(rc);
	auto_free char *host = host_of(r->x->url);
	int code = code_of(rc);

	if (r->rc == -EMSGSIZE)
		return err_set(r->e, r->rc, "the response from %s is larger than %u bytes", host,
			       LIMIT_IMAGE_CONFIG);
	if (r->rc < 0)
		return r->rc; /* the callback has set the message */
	switch (code) {
	case -ECANCELED:
		return err_set(r->e, code, "the operation was cancelled");
	case -EHOSTUNREACH:
		return err_set(
			r->e, code,
			"cannot resolve registry %s: check its name and the DNS configuration",
			host);
	case -EKEYREJECTED:
		return err_set(r->e, code,
			       "the certificate of %s is not trusted (%s): put its CA certificate "
			       "in %s/%s/ca.crt",
			       host, why, r->conn->settings->certs, host);
	case -EPROTO:
		return err_set(r->e, code,
			       "registry %s: %s (a registry that uses plain HTTP must be listed in "
			       "insecure-registries)",
			       host, why);
	default:
		return err_set(r->e, code, "registry %s: %s", host, why);
	}
}

int registry_conn_exchange(struct registry_conn *conn, const struct exchange *x,
			   struct response *ret, struct err *e)
{
	struct running r = {.conn = conn, .x = x, .ret = ret, .e = e};
	struct curl_slist *headers = headers_of(x);
	auto_free char *location = NULL, *link = NULL;
	curl_off_t length = -1;
	CURLcode rc;

	*ret = (struct response){.length = -1, .wait_s = -1, .text = BUF_INIT(LIMIT_IMAGE_CONFIG)};
	*conn->why = '\0';
	options_set(&r, conn->easy);
	(void)curl_easy_setopt(conn->easy, CURLOPT_HTTPHEADER, headers);
	rc = curl_easy_perform(conn->easy);
	headers_free(headers);
	ret->status = status_of(&r);
	(void)curl_easy_getinfo(conn->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
	location = TAKE_PTR(ret->location);
	ret->location = location_whole(x->url, location);
	link = TAKE_PTR(ret->link);
	ret->link = location_whole(x->url, link);
	ret->length = length;
	if (rc == CURLE_OK)
		return 0;
	response_done(ret);
	return failed(&r, rc);
}
