/*
 * Runs restic's commands. See agent/engine/backup/engine_restic.h, and README.md for locks and the
 * cache.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <utlist.h>

#include "agent/restic/access.h"
#include "agent/restic/cache.h"
#include "agent/restic/command.h"
#include "agent/restic/lock.h"
#include "agent/restic/report.h"
#include "agent/tool/tool.h"
#include "agent/volume/mount_call.h"
#include "base/clock.h"
#include "base/crypt/secret_memory.h"
#include "base/file.h"
#include "base/id.h"
#include "base/limits/swarm/tools.h"
#include "base/spawn.h"
#include "base/str.h"
#include "base/timer.h"
#include "base/timers.h"

#define SSH_CONFIG                                                             \
	"IdentityFile /secrets/ssh-key\nIdentitiesOnly yes\nBatchMode yes\n"   \
	"UserKnownHostsFile /secrets/known-hosts\nStrictHostKeyChecking yes\n" \
	"UpdateHostKeys no\nConnectTimeout 30\nServerAliveInterval 15"
#define LOCKS_UNSEEN                                                                        \
	"the server has answered the listing of locks with 404; check it and any proxy in " \
	"front of it"
#define CLEANUP_POLL_MS 1000
#define HOST_PREFIX "shoal-"
#define LOCK_RENEWED_S 360 /* a holder replaces its lock every five minutes */
#define TEXT_FILE(target, text)                              \
	{                                                    \
		(target), (text), strlen(str_or_empty(text)) \
	}

enum restic_step {
	STEP_IDENTIFY, /* `cat config`, before a command that the cache would not stop in time */
	STEP_COMMAND,
	STEP_UNLOCK,
};

struct restic {
	struct engine *engine;
	struct restic_command command; /* its pointers are replaced by the members below */
	const struct restic_op_info *op;
	bool read_only; /* it takes no lock */
	struct repository repository;
	struct restic_access access;
	struct bytes new_password;
	struct strs args;
	char *dir, *dir_target;
	int input, output;
	struct buf collected;

	struct job job; /* prepares the cache */
	bool alone;     /* no other run used the cache when this one began */
	bool preparing;
	char *scratch; /* the cache of a command with `no_cache`, if it has one */
	struct timer scratch_timer;
	struct tool *tool; /* NULL between steps */
	enum restic_step step;
	struct err err;     /* once it is set, no further step starts */
	struct err stalled; /* the command's error, while its lock is being removed */

	struct restic_report report;          /* of the step */
	char last_message[LIMIT_TOOL_ERRORS]; /* of the step; retries repeat it */
	bool abandoned;                       /* the step was killed in order to repeat it */
	bool aborted;                         /* `prune` was killed before it deleted anything */
	bool reporting;       /* the step has printed a line, so it removes its lock on SIGINT */
	bool lock_left;       /* the command was killed, maybe with its lock */
	bool lock_doubtful;   /* it has met a lock that only restic takes for stale */
	bool data_reread;     /* it was repeated because a prune may have moved its data */
	unsigned repeats;     /* of the command, after a failure that may pass */
	unsigned ssh_repeats; /* of steps whose ssh has failed without a message */

	struct timer timer; /* for the next step, or else for the deadline */
	uint64_t deadline_ms, lock_deadline_ms, delay_ms;
	char host[RESTIC_HOST_BYTES];   /* the host name in this run's locks */
	char holder[RESTIC_HOST_BYTES]; /* that in the lock which it has last run into */
	struct restic *prev, *next;
};

static struct restic *runs; /* all that have not ended */

static void restic_step_start(struct restic *r);
static void restic_prepare_start(struct restic *r);
static void cleanup_start(const struct restic *killed);

/* ---- The end ---- */

static void restic_on_closed(struct timer *timer)
{
	struct restic *r = container_of(timer, struct restic, timer);

	DL_DELETE(runs, r);
	timer_close(&r->scratch_timer);
	/* After the other errors, the repository is the wrong one or does not respond. */
	if (r->lock_left && !r->lock_doubtful &&
	    (r->err.code == -ECANCELED || r->err.code == -EBUSY))
		cleanup_start(r);
	if (r->stalled.code)
		r->err = r->stalled;
	r->command.done(r->command.arg, r->err.code, &r->collected, &r->err);
	restic_cache_scratch_drop(r->engine, r->scratch);
	engine_release(r->engine);
	table_done(&repository_table, &r->repository);
	restic_access_done(&r->access);
	secret_free(r->new_password.p, r->new_password.n);
	strs_done(&r->args);
	free(r->dir);
	free(r->dir_target);
	fd_close_at(&r->input);
	fd_close_at(&r->output);
	buf_done(&r->collected);
	free(r);
}

