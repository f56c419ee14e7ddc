/*
 * The simulated shims.
 *
 * They speak the real protocol, as runtime/container/shim/shim_peer.c does, so the daemon's client
 * and its links are not replaced. Only spawning, connecting and the socket calls are.
 */
#include <assert.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/container/container_run.h"
#include "base/clock.h"
#include "base/mem.h"
#include "runtime/container/fd_pass.h"
#include "runtime/container/shim/shim_spare.h"
#include "sim/container/rig.h"
#include "unit/wrap.h"

#define QUEUE_MAX (1u << 20)
#define CODE_NOT_FOUND 127

/* A connection between the daemon and a shim. */
struct peer {
	struct process *process;
	int fd; /* the daemon's, or -1 once it is closed */
	struct buf to_shim, to_daemon;
	bool subscribed, scheduled;
	unsigned streams;
	struct peer *next;
};

static struct peer *peers, *by_fd[FDS_MAX];

struct peer *peer_of(int fd)
{
	return fd >= 0 && fd < FDS_MAX ? by_fd[fd] : NULL;
}

bool peer_is_readable(const struct peer *peer)
{
	return peer->to_daemon.len || !peer->process->listening;
}

static struct peer *peer_new(struct process *p, struct shim_client *client)
{
	struct peer *peer = xcalloc(1, sizeof *peer);

	*peer = (struct peer){.process = p,
			      .fd = descriptor_new(NULL),
			      .to_shim = BUF_INIT(QUEUE_MAX),
			      .to_daemon = BUF_INIT(QUEUE_MAX),
			      .next = peers};
	shim_client_init(client);
	client->fd = peer->fd;
	return peers = by_fd[peer->fd] = peer;
}

static void peers_wake(const struct process *p)
{
	process_progress(p);
	for (const struct peer *peer = peers; peer; peer = peer->next)
		if (peer->process == p && peer->fd >= 0)
			loop_poll_wake(peer->fd);
}

static void peer_reply(struct peer *peer, uint32_t id, int rc, int exit_code, const char *text)
{
	struct shim_error error = {.code = (uint32_t)-rc, .exit_code = (uint32_t)exit_code};

	(void)snprintf(error.text, sizeof error.text, "%s", text);
	if (rc < 0)
		(void)shim_put_error(&peer->to_daemon, id, &error);
	else
		(void)shim_put(&peer->to_daemon, SHIM_OK, id, NULL, 0);
}

static void peers_event(struct process *p, uint16_t type)
{
	for (struct peer *peer = peers; peer; peer = peer->next)
		if (peer->process == p && peer->subscribed)
			(void)shim_put_state(&peer->to_daemon, type, 0, &p->state, 0);
}

static void peers_stream(struct process *p, uint16_t type, const void *data, size_t n)
{
	for (struct peer *peer = peers; peer; peer = peer->next)
		if (peer->process == p && (peer->streams & SHIM_STREAM_STDOUT))
			(void)shim_put(&peer->to_daemon, type, 0, data, n);
	peers_wake(p);
}

void shim_output(struct process *p, const struct record *record)
{
	if (p->listening)
		peers_stream(p, SHIM_STDOUT, record, sizeof *record);
}

/* ---- The shim's life ---- */

static void shim_execute(void *process)
{
	struct process *p = process;
	struct peer *starter = TAKE_PTR(p->starter);

	if (!starter || !p->listening)
		return;
	if (p->exited || p->doomed) {
		peer_reply(starter, p->start_id, -ESRCH, 0, "it was killed before it started");
	} else if (failure_strikes(p->subject, "the execution")) {
		peer_reply(starter, p->start_id, -ENOENT, CODE_NOT_FOUND, "no such program");
		process_exit(p, CODE_NOT_FOUND);
	} else {
		p->state.phase = SHIM_RUNNING;
		p->state.started_ns = clock_wall_ns();
		peers_event(p, SHIM_STARTED);
		peer_reply(starter, p->start_id, 0, 0, "");
		process_execute(p);
	}
	peers_wake(p);
}

static void shim_exit(void *process)
{
	struct process *p = process;

	if (!p->listening)
		return;
	TRACE("shim %u reports the exit", p->pid);
	p->state.phase = SHIM_STOPPED;
	p->state.pid = 0;
	p->state.exit_code = (uint32_t)p->code;
	peers_event(p, SHIM_EXITED);
	p->listening = false;
	peers_wake(p);
}

void shim_finish(void *process)
{
	struct process *p = process;

	if (!p->listening)
		return;
	shim_execute(p);
	peers_stream(p, SHIM_EOF, NULL, 0);
	host_after(some_time(), shim_exit, p);
}

/* A container's process may survive until the daemon kills its cgroup. */
void shim_lose(struct process *p)
{
	if (!p->listening)
		return;
	TRACE("shim %u is killed", p->pid);
	p->listening = false;
	p->lost = true;
	p->subject->troubled = tick();
	if (p->init || !p->executed || percent(50))
		process_exit(p, 128 + SIGKILL);
	peers_wake(p);
}

