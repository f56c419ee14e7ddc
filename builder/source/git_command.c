/*
 * Running the host's git. See git_command.h.
 *
 * git and its helpers run in the process group of a guard: a shell that waits for the end of a pipe
 * from the daemon, and then kills the group. So none of them outlives a daemon that is killed.
 */
#include "builder/source/git_command.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/statvfs.h>

#include "base/ca_store.h"
#include "base/clock.h"
#include "base/crypt/secret_memory.h"
#include "base/file.h"
#include "base/limits/build/run.h"
#include "base/limits/build/source.h"
#include "base/spawn.h"
#include "base/str.h"
#include "base/text/base64.h"
#include "builder/source/link_local.h"
#include "runtime/container/seccomp/seccomp_connect.h"
#include "runtime/container/spec/defaults.h"
#include "runtime/registry/policy/proxy.h"

#define LINE_MAX_BYTES 4096
#define DISK_CHECK_MS 50

/*
 * The host's own keys are not used. A server's key must be in /etc/ssh/ssh_known_hosts, or in the
 * file whose path is appended to this command.
 */
#define SSH_COMMAND                                                                            \
	"ssh -F /dev/null -o BatchMode=yes -o IdentityFile=none -o StrictHostKeyChecking=yes " \
	"-o CheckHostIP=no -o UpdateHostKeys=no -o LogLevel=ERROR -o UserKnownHostsFile="
#define SSH_HOST_KEY_REFUSED "Host key verification failed"
#define KNOWN_HOSTS_SECRET "GIT_KNOWN_HOSTS"

static const char *const fixed_env[] = {
	"HOME=/dev/null",        "LC_ALL=C",
	"GIT_CONFIG_NOSYSTEM=1", "GIT_ATTR_NOSYSTEM=1",
	"GIT_TERMINAL_PROMPT=0", "GIT_ALLOW_PROTOCOL=http:https:git:ssh",
	"GIT_SSH_VARIANT=ssh",
};

static const char *const fixed_config[][2] = {
	{"core.hooksPath", "/dev/null"},
	{"core.logAllRefUpdates", "false"},
	{"gc.auto", "0"},
	{"maintenance.auto", "false"},
	{"advice.detachedHead", "false"},
	{"init.defaultBranch", "master"},
};

/* ---- The environment ---- */

/* Returns the secret NAME.HOST, or else NAME. Returns 0 if the client has neither. */
static int secret_find(const struct build_job *job, const char *name, const char *host,
		       struct bytes *ret, struct err *e)
{
	const struct build_client *c = job->client;
	auto_free char *specific = xasprintf("%s.%s", name, host);
	int rc = c->ops->secret ? c->ops->secret(c, specific, job->cancel, ret, e) : -ENOENT;

	if (rc == -ENOENT && c->ops->secret)
		rc = c->ops->secret(c, name, job->cancel, ret, e);
	return rc == -ENOENT ? 0 : rc < 0 ? rc : 1;
}

static void basic_write(const struct buf *credentials, struct buf *ret)
{
	char *encoded = base64_encode(buf_text(credentials), credentials->len);

	(void)buf_addf(ret, "Basic %s", encoded);
	mem_burn(encoded, strlen(encoded));
}

/* Writes the value of the Authorization header, if there are credentials. */
static int authorization_find(const struct build_job *job, const struct git_url *url,
			      struct buf *ret, struct err *e)
{
	const char *start = strstr(url->origin, "://") + 3;
	auto_free char *host = xstrndup(start, strcspn(start, "/"));
	auto_buf text = BUF_SECRET(ret->max);
	struct bytes secret = {0};
	int header = 0, token = 0;

	if (!url->credentials)
		header = secret_find(job, "GIT_AUTH_HEADER", host, &secret, e);
	if (!url->credentials && header == 0)
		token = secret_find(job, "GIT_AUTH_TOKEN", host, &secret, e);
	if (header < 0 || token < 0)
		return MIN_OF(header, token);
	(void)buf_adds(&text, token ? "x-access-token:" : str_or_empty(url->credentials));
	if (secret.n)
		(void)buf_add(&text, secret.p, secret.n);
	secret_free(secret.p, secret.n);
	buf_cut(&text, strcspn(buf_text(&text), "\r\n"));
	if (header)
		(void)buf_join(ret, &text);
	else if (text.len)
		basic_write(&text, ret);
	if (text.failed || ret->failed)
		return err_set(e, -EMSGSIZE, "the credentials for %s are too long", host);
	return 0;
}