static void restic_end(struct restic *r)
{
	if (!timer_is_closed(&r->timer))
		timer_close_then(&r->timer, restic_on_closed);
}

/* Sets the error, unless there is one. `detail` may be empty. */
static void restic_fail(struct restic *r, int code, const char *detail)
{
	static const struct {
		int code;
		const char *why;
	} reasons[] = {
		{-ENOENT, "there is no repository; check the location, and that it is mounted"},
		{-EEXIST, "a repository already exists"},
		{-EKEYREJECTED, "the password is wrong, or its key has been removed"},
		{-ESTALE, "it is not the repository for which backups were enabled; check the "
			  "location, or run `shoal backup enable` again"},
		{-EBUSY, "it is locked; try again when the lock's holder has ended or, if that has "
			 "crashed, in 30 minutes"},
		{-ENODATA, "some files could not be read"},
		{-ETIMEDOUT, "it does not respond in time; check the server and the network"},
		{-EMSGSIZE, "the output is too long"},
		{-ECANCELED, "it was cancelled"},
	};
	auto_buf partial = BUF_INIT(ERR_MSG_MAX);
	const char *why = "it has failed";

	if (code == -EUCLEAN) {
		restic_report_describe(&r->report, &partial);
		why = buf_text(&partial);
	}
	for (size_t i = 0; i < ARRAY_LEN(reasons); i++)
		if (reasons[i].code == code)
			why = reasons[i].why;
	if (!r->err.code)
		(void)err_set(&r->err, code, "restic %s on the repository: %s%s%s", r->op->name,
			      why, *detail ? ": " : "", detail);
}

static void restic_stop(struct restic *r, int code)
{
	if (timer_is_closed(&r->timer))
		return;
	restic_fail(r, code, "");
	if (r->tool)
		tool_kill(r->tool);
	else if (!r->preparing)
		restic_end(r);
}

void engine_restic_cancel(struct restic *r)
{
	restic_stop(r, -ECANCELED);
}

/* ---- Locks ---- */

/* Returns whether the lock's holder was a run on this host, since its boot, that has ended. */
static bool holder_has_ended(const struct restic *r)
{
	const struct restic *other;

	DL_FOREACH (runs, other)
		if (other != r && strcmp(other->host, r->holder) == 0)
			return false;
	return strncmp(r->holder, r->host, (size_t)(strrchr(r->host, '-') - r->host) + 1) == 0;
}

static void restic_on_timer(struct timer *timer)
{
	struct restic *r = container_of(timer, struct restic, timer);

	if (r->tool)
		restic_stop(r, r->lock_deadline_ms ? -EBUSY : -ETIMEDOUT);
	else
		restic_step_start(r);
}

/* Returns whether the lock that the step has run into is stale. Without details, restic decides. */
static bool lock_is_removable(const struct restic *r)
{
	return holder_has_ended(r) || !*r->report.lock_id ||
	       restic_lock_is_stale(r->report.lock_id, r->report.lock_age_s);
}

/* Returns whether the lock has just been released, or is one that a run of Shoal keeps renewing. */
static bool lock_is_routine(const struct restic_report *report)
{
	return report->lock_vanished ||
	       (str_has_prefix(report->holder, HOST_PREFIX) && report->lock_age_s < LOCK_RENEWED_S);
}