static int shim_abort_created(struct process *p)
{
	if (p->requested || p->exited)
		return -EALREADY;
	process_doom(p, 128 + SIGKILL);
	return 0;
}

/* ---- Requests ---- */

static void peer_on_start(struct peer *peer, uint32_t id)
{
	struct process *p = peer->process;

	if (p->requested || p->exited) {
		peer_reply(peer, id, -EALREADY, 0, "the container has already been started");
		return;
	}
	p->requested = tick();
	p->starter = peer;
	p->start_id = id;
	host_after(some_time(), shim_execute, p);
}

static void peer_on_frame(struct peer *peer, const struct shim_frame *f)
{
	struct process *p = peer->process;
	struct shim_state state = p->state;
	bool has_input = peer->streams & SHIM_STREAM_STDIN;
	uint32_t v = 0;
	int rc = 0;

	(void)shim_get_u32s(f, &v, 1);
	if (p->starter)
		state.phase = SHIM_RUNNING;
	switch (f->type) {
	case SHIM_GET_STATE:
		(void)shim_put_state(&peer->to_daemon, SHIM_STATE, f->id, &state, 0);
		return;
	case SHIM_START:
		peer_on_start(peer, f->id);
		return;
	case SHIM_STDIN:
		p->input += has_input && !p->input_closed ? f->len : 0;
		return;
	case SHIM_EOF:
		if (has_input)
			process_close_input(p);
		return;
	case SHIM_ABORT:
		rc = shim_abort_created(p);
		break;
	case SHIM_KILL:
		rc = p->exited ? -ESRCH : 0;
		if (rc == 0)
			process_signal(p, v ? (int)v : SIGTERM);
		break;
	case SHIM_ATTACH:
		rc = p->exited ? -ESRCH : 0;
		peer->streams = rc == 0 ? v : 0;
		break;
	case SHIM_SUBSCRIBE:
		peer->subscribed = true;
		break;
	default:
		rc = f->type == SHIM_RESIZE ? -ENOTTY : -ENOSYS;
	}
	peer_reply(peer, f->id, rc, 0, rc == -ESRCH ? "the container has stopped" : "refused");
}

static void peer_serve(void *arg)
{
	struct peer *peer = arg;
	struct process *p = peer->process;
	struct shim_frame f;
	long n;

	peer->scheduled = false;
	while (p->listening && peer->to_shim.len &&
	       (n = shim_parse(peer->to_shim.p, peer->to_shim.len, &f)) > 0) {
		peer_on_frame(peer, &f);
		buf_shift(&peer->to_shim, (size_t)n);
	}
	if (peer->fd < 0 && p->listening && (peer->streams & SHIM_STREAM_STDIN))
		process_close_input(p);
	if (peer->fd < 0 && p->listening && peer == p->spawner)
		(void)shim_abort_created(p);
	peers_wake(p);
}

static void peer_schedule(struct peer *peer)
{
	if (!peer->scheduled)
		host_after(some_time(), peer_serve, peer);
	peer->scheduled = true;
}

/* ---- The daemon's socket calls ---- */

void peer_close(struct peer *peer)
{
	by_fd[peer->fd] = NULL;
	peer->fd = -1;
	peer_schedule(peer);
}

WRAP(send);
ssize_t wrap_send(int fd, const void *p, size_t n, int flags)
{
	struct peer *peer = peer_of(fd);

	errno = EPIPE;
	if (!peer->process->listening)
		return -1;
	(void)buf_add(&peer->to_shim, p, n);
	peer_schedule(peer);
	return (ssize_t)n;
}

WRAP(fd_pass_recv);
ssize_t wrap_fd_pass_recv(int fd, void *p, size_t n, int *fds, size_t max, size_t *n_fds, int flags)
{
	struct peer *peer = peer_of(fd);

	errno = EAGAIN;
	if (!peer->to_daemon.len)
		return peer->process->listening ? -1 : 0;
	n = MIN_OF(n, peer->to_daemon.len);
	memcpy(p, peer->to_daemon.p, n);
	buf_shift(&peer->to_daemon, n);
	return (ssize_t)n;
}

/* ---- The daemon's blocking calls ---- */

static int spawn(struct process *p, const char *dir, struct shim_client *client,
		 struct shim_state *ret, struct err *e)
{
	if (failure_strikes(p->subject, "the creation of a process"))
		return err_set(e, -EIO, "cannot create the process");
	TRACE("shim %u is spawned", p->pid);
	p->dir = xstrdup(dir);
	p->listening = true;
	p->state = (struct shim_state){.phase = SHIM_CREATED, .pid = p->pid};
	p->spawner = peer_new(p, client);
	p->spawner->subscribed = true;
	*ret = p->state;
	job_sleep(some_time());
	p->spawned = tick();
	process_progress(p);
	return 0;
}

