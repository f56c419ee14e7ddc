/*
 * Final process setup and execve().
 *
 * Raw system calls are used where libc's wrappers would try to synchronise other threads. See
 * process.h.
 */
#include "runtime/container/process/process.h"

#include <errno.h>
#include <grp.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"

#define DEFAULT_PATH "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#define CANDIDATE_MAX 4096

/*
 * Uses raw system calls because libc hides two internal signals, which a caller that used
 * posix_spawn() has left ignored.
 */
void process_reset_signals(void)
{
	static const uint64_t dfl[8]; /* the kernel's struct sigaction for SIG_DFL */
	static const uint64_t none;

	for (int s = 1; s < _NSIG; s++)
		(void)syscall(SYS_rt_sigaction, s, dfl, NULL, sizeof(none));
	(void)syscall(SYS_rt_sigprocmask, SIG_SETMASK, &none, NULL, sizeof(none));
}

int process_set_limits(const struct process *p, struct err *e)
{
	for (size_t i = 0; i < p->spec->rlimits.n; i++) {
		const struct spec_rlimit *r = &p->spec->rlimits.v[i];
		struct rlimit64 limit = {.rlim_cur = r->soft, .rlim_max = r->hard};

		if (prlimit64(0, spec_rlimit_number(r->type), &limit, NULL) < 0)
			return err_sys(e, "cannot set %s to %llu:%llu", r->type,
				       (unsigned long long)r->soft, (unsigned long long)r->hard);
	}
	umask(p->spec->user.umask == SPEC_UNSET ? 0022 : (mode_t)p->spec->user.umask);
	return 0;
}

/* process_set_limits() reports a limit that could not be raised. */
void process_raise_hard_limits(const struct spec_process *p)
{
	for (size_t i = 0; i < p->rlimits.n; i++) {
		int resource = spec_rlimit_number(p->rlimits.v[i].type);
		struct rlimit64 limit;

		if (prlimit64(0, resource, NULL, &limit) < 0 ||
		    limit.rlim_max >= p->rlimits.v[i].hard)
			continue;
		limit.rlim_max = p->rlimits.v[i].hard;
		(void)prlimit64(0, resource, &limit, NULL);
	}
}

/* Explains the errno of a call that sets IDs. */
static const char *unmapped_hint(void)
{
	return errno == EINVAL ? " (the user namespace has no such ID; choose a lower one)" : "";
}

int process_set_user(const struct process *p, struct err *e)
{
	if (p->spec->has_capabilities) {
		int rc = cap_sets_limit(&p->caps, e);

		if (rc < 0)
			return rc;
	}
	if (prctl(PR_SET_KEEPCAPS, 1, 0, 0, 0) < 0)
		return err_sys(e, "cannot keep capabilities");
	/*
	 * An unprivileged user namespace denies setgroups(), which is fine if there are no groups.
	 */
	if (syscall(SYS_setgroups, p->n_gids, p->gids) < 0 && (errno != EPERM || p->n_gids))
		return err_sys(e, "cannot set the additional groups%s", unmapped_hint());
	if (syscall(SYS_setresgid, p->gid, p->gid, p->gid) < 0)
		return err_sys(e, "cannot switch to group %u%s", p->gid, unmapped_hint());
	if (syscall(SYS_setresuid, p->uid, p->uid, p->uid) < 0)
		return err_sys(e, "cannot switch to user %u%s", p->uid, unmapped_hint());
	/* Changing the user clears the parent-death signal, so set it afterwards. */
	if (prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) < 0)
		return err_sys(e, "cannot set the parent-death signal");
	return 0;
}

static int load_filter(const struct process *p, int *ret_listener, struct err *e)
{
	int rc;

	struct sock_fprog prog = {
		.len = (unsigned short)(p->filter->len / sizeof(struct sock_filter)),
		.filter = (struct sock_filter *)p->filter->p,
	};

	rc = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, p->filter_flags, &prog);
	if (rc < 0)
		return err_sys(e, "cannot load the seccomp filter");
	if (p->filter_flags & SECCOMP_FILTER_FLAG_NEW_LISTENER)
		*ret_listener = rc;
	return 0;
}

/*
 * Restores the effective set, which a change of user clears. Loading a filter without no_new_privs
 * requires CAP_SYS_ADMIN.
 */
static int raise_effective(struct err *e)
{
	struct cap_sets all = {.effective = ~0ULL, .permitted = ~0ULL};

	return cap_sets_apply(&all, e);
}

int process_restrict(const struct process *p, int *ret_listener, struct err *e)
{
	bool filter = p->filter && p->filter->len;
	bool nnp = p->spec->no_new_privileges;
	int rc = 0;

	*ret_listener = -1;
	if (filter && !nnp) {
		rc = raise_effective(e);
		if (rc == 0)
			rc = load_filter(p, ret_listener, e);
	}
	if (rc == 0 && p->spec->has_capabilities)
		rc = cap_sets_apply(&p->caps, e);
	if (rc < 0)
		return rc;
	if (nnp && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0)
		return err_sys(e, "cannot set no_new_privs");
	return filter && nnp ? load_filter(p, ret_listener, e) : 0;
}

const char *process_getenv(const struct spec_strs *env, const char *name)
{
	size_t n = strlen(name);

	/* The last definition wins, as in programs that load the environment into a map. */
	for (size_t i = env->n; i-- > 0;)
		if (strncmp(env->v[i], name, n) == 0 && env->v[i][n] == '=')
			return env->v[i] + n + 1;
	return NULL;
}