/* Schedules another attempt, after the removal of stale locks if it has met one. */
static void restic_lock_wait(struct restic *r, const char *errors)
{
	uint64_t now = clock_mono_ms(), delay = r->delay_ms + random_u64() % (r->delay_ms / 4 + 1);
	uint64_t usual = (uint64_t)timer_ms(TIMER_RESTIC_LOCK, LIMIT_RESTIC_LOCK_S * 1000);
	struct err why = ERR_INIT;

	r->step = lock_is_removable(r) ? STEP_UNLOCK : STEP_COMMAND;
	r->lock_doubtful |= r->step == STEP_COMMAND && r->report.lock_age_s >= RESTIC_STALE_S;
	if (!r->lock_deadline_ms)
		r->lock_deadline_ms =
			now + (r->command.lock_wait_ms ? r->command.lock_wait_ms : usual);
	if (now + delay > MIN_OF(r->lock_deadline_ms, r->deadline_ms)) {
		restic_fail(r, -EBUSY, errors);
		restic_end(r);
		return;
	}
	r->delay_ms = MIN_OF(2 * r->delay_ms + 1000, LIMIT_RESTIC_RETRY_S * 1000u);
	timer_start(&r->timer, restic_on_timer, delay);
	if (lock_is_routine(&r->report))
		(void)err_set(
			&why, -EBUSY,
			"waiting for Shoal's other work on the repository, such as the removal "
			"of old snapshots");
	else
		(void)err_set(&why, -EBUSY,
			      "waiting for the repository, whose lock expires within 30 minutes if "
			      "its holder has ended: %s",
			      errors);
	if (delay && r->command.waiting)
		r->command.waiting(r->command.arg, &why);
}

static bool restic_is_cleanup(const struct restic *r)
{
	return r->command.op == RESTIC_UNLOCK;
}

static void cleanup_on_done(void *arg, int status, struct buf *output, const struct err *e)
{
	/* If it has failed, the lock expires like that of a crashed node. */
}

/* Nobody cancels a cleanup, so it polls whether the daemon waits for it in order to exit. */
static void cleanup_on_timer(struct timer *timer)
{
	struct restic *r = container_of(timer, struct restic, timer);

	if (r->engine->closing || clock_mono_ms() >= r->deadline_ms)
		restic_stop(r, -ETIMEDOUT);
}

/*
 * Starts a cleanup: a run that removes the lock of a killed one, whose caller does not wait for it.
 * restic 0.14 leaves its lock if it is interrupted within 200 ms after storing it.
 */
static void cleanup_start(const struct restic *killed)
{
	const struct restic_command unlock = {.repository = &killed->repository,
					      .op = RESTIC_UNLOCK,
					      .timeout_ms = LIMIT_RESTIC_RELEASE_MS,
					      .done = cleanup_on_done};

	memcpy(engine_restic_run(killed->engine, &unlock)->holder, killed->host,
	       sizeof killed->host);
}

/* ---- Steps ---- */

/* Returns whether the command is worth repeating, once the cache has been verified. */
static bool restic_may_recover(const struct restic *r)
{
	if (r->step != STEP_COMMAND || r->output >= 0)
		return false;
	/* A listing takes no lock, so a retention can remove what it is about to read. */
	if (r->report.snapshot_vanished)
		return r->repeats < LIMIT_RESTIC_LIST_REPEATS;
	return r->report.corrupt && !r->repeats && str_is_set(r->repository.id) && !r->op->uncached;
}

/*
 * Returns whether a prune seems to have disturbed the command, and the command may be repeated. A
 * prune removes packs only after the old index, so data that is missing again is really lost.
 * restic writes no output before it has loaded the index.
 */
static bool restic_repeats_after_prune(const struct restic *r)
{
	if (r->step != STEP_COMMAND || !r->read_only || !r->op->reads_data || r->err.code)
		return false;
	if (r->report.index_vanished)
		return r->repeats < LIMIT_RESTIC_LIST_REPEATS;
	return r->report.data_vanished && !r->data_reread && (r->output < 0 || r->command.restarts);
}

/* Schedules the repetition. A prune may need several seconds to remove the old index. */
static void restic_repeat_after_prune(struct restic *r)
{
	uint64_t delay_ms = 0;

	if (r->report.index_vanished)
		delay_ms = 1000 * ((UINT64_C(1) << r->repeats++) - 1);
	else
		r->data_reread = true;
	timer_start(&r->timer, restic_on_timer, delay_ms);
	if (r->command.restarts)
		r->command.restarts(r->command.arg);
}

/*
 * Returns whether a first listing of snapshots is empty, and may have been a 404. rest-server sends
 * that if a file is renamed while it reads the directory, as at the end of an upload.
 */
static bool listing_is_doubtful(const struct restic *r)
{
	return r->access.rest && !r->repeats && !r->err.code && r->command.op == RESTIC_SNAPSHOTS &&
	       str_is_one_of(buf_text(&r->collected), (const char *[]){"[]\n", "null\n", NULL});
}

