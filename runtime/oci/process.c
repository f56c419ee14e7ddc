/*
 * Process handling shared by `create`, `run` and `exec`. See process.h.
 */
#include "runtime/oci/process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "base/spawn.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/process/caps.h"
#include "runtime/oci/tty.h"

#define NOTICES_MAX 1000 /* more than the kernel queues on one socket */

void process_add_listen_env(const struct oci *o, struct spec_process *p)
{
	auto_free char *text = xasprintf("LISTEN_FDS=%u", o->listen_fds);

	if (!o->listen_fds)
		return;
	spec_strs_add(&p->env, text);
	spec_strs_add(&p->env, "LISTEN_PID=1");
}

static void drop_unknown(struct spec_strs *l, struct spec_strs *dropped)
{
	size_t kept = 0;

	for (size_t i = 0; i < l->n; i++) {
		size_t k = 0;

		if (cap_number(l->v[i]) >= 0) {
			l->v[kept++] = l->v[i];
			continue;
		}
		while (k < dropped->n && strcmp(dropped->v[k], l->v[i]) != 0)
			k++;
		if (k == dropped->n)
			spec_strs_add(dropped, l->v[i]);
		free(l->v[i]);
	}
	l->n = kept;
}

void process_drop_unknown_caps(const struct oci *o, struct spec_process *p)
{
	struct spec_capabilities *c = &p->capabilities;
	struct spec_strs *sets[] = {&c->bounding, &c->effective, &c->inheritable, &c->permitted,
				    &c->ambient};
	CLEANUP(spec_strs_done) struct spec_strs dropped = {0};

	for (size_t i = 0; i < ARRAY_LEN(sets); i++)
		drop_unknown(sets[i], &dropped);
	for (size_t i = 0; i < dropped.n; i++) {
		auto_free char *text = xasprintf("ignoring unknown capability %.64s", dropped.v[i]);

		oci_warn(o, text);
	}
}

int process_take_fds(const struct oci *o, const struct oci_flags *f, struct launch *l,
		     struct err *e)
{
	unsigned int n = o->listen_fds;

	if (f->preserve_fds < 0 || f->preserve_fds + n > LIMIT_PRESERVE_FDS)
		return err_set(e, -EINVAL, "--preserve-fds must be between 0 and %d",
			       LIMIT_PRESERVE_FDS);
	n += (unsigned int)f->preserve_fds;
	for (unsigned int i = 0; i < n; i++)
		if (fcntl((int)(3 + i), F_GETFD) < 0)
			return err_set(e, -EBADF,
				       "cannot pass descriptor %u (--preserve-fds %lld, LISTEN_FDS "
				       "%u): it is not open",
				       3 + i, (long long)f->preserve_fds, o->listen_fds);
	l->preserve_fds = n;
	/* Close all other inherited descriptors (CVE-2024-21626). */
	if (syscall(SYS_close_range, 3 + n, ~0U, 0) < 0)
		return err_sys(e, "cannot close inherited descriptors");
	return 0;
}

int process_check_terminal(const struct oci_flags *f, const struct spec_process *p, bool detached,
			   struct err *e)
{
	if (p->terminal && detached && !f->console_socket)
		return err_set(e, -EINVAL,
			       "cannot allocate tty if shoal-oci will detach without setting "
			       "console socket");
	if (f->console_socket && (!p->terminal || !detached))
		return err_set(e, -EINVAL,
			       "cannot use console socket if shoal-oci will not detach or "
			       "allocate tty");
	return 0;
}

/* Sends the descriptor `passed` to the socket at `path`. `option` names the flag in messages. */
static int send_fd(const char *path, const char *option, const char *name, int passed,
		   struct err *e)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX};
	auto_close int fd = -1;

	if (strlen(path) >= sizeof(a.sun_path))
		return err_set(e, -ENAMETOOLONG, "the path of %s is too long for a socket address",
			       option);
	memcpy(a.sun_path, path, strlen(path) + 1);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&a, sizeof(a)) < 0 ||
	    fd_pass_send(fd, name, strlen(name), &passed, 1, 0) < 0)
		return err_sys(e, "cannot pass a descriptor to %s %s", option, path);
	return 0;
}

int process_send_console(const struct oci_flags *f, struct launched_container *c, struct err *e)
{
	int rc = 0;

	if (!f->console_socket)
		return 0;
	rc = send_fd(f->console_socket, "--console-socket", "/dev/ptmx", c->console, e);
	if (rc == 0)
		close(TAKE_FD(c->console));
	return rc;
}

