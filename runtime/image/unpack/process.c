/*
 * Starting shoal-unpack and exchanging messages with it. See process.h.
 */
#include "runtime/image/unpack/process.h"

#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/cancel.h"
#include "base/clock.h"
#include "base/fs/below.h"
#include "base/spawn.h"

#define CHECK_MS 100
#define ADVICE "; try again, and report a bug if the same archive fails again"

static struct {
	char *path;
	int fd;             /* or -errno */
	char *dir, *loader; /* only in a release */
	unsigned stall_ms;
} program;

static int program_check(struct err *e)
{
	if (program.fd >= 0)
		return 0;
	return err_set(e, -EIO,
		       "cannot open %s, which unpacks images and archives: %s; install it, and "
		       "restart shoald",
		       program.path, strerror(-program.fd));
}

int unpack_configure(const struct unpack_config *config, struct err *e)
{
	if (program.path)
		fd_close_at(&program.fd);
	free(TAKE_PTR(program.path));
	free(TAKE_PTR(program.dir));
	free(TAKE_PTR(program.loader));
	if (!config)
		return 0;
	program.path = xstrdup(config->program);
	program.stall_ms = config->stall_ms;
	if (config->loader) {
		program.dir = xstrndup(program.path, path_parent_len(program.path));
		program.loader = xasprintf("./%s", config->loader);
	}
	program.fd = open(program.path, O_PATH | O_CLOEXEC);
	if (program.fd < 0)
		program.fd = -errno;
	return program_check(e);
}

bool unpack_is_confined(void)
{
	return program.path != NULL;
}

int unpack_check_cancel(void *cancel, struct err *e)
{
	return cancel_check(cancel, e);
}

int unpack_invalid(struct err *e)
{
	return err_set(e, -EIO, UNPACK_PROGRAM " sent an invalid response" ADVICE);
}

/* ---- Starting and stopping ---- */

/* Completes `s` with the program, its arguments and its environment, and starts it. */
static pid_t program_spawn(struct spawn s, const char *name, uid_t uid, gid_t gid)
{
	const char *libraries = program.loader ? NULL : getenv("LD_LIBRARY_PATH");
	auto_free char *variable = libraries ? xasprintf("LD_LIBRARY_PATH=%s", libraries) : NULL;
	auto_free char *ids = xasprintf("%u:%u", uid, gid);
	auto_free char *file = xasprintf("/proc/self/fd/%d", UNPACK_FD_PROGRAM);
	const char *direct[] = {UNPACK_PROGRAM, name, ids, NULL};
	const char *loaded[] = {
		UNPACK_PROGRAM, "--inhibit-cache", "--library-path", ".", file, name, ids, NULL};

	s.argv = program.loader ? loaded : direct;
	s.envp = (const char *[]){variable, NULL};
	s.path = program.loader;
	s.program_fd = program.loader ? NULL : &program.fd;
	s.dir = program.dir;
	return spawn_start(&s, NULL);
}

static void pair_close(int (*pair)[2])
{
	fd_close_at(&(*pair)[0]);
	fd_close_at(&(*pair)[1]);
}

/* The code is fixed, because callers take -ENOENT and others for faults of the request. */
static int start_failed(int number, struct err *e)
{
	return err_set(e, -EIO, "cannot start %s: %s", program.path, strerror(number));
}

int unpack_process_map(struct unpack_process *p, struct err *e)
{
	auto_close int fd = -1;
	void *memory;

	if (p->memory)
		return 0;
	fd = memfd_create(UNPACK_PROGRAM, MFD_CLOEXEC);
	if (fd < 0 || ftruncate(fd, sizeof *p->memory) < 0)
		return start_failed(errno, e);
	memory = mmap(NULL, sizeof *p->memory, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (memory == MAP_FAILED)
		return start_failed(errno, e);
	p->memory = memory;
	p->memory_fd = TAKE_FD(fd);
	return 0;
}

int unpack_process_start(struct unpack_process *p, const char *name, int root, uid_t uid, gid_t gid,
			 struct err *e)
{
	const struct timeval timeout = {.tv_usec = CHECK_MS * 1000L};
	CLEANUP(pair_close) int sockets[2] = {-1, -1};
	CLEANUP(pair_close) int parent[2] = {-1, -1};
	pid_t pid;

	if (program_check(e) < 0 || unpack_process_map(p, e) < 0)
		return -EIO;
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0) {
		sockets[0] = sockets[1] = -1; /* the kernel may have stored unused numbers */
		return start_failed(errno, e);
	}
	if (setsockopt(sockets[1], SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) < 0 ||
	    pipe2(parent, O_CLOEXEC) < 0)
		return start_failed(errno, e);
	pid = program_spawn((struct spawn){.stdio = {sockets[0], parent[0], SPAWN_KEEP},
					   .extra = {p->memory_fd, root, program.fd},
					   .n_extra = 3,
					   .flags = SPAWN_BLOCK_SIGNALS},
			    name, uid, gid);
	if (pid < 0)
		return start_failed(-pid, e);
	p->pid = pid;
	p->socket = TAKE_FD(sockets[1]);
	p->parent_pipe = TAKE_FD(parent[1]);
	return 0;
}