static void config_add(struct git_command *g, size_t index, const char *key, const char *value)
{
	*LIST_ADD(&g->env) = xasprintf("GIT_CONFIG_KEY_%zu=%s", index, key);
	*LIST_ADD(&g->env) = xasprintf("GIT_CONFIG_VALUE_%zu=%s", index, value);
}

static int config_set(struct git_command *g, const struct git_url *url, struct err *e)
{
	static const char name[] = "Authorization: ";
	auto_buf header = BUF_SECRET(16 * LINE_MAX_BYTES);
	size_t n = 0;
	int rc = buf_adds(&header, name);

	for (; n < ARRAY_LEN(fixed_config); n++)
		config_add(g, n, fixed_config[n][0], fixed_config[n][1]);
	if (url->origin)
		rc = authorization_find(g->job, url, &header, e);
	if (rc == 0 && header.len > strlen(name)) {
		auto_free char *key = xasprintf("http.%s.extraHeader", url->origin);

		config_add(g, n++, key, header.p);
	}
	*LIST_ADD(&g->env) = xasprintf("GIT_CONFIG_COUNT=%zu", n);
	return rc;
}

static void proxies_set(struct git_command *g, const struct git_url *url)
{
	struct registry_settings settings = {0};
	auto_free char *http = NULL, *https = NULL, *bypass = NULL;

	registry_settings_get(g->job->host->registry, &settings);
	http = proxy_url(settings.proxies.http);
	https = proxy_url(settings.proxies.https);
	bypass = proxy_bypass_list(&settings.proxies, url->origin);
	if (http)
		*LIST_ADD(&g->env) = xasprintf("http_proxy=%s", http);
	if (https)
		*LIST_ADD(&g->env) = xasprintf("https_proxy=%s", https);
	*LIST_ADD(&g->env) = xasprintf("no_proxy=%s", bypass);
	table_done(&registry_settings_table, &settings);
}

/* The host's git knows the host's certificates, but not those that were chosen for the daemon. */
static void authorities_set(struct git_command *g)
{
	const char *file = getenv(CA_FILE_VARIABLE), *dirs = getenv(CA_DIR_VARIABLE);

	if (str_is_set(file))
		*LIST_ADD(&g->env) = xasprintf("GIT_SSL_CAINFO=%s", file);
	if (str_is_set(dirs))
		*LIST_ADD(&g->env) = xasprintf("GIT_SSL_CAPATH=%s", dirs);
}

