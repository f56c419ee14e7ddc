/*
 * The connection to a log receiver. See receiver.h.
 */
#include "runtime/logging/receiver.h"

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <netdb.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/logging.h"
#include "base/mem.h"
#include "base/nss/nss.h"

#define NEVER UINT64_MAX
#define CLOSE_MS 250     /* how long a TLS receiver may take to confirm the end */
#define DISCARD_READS 16 /* reads of unwanted input at a time */

static uint64_t deadline_in(int64_t ms)
{
	return ms > 0 ? clock_mono_ms() + (uint64_t)ms : NEVER;
}

static int receiver_error(struct err *e, int code)
{
	return err_set(e, code, "%s", strerror(-code));
}

static int receiver_wait(const struct receiver *r, short events, uint64_t deadline, struct err *e)
{
	struct pollfd pf = {.fd = r->fd, .events = events};

	for (uint64_t now; (now = clock_mono_ms()) < deadline;)
		if (poll(&pf, 1, (int)MIN_OF(deadline - now, (uint64_t)INT_MAX)) > 0)
			return 0;
	return receiver_error(e, -ETIMEDOUT);
}

/* ---- TLS ---- */

static const char *tls_reason(void)
{
	unsigned long code = ERR_get_error();
	const char *text = ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code))
						  : ERR_reason_error_string(code);

	ERR_clear_error();
	return text ? text : "unknown error";
}

static int tls_file_error(struct err *e, const char *what, const char *path)
{
	return err_set(e, -EINVAL, "cannot load the %s %s: %s", what, path, tls_reason());
}

/* As in Docker, a configured CA is trusted in addition to those of the host. */
static int tls_prepare(struct receiver *r, struct err *e)
{
	const struct shim_forward_config *c = r->config;

	r->context = SSL_CTX_new(TLS_client_method());
	if (!r->context || !SSL_CTX_set_min_proto_version(r->context, TLS1_2_VERSION))
		return err_set(e, -EIO, "cannot set up TLS: %s", tls_reason());
	(void)SSL_CTX_set_options(r->context, SSL_OP_IGNORE_UNEXPECTED_EOF);
	if (!c->tls_skip_verify) {
		SSL_CTX_set_verify(r->context, SSL_VERIFY_PEER, NULL);
		ca_store_find_at(c->ca_file, c->ca_dirs, &r->store);
		(void)SSL_CTX_load_verify_dir(r->context, r->store.dirs);
		/* A damaged bundle does not matter to a receiver with a configured CA. */
		if (r->store.file && !SSL_CTX_load_verify_file(r->context, r->store.file))
			(void)tls_file_error(&r->store.problem, "CA bundle", r->store.file);
	}
	if (c->tls_ca && !SSL_CTX_load_verify_file(r->context, c->tls_ca))
		return tls_file_error(e, "CA certificate", c->tls_ca);
	if (!c->tls_cert)
		return 0;
	if (!SSL_CTX_use_certificate_chain_file(r->context, c->tls_cert))
		return tls_file_error(e, "certificate", c->tls_cert);
	SSL_CTX_set_default_passwd_cb_userdata(r->context, (char *)""); /* never prompt */
	if (!SSL_CTX_use_PrivateKey_file(r->context, c->tls_key, SSL_FILETYPE_PEM) ||
	    !SSL_CTX_check_private_key(r->context))
		return tls_file_error(e, "private key", c->tls_key);
	return 0;
}

/* Handles a call that has returned `result`. Returns 0 if it should be repeated, or -errno. */
static int tls_wait(struct receiver *r, int result, uint64_t deadline, struct err *e)
{
	int code = errno;
	long verified = SSL_get_verify_result(r->session);

	switch (SSL_get_error(r->session, result)) {
	case SSL_ERROR_WANT_READ:
		return receiver_wait(r, POLLIN, deadline, e);
	case SSL_ERROR_WANT_WRITE:
		return receiver_wait(r, POLLOUT, deadline, e);
	case SSL_ERROR_ZERO_RETURN:
		return err_set(e, -ENOTCONN, "the receiver closed the connection");
	case SSL_ERROR_SYSCALL:
		return receiver_error(e, code && code != EAGAIN ? -code : -ECONNRESET);
	default:
		if (verified == X509_V_OK || r->config->tls_skip_verify)
			return err_set(e, -EPROTO, "TLS: %s", tls_reason());
		ERR_clear_error();
		(void)err_set(e, -EPROTO, "its certificate is not trusted: %s",
			      X509_verify_cert_error_string(verified));
		return ca_store_explain(&r->store, -EPROTO, e);
	}
}