int process_send_pidfd(const struct oci_flags *f, const struct launched_container *c,
		       const char *what, struct err *e)
{
	return f->pidfd_socket ? send_fd(f->pidfd_socket, "--pidfd-socket", what, c->pidfd, e) : 0;
}

int process_write_pid(const struct oci_flags *f, pid_t pid, struct err *e)
{
	const char *name;
	auto_free char *temporary = NULL;
	auto_close int fd = -1;
	char text[16];
	int n = snprintf(text, sizeof(text), "%d", (int)pid);

	if (!f->pid_file)
		return 0;
	name = strrchr(f->pid_file, '/');
	name = name ? name + 1 : f->pid_file;
	temporary = xasprintf("%.*s.%s", (int)(name - f->pid_file), f->pid_file, name);
	fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
	if (fd < 0 || file_write_fd(fd, text, (size_t)n) < 0 ||
	    rename(temporary, f->pid_file) < 0) {
		err_sys(e, "cannot write the pid file %s", f->pid_file);
		(void)unlink(temporary);
		return -EIO;
	}
	return 0;
}

/* Gets the signals to handle: all except those that report our own faults. */
static void signals_taken(sigset_t *ret)
{
	static const int left[] = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT, SIGSYS};

	sigfillset(ret);
	for (size_t i = 0; i < ARRAY_LEN(left); i++)
		sigdelset(ret, left[i]);
}

void process_block_signals(void)
{
	sigset_t set;

	signals_taken(&set);
	(void)sigprocmask(SIG_BLOCK, &set, NULL);
}

/* Reaps all exited children. Returns true if `pid` was among them. */
static bool reap(pid_t pid, int *ret_code)
{
	bool ended = false;
	int status;
	pid_t p;

	while ((p = waitpid(-1, &status, WNOHANG)) > 0) {
		if (p != pid)
			continue;
		*ret_code = spawn_exit_code(status);
		ended = true;
	}
	return ended;
}

static void take_signals(struct launched_container *c, struct tty *t, int signals, bool *ended,
			 int *code)
{
	struct signalfd_siginfo si;

	while (read(signals, &si, sizeof(si)) == (ssize_t)sizeof(si)) {
		int number = (int)si.ssi_signo;

		if (number == SIGCHLD)
			*ended |= reap(c->pid, code);
		else if (number == SIGWINCH && t->active)
			tty_resize(t);
		else if (number != SIGPIPE && number != SIGURG && number != SIGTTOU)
			(void)syscall(SYS_pidfd_send_signal, c->pidfd, number, NULL, 0);
	}
}

/* Handles a notify message. A forwarding failure only warns, so that the process keeps running. */
static void take_notice(const struct oci *o, struct notify *n, const struct pollfd *pf)
{
	struct err why = ERR_INIT;

	if ((pf->revents & POLLIN) && notify_take(n, &why) < 0)
		oci_warn(o, err_text(&why));
}

/* Drains the messages that the process sent before exiting, possibly before our first poll. */
static void take_last_notices(const struct oci *o, struct notify *n)
{
	struct pollfd pf = {.fd = n->container, .events = POLLIN};

	for (int i = 0; i < NOTICES_MAX && n->container >= 0 && poll(&pf, 1, 0) > 0; i++)
		take_notice(o, n, &pf);
}

int process_wait(const struct oci *o, struct launched_container *c, struct notify *n, struct err *e)
{
	auto_close int signals = -1;
	struct tty t = TTY_INIT;
	bool ended = false;
	int code = 0, rc;
	sigset_t set;

	signals_taken(&set);
	signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (signals < 0)
		return err_sys(e, "cannot create a signalfd");
	rc = c->console >= 0 ? tty_open(&t, c->console, e) : 0;
	if (rc < 0)
		return rc;
	ended = reap(c->pid, &code);
	while (!ended) {
		struct pollfd pf[TTY_POLL + 2] = {{.fd = signals, .events = POLLIN},
						  {.fd = n->container, .events = POLLIN}};

		tty_poll(&t, pf + 2);
		if (poll(pf, ARRAY_LEN(pf), -1) < 0 && errno != EINTR)
			break;
		tty_move(&t, pf + 2);
		take_notice(o, n, &pf[1]);
		take_signals(c, &t, signals, &ended, &code);
	}
	take_last_notices(o, n);
	tty_close(&t);
	return code;
}
