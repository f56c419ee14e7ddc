/*
 * `create`, `run` and `start`: from a bundle to a running container.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/limits/container.h"
#include "base/mem.h"
#include "runtime/container/process/hooks.h"
#include "runtime/container/launch/launch.h"
#include "runtime/container/launch/self.h"
#include "runtime/container/userns.h"
#include "runtime/oci/bundle.h"
#include "runtime/oci/delete.h"
#include "runtime/oci/process.h"
#include "runtime/oci/root.h"
#include "runtime/oci/state.h"
#include "runtime/oci/systemd.h"

struct creation {
	struct oci *o;
	struct oci_flags *f;
	struct spec spec;
	struct oci_container state;
	struct launched_container c;
	struct launch l;
	struct notify notify;
	char *bundle;
	char *paths[3]; /* absolute copies of the path flags */
	bool run;
	bool has_process; /* a container without a process can be created but not started */
	int exit_code;    /* exit status if the process could not be executed */
};

static void creation_done(struct creation *k)
{
	if (k->l.start_socket > 0)
		close(k->l.start_socket);
	notify_done(&k->notify);
	container_close(&k->c);
	oci_container_done(&k->state);
	spec_done(&k->spec);
	free(k->bundle);
	for (size_t i = 0; i < ARRAY_LEN(k->paths); i++)
		free(k->paths[i]);
}

/* Makes the path flags absolute, because the working directory will change. */
static void keep_paths(struct creation *k)
{
	char **flags[] = {&k->f->pid_file, &k->f->console_socket, &k->f->pidfd_socket};

	for (size_t i = 0; i < ARRAY_LEN(flags); i++)
		*flags[i] = k->paths[i] = oci_absolute(*flags[i]);
}

static int place_in_scope(void *arg, pid_t pid, struct err *e)
{
	const struct creation *k = arg;

	return systemd_scope_attach(k->state.record.unit, pid, e);
}

/*
 * Returns the default cgroup path. On v1, real-time runtime is inherited from the parent, and only
 * the root has any by default, so a container that needs it goes directly below the root.
 */
static char *default_group(const struct creation *k)
{
	int64_t runtime = k->spec.linux_.resources.cpu.realtime_runtime;

	if (k->o->systemd_cgroup)
		return xasprintf(":shoal-oci:%s", k->state.id);
	return xasprintf("/shoal-oci%s%s", runtime != SPEC_UNSET && runtime != 0 ? "-" : "/",
			 k->state.id);
}

/* Chooses the cgroup. `kill --all`, `ps` and `pause` need one even without a cgroupsPath. */
static int set_cgroup(struct creation *k, struct err *e)
{
	char **path = &k->spec.linux_.cgroups_path;
	int rc = 0;

	if (!*path || !**path) {
		/* No cgroup was requested, so an unprivileged user may run without one. */
		k->l.cgroup_optional = userns_is_unprivileged();
		free(*path);
		*path = default_group(k);
	}
	if (k->o->systemd_cgroup && !strchr(*path, ':'))
		return err_set(e, -EINVAL,
			       "config.json: linux.cgroupsPath: with --systemd-cgroup it must be "
			       "of the form slice:prefix:name, not %.128s",
			       *path);
	if (k->o->systemd_cgroup && systemd_is_running()) {
		auto_free char *text = TAKE_PTR(*path);

		rc = systemd_find(text, &k->state.record.unit, path, e);
		k->l.cgroup_held = true;
		k->l.place = systemd_places() ? place_in_scope : NULL;
		k->l.place_arg = k;
		k->l.cgroup_optional = false;
	}
	return rc < 0 ? rc : cgroup_path_clean(*path, &k->state.record.cgroup, e);
}

static int fill_record(struct creation *k, struct err *e)
{
	struct oci_record *r = &k->state.record;
	char when[TIME_TEXT_MAX];

	time_format(clock_wall_ns(), when);
	r->bundle = xstrdup(k->bundle);
	r->rootfs = xstrdup(k->spec.root.path);
	r->created = xstrdup(when);
	r->no_new_keyring = k->f->no_new_keyring;
	for (size_t i = 0; i < k->spec.annotations.n; i++)
		spec_pairs_add(&r->annotations, k->spec.annotations.v[i].key,
			       k->spec.annotations.v[i].value);
	return set_cgroup(k, e);
}