WRAP(shim_spawn_with_spare);
int wrap_shim_spawn_with_spare(int binary, int spare, const char *dir, int timeout_ms,
			       struct shim_client *client, struct shim_state *ret_state,
			       struct shim_fds *ret_fds, struct err *e)
{
	struct process *p = subject_find(dir)->run;
	int rc;

	fd_close_at(&spare);
	if (p->dir)
		FAIL("a second shim was spawned for process %u", p->pid);
	rc = spawn(p, dir, client, ret_state, e);
	if (rc == 0)
		*ret_fds = (struct shim_fds){descriptor_new(p), descriptor_new(NULL), -1, -1};
	return rc;
}

WRAP(shim_spawn_exec);
int wrap_shim_spawn_exec(int binary, const char *dir, int target, int timeout_ms,
			 struct shim_client *client, struct shim_state *ret_state,
			 int *ret_exit_code, struct err *e)
{
	struct process *init = descriptor_process(target), *p;

	*ret_exit_code = 0;
	if (init->exited)
		return err_set(e, -ESRCH, "the container has stopped");
	if (process_by_dir(dir))
		FAIL("a second shim was spawned for an exec in process %u", init->pid);
	p = process_new(init->subject, init);
	p->probe = true;
	for (struct request *r = rig.requests; r; r = r->next) {
		if (r->kind == REQUEST_EXEC || strcmp(r->exec, strrchr(dir, '/') + 1) != 0)
			continue;
		r->source = p;
		p->probe = false;
		p->reads = r->has_input;
	}
	return spawn(p, dir, client, ret_state, e);
}

WRAP(shim_connect);
int wrap_shim_connect(const char *dir, int timeout_ms, struct shim_client *client,
		      struct shim_state *ret_state, struct err *e)
{
	struct process *p = process_by_dir(dir);
	int rc;

	shim_client_init(client);
	if (!p || !p->listening)
		return err_set(e, -ENOENT, "no shim is listening");
	for (struct peer *old = peers; old; old = old->next)
		if (old->process == p && old->fd < 0) /* a shim reads before it accepts */
			peer_serve(old);
	(void)peer_new(p, client);
	rc = shim_get_status(client, timeout_ms, ret_state, e);
	if (rc < 0)
		shim_client_done(client);
	return rc;
}

WRAP(shim_find);
int wrap_shim_find(const char *dir, int timeout_ms, struct shim_client *client,
		   struct shim_state *ret_state, struct err *e)
{
	struct subject *s = subject_find(dir);
	int rc;

	if (s)
		s->busy[STAGE_RESTORING]++;
	rc = wrap_shim_connect(dir, timeout_ms, client, ret_state, e);
	if (s)
		s->busy[STAGE_RESTORING]--;
	return rc;
}

WRAP(shim_get_fds);
int wrap_shim_get_fds(struct shim_client *client, int ms, struct shim_fds *ret, struct err *e)
{
	const struct process *p = peer_of(client->fd)->process;
	struct shim_state state;
	int rc = shim_get_status(client, ms, &state, e);

	if (rc == 0)
		*ret = (struct shim_fds){descriptor_new(p), descriptor_new(NULL), -1, -1};
	return rc;
}

WRAP(shim_await_exit);
int wrap_shim_await_exit(const char *dir, int timeout_ms)
{
	const struct process *p = process_by_dir(dir);

	for (int ms = 0; p && p->listening && ms < timeout_ms; ms += 5)
		job_sleep(5 * SIM_MS);
	return p && p->listening ? -ETIMEDOUT : 0;
}

WRAP(shim_kill_hard);
bool wrap_shim_kill_hard(const char *dir, int timeout_ms)
{
	struct process *p = process_by_dir(dir);

	if (!p || !p->listening)
		return false;
	shim_lose(p);
	return true;
}

WRAP(shim_exit_read);
int wrap_shim_exit_read(const char *dir, struct shim_exit *ret, struct err *e)
{
	const struct process *p = process_by_dir(dir);

	if (!p || p->state.phase != SHIM_STOPPED)
		return err_set(e, -ENOENT, "the shim has recorded no exit");
	*ret = (struct shim_exit){.exit_code = p->code,
				  .started_ns = p->state.started_ns,
				  .finished_ns = p->state.finished_ns};
	return 0;
}

WRAP(shim_lost_cleanup);
int wrap_shim_lost_cleanup(const char *dir, int timeout_ms, struct err *e)
{
	struct process *p = process_by_dir(dir);

	if (process_is_alive(p) && p->listening)
		FAIL("the daemon killed process %u, although its shim is alive", p->pid);
	job_sleep(some_time());
	if (p)
		process_exit(p, 128 + SIGKILL);
	return 0;
}

STUB(shim_binary_open, int, (const char *path, struct err *e), descriptor_new(NULL));
STUB(shim_spare_start, int, (int binary, int ms, struct err *e), descriptor_new(NULL));
STUB(shim_spare_has_exited, bool, (int spare), false);
STUB(orphan_find, char *, (const char *kept, pid_t pid, const char *group), NULL);
STUB(shim_group_read, int, (const char *dir, char **ret, struct err *e), -ENOENT);
