/*
 * OCI lifecycle hooks.
 *
 * A hook's input and output are memfds, not pipes, so it cannot block the runtime on I/O. The
 * runtime waits only for its exit, with a timeout. See hooks.h.
 */
#include "runtime/container/process/hooks.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/process/process.h"
#include "runtime/container/spec/jtable.h"

#define OUTPUT_SHOWN 256

/* The members are in the order in which runc writes them. */
struct state_json {
	char *version;
	char *id;
	char *status;
	int64_t pid;
	char *bundle;
	struct spec_pairs annotations;
};

static const struct jt_type state_type = {
	sizeof(struct state_json), (const struct jt_field[]){
					   JT_STR_(struct state_json, version, "ociVersion"),
					   JT_STR_(struct state_json, id, "id"),
					   JT_STR_(struct state_json, status, "status"),
					   JT_I64_(struct state_json, pid, "pid"),
					   JT_STR_(struct state_json, bundle, "bundle"),
					   JT_PAIRS_(struct state_json, annotations, "annotations"),
					   JT_END,
				   }};

int hook_state_write(const struct hook_state *s, struct buf *ret)
{
	struct state_json j = {
		.version = (char *)SPEC_OCI_VERSION,
		.id = (char *)s->id,
		.status = (char *)s->status,
		.pid = s->pid > 0 ? s->pid : SPEC_UNSET,
		.bundle = (char *)s->bundle,
		.annotations = s->spec->annotations,
	};

	return jt_write(&state_type, &j, ret);
}

static char **vector(const struct spec_strs *l, char *first)
{
	char **v = xcalloc(l->n + 2, sizeof(*v));

	for (size_t i = 0; i < l->n; i++)
		v[i] = l->v[i];
	if (l->n == 0)
		v[0] = first;
	return v;
}

/*
 * Executes the hook in the child, without any of the runtime's descriptors. The hook runs even if
 * the bundle was removed or is inaccessible from the user namespace.
 */
_Noreturn static void run_child(const struct spec_hook *h, const struct hook_state *s, int in,
				int out)
{
	char **argv = vector(&h->args, h->path);
	char **envp = h->env.n ? vector(&h->env, NULL) : s->env ? s->env : environ;
	const char *dir = s->dir ? s->dir : s->bundle;

	process_reset_signals();
	(void)setpgid(0, 0);
	if (dir && chdir(dir) < 0)
		(void)!chdir("/");
	if (dup2(in, 0) < 0 || dup2(out, 1) < 0 || dup2(out, 2) < 0 ||
	    syscall(SYS_close_range, 3, ~0U, 0) < 0)
		_exit(126);
	execve(h->path, argv, envp);
	dprintf(2, "%s", strerror(errno));
	_exit(127);
}

/* Avoids clone3(), which the default seccomp filter denies to startContainer hooks. */
static pid_t hook_start(const struct spec_hook *h, const struct hook_state *s, int in, int out,
			int *ret_pidfd)
{
	pid_t pid = fork();

	if (pid == 0)
		run_child(h, s, in, out);
	*ret_pidfd = pid < 0 ? -1 : (int)syscall(SYS_pidfd_open, pid, 0);
	if (pid > 0 && *ret_pidfd < 0) {
		(void)kill(pid, SIGKILL);
		(void)waitpid(pid, NULL, 0);
		return -1;
	}
	return pid;
}

/* Waits for the hook and stores its wait status. Returns 0, or kills it and returns -ETIMEDOUT. */
static int hook_await(pid_t pid, int pidfd, int timeout_ms, int *ret_status)
{
	uint64_t end = clock_mono_ms() + (uint64_t)timeout_ms;
	struct pollfd pf = {.fd = pidfd, .events = POLLIN};
	bool late = false;

	while (!(pf.revents & POLLIN)) {
		uint64_t now = clock_mono_ms();

		if (now >= end) {
			late = true;
			(void)kill(-pid, SIGKILL);
			(void)kill(pid, SIGKILL);
			break;
		}
		(void)poll(&pf, 1, (int)(end - now));
	}
	while (waitpid(pid, ret_status, 0) < 0 && errno == EINTR)
		;
	return late ? -ETIMEDOUT : 0;
}

/* Reads the start of the hook's output as a single line for an error message. */
static void read_output(int fd, char ret[OUTPUT_SHOWN])
{
	ssize_t n = pread(fd, ret, OUTPUT_SHOWN - 1, 0);

	ret[n > 0 ? n : 0] = 0;
	for (char *p = ret; *p; p++)
		if ((unsigned char)*p < 0x20)
			*p = ' ';
}

int hook_timeout_ms(const struct spec_hook *h)
{
	if (h->timeout == SPEC_UNSET)
		return LIMIT_HOOK_MS;
	return (int)MIN_OF(h->timeout, (int64_t)INT_MAX / 1000) * 1000;
}

static int run_one(const struct spec_hook *h, const char *name, const struct hook_state *s,
		   const struct buf *state, struct err *e)
{
	auto_close int in = memfd_create("state", MFD_CLOEXEC);
	auto_close int out = memfd_create("output", MFD_CLOEXEC);
	auto_close int pidfd = -1;
	int ms = hook_timeout_ms(h);
	char text[OUTPUT_SHOWN];
	int status = 0;
	pid_t pid;

	if (in < 0 || out < 0 || file_write_fd(in, state->p, state->len) < 0 ||
	    lseek(in, 0, SEEK_SET) < 0)
		return err_sys(e, "cannot run the %s hook %s", name, h->path);
	pid = hook_start(h, s, in, out, &pidfd);
	if (pid < 0)
		return err_sys(e, "cannot run the %s hook %s", name, h->path);
	if (hook_await(pid, pidfd, ms, &status) < 0)
		return err_set(e, -ETIMEDOUT, "the %s hook %s timed out after %d ms and was killed",
			       name, h->path, ms);
	if (status == 0)
		return 0;
	read_output(out, text);
	if (WIFSIGNALED(status))
		return err_set(e, -ECANCELED, "the %s hook %s was killed by signal %d: %s", name,
			       h->path, WTERMSIG(status), text);
	return err_set(e, -ECANCELED, "the %s hook %s exited with status %d: %s", name, h->path,
		       WEXITSTATUS(status), text);
}

int hooks_run(const struct spec_hook_list *l, const char *name, const struct hook_state *s,
	      struct err *e)
{
	auto_buf state = BUF_INIT(LIMIT_SPEC_JSON * 2);
	int rc = l->n ? hook_state_write(s, &state) : 0;

	if (rc < 0)
		return err_set(e, rc, "the state for the %s hooks is too large", name);
	for (size_t i = 0; rc == 0 && i < l->n; i++)
		rc = run_one(&l->v[i], name, s, &state, e);
	return rc;
}

void hooks_run_all(const struct spec_hook_list *l, const char *name, const struct hook_state *s,
		   void (*warn)(const void *arg, const char *text), const void *arg)
{
	for (size_t i = 0; i < l->n; i++) {
		struct spec_hook_list one = {.v = &l->v[i], .n = 1};
		struct err e = ERR_INIT;

		if (hooks_run(&one, name, s, &e) < 0)
			warn(arg, err_text(&e));
	}
}
