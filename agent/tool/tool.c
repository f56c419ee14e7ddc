/*
 * Starting and stopping jailed tools, and reading their output. See tool.h.
 */
#include "agent/tool/tool.h"

#include <ctype.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <signal.h>
#include <string.h>
#include <sys/wait.h>

#include "base/ca_store.h"
#include "base/crypt/secret_buf.h"
#include "base/limits/swarm/tools.h"
#include "base/spawn.h"
#include "runtime/container/jail/jail_tool.h"
#include "runtime/container/process/caps.h"

/* Only CAP_SYS_ADMIN shows the attributes named trusted.*. The jail denies its other uses. */
#define READ_CAPABILITIES (CAP_BIT(CAP_DAC_OVERRIDE) | CAP_BIT(CAP_SYS_ADMIN))
#define SHORT_SECRET 8 /* a shorter one may be part of an ordinary word */

struct tool_pipe {
	uv_pipe_t pipe;
	struct buf line;
};

struct tool {
	struct engine *engine;
	struct tool_config config; /* only the callbacks and `output_buf` stay valid */
	pid_t pid;                 /* of the supervisor, or 0 once it has been reaped */
	int status;                /* why it was killed, or 0 */
	struct tool_pipe out, err;
	unsigned open_pipes;
	bool aborted; /* `out` is not read, and is closed with `err` */
	uv_timer_t timer;
	struct buf errors;
};

/* ---- The jail's settings ---- */

static void entry_add(struct buf *b, enum jail_entry kind, const char *first, const char *second)
{
	(void)buf_addf(b, "%c%s%c%s%c", kind, first, 0, second, 0);
}

static void mount_add(struct buf *b, enum jail_entry kind, const struct tool_mount *m)
{
	auto_free char *inode = xasprintf("%llu", (unsigned long long)m->inode);

	if (m->inode)
		entry_add(b, JAIL_INODE, inode, "");
	entry_add(b, kind, m->source, m->target);
}

/*
 * Adds the release's program and libraries, or else the host's, as /libexec/NAME. A release has no
 * git, and a jail has one set of libraries, so git also needs the host's ssh.
 */
static int program_add(struct buf *b, const struct tool_config *c, const char *name,
		       const char *package, struct err *e)
{
	auto_free char *tree = spawn_sibling("..");
	auto_free char *target = xasprintf("/libexec/%s", name);
	auto_free char *bundled = xasprintf("%s%s", tree, target);
	auto_free char *program = c->program == TOOL_GIT ? NULL : spawn_find(bundled);
	auto_free char *lib = program ? xasprintf("%s/lib", tree) : NULL;
	static const char *const libraries[] = {"/lib",       "/lib64",         "/usr/lib",
						"/usr/lib64", "/usr/local/lib", "/etc/ld.so.cache"};
	bool first = b->len == sizeof(struct jail_tool);

	if (!program)
		program = spawn_find(name);
	if (!program && c->program == TOOL_GIT)
		return err_set(e, -ENOPKG,
			       "cannot find the program %s on this node; install the package %s on "
			       "each manager",
			       name, package);
	if (!program)
		return err_set(e, -ENOPKG,
			       "cannot find the program %s on this node; install the package %s, "
			       "or a release of Shoal, which includes it",
			       name, package);
	entry_add(b, JAIL_SYSTEM, program, target);
	if (first && lib)
		entry_add(b, JAIL_SYSTEM, lib, "/lib");
	for (size_t i = 0; first && !lib && i < ARRAY_LEN(libraries); i++)
		entry_add(b, JAIL_SYSTEM, libraries[i], libraries[i]);
	return 0;
}

/*
 * Some distributions keep git's helpers outside the directories of libraries. Its runs are short
 * and frequent, so compiling the seccomp filter for each would double their cost.
 */
static void git_files_add(struct buf *b, const struct engine *engine)
{
	static const char *const paths[] = {"/usr/libexec/git-core", "/usr/libexec/git",
					    "/usr/local/libexec/git-core", "/dev/urandom"};
	auto_free char *filters = xasprintf("%s/seccomp", engine->config.exec_root);

	entry_add(b, JAIL_FILTERS, filters, "");
	for (size_t i = 0; i < ARRAY_LEN(paths); i++)
		entry_add(b, JAIL_SYSTEM, paths[i], paths[i]);
}