/* A submodule may need the agent even if the repository itself does not. */
static int agent_set(struct git_command *g, struct err *e)
{
	int rc = ssh_socket_open(g->job, "default", geteuid(), getegid(), 0600, &g->agent, e);

	if (rc < 0)
		return rc == -ENOENT ? 0 : rc;
	/* The socket's own path may be too long for a socket address. */
	g->agent_dir = open(g->job->host->run_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (g->agent_dir < 0)
		return err_sys(e, "cannot open %s", g->job->host->run_dir);
	*LIST_ADD(&g->env) = xasprintf("SSH_AUTH_SOCK=/proc/%d/fd/%d%s", (int)getpid(),
				       g->agent_dir, strrchr(ssh_socket_path(g->agent), '/'));
	return 0;
}

/* Sets the ssh command, with the client's known hosts in a memory file. */
static int ssh_command_set(struct git_command *g, struct err *e)
{
	const struct build_client *c = g->job->client;
	struct bytes hosts = {0};
	int rc = c->ops->secret ? c->ops->secret(c, KNOWN_HOSTS_SECRET, g->job->cancel, &hosts, e)
				: 0;

	if (rc < 0 && rc != -ENOENT)
		return rc;
	g->known_hosts = spawn_input(hosts.n ? (const char *)hosts.p : "", hosts.n);
	secret_free(hosts.p, hosts.n);
	if (g->known_hosts < 0)
		return err_code(e, g->known_hosts, "cannot store the known SSH hosts");
	*LIST_ADD(&g->env) = xasprintf("GIT_SSH_COMMAND=" SSH_COMMAND "/proc/%d/fd/%d",
				       (int)getpid(), g->known_hosts);
	return 0;
}

int git_command_init(struct git_command *g, const struct build_job *job, struct build_vertex *v,
		     const struct git_url *url, struct err *e)
{
	int rc;

	*g = (struct git_command){job,
				  v,
				  LIMIT_DOWNLOAD_STALL_S,
				  spawn_find("git"),
				  .agent_dir = -1,
				  .known_hosts = -1,
				  .disk = -1};
	if (!g->program)
		return err_set(
			e, -ENOSYS,
			"git is not installed on the daemon's host; install the package git, "
			"and openssh-client for SSH URLs");
	strs_add(&g->env, container_defaults.path_env);
	for (size_t i = 0; i < ARRAY_LEN(fixed_env); i++)
		strs_add(&g->env, fixed_env[i]);
	proxies_set(g, url);
	authorities_set(g);
	rc = config_set(g, url, e);
	if (rc == 0)
		rc = agent_set(g, e);
	if (rc == 0)
		rc = ssh_command_set(g, e);
	*LIST_ADD(&g->env) = NULL;
	return rc;
}

void git_command_done(struct git_command *g)
{
	STRS_EACH (variable, &g->env)
		if (variable)
			explicit_bzero(variable, strlen(variable));
	strs_done(&g->env);
	ssh_socket_close(g->agent);
	fd_close_at(&g->agent_dir);
	fd_close_at(&g->known_hosts);
	free(g->program);
}

/* ---- One process ---- */

struct process {
	struct git_command *g;
	pid_t pid, guard; /* the guard's ID is also that of the process group */
	int guard_pipe;
	struct pollfd pipes[2]; /* its standard output and error */
	struct buf *output;
	struct buf line;
	bool returned;      /* `line` has ended in a carriage return */
	struct buf failure; /* the first line that reports one */
	bool host_key_refused;
	int listener;       /* see seccomp_connect.h; -1 if its connections are not checked */
	struct err refusal; /* of a connection */
};

static int guard_spawn(struct process *p)
{
	struct spawn s = {.argv = (const char *[]){"/bin/sh", "-c", "read _; kill -s KILL 0", NULL},
			  .envp = (const char *[]){NULL},
			  .stdio = {SPAWN_NULL, SPAWN_KEEP, SPAWN_KEEP},
			  .flags = SPAWN_SET_GROUP};
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	p->guard_pipe = ends[1];
	s.stdio[STDIN_FILENO] = ends[0];
	p->guard = spawn_start(&s, NULL);
	close(ends[0]);
	return MIN_OF(p->guard, 0);
}

static int process_spawn(struct process *p, const char *dir, const char *const *args)
{
	const char *argv[16] = {p->g->program};
	auto_close int out = -1, err = -1;
	struct spawn s;
	int ends[2];

	for (size_t n = 1; *args && n < ARRAY_LEN(argv) - 1;)
		argv[n++] = *args++;
	for (int i = 0; i < 2; i++) {
		if (pipe2(ends, O_CLOEXEC) < 0)
			return -errno;
		p->pipes[i] = (struct pollfd){.fd = ends[0], .events = POLLIN};
		*(i ? &err : &out) = ends[1];
	}
	s = (struct spawn){.argv = argv,
			   .envp = (const char *const *)p->g->env.v,
			   .dir = dir,
			   .stdio = {SPAWN_NULL, out, err},
			   .flags = SPAWN_SET_GROUP,
			   .group = p->guard};
	p->pid = source_link_local_is_allowed(p->g->job) ? spawn_start(&s, NULL)
							 : seccomp_connect_spawn(&s, &p->listener);
	return MIN_OF(p->pid, 0);
}

static void process_kill(void *arg)
{
	const struct process *p = arg;

	(void)kill(-p->guard, SIGKILL);
}

static void guard_stop(struct process *p)
{
	if (p->guard > 0) {
		process_kill(p);
		(void)spawn_wait(p->guard, SPAWN_NO_TIMEOUT);
	}
	fd_close_at(&p->guard_pipe);
}

/* Leaves the same reserve of space and inodes as a RUN step does. */
static int disk_check(const struct git_command *g, struct err *e)
{
	struct statvfs disk;

	if (g->disk < 0 || fstatvfs(g->disk, &disk) < 0)
		return 0;
	if (file_check_space(g->disk, 0) == -ENOSPC ||
	    (disk.f_files && disk.f_favail < LIMIT_BUILD_SPARE_INODES))
		return err_set(e, -ENOSPC,
			       "no space left on device: the disk of the data root is full; free "
			       "some space, for example with `shoal builder prune`");
	return 0;
}

static void line_end(struct process *p)
{
	const char *text = buf_text(&p->line);
	auto_free char *line = xasprintf("%s\n", text);

	if (!p->failure.len && (!strncmp(text, "fatal: ", 7) || !strncmp(text, "error: ", 7)))
		(void)buf_adds(&p->failure, text + 7);
	p->host_key_refused |= str_has_prefix(text, SSH_HOST_KEY_REFUSED);
	progress_log(p->g->job->progress, p->g->vertex, BUILD_STDERR, line, strlen(line));
	buf_reset(&p->line);
}

/* Logs git's messages. Of a progress line, which is redrawn many times, only the last form is. */
static void messages_add(struct process *p, const char *data, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (data[i] == '\n')
			line_end(p);
		else if (p->returned)
			buf_reset(&p->line);
		p->returned = data[i] == '\r';
		if (data[i] != '\n' && data[i] != '\r')
			(void)buf_addc(&p->line, data[i]);
	}
}