/* Acts on one line of a message, and leaves in it what belongs in the error. */
static void restic_on_message(struct restic *r, char *line)
{
	const struct restic_report *report = &r->report;
	bool stopped = r->err.code; /* it then only reports the signal */

	restic_report_add(&r->report, line);
	restic_access_hide(&r->access, line);
	if (stopped || strncmp(line, r->last_message, sizeof r->last_message - 1) == 0)
		*line = '\0';
	if (*line)
		(void)snprintf(r->last_message, sizeof r->last_message, "%s", line);
	if (*report->holder && strcmp(report->holder, r->holder) != 0) {
		memcpy(r->holder, report->holder, sizeof r->holder);
		r->delay_ms = holder_has_ended(r) ? 0 : r->delay_ms;
	}
	if (*report->retried && r->command.retries)
		r->command.retries(r->command.arg, report->retried);
	if (*report->uncached && !str_has_prefix(str_or_empty(r->repository.id), report->uncached))
		restic_stop(r, -ESTALE);
	/* restic 0.18 would retry for 15 minutes, even if the bucket does not exist. */
	if (report->open_failures >= (report->cause ? 1 : LIMIT_RESTIC_OPEN_ATTEMPTS))
		restic_stop(r, report->cause ? report->cause : -EIO);
	/* restic 0.14 would retry a missing file for about a minute. */
	if ((report->lock_vanished && !restic_is_cleanup(r)) || restic_repeats_after_prune(r))
		tool_kill(r->tool);
	if (report->snapshot_vanished && *report->retried && restic_may_recover(r)) {
		r->abandoned = true;
		tool_kill(r->tool);
	}
}

/* Stops a command that has not seen the others' locks. A backup is repeated. */
static void restic_on_locks_unseen(struct restic *r)
{
	if (r->command.op != RESTIC_PRUNE) {
		tool_kill(r->tool);
		return;
	}
	r->aborted = true;
	restic_fail(r, -EIO, LOCKS_UNSEEN);
	tool_abort(r->tool);
}

static void restic_on_error_line(void *arg, char *line)
{
	struct restic *r = arg;
	size_t size = strlen(line) + 1, text_len, n = 0;
	char *text;

	if (restic_report_trace_add(&r->report, line)) {
		*line = '\0';
		if (r->report.locks_unseen)
			restic_on_locks_unseen(r);
		return;
	}
	text = restic_line_text(line);
	text_len = strlen(text);
	if (r->command.error_line)
		r->command.error_line(r->command.arg, line);
	*line = '\0';
	for (char *rest = text; rest;) {
		char *part = strsep(&rest, "\n");

		restic_on_message(r, part);
		if (*part && n < size)
			n += (size_t)snprintf(line + n, size - n, "%s%s", n ? "; " : "", part);
	}
	mem_burn(text, text_len);
}

static void restic_on_output_line(void *arg, char *line)
{
	struct restic *r = arg;

	r->reporting = true;
	r->command.line(r->command.arg, line);
}

/* Kills a `prune` that has found no snapshot, as after a 404, before it deletes all data. */
static void restic_on_prune_line(void *arg, char *line)
{
	struct restic *r = arg;

	r->reporting = true;
	if (!restic_line_reports_no_snapshots(line))
		return;
	r->aborted = r->report.unlisted = true;
	restic_fail(r, -EUCLEAN,
		    "the list is empty, so it was stopped before it deleted any data; check the "
		    "server and any proxy in front of it");
	tool_abort(r->tool);
}

/* Ends a run that restic_stop() has stopped. Its last messages may say what it was waiting for. */
static void restic_end_stopped(struct restic *r, const char *errors)
{
	int code = r->err.code;

	if (code == -ETIMEDOUT || code == -EIO || code == -ENOENT) {
		r->err = ERR_INIT;
		restic_fail(r, code, errors);
	}
	restic_end(r);
}