/* Creates the start socket. Its path is relative to the state directory, so it fits sun_path. */
static int make_socket(struct creation *k, struct err *e)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX, .sun_path = OCI_SOCKET_EARLY};
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

	if (fd < 0 || bind(fd, (struct sockaddr *)&a, sizeof(a)) < 0 || listen(fd, 1) < 0) {
		err_sys(e, "cannot create the start socket of container %s", k->state.id);
		fd_close_at(&fd);
		return -EIO;
	}
	k->l.start_socket = fd;
	return 0;
}

static int write_config(struct creation *k, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_SPEC_JSON);

	if (spec_write(&k->spec, &text) < 0)
		return err_set(e, -EMSGSIZE, "config.json is larger than %u bytes",
			       LIMIT_SPEC_JSON);
	return oci_state_put(&k->state, "config.json", &text, e);
}

static int prepare(struct creation *k, const char *id, struct err *e)
{
	bool detached = !k->run || k->f->detach;
	int rc = oci_check_id(id, e);

	keep_paths(k);
	if (rc == 0)
		rc = process_take_fds(k->o, k->f, &k->l, e);
	if (rc == 0)
		rc = bundle_load(k->f->bundle, &k->bundle, &k->spec, e);
	if (rc == 0)
		rc = process_check_terminal(k->f, &k->spec.process, detached, e);
	if (rc < 0)
		return rc;
	k->has_process = spec_has_process(&k->spec);
	if (!k->has_process && k->run)
		return err_set(e, -EINVAL,
			       "config.json: process is missing, so the container can be created "
			       "but not run");
	if (k->has_process)
		process_add_listen_env(k->o, &k->spec.process);
	process_drop_unknown_caps(k->o, &k->spec.process);
	return oci_state_create(k->o, id, &k->state, e);
}

/* Sets up the new state directory. The saved config lets `delete` find a stale cgroup. */
static int state_init(struct creation *k, struct err *e)
{
	int rc = fill_record(k, e);

	if (rc == 0 && fchdir(k->state.dir) < 0)
		rc = err_sys(e, "cannot enter the state directory of %s", k->state.id);
	if (rc == 0)
		rc = write_config(k, e);
	/* Change the spec only after saving it, so that `exec` does not inherit NOTIFY_SOCKET. */
	if (rc == 0 && !spec_has_namespace(&k->spec, "mount"))
		rc = root_record(&k->state, k->spec.root.path, e);
	if (!k->has_process)
		str_set(&k->spec.process.cwd, "/");
	if (rc == 0)
		rc = notify_prepare(&k->state, k->o->root, &k->spec, e);
	if (rc == 0 && !k->run)
		rc = make_socket(k, e);
	k->l.spec = &k->spec;
	k->l.id = k->state.id;
	k->l.bundle = k->bundle;
	k->l.stdio[1] = 1;
	k->l.stdio[2] = 2;
	k->l.detached = true;
	k->l.no_pivot = k->f->no_pivot;
	k->l.no_new_keyring = k->f->no_new_keyring;
	return rc;
}

/* Saves the PID before the hooks run, because they may query the state. */
static int write_pid(struct creation *k, struct err *e)
{
	if (!k->c.has_cgroup)
		str_set(&k->state.record.cgroup, NULL);
	k->state.record.pid = k->c.pid;
	k->state.record.start_time = oci_start_time(k->c.pid);
	return oci_state_write(&k->state, e);
}

/* Clones the init. With systemd, a holder process keeps the scope alive until the init joins it. */
static int clone_init(struct creation *k, struct err *e)
{
	const struct oci_record *r = &k->state.record;
	auto_free char *text = oci_state_description(k->o, k->state.id);
	pid_t holder = 0;
	int rc = 0;

	if (r->unit)
		rc = systemd_scope_begin(r->unit, r->cgroup, text, &k->spec.linux_.resources,
					 &holder, e);
	if (rc == 0)
		rc = launch_begin(&k->l, &k->c, e);
	systemd_holder_kill(&holder);
	return rc;
}