char **process_env(const struct spec_strs *env, const char *home)
{
	char **ret = xcalloc(env->n + 2, sizeof(*ret));

	for (size_t i = 0; i < env->n; i++)
		ret[i] = env->v[i];
	if (home && !process_getenv(env, "HOME"))
		ret[env->n] = xasprintf("HOME=%s", home);
	return ret;
}

/* The message combines Go's wording with the phrase that dockerd before 23 maps to status 126. */
static int directory_error(const char *path, struct err *e)
{
	return err_set(e, -EISDIR, "exec: \"%.200s\": is a directory: permission denied", path);
}

/* Executes `path`. The error messages copy those of Go's os/exec and runc. */
static int exec_path(const struct process *p, const char *path, const char **argv,
		     int *ret_exit_code, struct err *e)
{
	struct stat st;
	int code;

	execve(path, (char *const *)argv, p->env);
	code = errno;
	*ret_exit_code = 126;
	if (stat(path, &st) < 0) {
		if (errno == ENOENT || errno == ENOTDIR)
			*ret_exit_code = 127;
		return err_set(e, -code, "exec: \"%.200s\": stat %.200s: %s", path, path,
			       errno == ENOENT    ? "no such file or directory"
			       : errno == ENOTDIR ? "not a directory"
						  : strerror(errno));
	}
	if (S_ISDIR(st.st_mode))
		return directory_error(path, e);
	if (code == EACCES || code == EPERM)
		return err_set(e, -code, "exec: \"%.200s\": permission denied", path);
	if (code == ENOENT) { /* the file exists, but its interpreter does not */
		*ret_exit_code = 127;
		return err_set(e, -code, "exec %.200s: no such file or directory", path);
	}
	return err_set(e, -code, "exec %.200s: %s", path,
		       code == ENOEXEC ? "exec format error" : strerror(code));
}

/* Looks up `name` in $PATH. `ret` holds CANDIDATE_MAX bytes. */
static int search_path(const struct process *p, const char *name, char *ret, int *ret_exit_code,
		       struct err *e)
{
	const char *path = process_getenv(&p->spec->env, "PATH");

	for (path = path ? path : DEFAULT_PATH; *path;) {
		size_t n = strcspn(path, ":");
		int len = snprintf(ret, CANDIDATE_MAX, "%.*s/%s", (int)n, path, name);
		struct stat st;

		path += n + (path[n] == ':');
		/* Skip relative and empty entries, as Go's os/exec does. */
		if (ret[0] != '/' || n == 0 || len >= CANDIDATE_MAX)
			continue;
		if (stat(ret, &st) == 0) {
			if (S_ISREG(st.st_mode) && (st.st_mode & 0111))
				return 0;
		} else if (errno == EIO || errno == ENOMEM) { /* a later match is another program */
			*ret_exit_code = 126;
			return err_sys(e, "exec: \"%.200s\": stat %.200s", name, ret);
		}
	}
	*ret_exit_code = 127;
	return err_set(e, -ENOENT, "exec: \"%.200s\": executable file not found in $PATH", name);
}

static int program_find(const struct process *p, const char *name, int *ret_exit_code,
			struct err *e)
{
	char candidate[CANDIDATE_MAX];
	struct stat st;

	if (!strchr(name, '/'))
		return search_path(p, name, candidate, ret_exit_code, e);
	*ret_exit_code = 127;
	if (stat(name, &st) < 0)
		return err_set(e, -errno, "exec: \"%.200s\": stat %.200s: %s", name, name,
			       errno == ENOENT    ? "no such file or directory"
			       : errno == ENOTDIR ? "not a directory"
						  : strerror(errno));
	*ret_exit_code = 126;
	if (S_ISDIR(st.st_mode))
		return directory_error(name, e);
	if (!S_ISREG(st.st_mode) || !(st.st_mode & 0111))
		return err_set(e, -EACCES, "exec: \"%.200s\": permission denied", name);
	*ret_exit_code = 0;
	return 0;
}

int process_find(const struct process *p, int *ret_exit_code, struct err *e)
{
	return program_find(p, p->spec->args.v[0], ret_exit_code, e);
}

static bool path_has_relative_entry(const char *path)
{
	while (path && *path == '/') {
		path = strchr(path, ':');
		path = path ? path + 1 : NULL;
	}
	return path != NULL;
}

int process_find_command(const struct process *p, const struct spec *s, int *ret_exit_code,
			 struct err *e)
{
	const char *name = NULL;

	for (size_t i = 0; i < s->annotations.n && p->spec->args.n > 2; i++)
		if (strcmp(s->annotations.v[i].key, PROCESS_INIT_ANNOTATION) == 0)
			name = p->spec->args.v[2];
	/* Unlike search_path(), the init process also searches relative directories. */
	if (!name ||
	    (!strchr(name, '/') && path_has_relative_entry(process_getenv(&p->spec->env, "PATH"))))
		return 0;
	return program_find(p, name, ret_exit_code, e);
}

int process_exec(const struct process *p, int *ret_exit_code, struct err *e)
{
	auto_free const char **argv = spec_strs_vector(&p->spec->args);
	char candidate[CANDIDATE_MAX];
	const char *name = argv[0];
	int rc;

	if (strchr(name, '/'))
		return exec_path(p, name, argv, ret_exit_code, e);
	rc = search_path(p, name, candidate, ret_exit_code, e);
	return rc < 0 ? rc : exec_path(p, candidate, argv, ret_exit_code, e);
}
