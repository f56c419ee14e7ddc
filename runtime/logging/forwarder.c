/*
 * `shoal-log forward`: sending one container's messages to a receiver.
 *
 * Messages are sent one at a time and in order. While the receiver is slow or absent, this process
 * waits, and the shim's queue fills up. UDP is the exception: nothing is retried, so an absent
 * receiver never causes backpressure.
 */
#include <fcntl.h>
#include <poll.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "base/file.h"
#include "base/limits/logging.h"
#include "runtime/container/shim/log_helper.h"
#include "runtime/logging/commands.h"
#include "runtime/logging/privileges.h"
#include "runtime/logging/sink.h"

#define SHIM_SOCKET STDIN_FILENO

struct forwarder {
	struct shim_config config;
	const struct log_sink *sink;
	struct receiver receiver;
	struct log_counters *counters;
	struct buf encoded;
	bool failing; /* the last notice was a failure */
};

/* If the socket is full, the shim has enough notices to read, and this one is dropped. */
static void forwarder_notify(const struct err *notice)
{
	(void)send(SHIM_SOCKET, notice, sizeof *notice, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void forwarder_report(struct forwarder *f, struct err *e)
{
	(void)err_wrap(e, "cannot send to %s", f->receiver.name);
	forwarder_notify(e);
	f->failing = true;
}

static int forwarder_try(struct forwarder *f, struct err *e)
{
	int (*send_one)(struct receiver *, const void *, size_t, struct err *) =
		f->sink->send ? f->sink->send : receiver_write;
	int rc = receiver_connect(&f->receiver, e);

	if (rc == 0)
		rc = send_one(&f->receiver, f->encoded.p, f->encoded.len, e);
	if (rc < 0 && rc != -EMSGSIZE)
		receiver_disconnect(&f->receiver);
	if (rc == 0 && f->failing) {
		forwarder_notify(&ERR_INIT);
		f->failing = false;
	}
	return rc;
}

/*
 * Sends the encoded message, with the configured retries. The failure of a connection that already
 * existed does not count, since a new one may work at once.
 */
static int forwarder_deliver(struct forwarder *f, struct err *e)
{
	const struct shim_forward_config *c = &f->config.log.forward;
	int64_t wait_ms = MAX_OF(c->retry_wait_ms, 1);
	int64_t most_ms = MAX_OF(wait_ms, LIMIT_LOG_RETRY_MS);
	int64_t retries = f->receiver.udp ? 0 : c->retries;
	bool was_connected = f->receiver.fd >= 0;
	int rc = forwarder_try(f, e);

	if (rc < 0 && rc != -EMSGSIZE && was_connected) {
		/* On UDP, this error says that an earlier datagram found no receiver. */
		if (rc == -ECONNREFUSED && f->receiver.udp)
			f->counters->dropped++;
		forwarder_report(f, e);
		rc = forwarder_try(f, e);
	}
	for (; rc < 0 && rc != -EMSGSIZE && retries != 0; retries -= retries > 0) {
		forwarder_report(f, e);
		(void)poll(NULL, 0, (int)MIN_OF(wait_ms, INT32_MAX));
		if (c->retry_backoff)
			wait_ms = MIN_OF(wait_ms + (wait_ms + 1) / 2, most_ms);
		rc = forwarder_try(f, e);
	}
	return rc;
}

static void forwarder_message(struct forwarder *f, const struct log_message *m, const char *text)
{
	struct err e = ERR_INIT;
	int rc = 0;

	if (m->len || !f->sink->skips_empty) {
		buf_reset(&f->encoded);
		f->sink->encode(&f->receiver, m, text, &f->encoded);
		rc = buf_status(&f->encoded) < 0 ? err_set(&e, -EMSGSIZE, "a message is too large")
						 : forwarder_deliver(f, &e);
	}
	f->counters->settled++;
	if (rc < 0) {
		f->counters->dropped++;
		forwarder_report(f, &e);
	}
}

static void forwarder_run(struct forwarder *f)
{
	static char batch[LOG_BATCH_MAX];
	ssize_t n;

	while ((n = recv(SHIM_SOCKET, batch, sizeof batch, 0)) > 0) {
		struct err e = ERR_INIT;
		struct log_message m;

		if (receiver_refresh(&f->receiver, &e) < 0)
			forwarder_report(f, &e);
		for (size_t at = 0; at + sizeof m <= (size_t)n; at += sizeof m + m.len) {
			memcpy(&m, batch + at, sizeof m);
			if (m.len > (size_t)n - at - sizeof m)
				return;
			forwarder_message(f, &m, batch + at + sizeof m);
		}
	}
}

static int forwarder_configure(struct forwarder *f, struct err *e)
{
	static const struct log_sink *const sinks[] = {&sink_file, &sink_fluentd, &sink_gelf,
						       &sink_journald, &sink_syslog};
	const struct shim_forward_config *c = &f->config.log.forward;
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);
	int rc = file_read_at(AT_FDCWD, "shim.json", &text);

	if (rc < 0)
		return err_code(e, rc, "cannot read shim.json");
	rc = shim_config_parse(buf_text(&text), text.len, &f->config, e);
	if (rc < 0)
		return rc;
	for (size_t i = 0; i < ARRAY_LEN(sinks); i++)
		if (strcmp(sinks[i]->name, str_or_empty(c->driver)) == 0)
			f->sink = sinks[i];
	if (!f->sink)
		return err_set(e, -ENOSYS, LOG_HELPER " lacks the driver %.64s; reinstall it",
			       str_or_empty(c->driver));
	f->counters = mmap(NULL, sizeof *f->counters, PROT_READ | PROT_WRITE, MAP_SHARED,
			   STDOUT_FILENO, 0);
	if (f->counters == MAP_FAILED)
		return err_sys(e, "cannot share memory with the shim");
	rc = receiver_init(&f->receiver, c, f->sink->local, e);
	/* A file or unix socket may admit only root, and must be opened again later. */
	if (rc == 0 && c->transport && strncmp(c->transport, "unix", 4) != 0 &&
	    f->sink != &sink_file)
		rc = log_privileges_drop(e);
	if (rc == 0)
		f->sink->init(&f->receiver);
	return rc;
}

int log_forward_main(void)
{
	static struct forwarder f = {.receiver.fd = -1, .encoded.max = LIMIT_SPEC_JSON};
	struct err e = ERR_INIT, failure = ERR_INIT;
	int rc = forwarder_configure(&f, &e);

	/*
	 * In blocking mode, an absent receiver fails the container's start. If the container is
	 * already running, because this process replaces another, the shim only reports it.
	 */
	if (rc == 0 && !f.config.log.forward.non_blocking &&
	    receiver_connect(&f.receiver, &failure) < 0)
		(void)err_set(&e, -EIO,
			      "cannot connect to %s: %s; fix the receiver, or set the log option "
			      "mode=non-blocking",
			      f.receiver.name, err_text(&failure));
	forwarder_notify(&e);
	f.failing = e.code < 0;
	if (rc == 0)
		forwarder_run(&f);
	receiver_done(&f.receiver);
	return rc < 0;
}