static int create_container(struct creation *k, struct err *e)
{
	int rc = clone_init(k, e);

	if (rc < 0)
		return rc;
	rc = write_pid(k, e);
	if (rc == 0)
		rc = launch_finish(&k->l, &k->c, &k->exit_code, e);
	if (rc == 0)
		rc = process_send_console(k->f, &k->c, e);
	if (rc == 0)
		rc = process_send_pidfd(k->f, &k->c, "standard", e);
	if (rc == 0)
		rc = process_write_pid(k->f, k->c.pid, e);
	if (rc == 0 && !k->run &&
	    renameat(k->state.dir, OCI_SOCKET_EARLY, k->state.dir, OCI_SOCKET) < 0)
		rc = err_sys(e, "cannot write the state of container %s", k->state.id);
	/* Unlock first: the init shares the open directory and would keep the lock if we died. */
	if (rc == 0 && !k->run)
		oci_state_unlock(&k->state);
	if (rc == 0 && !k->run)
		rc = launch_detach(&k->c, e);
	if (rc < 0)
		launch_abort(&k->c);
	return rc;
}

static struct hook_state hook_state(const struct creation *k, const char *status)
{
	return (struct hook_state){.id = k->state.id,
				   .bundle = k->bundle,
				   .status = status,
				   .pid = k->c.pid,
				   .spec = &k->spec};
}

/* Executes the container's process and runs the poststart hooks. A failure kills the container. */
static int execute(struct creation *k, struct err *e)
{
	struct hook_state s = hook_state(k, "created");
	int rc = launch_start(&k->c, e);

	if (rc == 0)
		rc = launch_result(&k->c, &s, &k->exit_code, e);
	s.status = "running";
	if (rc == 0)
		rc = hooks_run(&k->spec.hooks.poststart, "poststart", &s, e);
	if (rc < 0)
		launch_abort(&k->c);
	return rc;
}

/* Deletes the container after it has exited, unless --keep was given. */
static int clean_up(struct creation *k, struct err *e)
{
	const struct cgroup *group = k->c.has_cgroup ? &k->c.cgroup : NULL;

	return k->f->keep ? 0 : oci_delete_container(k->o, &k->state, &k->spec, group, e);
}

/* Waits for the container's READY=1 if the caller has a NOTIFY_SOCKET. A failure only warns. */
static void await_notice(const struct oci *o, struct notify *n, int pidfd)
{
	struct err why = ERR_INIT;

	if (notify_await(n, pidfd, LIMIT_NOTIFY_MS, &why) < 0)
		oci_warn(o, err_text(&why));
}

static int run(struct creation *k, struct err *e)
{
	pid_t main_pid = k->f->detach ? k->c.pid : getpid();
	int rc = notify_open(&k->state, main_pid, &k->notify, e), code;

	if (rc < 0)
		launch_abort(&k->c);
	else
		rc = execute(k, e);
	if (rc < 0)
		return rc;
	/* Let other commands inspect and change the container while it runs. */
	oci_state_unlock(&k->state);
	if (k->f->detach) {
		await_notice(k->o, &k->notify, k->c.pidfd);
		return 0;
	}
	code = process_wait(k->o, &k->c, &k->notify, e);
	rc = clean_up(k, e);
	return rc < 0 ? rc : code;
}

/* Prepares a foreground run to forward signals and reap the container's orphans. */
static int prepare_wait(const struct creation *k, struct err *e)
{
	if (!k->run || k->f->detach)
		return 0;
	process_block_signals();
	if (!k->f->no_subreaper && prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) < 0)
		return err_sys(e, "cannot become a child subreaper");
	return 0;
}

/* Cleans up after a failed creation. The poststop hooks run to undo the work of earlier hooks. */
static void roll_back(struct creation *k)
{
	auto_free char *text = oci_state_description(k->o, k->state.id);
	struct hook_state s = hook_state(k, "stopped");

	if (k->state.record.unit)
		(void)systemd_stop(k->state.record.unit, text, NULL);
	(void)root_release(&k->state, NULL);
	(void)oci_state_remove(&k->state, NULL);
	s.pid = 0;
	hooks_run_all(&k->spec.hooks.poststop, "poststop", &s, oci_warn_of_hook, k->o);
}