static int tls_handshake(struct receiver *r, uint64_t deadline, struct err *e)
{
	const char *host = r->config->host;
	int rc = 0, result;

	r->session = SSL_new(r->context);
	if (!r->session || !SSL_set_fd(r->session, r->fd))
		return err_set(e, -EIO, "TLS: %s", tls_reason());
	if (!X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(r->session), host) &&
	    (!SSL_set1_host(r->session, host) || !SSL_set_tlsext_host_name(r->session, host)))
		return err_set(e, -EINVAL, "TLS: %s", tls_reason());
	SSL_set_hostflags(r->session, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
	ERR_clear_error();
	while (rc == 0 && (result = SSL_connect(r->session)) != 1)
		rc = tls_wait(r, result, deadline, e);
	return rc;
}

/* ---- Connecting ---- */

void receiver_disconnect(struct receiver *r)
{
	SSL_free(TAKE_PTR(r->session));
	fd_close_at(&r->fd);
}

static int connect_socket(struct receiver *r, int type, const struct sockaddr *to, socklen_t n,
			  struct err *e)
{
	uint64_t deadline = deadline_in(LIMIT_LOG_CONNECT_MS);
	socklen_t size = sizeof(int);
	int rc = 0, code = 0;

	r->stream = type == SOCK_STREAM;
	r->fd = socket(to->sa_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (r->fd < 0 || (connect(r->fd, to, n) < 0 && errno != EINPROGRESS))
		rc = receiver_error(e, -errno);
	else if (r->stream)
		rc = receiver_wait(r, POLLOUT, deadline, e);
	if (rc == 0 && getsockopt(r->fd, SOL_SOCKET, SO_ERROR, &code, &size) == 0 && code)
		rc = receiver_error(e, -code);
	if (rc == 0 && r->tls)
		rc = tls_handshake(r, deadline, e);
	if (rc < 0)
		receiver_disconnect(r);
	else
		(void)setsockopt(r->fd, SOL_SOCKET, SO_KEEPALIVE, &(int){1}, sizeof(int));
	return rc;
}

static int connect_path(struct receiver *r, int type, const char *path, struct err *e)
{
	struct sockaddr_un to = {.sun_family = AF_UNIX};

	(void)snprintf(to.sun_path, sizeof to.sun_path, "%s", path);
	return connect_socket(r, type, (struct sockaddr *)&to, sizeof to, e);
}

/* Reports the error of the first path, which is the usual one. */
static int connect_local(struct receiver *r, struct err *e)
{
	for (const char *const *path = r->local; *path; path++) {
		struct err *first = path == r->local ? e : NULL;
		int rc = connect_path(r, SOCK_DGRAM, *path, first);

		if (rc == -EPROTOTYPE)
			rc = connect_path(r, SOCK_STREAM, *path, first);
		if (rc == 0)
			return 0;
	}
	return e->code;
}

/* Prefers IPv4 for UDP, as Go does, because a datagram to the wrong family fails silently. */
static int connect_host(struct receiver *r, struct err *e)
{
	const struct addrinfo hints = {.ai_socktype = r->udp ? SOCK_DGRAM : SOCK_STREAM,
				       .ai_flags = AI_NUMERICSERV};
	auto_free char *port = xasprintf("%d", (int)r->config->port);
	struct addrinfo *all;
	int rc = nss_getaddrinfo(r->config->host, port, &hints, &all);

	if (rc != 0)
		return err_set(e, -EHOSTUNREACH, "cannot resolve its name: %s", gai_strerror(rc));
	rc = -EHOSTUNREACH;
	for (int round = 0; round < 2; round++)
		for (const struct addrinfo *a = all; rc < 0 && a; a = a->ai_next)
			if (round == (r->udp && a->ai_family != AF_INET))
				rc = connect_socket(r, a->ai_socktype, a->ai_addr, a->ai_addrlen,
						    e);
	freeaddrinfo(all);
	return rc;
}

/* It follows no link, because log directories are often writable for other users. */
static int connect_file(struct receiver *r, struct err *e)
{
	const int flags =
		O_RDWR | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;
	auto_free char *dir = xstrdup(r->name);
	auto_close int fd = open(r->name, flags, 0600);
	struct stat st;

	if (fd < 0 && errno == ENOENT) {
		if (dir_make(dirname(dir), 0700, e) < 0)
			return e->code;
		fd = open(r->name, flags, 0600);
	}
	if (fd < 0 && errno != ELOOP)
		return receiver_error(e, -errno);
	if (fd < 0 || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode))
		return err_set(e, -EINVAL, "it is not a regular file");
	r->fd = TAKE_FD(fd);
	return 0;
}