/* Removes the exclusive lock of a stalled or aborted command, which would block all backups. */
static void restic_end_stalled(struct restic *r)
{
	if (r->step != STEP_COMMAND || r->read_only || !r->op->unlocks) {
		restic_end(r);
		return;
	}
	r->stalled = r->err;
	r->err = ERR_INIT;
	r->step = STEP_UNLOCK;
	memcpy(r->holder, r->host, sizeof r->holder);
	restic_step_start(r);
	if (r->tool)
		timer_start(&r->timer, restic_on_timer, LIMIT_RESTIC_RELEASE_MS);
}

static void restic_on_exit(void *arg, int exit_status, const char *errors)
{
	struct restic *r = arg;
	const struct restic_report *report = &r->report;
	int status = restic_report_status(report, exit_status);

	r->tool = NULL;
	timer_stop(&r->timer);
	if (r->step == STEP_COMMAND && exit_status < 0 &&
	    (!r->reporting || r->aborted || exit_status == -ETIMEDOUT))
		r->lock_left = !r->read_only && !restic_is_cleanup(r);
	else if (r->step == STEP_UNLOCK && status == 0 && str_same(r->holder, r->host))
		r->lock_left = false;
	if (report->corrupt || status == -EIO)
		restic_cache_distrust();
	if (r->stalled.code) {
		restic_end(r);
	} else if (r->aborted) {
		restic_end_stalled(r);
	} else if (report->locks_unseen && r->err.code) {
		restic_end(r);
	} else if (report->locks_unseen) {
		memcpy(r->holder, r->host, sizeof r->holder);
		restic_lock_wait(r, LOCKS_UNSEEN);
	} else if (restic_repeats_after_prune(r)) { /* `dump` may exit with 0 all the same */
		restic_repeat_after_prune(r);
	} else if (status == 0 && r->step == STEP_COMMAND && listing_is_doubtful(r)) {
		r->repeats++;
		restic_step_start(r);
	} else if (status == 0 && r->step == STEP_COMMAND) {
		if (r->err.code != -ESTALE)
			r->err = ERR_INIT;
		restic_end(r);
	} else if (r->err.code) {
		restic_end_stopped(r, errors);
	} else if (status == 0) {
		r->step = STEP_COMMAND;
		restic_step_start(r);
	} else if (status == -EBUSY) {
		restic_lock_wait(r, errors);
	} else if (exit_status < 0 && report->lock_vanished) {
		/* The kill may have left its own lock. */
		memcpy(r->holder, r->host, sizeof r->holder);
		restic_lock_wait(r, errors);
	} else if (exit_status > 0 && report->ssh_failed && !report->ssh_reported &&
		   r->ssh_repeats++ < LIMIT_RESTIC_SSH_REPEATS) {
		/* restic closes ssh's stderr when ssh exits, sometimes before it has read why. */
		restic_step_start(r);
	} else if ((r->abandoned || status == -EUCLEAN || status == -EIO) &&
		   restic_may_recover(r)) {
		r->repeats++;
		restic_prepare_start(r);
	} else {
		auto_free char *how = xasprintf("exit status %d", exit_status);

		restic_fail(r, status, *errors || exit_status <= 0 ? errors : how);
		if (exit_status == -ETIMEDOUT)
			restic_end_stalled(r);
		else
			restic_end(r);
	}
}

/* Returns the directory of the step's cache, or NULL for none. The caller frees it. */
static char *step_cache_dir(const struct restic *r)
{
	if (r->step == STEP_COMMAND && r->command.no_cache)
		return xstrdup(r->scratch);
	return str_is_set(r->repository.id) ? restic_cache_dir(r->engine, r->repository.id) : NULL;
}

