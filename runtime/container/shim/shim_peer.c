/*
 * The shim's clients.
 *
 * This file handles requests and queues output. The number of clients and the size of each queue
 * are limited. Slow clients still receive all output; shim_loop.c decides when they apply
 * backpressure.
 */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <termios.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/shim/shim_launch.h"

#define SESSION_ROUNDS 8 /* passes over /proc when killing a session */

struct peer *peer_add(struct shim *s, int fd)
{
	struct peer *p;

	if (s->n_peers == LIMIT_SHIM_CLIENTS) {
		close(fd);
		return NULL;
	}
	p = xcalloc(1, sizeof(*p));
	p->fd = fd;
	p->progress_ms = clock_mono_ms();
	shim_parser_init(&p->parser);
	buf_init(&p->out, LIMIT_SHIM_QUEUE);
	p->spool = SPOOL_INIT;
	s->peers[s->n_peers++] = p;
	return p;
}

/* Forwards the input that a disconnected client left in its socket. Returns whether it has ended.
 */
static bool peer_drain_input(struct shim *s, struct peer *p)
{
	uint8_t data[LIMIT_SHIM_READ];
	struct shim_frame f;
	ssize_t n;
	int rc;

	(void)shutdown(p->fd, SHUT_RD);
	do {
		while ((rc = shim_parser_next(&p->parser, &f)) > 0) {
			if (f.type == SHIM_EOF)
				return true;
			if (f.type == SHIM_STDIN)
				stdio_feed(s, f.body, f.len);
		}
		n = rc < 0 ? 0 : recv(p->fd, data, sizeof(data), MSG_DONTWAIT);
	} while (n > 0 && shim_parser_feed(&p->parser, data, (size_t)n) == 0);
	return false;
}

static void peer_free(struct shim *s, struct peer *p)
{
	bool input = p->streams & SHIM_STREAM_STDIN;
	bool unfinished = input && !peer_drain_input(s, p);

	if (unfinished && (p->streams & SHIM_STREAM_STDIN_NOTICE) && s->in_written)
		stdio_cut_stdin(s);
	else if (input && s->stdin_once) /* Docker's StdinOnce also applies to a disconnection */
		stdio_close_stdin(s);
	if (s->starter == p)
		s->starter = NULL;
	if (s->freezer == p)
		shim_thaw(s);
	/* Only the spawner knows about a container that was never started, so kill it now. */
	if (s->spawner == p) {
		s->spawner = NULL;
		if (shim_abort_created(s) < 0 && s->die_with_spawner)
			(void)shim_signal(s, SIGKILL, false, NULL);
	}
	for (size_t i = 0; i < p->n_fds; i++)
		close(p->fds[i]);
	shim_parser_done(&p->parser);
	buf_done(&p->out);
	spool_close(&p->spool);
	close(p->fd);
	free(p);
}

void peers_remove_closed(struct shim *s)
{
	for (size_t i = 0; i < s->n_peers;) {
		struct peer *p = s->peers[i];

		if (!p->gone) {
			i++;
			continue;
		}
		s->peers[i] = s->peers[--s->n_peers];
		peer_free(s, p);
	}
}

static void check_put(struct peer *p, int rc)
{
	if (rc < 0)
		p->gone = true;
}

/* Sends the data up to the frame that carries descriptors, or that frame with its descriptors. */
static ssize_t send_some(struct peer *p)
{
	bool with = p->n_fds && p->sent == p->fds_at;
	size_t end = p->n_fds && !with ? p->fds_at : p->out.len;
	ssize_t n = fd_pass_send(p->fd, p->out.p + p->sent, end - p->sent, p->fds,
				 with ? p->n_fds : 0, MSG_DONTWAIT);

	if (n > 0 && with) {
		for (size_t i = 0; i < p->n_fds; i++)
			close(p->fds[i]);
		p->n_fds = 0;
	}
	return n;
}

/* Returns true if there is data to send, refilling the queue from the spool if necessary. */
static bool has_more(struct peer *p)
{
	if (p->gone || p->sent < p->out.len)
		return !p->gone;
	buf_reset(&p->out);
	p->sent = 0;
	check_put(p, spool_take(&p->spool, &p->out));
	return !p->gone && p->out.len > 0;
}

