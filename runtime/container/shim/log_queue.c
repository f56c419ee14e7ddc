/*
 * The queue of messages for a forwarding log driver. See log_queue.h.
 */
#include "runtime/container/shim/log_queue.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "base/limits/logging.h"
#include "base/mem.h"

#define RESPAWN_MS 1000
#define SOCKET_BUFFER (2 * (int)LOG_BATCH_MAX)
#define KEPT_BYTES (256u << 10) /* an empty queue frees a larger buffer */

static void queue_fail(struct log_queue *q, const char *why)
{
	(void)err_set(&q->error, -EIO, "%s", why);
	q->failing = true;
	q->failures++;
}

/* ---- The forwarder ---- */

static int queue_spawn(struct log_queue *q, struct err *e)
{
	auto_close int shared = memfd_create("log-counters", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	auto_close int ours = -1;
	auto_close int theirs = -1;
	void *counters;
	int pair[2];
	pid_t pid;

	q->spawn_ms = clock_mono_ms() + RESPAWN_MS;
	/* Without the seal, the forwarder could truncate the memory and so crash the shim. */
	if (shared < 0 || ftruncate(shared, sizeof *q->counters) < 0 ||
	    fcntl(shared, F_ADD_SEALS, F_SEAL_SHRINK) < 0 ||
	    socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0)
		return err_sys(e, "cannot create the channel to " LOG_HELPER);
	ours = pair[0];
	theirs = pair[1];
	(void)setsockopt(ours, SOL_SOCKET, SO_SNDBUF, &(int){SOCKET_BUFFER}, sizeof(int));
	counters = mmap(NULL, sizeof *q->counters, PROT_READ | PROT_WRITE, MAP_SHARED, shared, 0);
	if (counters == MAP_FAILED)
		return err_sys(e, "cannot share memory with " LOG_HELPER);
	pid = log_helper_spawn(q->helper, "forward", theirs, shared);
	if (pid < 0) {
		(void)munmap(counters, sizeof *q->counters);
		return err_code(e, pid, "cannot start " LOG_HELPER);
	}
	q->pid = pid;
	q->socket = TAKE_FD(ours);
	q->counters = counters;
	q->stalled = q->messages > 0; /* the event loop then flushes the queue */
	return 0;
}

/* Kills the forwarder and counts the messages that it had not sent. Returns their number. */
static uint64_t queue_stop_forwarder(struct log_queue *q)
{
	uint64_t unsent;

	if (q->socket < 0)
		return 0;
	log_helper_kill(&q->pid);
	fd_close_at(&q->socket);
	unsent = q->handed - q->counters->settled;
	q->dropped += unsent + q->counters->dropped;
	q->handed = 0;
	(void)munmap(TAKE_PTR(q->counters), sizeof *q->counters);
	return unsent;
}

/* Reads the forwarder's notices. */
static void queue_receive(struct log_queue *q)
{
	struct err notice;
	ssize_t n;

	while ((n = recv(q->socket, &notice, sizeof notice, MSG_DONTWAIT)) == sizeof notice) {
		notice.msg[sizeof notice.msg - 1] = '\0';
		if (notice.code < 0) {
			queue_fail(q, err_text(&notice));
		} else {
			q->ready = true;
			q->failing = false;
		}
	}
	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if ((queue_stop_forwarder(q) || !q->ending) && (q->ready || !q->failures))
		queue_fail(q, LOG_HELPER " exited unexpectedly");
}

struct pollfd log_queue_poll(struct log_queue *q, int *timeout_ms)
{
	if (q->socket < 0 && q->ready && !log_queue_has_ended(q)) {
		if (clock_mono_ms() >= q->spawn_ms && queue_spawn(q, &q->error) < 0)
			q->failures++;
		if (q->socket < 0 && (*timeout_ms < 0 || *timeout_ms > RESPAWN_MS))
			*timeout_ms = RESPAWN_MS;
	}
	return (struct pollfd){q->socket, (short)(POLLIN | (q->stalled ? POLLOUT : 0)), 0};
}

void log_queue_handle(struct log_queue *q, short revents)
{
	if (revents & POLLOUT) {
		q->stalled = false;
		log_queue_flush(q);
	}
	if (revents & ~POLLOUT)
		queue_receive(q);
}

void log_queue_reaped(struct log_queue *q, pid_t pid)
{
	if (pid == q->pid)
		q->pid = 0;
}

/* ---- The queue ---- */

struct log_queue *log_queue_new(const struct shim_forward_config *c, int helper, struct err *e)
{
	struct log_queue *q = xcalloc(1, sizeof *q);

	q->helper = helper;
	q->socket = -1;
	q->non_blocking = c->non_blocking;
	q->max_bytes = c->non_blocking ? (size_t)c->buffer_size : LIMIT_LOG_BLOCKING;
	q->max_messages = c->buffer_messages > 0 ? (uint64_t)c->buffer_messages : UINT64_MAX;
	/* The extra space is for sent records, and for what is in the pipes at an exit. */
	buf_init(&q->records, q->max_bytes + q->max_bytes / 2 + LIMIT_SHIM_QUEUE);
	if (queue_spawn(q, e) == 0)
		return q;
	free(q);
	return NULL;
}

void log_queue_free(struct log_queue *q)
{
	log_queue_abandon(q);
	free(q);
}

static bool queue_is_full(const struct log_queue *q)
{
	return q->messages &&
	       (q->records.len - q->start >= q->max_bytes || q->messages >= q->max_messages);
}

bool log_queue_blocks(const struct log_queue *q)
{
	return !q->non_blocking && queue_is_full(q);
}

bool log_queue_awaits_reason(const struct log_queue *q)
{
	return q->counters && q->counters->dropped > 0 && !q->failures;
}

uint64_t log_queue_dropped(const struct log_queue *q)
{
	return q->dropped + (q->counters ? q->counters->dropped : 0);
}

void log_queue_put(struct log_queue *q, const struct log_message *m, const char *text)
{
	if (queue_is_full(q))
		log_queue_flush(q);
	if ((q->non_blocking && queue_is_full(q)) ||
	    q->records.len + sizeof *m + m->len > q->records.max) {
		q->dropped++;
		if (!q->failing) /* an earlier failure is not the cause */
			q->error.code = 0;
		return;
	}
	(void)buf_add(&q->records, m, sizeof *m);
	(void)buf_add(&q->records, text, m->len);
	q->messages++;
}

/* Returns the size of the next batch. *ret_n is the number of its messages. */
static size_t queue_batch(const struct log_queue *q, uint64_t *ret_n)
{
	struct log_message m;
	size_t size = 0;

	for (*ret_n = 0; *ret_n < q->messages; ++*ret_n) {
		memcpy(&m, q->records.p + q->start + size, sizeof m);
		if (size + sizeof m + m.len > LOG_BATCH_MAX)
			break;
		size += sizeof m + m.len;
	}
	return size;
}

void log_queue_flush(struct log_queue *q)
{
	while (q->socket >= 0 && q->messages && !q->stalled) {
		uint64_t n;
		size_t size = queue_batch(q, &n);

		/* If the forwarder has died, the next poll reports that. */
		q->stalled = send(q->socket, q->records.p + q->start, size,
				  MSG_DONTWAIT | MSG_NOSIGNAL) < 0;
		if (q->stalled)
			break;
		q->start += size;
		q->messages -= n;
		q->handed += n;
	}
	if (q->start && q->start >= (q->records.len - q->start) / 2) {
		buf_shift(&q->records, q->start);
		q->start = 0;
	}
	if (!q->messages && q->records.cap > KEPT_BYTES)
		buf_done(&q->records);
	if (!q->messages && q->ending && q->socket >= 0)
		(void)shutdown(q->socket, SHUT_WR);
}

void log_queue_end(struct log_queue *q)
{
	q->ending = true;
	log_queue_flush(q);
}

bool log_queue_has_ended(const struct log_queue *q)
{
	return q->ending && !q->messages && q->socket < 0;
}

void log_queue_abandon(struct log_queue *q)
{
	(void)queue_stop_forwarder(q);
	q->dropped += q->messages;
	q->messages = 0;
	q->start = 0;
	q->ending = true;
	buf_done(&q->records);
}
