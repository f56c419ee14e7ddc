/*
 * The container's standard streams.
 *
 * The shim holds them as pipes or a terminal. It copies output to the log and to attached clients,
 * and the clients' input to the container.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/shim/shim.h"
#include "runtime/container/userns.h"

#define LAST_READS 32 /* enough for a pipe of the largest size that a user can set */

static int make_pipe(int *ret_ours, int *ret_theirs, bool we_write, struct err *e)
{
	int p[2];

	if (pipe2(p, O_CLOEXEC) < 0)
		return err_sys(e, "cannot create a pipe");
	*ret_ours = p[we_write];
	*ret_theirs = p[!we_write];
	if (fcntl(*ret_ours, F_SETFL, O_NONBLOCK) < 0)
		return err_sys(e, "cannot set up a pipe");
	return 0;
}

int stdio_open(struct shim *s, const struct spec *spec, bool open_stdin, int ret_container[3],
	       struct err *e)
{
	int rc = 0;

	/* The space beyond LIMIT_SHIM_STDIN is for the remaining input of disconnected clients. */
	buf_init(&s->in_buf, LIMIT_SHIM_QUEUE);
	s->terminal = spec->process.terminal;
	if (s->terminal)
		return 0;
	if (open_stdin) {
		rc = make_pipe(&s->in, &ret_container[0], true, e);
	} else {
		ret_container[0] = open("/dev/null", O_RDONLY | O_CLOEXEC);
		if (ret_container[0] < 0)
			rc = err_sys(e, "cannot open /dev/null");
	}
	for (int i = 0; rc == 0 && i < 2; i++)
		rc = make_pipe(&s->out[i].fd, &ret_container[i + 1], false, e);
	/* The process gives the pipes to its user, which needs an owner in its user namespace. */
	for (int i = open_stdin ? 0 : 1; rc == 0 && spec->linux_.uid_maps.n && i < 3; i++)
		if (fchown(ret_container[i], (uid_t)userns_host_id(&spec->linux_.uid_maps, 0),
			   (gid_t)userns_host_id(&spec->linux_.gid_maps, 0)) < 0)
			rc = err_sys(e, "cannot set the owner of a pipe");
	return rc;
}

void stdio_take_console(struct shim *s)
{
	if (!s->terminal)
		return;
	s->out[0].fd = s->container.console;
	s->in = s->container.console;
	(void)fcntl(s->container.console, F_SETFL, O_NONBLOCK);
}

void stdio_count_unread(struct shim *s)
{
	for (int i = 0; i < 2; i++)
		if (s->out[i].fd >= 0 && ioctl(s->out[i].fd, FIONREAD, &s->out[i].unread) < 0)
			s->out[i].unread = 0;
}

bool stdio_ended(const struct shim *s)
{
	return s->out[0].fd < 0 && s->out[1].fd < 0;
}

static void end_output(struct shim *s, struct output *o)
{
	logging_add(s, o, NULL, 0);
	if (s->terminal) {
		s->container.console = -1;
		s->in = -1;
	}
	fd_close_at(&o->fd);
}

bool stdio_read(struct shim *s, struct output *o)
{
	static char data[LIMIT_SHIM_READ];
	ssize_t n = read(o->fd, data, sizeof(data));

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return false;
	/* A terminal master returns EIO once the last process has closed the slave. */
	if (n <= 0) {
		end_output(s, o);
		return false;
	}
	o->unread = MAX_OF(o->unread - (int)n, 0);
	logging_add(s, o, data, (size_t)n);
	peers_output(s, o, data, (size_t)n);
	return true;
}

static void close_in(struct shim *s)
{
	buf_done(&s->in_buf);
	if (s->in >= 0 && !s->terminal)
		close(s->in);
	s->in = -1;
}

void stdio_close(struct shim *s)
{
	close_in(s);
	for (struct output *o = s->out; o < s->out + 2; o++) {
		/* A slow client or a busy host may have kept the loop from reading the rest. */
		for (int i = 0; i < LAST_READS && o->fd >= 0 && stdio_read(s, o);)
			i++;
		if (o->fd >= 0)
			end_output(s, o);
	}
}

static void stdio_write(struct shim *s)
{
	while (s->in >= 0 && s->in_buf.len) {
		ssize_t n = write(s->in, s->in_buf.p, s->in_buf.len);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0 && errno == EAGAIN)
			return;
		if (n < 0) { /* the container has closed its stdin */
			close_in(s);
			return;
		}
		buf_shift(&s->in_buf, (size_t)n);
		s->in_written = true;
	}
	if (s->in_closing && s->in >= 0 && !s->terminal)
		close_in(s);
}

/* A pipe of one page becomes writable only when all of its content has been read. */
int stdio_watch_stdin(struct shim *s)
{
	int size = fcntl(s->in, F_GETPIPE_SZ);

	if (size < 0 || fcntl(s->in, F_SETPIPE_SZ, 1) < 0)
		return -errno;
	s->in_size = size;
	return 0;
}

bool stdio_polls_stdin(const struct shim *s)
{
	return s->in_buf.len || (s->in_size && s->in_written);
}

void stdio_cut_stdin(struct shim *s)
{
	s->in_cut = true;
	if (s->in_read && s->in >= 0)
		(void)shim_signal(s, SIGKILL, true, NULL);
}

void stdio_writable(struct shim *s, short revents)
{
	static const struct output notice = {.frame = SHIM_STDIN,
					     .stream = SHIM_STREAM_STDIN_NOTICE};

	if (s->in_size && s->in_written) {
		(void)fcntl(s->in, F_SETPIPE_SZ, s->in_size);
		s->in_size = 0;
		s->in_read = revents & POLLOUT; /* otherwise the program has closed its stdin */
		if (s->in_read)
			peers_output(s, &notice, NULL, 0);
		if (s->in_cut)
			stdio_cut_stdin(s);
	}
	stdio_write(s);
}

void stdio_feed(struct shim *s, const void *data, size_t n)
{
	if (s->in < 0 || s->in_closing || s->in_buf.len + n > s->in_buf.max)
		return;
	(void)buf_add(&s->in_buf, data, n);
	stdio_write(s);
}

/* A terminal's input cannot be closed; only the EOF character ends it. */
void stdio_close_stdin(struct shim *s)
{
	if (s->terminal)
		return;
	s->in_closing = true;
	stdio_write(s);
}