/* Returns the wait status. The signal does not change that of a process which is exiting. */
static int process_reap(struct unpack_process *p)
{
	int status;

	(void)kill(p->pid, SIGKILL);
	close(p->socket);
	close(p->parent_pipe);
	status = spawn_wait(p->pid, SPAWN_NO_TIMEOUT);
	p->pid = 0;
	return status;
}

void unpack_process_stop(struct unpack_process *p)
{
	if (p->pid)
		(void)process_reap(p);
}

void unpack_process_done(struct unpack_process *p)
{
	unpack_process_stop(p);
	if (p->memory) {
		(void)munmap(p->memory, sizeof *p->memory);
		close(p->memory_fd);
	}
	*p = (struct unpack_process){0};
}

void unpack_process_interrupt(struct unpack_process *p, int timeout_ms)
{
	if (p->pid && shutdown(p->socket, SHUT_WR) == 0)
		(void)poll(&(struct pollfd){p->socket, POLLRDHUP, 0}, 1, timeout_ms);
	unpack_process_stop(p);
}

static int process_died(struct unpack_process *p, struct err *e)
{
	int status = process_reap(p);

	if (WIFSIGNALED(status))
		return err_set(e, -EIO, UNPACK_PROGRAM " was killed by signal %d" ADVICE,
			       WTERMSIG(status));
	return err_set(e, -EIO, UNPACK_PROGRAM " exited with status %d; see the daemon's log",
		       WEXITSTATUS(status));
}

/* ---- Messages ---- */

static int channel_failed(struct err *e)
{
	return err_set(e, -EIO, "cannot communicate with " UNPACK_PROGRAM ": %s", strerror(errno));
}

int unpack_process_send(struct unpack_process *p, struct unpack_header h, const void *body, int fd,
			struct err *e)
{
	union {
		struct cmsghdr header;
		char bytes[CMSG_SPACE(sizeof fd)];
	} control = {.bytes = {0}};
	struct msghdr message = {.msg_iov = &(struct iovec){&h, sizeof h}, .msg_iovlen = 1};

	assert(p->pid && h.size <= LIMIT_UNPACK_BLOCK);
	if (fd >= 0) {
		control.header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof fd),
						  .cmsg_level = SOL_SOCKET,
						  .cmsg_type = SCM_RIGHTS};
		memcpy(CMSG_DATA(&control.header), &fd, sizeof fd);
		message.msg_control = &control;
		message.msg_controllen = sizeof control;
	}
	if (h.size && body != p->memory->request)
		memmove(p->memory->request, body, h.size);
	/* The socket is full only if the process responds without reading. */
	if (sendmsg(p->socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT) >= 0)
		return 0;
	return errno == EPIPE || errno == ECONNRESET ? process_died(p, e) : channel_failed(e);
}

void unpack_process_read(const struct unpack_process *p, void *to, size_t n)
{
	memcpy(to, p->memory->response, n);
	atomic_signal_fence(
		memory_order_seq_cst); /* the compiler must not read the original again */
}

/* Receives a header of the right length. */
static int process_wait(struct unpack_process *p, struct unpack_check check,
			struct unpack_header *ret, struct err *e)
{
	while (p->waited_ms < program.stall_ms) {
		uint64_t start = clock_mono_ms(), waited;
		ssize_t n = recv(p->socket, ret, sizeof *ret, MSG_TRUNC);
		int rc;

		if (n == 0 || (n < 0 && errno == ECONNRESET))
			return process_died(p, e);
		if (n < 0 && errno != EAGAIN && errno != EINTR)
			return channel_failed(e);
		/* The time for which the daemon itself was suspended does not count. */
		waited = clock_mono_ms() - start;
		p->waited_ms += MIN_OF(waited, (uint64_t)CHECK_MS);
		rc = check.run ? check.run(check.arg, e) : 0;
		if (rc < 0)
			return rc;
		if (n > 0)
			return n == sizeof *ret ? 0 : unpack_invalid(e);
	}
	unpack_process_stop(p);
	return err_set(e, -EIO,
		       UNPACK_PROGRAM " made no progress for %u seconds and was killed; check the "
				      "destination's file system, and try again",
		       program.stall_ms / 1000);
}

/* Only the daemon cancels an operation, so that code is not accepted from the process. */
static int process_error(const struct unpack_process *p, const struct unpack_header *h,
			 struct err *e)
{
	char text[ERR_MSG_MAX] = "";

	if (h->type < -EHWPOISON || h->size >= sizeof text)
		return unpack_invalid(e);
	unpack_process_read(p, text, h->size);
	return err_set(e, h->type == -ECANCELED ? -EIO : h->type, "%s", text);
}

int unpack_process_receive(struct unpack_process *p, struct unpack_check check,
			   struct unpack_header *ret, struct err *e)
{
	int rc = process_wait(p, check, ret, e);

	if (rc < 0)
		return rc;
	if (ret->size > LIMIT_UNPACK_RESPONSE)
		return unpack_invalid(e);
	return ret->type < 0 ? process_error(p, ret, e) : 0;
}
