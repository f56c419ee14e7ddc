/*
 * OCI lifecycle hooks.
 *
 * A hook's input and output are memfds, not pipes, so it cannot block the runtime on I/O. The
 * runtime waits only for its exit, with a timeout. See hooks.h.
 */
#include "runtime/container/process/hooks.h"

#include <errno.h>
#include <limits.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limits/container.h"
#include "base/mem.h"
#include "base/spawn.h"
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

/* Runs the hook and returns the result of spawn_wait(), or -errno. */
static int hook_spawn(const struct spec_hook *h, const struct hook_state *state, int in, int out)
{
	auto_free const char **args = spec_strs_vector(&h->args), **env = spec_strs_vector(&h->env);
	const char *const path_only[] = {h->path, NULL};
	struct spawn s = {.argv = h->args.n ? args : path_only,
			  .envp = h->env.n ? env : (const char *const *)state->env,
			  .path = h->path,
			  .dir = state->dir ? state->dir : state->bundle,
			  .stdio = {in, out, out},
			  .flags = SPAWN_SET_GROUP};
	pid_t pid = spawn_start(&s, NULL);

	if (pid < 0) { /* the bundle may be removed, or inaccessible from the user namespace */
		s.dir = "/";
		pid = spawn_start(&s, NULL);
	}
	return pid < 0 ? pid : spawn_wait(pid, hook_timeout_ms(h));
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
	auto_close int in = spawn_input(state->p, state->len);
	auto_close int out = in < 0 ? -1 : memfd_create("output", MFD_CLOEXEC);
	char text[OUTPUT_SHOWN];
	int status;

	if (out < 0)
		return err_code(e, in < 0 ? in : -errno, "cannot run the %s hook %s", name,
				h->path);
	status = hook_spawn(h, s, in, out);
	if (status == -ETIMEDOUT)
		return err_set(e, status, "the %s hook %s timed out after %d ms and was killed",
			       name, h->path, hook_timeout_ms(h));
	if (status < 0)
		return err_set(e, -ECANCELED, "cannot run the %s hook %s: %s", name, h->path,
			       strerror(-status));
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