static void network_add(struct buf *b, const char *hosts)
{
	struct ca_store store;

	if (hosts) {
		entry_add(b, JAIL_FILE, hosts, "/etc/hosts");
	} else {
		entry_add(b, JAIL_SYSTEM, "/etc/resolv.conf", "/etc/resolv.conf");
		entry_add(b, JAIL_SYSTEM, "/etc/hosts", "/etc/hosts");
	}
	entry_add(b, JAIL_FILE, hosts ? "hosts: files" : "hosts: files dns", "/etc/nsswitch.conf");
	ca_store_find(&store);
	if (store.file)
		entry_add(b, JAIL_SYSTEM, store.file, TOOL_CA_FILE);
}

static int settings_write(const struct engine *engine, const struct tool_config *c,
			  const char *name, struct buf *b, struct err *e)
{
	static const uint64_t capabilities[] = {
		[TOOL_CONTENTS] = CAP_BIT(CAP_DAC_OVERRIDE),
		[TOOL_READ] = READ_CAPABILITIES,
		[TOOL_RESTORE] = READ_CAPABILITIES | CAP_BIT(CAP_CHOWN) | CAP_BIT(CAP_FOWNER) |
				 CAP_BIT(CAP_FSETID) | CAP_BIT(CAP_MKNOD) | CAP_BIT(CAP_SETFCAP),
		[TOOL_UNPRIVILEGED] = 0,
	};
	const uid_t uid = c->rights == TOOL_UNPRIVILEGED ? jail_tool_uid() : 0;
	auto_free char *user = xasprintf("%s:x:%u:%u::%s:", uid ? name : "root", uid, uid,
					 uid ? TOOL_HOME : "/tmp");
	struct jail_tool head = {.capabilities = capabilities[c->rights],
				 .memory_bytes = c->memory_bytes,
				 .file_bytes = c->file_bytes,
				 .uid = uid,
				 .stall_ms = c->stall_ms,
				 .network = c->network,
				 .background = c->background,
				 .skip_pid = c->skip_pid};

	(void)snprintf(head.hostname, sizeof head.hostname, "%s",
		       c->hostname ? c->hostname : "shoal");
	(void)buf_add(b, &head, sizeof head);
	if (program_add(b, c, name, name, e) < 0 ||
	    (c->ssh && program_add(b, c, "ssh", "openssh-client", e) < 0))
		return -ENOPKG;
	entry_add(b, JAIL_SYSTEM, "/dev/null", "/dev/null");
	entry_add(b, JAIL_FILE, user, "/etc/passwd");
	entry_add(b, JAIL_VARIABLE, "PATH=/libexec", "");
	if (c->program == TOOL_GIT)
		git_files_add(b, engine);
	if (c->relay) {
		auto_free char *shim = spawn_sibling("shoal-shim");

		entry_add(b, JAIL_SYSTEM, shim, "/libexec/shoal-shim");
	}
	if (c->network)
		network_add(b, c->hosts);
	for (size_t i = 0; i < c->n_covers; i++)
		mount_add(b, JAIL_COVER, &c->covers[i]);
	for (const struct tool_mount *m = c->mounts; m != c->mounts + c->n_mounts; m++)
		mount_add(b, !m->writable ? JAIL_READ : m->create ? JAIL_CREATE : JAIL_WRITE, m);
	for (const struct tool_file *f = c->files; f != c->files + c->n_files; f++)
		(void)buf_addf(b, "%c%.*s%c%s%c", JAIL_FILE, (int)f->len,
			       f->len ? (const char *)f->text : "", 0, f->target, 0);
	for (const char *const *variable = c->env; variable && *variable; variable++)
		entry_add(b, JAIL_VARIABLE, *variable, "");
	return b->failed ? err_set(e, -EMSGSIZE, "the settings of %s are too long", name) : 0;
}

