/*
 * The thread that relays one connection between a local socket and TLS. See client_tls.h.
 *
 * The two directions are flows with a buffer each, and end independently. Nothing blocks except
 * poll(), so backpressure in one flow never stalls the other.
 */
#include "base/crypt/client_tls_impl.h"

#include <poll.h>
#include <string.h>
#include <sys/socket.h>

#include <openssl/err.h>

#include "base/clock.h"
#include "base/mem.h"

#define FLOW_BYTES (64u << 10)

struct flow {
	char bytes[FLOW_BYTES];
	size_t at, len;
	bool eof;  /* its source has ended */
	bool done; /* and its destination has been told, or is gone */
};

struct relaying {
	struct client_relay *r;
	const struct libssl *lib;
	struct flow up, down; /* to and from the server */
	bool discard;         /* the server no longer reads, but its response may still be unread */
	bool hung_up;         /* the local socket is closed */
	short remote_events, local_events;
};

/* Returns the poll event that an OpenSSL call with the result `rc` waits for, or 0 if it failed. */
static short relay_wanted(const struct client_relay *r, int rc)
{
	int error = r->tls->lib.SSL_get_error(r->ssl, rc);

	return error == SSL_ERROR_WANT_READ ? POLLIN : error == SSL_ERROR_WANT_WRITE ? POLLOUT : 0;
}

static int relay_handshake(struct client_relay *r)
{
	uint64_t deadline = clock_mono_ms() + r->timeout_ms;
	int rc;

	while ((rc = r->tls->lib.SSL_connect(r->ssl)) != 1) {
		struct pollfd p = {.fd = r->remote, .events = relay_wanted(r, rc)};
		uint64_t now = clock_mono_ms();

		if (!p.events)
			return client_relay_explain(r);
		if (now >= deadline || poll(&p, 1, (int)(deadline - now)) == 0)
			return err_set(&r->why, -ETIMEDOUT,
				       "the server did not complete the TLS handshake in time; "
				       "check that it serves TLS on this port");
	}
	return 0;
}

/* The four steps below return whether they made progress. */

static bool up_receive(struct relaying *s)
{
	struct flow *f = &s->up;
	ssize_t n;

	if (f->eof || f->at < f->len)
		return false;
	n = recv(s->r->local, f->bytes, sizeof f->bytes, MSG_DONTWAIT);
	if (n < 0 && errno == EAGAIN) {
		s->local_events |= POLLIN;
		return false;
	}
	f->at = 0;
	f->len = n > 0 && !s->discard ? (size_t)n : 0;
	f->eof = n <= 0;
	return true;
}

static bool up_send(struct relaying *s)
{
	struct flow *f = &s->up;
	bool data = f->at < f->len;
	short wanted = 0;
	int rc = 0;

	if (f->done || (!data && !f->eof))
		return false;
	ERR_clear_error();
	if (data)
		rc = s->lib->SSL_write(s->r->ssl, f->bytes, (int)f->len);
	else if (!s->discard)
		rc = s->lib->SSL_shutdown(s->r->ssl);
	if (rc < 0 || (data && rc == 0)) {
		wanted = relay_wanted(s->r, rc);
		s->discard = !wanted;
	}
	s->remote_events |= wanted;
	if (wanted)
		return false;
	f->at = f->len;
	f->done = !data;
	return true;
}

static bool down_receive(struct relaying *s)
{
	struct flow *f = &s->down;
	short wanted;
	int rc = 1;

	if (f->eof || f->at < f->len)
		return false;
	f->at = f->len = 0;
	ERR_clear_error();
	while (rc > 0 && f->len < sizeof f->bytes) {
		rc = s->lib->SSL_read(s->r->ssl, f->bytes + f->len,
				      (int)(sizeof f->bytes - f->len));
		f->len += rc > 0 ? (size_t)rc : 0;
	}
	if (rc > 0)
		return true;
	wanted = relay_wanted(s->r, rc);
	s->remote_events |= wanted;
	if (wanted)
		return f->len > 0;
	f->eof = true;
	/* Only close_notify is a half-close. A plain disconnect is the caller's to report. */
	if (s->lib->SSL_get_error(s->r->ssl, rc) != SSL_ERROR_ZERO_RETURN) {
		s->discard = s->r->truncated = true;
		s->up.at = s->up.len;
		if (ERR_peek_error() &&
		    ERR_GET_REASON(ERR_peek_error()) != SSL_R_UNEXPECTED_EOF_WHILE_READING)
			(void)client_relay_explain(s->r);
	}
	return true;
}

static bool down_send(struct relaying *s)
{
	struct flow *f = &s->down;
	ssize_t n;

	if (f->done || (f->at == f->len && !f->eof))
		return false;
	if (f->at == f->len) {
		/* After a failure, the caller must not see the end before `why` is published. */
		if (!s->discard)
			(void)shutdown(s->r->local, SHUT_WR);
		f->done = true;
		return true;
	}
	n = send(s->r->local, f->bytes + f->at, f->len - f->at, MSG_DONTWAIT | MSG_NOSIGNAL);
	if (n < 0 && errno == EAGAIN) {
		s->local_events |= POLLOUT;
		return false;
	}
	if (n < 0)
		f->eof = f->done = true;
	else
		f->at += (size_t)n;
	return true;
}

/* Waits until a step can continue. Returns false if the relay is to exit. */
static bool relay_wait(struct relaying *s)
{
	struct pollfd fds[] = {
		{.fd = s->remote_events ? s->r->remote : -1, .events = s->remote_events},
		{.fd = s->hung_up ? -1 : s->r->local, .events = s->local_events},
		{.fd = s->r->tls->stop, .events = POLLIN},
	};

	if (poll(fds, ARRAY_LEN(fds), -1) < 0)
		return errno == EINTR;
	if (fds[1].revents & (POLLHUP | POLLERR))
		s->hung_up = s->down.eof = s->down.done = true;
	/* What the caller wrote last is still sent, unless that would mean waiting. */
	return fds[1].revents || !fds[2].revents;
}

static void relay_copy(struct client_relay *r)
{
	struct relaying *s = xcalloc(1, sizeof *s);
	bool running = true;

	s->r = r;
	s->lib = &r->tls->lib;
	while (running && !(s->down.done && (s->up.done || s->discard))) {
		bool progress;

		s->remote_events = s->local_events = 0;
		progress = up_receive(s);
		progress |= up_send(s);
		progress |= down_receive(s);
		progress |= down_send(s);
		running = progress || relay_wait(s);
	}
	mem_burn(s, sizeof *s);
}

void *client_relay_run(void *relay)
{
	struct client_relay *r = relay;
	int local = r->local;

	if (relay_handshake(r) == 0 && send(local, "", 1, MSG_NOSIGNAL) == 1)
		relay_copy(r);
	r->tls->lib.SSL_free(r->ssl);
	close(r->remote);
	r->done = true;
	close(local);
	return NULL;
}