void peer_flush(struct peer *p)
{
	while (has_more(p)) {
		ssize_t n = send_some(p);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && (errno == EAGAIN || send_lacks_memory(errno)))
			break;
		if (n <= 0) {
			p->gone = true;
			return;
		}
		p->sent += (size_t)n;
		p->progress_ms = clock_mono_ms();
	}
	if (p->sent == p->out.len) {
		/* Free the buffer to keep an idle shim small. */
		buf_done(&p->out);
		p->sent = 0;
	} else if (p->sent > SHIM_QUEUE_HIGH && !p->n_fds) {
		buf_shift(&p->out, p->sent);
		p->sent = 0;
	}
}

int peer_put_fds(struct shim *s, struct peer *p, uint16_t type, uint32_t id)
{
	const struct launched_container *c = &s->container;
	const int fds[] = {c->pidfd, c->netns, c->dns_udp, c->dns_tcp}; /* in enum shim_fd order */
	size_t at = p->out.len;
	uint32_t mask = 0;
	int rc;

	if (p->n_fds)
		return -EBUSY;
	for (size_t i = 0; i < ARRAY_LEN(fds); i++) {
		int copy = fds[i] < 0 ? -1 : fcntl(fds[i], F_DUPFD_CLOEXEC, 3);

		if (fds[i] < 0)
			continue;
		if (copy < 0)
			return -errno;
		mask |= 1u << i;
		p->fds[p->n_fds++] = copy;
	}
	p->fds_at = at;
	rc = type == SHIM_READY ? shim_put_state(&p->out, type, id, &s->state, mask)
				: shim_put_u32s(&p->out, type, id, &mask, 1);
	return rc;
}

static void peer_reply(struct peer *p, uint32_t id, int rc, int exit_code, const char *text)
{
	struct shim_error se = {.code = (uint32_t)-rc, .exit_code = (uint32_t)exit_code};

	if (rc >= 0) {
		check_put(p, shim_put(&p->out, SHIM_OK, id, NULL, 0));
		return;
	}
	snprintf(se.text, sizeof(se.text), "%s", str_is_set(text) ? text : strerror(-rc));
	check_put(p, shim_put_error(&p->out, id, &se));
}

void shim_reply_start(struct shim *s, int rc, const struct err *e)
{
	struct peer *p = s->starter;

	s->starter = NULL;
	if (!p)
		return;
	peer_reply(p, s->start_id, rc, s->start_code, e ? e->msg : NULL);
	peer_flush(p);
}

void shim_start_when_ready(struct shim *s)
{
	struct err e = ERR_INIT;
	int rc;

	if (!s->start_waits)
		return;
	rc = s->exited ? err_set(&e, -ESRCH, "the container was killed before it started")
		       : logging_status(s, &e);
	if (rc > 0)
		return;
	s->start_waits = false;
	if (rc == 0)
		rc = shim_launch_start(s, &e);
	s->starting = rc == 0;
	if (rc < 0)
		shim_reply_start(s, rc, &e);
}

static void peer_on_start(struct shim *s, struct peer *p, uint32_t id)
{
	if (s->state.phase != SHIM_CREATED || s->starting || s->start_waits || s->exited) {
		peer_reply(p, id, -EALREADY, 0, "the container has already been started");
		return;
	}
	s->start_waits = true;
	s->starter = p;
	s->start_id = id;
	shim_start_when_ready(s);
}

int shim_abort_created(struct shim *s)
{
	if (s->state.phase != SHIM_CREATED || s->starting || s->exited)
		return -EALREADY;
	s->start_waits = false;
	shim_reply_start(s, -ECANCELED, NULL);
	s->held = false;
	(void)syscall(SYS_pidfd_send_signal, s->container.pidfd, SIGKILL, NULL, 0);
	return 0;
}

static void peer_on_state(struct shim *s, struct peer *p, uint32_t id)
{
	struct shim_state state = s->state;

	if (s->starting)
		state.phase = SHIM_RUNNING;
	check_put(p, shim_put_state(&p->out, SHIM_STATE, id, &state, 0));
}