/* Starts restic with the command's settings in `c`, and the repository's. */
static int restic_tool_start(struct restic *r, struct tool_config *c)
{
	const struct repository *repo = &r->repository;
	const struct restic_access *a = &r->access;
	auto_free char *cache = step_cache_dir(r);
	auto_free char *cache_target = xasprintf("/cache/%s", str_or_empty(repo->id));
	const struct tool_file files[] = {
		TEXT_FILE("/secrets/repository", a->path ? "/repository" : a->url),
		{"/secrets/password", repo->password.p, repo->password.n},
		{RESTIC_NEW_PASSWORD_FILE, r->new_password.p, r->new_password.n},
		{"/secrets/ssh-key", repo->ssh_key.p, repo->ssh_key.n},
		TEXT_FILE("/secrets/known-hosts", repo->known_hosts),
		TEXT_FILE(RESTIC_CA_DIR "/roots.pem", repo->ca),
		TEXT_FILE("/etc/ssh/ssh_config", SSH_CONFIG),
		TEXT_FILE("/cache/CACHEDIR.TAG", ""),
	};
	CLEANUP(strs_done) struct strs args = {0};
	struct tool_mount mounts[3];

	strs_add(&args, "--repository-file=/secrets/repository");
	strs_add(&args, "--password-file=/secrets/password");
	strs_add(&args, cache ? "--cache-dir=/cache" : "--no-cache");
	if (str_is_set(repo->key))
		*LIST_ADD(&args) = xasprintf("--key-hint=%s", repo->key);
	if (r->read_only || r->step == STEP_IDENTIFY)
		strs_add(&args, "--no-lock");
	while (*c->args)
		strs_add(&args, *c->args++);
	*LIST_ADD(&args) = NULL;
	if (a->path)
		mounts[c->n_mounts++] = (struct tool_mount){a->path, "/repository", !r->read_only,
							    r->command.op == RESTIC_INIT, 0};
	if (cache)
		mounts[c->n_mounts++] = (struct tool_mount){cache, cache_target, true, false, 0};
	if (r->dir && r->step == STEP_COMMAND) {
		mounts[c->n_mounts++] =
			(struct tool_mount){r->dir, r->dir_target, r->command.dir_writable, false,
					    r->command.dir_inode};
		c->covers = r->command.covers;
		c->n_covers = r->command.n_covers;
		c->rights = r->command.dir_writable ? TOOL_RESTORE : TOOL_READ;
	}
	c->args = (const char *const *)args.v;
	c->mounts = mounts;
	c->files = files;
	c->n_files = ARRAY_LEN(files);
	return tool_start(r->engine, c, &r->tool, &r->err);
}

static void restic_step_start(struct restic *r)
{
	const int64_t stall_s = r->access.path ? LIMIT_RESTIC_PATH_STALL_S : LIMIT_RESTIC_STALL_S;
	const bool own_lock =
		(r->step == STEP_UNLOCK || restic_is_cleanup(r)) && holder_has_ended(r);
	struct tool_config c = {.program = TOOL_RESTIC,
				.args = r->step == STEP_UNLOCK
						? (const char *[]){"unlock", NULL}
						: (const char *[]){"cat", "config", NULL},
				.env = r->access.env.v,
				.input = -1,
				.output = -1,
				.network = !r->access.path,
				.ssh = r->access.sftp,
				.background = r->command.background,
				.hostname = own_lock ? r->holder : r->host,
				.skip_pid = own_lock,
				.stall_ms = (unsigned)timer_ms(TIMER_RESTIC_STALL, stall_s * 1000),
				.error_line = restic_on_error_line,
				.done = restic_on_exit,
				.arg = r};
	uint64_t now = clock_mono_ms();

	r->report = (struct restic_report){.op = r->command.op, .args = &r->args};
	r->abandoned = r->reporting = false;
	*r->last_message = '\0';
	if (r->step == STEP_COMMAND) {
		buf_reset(&r->collected);
		(void)lseek(r->input, 0, SEEK_SET);
		c.args = (const char *const *)r->args.v;
		c.input = r->input;
		c.output = r->output;
		c.output_line = r->command.line ? restic_on_output_line : NULL;
		c.paced = r->command.op == RESTIC_PRUNE;
		if (c.paced)
			c.output_line = restic_on_prune_line;
		c.output_buf = r->collected.max && r->output < 0 ? &r->collected : NULL;
	}
	if (r->err.code || restic_tool_start(r, &c) < 0)
		restic_end(r);
	else if (restic_is_cleanup(r))
		timer_repeat(&r->timer, cleanup_on_timer, CLEANUP_POLL_MS, CLEANUP_POLL_MS);
	else if (r->command.timeout_ms)
		timer_start(&r->timer, restic_on_timer,
			    r->deadline_ms - MIN_OF(now, r->deadline_ms));
}

/* ---- Starting ---- */

static void restic_prepare(struct job *j)
{
	struct restic *r = container_of(j, struct restic, job);

	if (r->access.path)
		j->status = mount_probe(r->access.path, &j->err);
	if (j->status < 0 || !str_is_set(r->repository.id))
		return;
	j->status = restic_cache_prepare(r->engine, r->repository.id, r->alone, &j->err);
	/* Without any cache, restic sends a request for each directory of each snapshot. */
	if (j->status == 0 && r->command.no_cache && !r->access.path)
		r->scratch = restic_cache_scratch_create(r->engine);
}