/* ---- The end ---- */

static void tool_on_closed(uv_handle_t *handle)
{
	struct tool *t = container_of(handle, struct tool, timer);

	t->config.done(t->config.arg, t->status, buf_text(&t->errors));
	engine_release(t->engine);
	buf_done(&t->errors);
	free(t);
}

/* The supervisor has closed stderr by exiting, so it can be reaped at once or very soon. */
static void tool_reap(uv_timer_t *timer)
{
	struct tool *t = container_of(timer, struct tool, timer);
	int status = SIGKILL;

	if (waitpid(t->pid, &status, WNOHANG) == 0)
		return;
	t->pid = 0;
	status = spawn_exit_code(status);
	if (!t->status || (status == 0 && t->status == -ECANCELED))
		t->status = status == JAIL_TOOL_STALLED ? -ETIMEDOUT : status;
	uv_close((uv_handle_t *)timer, tool_on_closed);
}

static void tool_on_overdue(uv_timer_t *timer)
{
	(void)kill(container_of(timer, struct tool, timer)->pid, SIGTERM);
}

void tool_kill(struct tool *t)
{
	if (t->status || !t->open_pipes)
		return;
	t->status = -ECANCELED;
	(void)kill(t->pid, SIGINT);
	(void)uv_timer_start(&t->timer, tool_on_overdue, LIMIT_TOOL_EXIT_MS, 0);
}

void tool_abort(struct tool *t)
{
	if (uv_is_closing((uv_handle_t *)&t->err.pipe))
		return;
	t->aborted = true;
	t->status = t->status ? t->status : -ECANCELED;
	(void)uv_read_stop((uv_stream_t *)&t->out.pipe);
	(void)kill(t->pid, SIGTERM);
}

/* ---- Output ---- */

void tool_hide(char *line, const char *secret, size_t n)
{
	for (char *at = line; n && (at = memmem(at, strlen(at), secret, n)); at++)
		if (n >= SHORT_SECRET || !((at > line && isalnum((unsigned char)at[-1])) ||
					   isalnum((unsigned char)at[n])))
			memset(at, '*', n);
}

void tool_hide_password(char *line, const char *url)
{
	const char *user = strstr(url, "//"), *colon = user ? strchr(user, ':') : NULL;
	const char *end = colon ? strrchr(colon, '@') : NULL;

	if (end)
		tool_hide(line, colon + 1, (size_t)(end - colon - 1));
}

static void tool_on_error_line(struct tool *t, char *line)
{
	if (t->config.error_line)
		t->config.error_line(t->config.arg, line);
	for (char *c = line; *c; c++)
		if (*c < ' ' || *c > '~')
			*c = *c == '\r' ? ' ' : '?';
	if (*line)
		(void)buf_addf(&t->errors, "%s%.*s", t->errors.len ? "; " : "",
			       (int)LIMIT_TOOL_ERRORS, line);
	if (t->errors.len > LIMIT_TOOL_ERRORS)
		buf_shift(&t->errors, t->errors.len - LIMIT_TOOL_ERRORS);
}

static void pipe_line_end(struct tool *t, struct tool_pipe *p)
{
	bool wanted = p->line.len && (!p->line.failed || t->config.cut_lines);

	if (wanted && p == &t->err)
		tool_on_error_line(t, p->line.p);
	else if (wanted)
		t->config.output_line(t->config.arg, p->line.p);
	buf_reset(&p->line);
}

static void pipe_on_closed(uv_handle_t *handle)
{
	struct tool *t = handle->data;

	buf_done(&container_of(handle, struct tool_pipe, pipe)->line);
	if (--t->open_pipes == 0)
		(void)uv_timer_start(&t->timer, tool_reap, 0, 1);
}

static void pipe_on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *ret)
{
	*ret = uv_buf_init(xmalloc(LIMIT_TOOL_LINE), LIMIT_TOOL_LINE);
}