static int create(struct oci *o, struct oci_flags *f, const char *id, bool is_run, struct err *e)
{
	CLEANUP(creation_done)
	struct creation k = {.o = o,
			     .f = f,
			     .state = OCI_CONTAINER_INIT,
			     .c = CONTAINER_INIT,
			     .notify = NOTIFY_INIT,
			     .run = is_run};
	int rc = self_protect(o->main_argv, e);

	spec_init(&k.spec);
	(void)prctl(PR_SET_NAME, "shoal-oci", 0, 0, 0);
	if (rc == 0)
		rc = prepare(&k, id, e);
	if (rc == 0)
		rc = prepare_wait(&k, e);
	if (rc < 0)
		return rc;
	rc = state_init(&k, e);
	if (rc == 0)
		rc = create_container(&k, e);
	if (rc == 0 && is_run)
		rc = run(&k, e);
	if (rc < 0)
		roll_back(&k);
	return rc < 0 && k.exit_code ? k.exit_code : rc;
}

int oci_create(struct oci *o, struct oci_flags *f, char **argv, struct err *e)
{
	return create(o, f, argv[0], false, e);
}

int oci_run(struct oci *o, struct oci_flags *f, char **argv, struct err *e)
{
	return create(o, f, argv[0], true, e);
}

/* Connects to the init's start socket, which stays open until the init executes the process. */
static int connect_init(const struct oci_container *s, struct err *e)
{
	struct sockaddr_un a = {.sun_family = AF_UNIX, .sun_path = OCI_SOCKET};
	auto_close int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

	if (fd < 0 || fchdir(s->dir) < 0 || connect(fd, (struct sockaddr *)&a, sizeof(a)) < 0)
		return err_sys(e, "cannot reach the init of container %s", s->id);
	return TAKE_FD(fd);
}

/* Runs the poststart hooks. If one fails, the container is deleted. */
static int run_poststart(const struct oci *o, struct oci_container *s, const struct hook_state *h,
			 struct err *e)
{
	int rc = hooks_run(&h->spec->hooks.poststart, "poststart", h, e);
	struct err why = ERR_INIT;

	if (rc < 0 && oci_delete_container(o, s, h->spec, NULL, &why) < 0)
		oci_warn(o, err_text(&why));
	return rc;
}

static int start(const struct oci *o, struct oci_container *s, const struct spec *spec,
		 struct err *e)
{
	struct hook_state h = {.id = s->id,
			       .bundle = s->record.bundle,
			       .status = "created",
			       .pid = (pid_t)s->record.pid,
			       .spec = spec};
	struct launched_container c = CONTAINER_INIT;
	int code = 0, rc;

	c.sync = connect_init(s, e);
	if (c.sync < 0)
		return c.sync;
	rc = launch_start(&c, e);
	if (rc == 0)
		rc = launch_result(&c, &h, &code, e);
	container_close(&c);
	(void)unlinkat(s->dir, OCI_SOCKET, 0);
	h.status = "running";
	return rc < 0 ? rc : run_poststart(o, s, &h, e);
}

int oci_start(struct oci *o, struct oci_flags *f, char **argv, struct err *e)
{
	CLEANUP(notify_done) struct notify notify = NOTIFY_INIT;
	auto_container s = OCI_CONTAINER_INIT;
	struct spec spec;
	int rc = oci_state_open(o, argv[0], OCI_LOCKED, &s, e);
	enum oci_status status;

	if (rc < 0)
		return rc;
	status = oci_status(&s);
	if (status == OCI_STOPPED)
		return err_set(e, -EINVAL, "cannot start a container that has stopped: %s", s.id);
	if (status != OCI_CREATED)
		return err_set(e, -EINVAL, "cannot start an already running container: %s", s.id);
	rc = oci_state_spec(&s, &spec, e);
	if (rc < 0)
		return rc;
	if (!spec_has_process(&spec))
		rc = err_set(
			e, -EINVAL,
			"config.json of container %s has no process: there is nothing to start",
			s.id);
	if (rc == 0)
		rc = notify_open(&s, (pid_t)s.record.pid, &notify, e);
	if (rc == 0)
		rc = start(o, &s, &spec, e);
	spec_done(&spec);
	if (rc < 0)
		return rc;
	oci_state_unlock(&s);
	await_notice(o, &notify, s.pidfd);
	return 0;
}