static void restic_on_scratch_timer(struct timer *timer)
{
	struct restic *r = container_of(timer, struct restic, scratch_timer);

	restic_cache_scratch_trim(r->engine, r->scratch);
}

static void restic_on_prepared(struct job *j)
{
	struct restic *r = container_of(j, struct restic, job);

	r->preparing = false;
	if (j->status < 0 && !r->err.code)
		r->err = j->err;
	if (r->scratch)
		timer_repeat(&r->scratch_timer, restic_on_scratch_timer, LIMIT_RESTIC_SCRATCH_MS,
			     LIMIT_RESTIC_SCRATCH_MS);
	restic_step_start(r);
}

static void restic_prepare_start(struct restic *r)
{
	timer_stop(&r->scratch_timer);
	restic_cache_scratch_drop(r->engine, TAKE_PTR(r->scratch));
	r->job = (struct job){.run = r->err.code ? NULL : restic_prepare,
			      .done = restic_on_prepared};
	r->alone = runs == r && !r->next && !restic_is_cleanup(r);
	r->preparing = true;
	engine_job_start(r->engine, &r->job, JOB_THREAD);
}

/* A cloned server can have the same engine ID, but not the same boot ID. */
static void restic_host_choose(struct restic *r)
{
	auto_buf boot = BUF_INIT(RESTIC_HOST_BYTES);

	(void)file_read_at(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &boot);
	(void)snprintf(r->host, sizeof r->host, HOST_PREFIX "%.8s%.8s-%016" PRIx64, r->engine->id,
		       buf_text(&boot), random_u64());
}

static void restic_descriptors_open(struct restic *r, const struct restic_command *c)
{
	if (c->input_fd)
		r->input = fcntl(*c->input_fd, F_DUPFD_CLOEXEC, 0);
	else if (c->input.n)
		r->input = spawn_input(c->input.p, c->input.n);
	if (c->output_fd)
		r->output = fcntl(*c->output_fd, F_DUPFD_CLOEXEC, 0);
	if (((c->input_fd || c->input.n) && r->input < 0) || (c->output_fd && r->output < 0))
		(void)err_sys(&r->err, "cannot start restic");
}

struct restic *engine_restic_run(struct engine *engine, const struct restic_command *c)
{
	struct restic *r = xmalloc(sizeof *r);
	struct repository repository = *c->repository;
	const struct restic_op_info *op = &restic_ops[c->op];
	size_t output_max = c->output_max || c->line ? c->output_max : op->output_max;

	*r = (struct restic){.engine = engine,
			     .command = *c,
			     .op = op,
			     .read_only = !op->locks && !c->lock,
			     .dir = xstrdup(c->dir),
			     .dir_target = xstrdup(c->dir_target),
			     .input = -1,
			     .output = -1,
			     .collected = BUF_SECRET(output_max),
			     .step = op->identifies ? STEP_IDENTIFY : STEP_COMMAND,
			     .deadline_ms =
				     c->timeout_ms ? clock_mono_ms() + c->timeout_ms : UINT64_MAX};
	r->command.no_cache |= op->uncached;
	if (c->password.n) {
		repository.password = c->password;
		repository.key = NULL;
	}
	table_copy(&repository_table, &r->repository, &repository);
	if (c->new_password.n)
		r->new_password = (struct bytes){secret_copy(c->new_password.p, c->new_password.n),
						 c->new_password.n};
	restic_arguments_add(c, &r->args);
	*LIST_ADD(&r->args) = NULL;
	if (r->repository.rehearsal && !r->read_only)
		(void)err_set(&r->err, -EROFS, REPOSITORY_REHEARSAL);
	else
		(void)restic_access_init(&r->access, &r->repository, op->traced, &r->err);
	restic_descriptors_open(r, c);
	restic_host_choose(r);
	DL_APPEND(runs, r);
	engine_hold(engine);
	timer_init(&r->timer, engine->config.loop, NULL);
	timer_init(&r->scratch_timer, engine->config.loop, NULL);
	restic_prepare_start(r);
	return r;
}