/* Returns the session ID of a live process, or -1. Its name may contain spaces and parentheses. */
static long peer_session_of(const char *pid)
{
	char path[64], text[512];
	const char *at;
	ssize_t n;
	long session = -1;
	char state;
	int fd;

	(void)snprintf(path, sizeof path, "/proc/%.16s/stat", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	n = fd < 0 ? -1 : read(fd, text, sizeof text - 1);
	if (fd >= 0)
		close(fd);
	if (n <= 0)
		return -1;
	text[n] = 0;
	at = strrchr(text, ')');
	if (!at || sscanf(at + 1, " %c %*d %*d %ld", &state, &session) != 2)
		return -1;
	return state == 'Z' || state == 'X' ? -1 : session;
}

/*
 * Signals everything that an exec process has started, by session ID. SIGKILL is repeated to catch
 * processes that fork meanwhile.
 */
static void kill_session(long session, int signal)
{
	bool found = true;

	for (int i = 0; found && i < (signal == SIGKILL ? SESSION_ROUNDS : 1); i++) {
		DIR *d = opendir("/proc");
		struct dirent *entry;

		found = false;
		while (d && (entry = readdir(d))) {
			if (!isdigit((unsigned char)entry->d_name[0]) ||
			    peer_session_of(entry->d_name) != session)
				continue;
			found = kill((pid_t)strtol(entry->d_name, NULL, 10), signal) == 0 || found;
		}
		if (d)
			closedir(d);
	}
}

int shim_signal(struct shim *s, int signal, bool all, struct err *e)
{
	if (s->exited)
		return err_set(e, -ESRCH, "the container has stopped");
	if (all && s->container.has_cgroup)
		return cgroup_kill(&s->container.cgroup, signal, e);
	if (syscall(SYS_pidfd_send_signal, s->container.pidfd, signal, NULL, 0) < 0)
		return err_sys(e, "cannot send signal %d", signal);
	if (all)
		kill_session((long)s->state.pid, signal);
	return 0;
}

static void on_kill(struct shim *s, struct peer *p, const struct shim_frame *f)
{
	struct err e = ERR_INIT;
	uint32_t v[2];
	int rc;

	if (shim_get_u32s(f, v, 2) < 0 || v[0] > 64) {
		peer_reply(p, f->id, -EINVAL, 0, "the signal is out of range");
		return;
	}
	if (v[0] == 0 || v[0] == SIGKILL || (int)v[0] == s->stop_signal)
		s->stop_requested = true;
	rc = shim_signal(s, v[0] ? (int)v[0] : s->stop_signal, v[1], &e);
	peer_reply(p, f->id, rc, 0, e.msg);
}

static void on_resize(struct shim *s, struct peer *p, const struct shim_frame *f)
{
	struct winsize ws = {0};
	uint32_t v[2];
	int rc = 0;

	if (shim_get_u32s(f, v, 2) < 0 || v[0] > UINT16_MAX || v[1] > UINT16_MAX) {
		peer_reply(p, f->id, -EINVAL, 0, "the terminal size is out of range");
		return;
	}
	ws.ws_row = (unsigned short)v[0];
	ws.ws_col = (unsigned short)v[1];
	if (s->container.console < 0)
		rc = -ENOTTY;
	else if (ioctl(s->container.console, TIOCSWINSZ, &ws) < 0)
		rc = -errno;
	peer_reply(p, f->id, rc, 0, rc == -ENOTTY ? "the container has no terminal" : NULL);
}

static void on_attach(struct shim *s, struct peer *p, const struct shim_frame *f)
{
	uint32_t streams;

	if (shim_get_u32s(f, &streams, 1) < 0 || (streams & ~15u) || !streams) {
		peer_reply(p, f->id, -EINVAL, 0, "invalid set of streams to attach");
		return;
	}
	if (s->exited) {
		peer_reply(p, f->id, -ESRCH, 0, "the container has stopped");
		return;
	}
	if ((streams & SHIM_STREAM_STDIN_NOTICE) && stdio_watch_stdin(s) < 0) {
		peer_reply(p, f->id, -EINVAL, 0, "cannot watch the container's stdin");
		return;
	}
	p->streams = streams;
	p->owner = s->state.phase == SHIM_CREATED && !s->starting;
	peer_reply(p, f->id, 0, 0, NULL);
}

static void on_deadline(struct shim *s, struct peer *p, const struct shim_frame *f)
{
	struct err e = ERR_INIT;
	uint32_t v[2];
	int rc = shim_get_u32s(f, v, 2);

	if (rc == 0 && f->type == SHIM_LEASE)
		rc = shim_lease_set(s, (uint64_t)v[1] << 32 | v[0], &e);
	else if (rc == 0 && v[0])
		rc = shim_freeze(s, p, v[0], &e);
	else if (rc == 0)
		shim_thaw(s);
	peer_reply(p, f->id, rc, 0, e.msg);
}

static void peer_on_frame(struct shim *s, struct peer *p, const struct shim_frame *f)
{
	switch (f->type) {
	case SHIM_HELLO:
	case SHIM_GET_STATE:
		peer_on_state(s, p, f->id);
		break;
	case SHIM_ABORT:
		peer_reply(p, f->id, shim_abort_created(s), 0,
			   "the container has already been started");
		break;
	case SHIM_START:
		peer_on_start(s, p, f->id);
		break;
	case SHIM_KILL:
		on_kill(s, p, f);
		break;
	case SHIM_FREEZE:
	case SHIM_LEASE:
		on_deadline(s, p, f);
		break;
	case SHIM_RESIZE:
		on_resize(s, p, f);
		break;
	case SHIM_ATTACH:
		on_attach(s, p, f);
		break;
	case SHIM_CLOSE_STDIN:
		stdio_close_stdin(s);
		peer_reply(p, f->id, 0, 0, NULL);
		break;
	case SHIM_GET_FDS:
		if (peer_put_fds(s, p, SHIM_FDS, f->id) < 0)
			p->gone = true;
		break;
	case SHIM_SUBSCRIBE:
		p->subscribed = true;
		peer_reply(p, f->id, 0, 0, NULL);
		logging_report_to(s, p);
		if (s->state.phase == SHIM_STOPPED)
			check_put(p, shim_put_state(&p->out, SHIM_EXITED, 0, &s->state, 0));
		break;
	case SHIM_STDIN:
		if (p->streams & SHIM_STREAM_STDIN)
			stdio_feed(s, f->body, f->len);
		break;
	case SHIM_EOF:
		if ((p->streams & SHIM_STREAM_STDIN) && s->stdin_once)
			stdio_close_stdin(s);
		p->streams &= ~(unsigned int)SHIM_STREAM_STDIN;
		break;
	default:
		peer_reply(p, f->id, -ENOSYS, 0, "this shim does not support the request");
		break;
	}
}

void peer_read(struct shim *s, struct peer *p)
{
	static uint8_t data[LIMIT_SHIM_READ];
	ssize_t n = recv(p->fd, data, sizeof(data), MSG_DONTWAIT);
	struct shim_frame f;
	int rc;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return;
	if (n <= 0 || shim_parser_feed(&p->parser, data, (size_t)n) < 0) {
		p->gone = true;
		return;
	}
	while (!p->gone && (rc = shim_parser_next(&p->parser, &f)) != 0) {
		if (rc < 0) {
			p->gone = true;
			return;
		}
		peer_on_frame(s, p, &f);
	}
	if (p->parser.in.len == 0)
		shim_parser_done(&p->parser);
	peer_flush(p);
}

void peers_event(struct shim *s, uint16_t type)
{
	for (size_t i = 0; i < s->n_peers; i++) {
		struct peer *p = s->peers[i];

		if (!p->subscribed)
			continue;
		check_put(p, shim_put_state(&p->out, type, 0, &s->state, 0));
		peer_flush(p);
	}
}

static void put_output(struct peer *p, uint16_t type, const void *data, size_t n)
{
	check_put(p, p->spool.fd < 0 ? shim_put(&p->out, type, 0, data, n)
				     : spool_put(&p->spool, type, data, n));
	peer_flush(p);
}

void peers_output(struct shim *s, const struct output *o, const void *data, size_t n)
{
	for (size_t i = 0; i < s->n_peers; i++) {
		struct peer *p = s->peers[i];

		if (!(p->streams & o->stream))
			continue;
		if (p->sent == p->out.len)
			p->progress_ms = clock_mono_ms();
		put_output(p, o->frame, data, n);
	}
}

void peers_end_of_output(struct shim *s)
{
	for (size_t i = 0; i < s->n_peers; i++) {
		struct peer *p = s->peers[i];

		if (!(p->streams & (SHIM_STREAM_STDOUT | SHIM_STREAM_STDERR)))
			continue;
		put_output(p, SHIM_EOF, NULL, 0);
	}
}