int receiver_connect(struct receiver *r, struct err *e)
{
	const char *transport = r->config->transport;

	if (r->fd >= 0)
		return 0;
	r->connected_ms = clock_mono_ms();
	if (!transport)
		return connect_local(r, e);
	if (strcmp(transport, "file") == 0)
		return connect_file(r, e);
	if (strcmp(transport, "unix") == 0)
		return connect_path(r, SOCK_STREAM, r->config->host, e);
	if (strcmp(transport, "unixgram") == 0)
		return connect_path(r, SOCK_DGRAM, r->config->host, e);
	return connect_host(r, e);
}

int receiver_init(struct receiver *r, const struct shim_forward_config *c, const char *const *local,
		  struct err *e)
{
	*r = (struct receiver){.config = c, .local = local, .fd = -1};
	if (c->transport ? !c->host : !local)
		return err_set(e, -EINVAL, "shim.json: log.forward has no address");
	if (!c->transport || c->host[0] == '/') {
		r->name = xstrdup(c->transport ? c->host : local[0]);
		return 0;
	}
	r->name = xasprintf(strchr(c->host, ':') ? "%s://[%s]:%d" : "%s://%s:%d", c->transport,
			    c->host, (int)c->port);
	r->udp = strcmp(c->transport, "udp") == 0;
	r->tls = strcmp(c->transport, "tls") == 0;
	return r->tls ? tls_prepare(r, e) : 0;
}

/* ---- Data ---- */

int receiver_write(struct receiver *r, const void *p, size_t n, struct err *e)
{
	uint64_t deadline = deadline_in(r->config->write_timeout_ms);
	int rc = 0;

	for (size_t at = 0; rc == 0 && at < n;) {
		const char *from = (const char *)p + at;
		ssize_t sent = r->session ? SSL_write(r->session, from, (int)(n - at))
					  : send(r->fd, from, n - at, MSG_NOSIGNAL);

		if (sent > 0)
			at += (size_t)sent;
		else if (r->session)
			rc = tls_wait(r, (int)sent, deadline, e);
		else if (errno == EAGAIN)
			rc = receiver_wait(r, POLLOUT, deadline, e);
		else
			rc = receiver_error(e, -errno);
	}
	return rc;
}

/* Returns -ENOTCONN at the end of the input. */
static ssize_t receiver_read_until(struct receiver *r, void *p, size_t n, uint64_t deadline,
				   struct err *e)
{
	int rc = 0;

	while (rc == 0) {
		ssize_t got = r->session ? SSL_read(r->session, p, (int)n) : recv(r->fd, p, n, 0);

		if (got > 0)
			return got;
		if (r->session)
			rc = tls_wait(r, (int)got, deadline, e);
		else if (got == 0)
			rc = err_set(e, -ENOTCONN, "the receiver closed the connection");
		else if (errno == EAGAIN)
			rc = receiver_wait(r, POLLIN, deadline, e);
		else
			rc = receiver_error(e, -errno);
	}
	return rc;
}

ssize_t receiver_read(struct receiver *r, void *p, size_t n, struct err *e)
{
	return receiver_read_until(r, p, n, deadline_in(r->config->read_timeout_ms), e);
}

/* Reads and ignores input. Returns -ETIMEDOUT if the connection is still open. */
static int receiver_discard(struct receiver *r, uint64_t deadline, struct err *e)
{
	char unwanted[4096];

	for (int i = 0; i < DISCARD_READS; i++) {
		ssize_t n = receiver_read_until(r, unwanted, sizeof unwanted, deadline, e);

		if (n < 0)
			return (int)n;
	}
	return -ETIMEDOUT;
}

/* Closing a socket with unread input, such as TLS session tickets, would discard unsent data. */
static void receiver_close(struct receiver *r)
{
	if (r->session && SSL_shutdown(r->session) >= 0)
		(void)receiver_discard(r, deadline_in(CLOSE_MS), NULL);
	receiver_disconnect(r);
}

int receiver_refresh(struct receiver *r, struct err *e)
{
	int64_t every = r->config->reconnect_ms;
	int rc;

	if (r->fd < 0 || !r->stream)
		return 0;
	rc = receiver_discard(r, 0, e);
	if (rc != -ETIMEDOUT)
		receiver_disconnect(r);
	else if (every > 0 && clock_mono_ms() - r->connected_ms >= (uint64_t)every)
		receiver_close(r);
	return rc == -ETIMEDOUT || rc == -ENOTCONN ? 0 : rc;
}

void receiver_done(struct receiver *r)
{
	receiver_close(r);
	SSL_CTX_free(TAKE_PTR(r->context));
	free(TAKE_PTR(r->name));
}