static void pipe_on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *bytes)
{
	struct tool_pipe *p = container_of(stream, struct tool_pipe, pipe);
	struct tool *t = stream->data;

	if (n < 0) {
		pipe_line_end(t, p);
		uv_close((uv_handle_t *)stream, pipe_on_closed);
		if (t->aborted && !uv_is_closing((uv_handle_t *)&t->out.pipe))
			uv_close((uv_handle_t *)&t->out.pipe, pipe_on_closed);
	} else if (p == &t->err || !t->config.output_buf) {
		for (ssize_t i = 0; i < n; i++)
			if (bytes->base[i] == '\n')
				pipe_line_end(t, p);
			else
				(void)buf_addc(&p->line, bytes->base[i]);
	} else if (buf_add(t->config.output_buf, bytes->base, (size_t)n) < 0) {
		tool_kill(t);
		t->status = -EMSGSIZE;
	}
	mem_burn(bytes->base, bytes->len);
}

static void pipe_start(struct tool *t, struct tool_pipe *p, int fd)
{
	p->line = BUF_SECRET(LIMIT_TOOL_LINE);
	(void)uv_pipe_init(t->engine->config.loop, &p->pipe, 0);
	p->pipe.data = t;
	t->open_pipes++;
	(void)uv_pipe_open(&p->pipe, fd);
	(void)uv_read_start((uv_stream_t *)&p->pipe, pipe_on_alloc, pipe_on_read);
}

/* ---- Starting ---- */

/* Opens a pipe, which holds only one write if it is `paced`. The caller closes both ends. */
static int pipe_open(bool paced, int *ret_ours, int *ret_theirs)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC | (paced ? O_DIRECT : 0)) < 0)
		return -errno;
	*ret_ours = ends[0];
	*ret_theirs = ends[1];
	return paced && fcntl(ends[0], F_SETPIPE_SZ, 1) < 0 ? -errno : 0;
}

int tool_start(struct engine *engine, const struct tool_config *c, struct tool **ret, struct err *e)
{
	static const char *const names[] = {
		[TOOL_RESTIC] = "restic", [TOOL_RSYNC] = "rsync", [TOOL_GIT] = "git"};
	const char *name = names[c->program];
	CLEANUP(secret_buf_done) struct buf settings = secret_buf_make(LIMIT_TOOL_SETTINGS);
	CLEANUP(strs_done) struct strs argv = {0};
	auto_close int input = -1, out = -1, their_out = -1, err = -1, their_err = -1;
	int rc = settings_write(engine, c, name, &settings, e);
	struct tool *t;

	if (rc < 0)
		return rc;
	strs_add(&argv, "shoal-shim");
	strs_add(&argv, JAIL_TOOL_OPTION);
	*LIST_ADD(&argv) = xasprintf("/libexec/%s", name);
	for (const char *const *arg = c->args; *arg; arg++)
		strs_add(&argv, *arg);
	*LIST_ADD(&argv) = NULL;
	input = spawn_input(settings.p, settings.len);
	rc = input < 0 ? input : pipe_open(false, &err, &their_err);
	if (rc == 0 && (c->output_buf || c->output_line))
		rc = pipe_open(c->paced, &out, &their_out);
	if (rc == 0)
		rc = spawn_start(
			&(struct spawn){
				.argv = (const char *const *)argv.v,
				.envp = (const char *[]){"LC_ALL=C", NULL},
				.program_fd = &engine->shim_binary,
				.stdio = {c->input, out < 0 ? c->output : their_out, their_err},
				.extra = {input, c->input},
				.n_extra = c->relay ? 2 : 1,
				.flags = SPAWN_DIE_WITH_CALLER},
			NULL);
	if (rc < 0)
		return err_code(e, rc, "cannot start %s", name);
	*ret = t = xmalloc(sizeof *t);
	*t = (struct tool){.engine = engine,
			   .config = *c,
			   .pid = rc,
			   .errors = BUF_INIT(3 * LIMIT_TOOL_ERRORS)};
	engine_hold(engine);
	(void)uv_timer_init(engine->config.loop, &t->timer);
	pipe_start(t, &t->err, TAKE_FD(err));
	if (out >= 0)
		pipe_start(t, &t->out, TAKE_FD(out));
	return 0;
}