static int process_read(struct process *p, struct err *e)
{
	uint64_t output_ms = clock_mono_ms();

	while (p->pipes[0].fd >= 0 || p->pipes[1].fd >= 0) {
		struct pollfd polled[] = {
			p->pipes[0], p->pipes[1], {.fd = p->listener, .events = POLLIN}};
		int ready = poll(polled, ARRAY_LEN(polled), DISK_CHECK_MS);

		if (disk_check(p->g, e) < 0)
			return -ENOSPC;
		if (ready > 0)
			output_ms = clock_mono_ms();
		else if (clock_mono_ms() - output_ms >= (uint64_t)p->g->stall_s * 1000)
			return err_set(e, -ETIMEDOUT, "git made no progress for %d seconds",
				       p->g->stall_s);
		if (polled[2].revents & POLLIN)
			seccomp_connect_decide(p->listener, source_peer_check, &p->refusal);
		for (int i = 0; ready > 0 && i < 2; i++) {
			char data[LINE_MAX_BYTES];
			ssize_t n;

			if (!polled[i].revents)
				continue;
			n = read(p->pipes[i].fd, data, sizeof data);
			if (n <= 0)
				close(TAKE_FD(p->pipes[i].fd));
			else if (i == 1)
				messages_add(p, data, (size_t)n);
			else if (p->output && buf_add(p->output, data, (size_t)n) < 0)
				return err_set(e, -EMSGSIZE, "git printed more than %zu bytes",
					       p->output->max);
		}
	}
	return 0;
}

static int process_wait(struct process *p, const char *command, struct err *e)
{
	struct cancel *cancel = p->g->job->cancel;
	struct cancel_watch watch;
	int rc, status;

	cancel_watch(cancel, &watch, process_kill, p);
	rc = process_read(p, e);
	if (rc < 0)
		process_kill(p);
	status = spawn_wait(p->pid, SPAWN_NO_TIMEOUT);
	cancel_unwatch(&watch);
	if (rc == 0)
		rc = cancel_check(cancel, e);
	if (rc < 0 || status == 0)
		return rc;
	if (p->refusal.code)
		return err_set(e, p->refusal.code, "%s", err_text(&p->refusal));
	if (p->host_key_refused)
		return err_set(
			e, -EKEYREJECTED,
			"the server's SSH host key is unknown or has changed; verify it, add it to "
			"~/.ssh/known_hosts, and build with --ssh default --secret "
			"id=" KNOWN_HOSTS_SECRET ",src=$HOME/.ssh/known_hosts");
	return err_set(e, -EREMOTEIO, "git %s failed: %s", command,
		       p->failure.len ? p->failure.p : "see its output");
}

int git_command_run(struct git_command *g, const char *dir, const char *const *args,
		    struct buf *ret, struct err *e)
{
	struct process p = {.g = g,
			    .guard_pipe = -1,
			    .listener = -1,
			    .pipes = {{.fd = -1}, {.fd = -1}},
			    .output = ret,
			    .line = BUF_INIT(LINE_MAX_BYTES),
			    .failure = BUF_INIT(LINE_MAX_BYTES)};
	int rc = guard_spawn(&p);

	if (rc == 0)
		rc = process_spawn(&p, dir, args);
	/* A container manager above the daemon may have the only listener that the kernel allows.
	 */
	if (rc == -EBUSY)
		rc = err_set(e, rc,
			     "cannot keep git from link-local addresses, because the daemon's "
			     "system calls are already intercepted; build with --network=host");
	else if (rc < 0)
		rc = err_code(e, rc, "cannot execute %s", g->program);
	else
		rc = process_wait(&p, *args, e);
	guard_stop(&p);
	fd_close_at(&p.listener);
	fd_close_at(&p.pipes[0].fd);
	fd_close_at(&p.pipes[1].fd);
	buf_done(&p.line);
	buf_done(&p.failure);
	return rc;
}
