/*
 * Following a slot's operation, or a backup, to its end. See slots.h.
 *
 * The managers do the work, so this only polls. On a terminal, one line shows the progress.
 * Otherwise, each phase is printed once.
 */
#include <unistd.h>

#include "base/limits/progress.h"
#include "base/str.h"
#include "cli/call.h"
#include "cli/service/update/progress.h"
#include "cli/service/volumes/slots.h"
#include "cli/text.h"
#include "cli/wait.h"
#include "model/problem/reason.h"
#include "model/swarm/backup/verification.h"
#include "model/value/backup/host_path.h"
#include "model/value/labels.h"
#include "model/value/volumes/volume_kept.h"

/* How long a slot must lack a placed task to count as stuck. */
#define STUCK_NS (10 * NS_PER_SEC)

struct follower {
	struct cli *c;
	const char *service, *id;
	uint64_t slot;
	bool quiet;
	bool painted;               /* the terminal shows an unfinished line */
	char *phase;                /* the latest one that was shown */
	char *task;                 /* the task that is awaited after the operation */
	struct err failure;         /* why the operation has failed, once that was seen */
	int64_t placed_ns;          /* monotonic; when the slot last had a task with a node */
	int64_t ended_ns;           /* monotonic; when the operation's end was first seen */
	struct strs running, ended; /* the slots of a backup that were seen in these states */
	size_t failures;
};
/* Examines one poll. Returns 0 to go on, 1 at a successful end, or an error. */
typedef int follower_step(struct follower *x, const struct list_slot_view *slots, struct err *e);

static void follower_erase(struct follower *x)
{
	if (x->painted)
		(void)fputs("\r\033[2K", x->c->out);
	(void)fflush(x->c->out);
	x->painted = false;
}

/* Prints a line that stays. */
__attribute__((format(printf, 3, 4))) static void follower_print(struct follower *x, FILE *to,
								 const char *format, ...)
{
	auto_free char *plain = NULL;
	char text[2 * ERR_MSG_MAX];
	va_list ap;

	va_start(ap, format);
	(void)vsnprintf(text, sizeof text, format, ap);
	va_end(ap);
	plain = text_plain(text, "");
	follower_erase(x);
	if (!x->quiet || to == x->c->err)
		(void)fprintf(to, "%s\n", plain);
	(void)fflush(to);
}

/* `p` may be NULL. */
static void follower_show(struct follower *x, const char *name, const char *phase,
			  const struct volume_progress *p)
{
	auto_free char *text = volume_progress_text("", p ? p : &(struct volume_progress){0});

	if (!str_same(phase, x->phase))
		follower_print(x, x->c->out, "%s: %s", name, phase);
	str_set(&x->phase, phase);
	if (*text && !x->quiet && isatty(fileno(x->c->out))) {
		(void)fprintf(x->c->out, "\r\033[2K %s", text);
		(void)fflush(x->c->out);
		x->painted = true;
	}
}

static int follower_run(struct follower *x, follower_step *step, const char *what, struct err *e)
{
	auto_wait w = {.c = x->c, .interruptible = true};
	long timeout_ms = x->c->timeout_ms;
	int rc = 0;

	x->c->timeout_ms = LIMIT_PROGRESS_OUTAGE_S * 1000L;
	while (rc == 0 && wait_next(&w)) {
		struct list_slot_view slots = {0};

		*e = (struct err)ERR_INIT;
		rc = slots_get(x->c, x->service, &slots, e);
		if (rc == 0)
			rc = step(x, &slots, e);
		table_done(&list_slot_view_table, &slots);
		if (rc != 0)
			follower_erase(x);
		if (wait_retries(&w, rc, e))
			rc = 0;
	}
	follower_erase(x);
	x->c->timeout_ms = timeout_ms;
	free(x->phase);
	free(x->task);
	strs_done(&x->running);
	strs_done(&x->ended);
	if (rc == 0)
		return err_set(e, -EINTR,
			       "interrupted, but the %s continues: `shoal service data` shows it, "
			       "and `shoal service move --cancel SERVICE.SLOT` ends it",
			       what);
	if (w.outage_ms)
		return err_wrap(e, "the result of the %s is unknown; see `shoal service data`",
				what);
	return MIN_OF(rc, 0);
}

/* ---- Operations ---- */

static void phase_show(struct follower *x, const struct slot_view *v, const char *name)
{
	static const char *const phases[] = {
		[OPERATION_COPYING] = "copying the data to",
		[OPERATION_STOPPING] = "stopping the task, which then starts on",
		[OPERATION_FINISHING] = "sending the last changes to",
		[OPERATION_INSTALLING] = "installing the volumes on",
	};
	const struct slot_operation *op = v->d.operation;
	/* The node of a failover is usually down, so that no task is stopped. */
	const char *phase = op->kind == OPERATION_FAILOVER && op->phase == OPERATION_STOPPING
				    ? "failing over to"
				    : phases[op->phase];
	auto_free char *text =
		xasprintf("%s node %s%s%s", op->to ? phase : "choosing a",
			  op->to ? slot_view_node(v, op->to) : "for it",
			  op->waiting ? "; waiting: " : "", str_or_empty(op->waiting));

	follower_show(x, name, text, op->phase == OPERATION_COPYING ? &op->progress : NULL);
}

/* Says where the data that the operation has replaced is. */
static void kept_show(struct follower *x, const struct slot_view *v, const char *name)
{
	const struct slot_operation *op = v->d.operation;

	follower_print(x, x->c->out, "%s: its volumes are on node %s", name,
		       slot_view_node(v, op->to));
	STRS_EACH (volume, &op->kept)
		follower_print(x, x->c->out, "%s: what they replaced there is kept as %s%s", name,
			       volume_is_path(volume) ? "" : "volume ", volume);
	if (op->from && !str_same(op->from, op->to) && !slot_node_is_removed(v, op->from))
		follower_print(
			x, x->c->out,
			"%s: node %s keeps the old copy as a %s volume; see `" VOLUME_KEPT_LIST
			"` and `shoal backup restore --kept`",
			name, slot_view_node(v, op->from),
			op->kind == OPERATION_MOVE ? "stale" : "diverged");
}

/* Returns 1 and sets `*ret` if the slot's task runs, 0 while it may yet, or -EIO and says why. */
static int task_check(struct follower *x, const struct slot_view *v,
		      const struct list_task_view *tasks, const struct task_view **ret,
		      struct err *e)
{
	const struct task_view *next = NULL;
	int64_t now = clock_mono_ns();

	LIST_EACH (t, &tasks->list) {
		if (t->slot != x->slot || !str_same(t->node ? t->node : v->d.node, v->d.node))
			continue;
		if ((t->status.state == TASK_FAILED || t->status.state == TASK_REJECTED) &&
		    (str_same(t->id, x->task) || t->created > v->d.operation->ended))
			return err_set(e, -EIO, "%s", str_or_empty(t->status.err));
		if (t->desired <= TASK_RUNNING && (!next || t->created > next->created))
			next = t;
	}
	if (next && next->status.state == TASK_RUNNING) {
		*ret = next;
		return 1;
	}
	if (next)
		str_set(&x->task, next->id);
	if (next && (next->node || !str_is_set(next->status.err)))
		x->placed_ns = now;
	/* A slot that shares its volumes may be restored next. */
	if (next && str_same(next->status.reason, REASON_DATA_TRANSFER))
		x->ended_ns = x->placed_ns = now;
	if (now - x->placed_ns < STUCK_NS && now - x->ended_ns < PROGRESS_STALL_NS)
		return 0;
	if (!next)
		return err_set(e, -EIO, "its restart policy allows no replacement");
	return err_set(e, -EIO, "it is %s%s%s", task_state_name(next->status.state),
		       next->status.err ? ": " : "", str_or_empty(next->status.err));
}

/*
 * Returns whether the operation restores a slot away from its node. Such a slot has usually been
 * down since long before, so the operation's times do not give its downtime.
 */
static bool restores_elsewhere(const struct slot_operation *op)
{
	return op->kind == OPERATION_RESTORE && !str_same(op->from, op->to);
}

/*
 * Like task_check(), but sets the time for which the operation kept the task from running, or the
 * whole time of a restore elsewhere.
 */
static int task_await(struct follower *x, const struct slot_view *v, int64_t *ret_down_ns,
		      struct err *e)
{
	const struct slot_operation *op = v->d.operation;
	const struct task_view *t = NULL;
	struct list_task_view tasks = {0};
	auto_buf path = CALL_PATH;
	int rc;

	path_add(&path, "/tasks");
	rc = path_filters(&path, &(struct strs){0}, "service", v->d.service, e);
	if (rc == 0)
		rc = call_get(x->c, buf_text(&path), &list_task_view_table, &tasks, e);
	if (rc == 0)
		rc = task_check(x, v, &tasks, &t, e);
	if (t && op->stopped) /* the task's time is by its node's clock */
		*ret_down_ns = MIN_OF(MAX_OF(t->status.timestamp, op->ended), v->now) -
			       (restores_elsewhere(op) ? op->started : op->stopped);
	table_done(&list_task_view_table, &tasks);
	return rc;
}

static int result_await(struct follower *x, const struct slot_view *v, const char *name,
			struct err *e)
{
	const struct slot_operation *op = v->d.operation;
	const char *kind = operation_kind_names[op->kind], *node = slot_view_node(v, v->d.node);
	bool failed = op->phase == OPERATION_FAILED;
	char down[DURATION_TEXT_MAX];
	struct err why = ERR_INIT;
	int64_t down_ns = 0;
	int rc;

	if (!x->ended_ns && !failed)
		kept_show(x, v, name);
	if (!x->ended_ns)
		x->ended_ns = x->placed_ns = clock_mono_ns();
	if (failed)
		(void)err_set(&x->failure, -EIO, "the %s of %s has failed: %s", kind, name,
			      str_or_empty(op->error));
	rc = v->wanted ? task_await(x, v, &down_ns, &why) : 1;
	if (rc == 0)
		follower_show(x, name, "waiting for the task", NULL);
	if (rc <= 0 && rc != -EIO)
		return rc < 0 ? err_set(e, rc, "%s", why.msg) : 0;
	if (failed && rc > 0)
		return err_set(e, -EIO, "%s; its %s on node %s", x->failure.msg,
			       v->wanted ? "task runs" : "data stays", node);
	if (rc < 0)
		return err_set(e, -EIO, "the %s of %s has %s%s, %s its task does not run: %s", kind,
			       name, failed ? "failed: " : "succeeded", str_or_empty(op->error),
			       failed ? "and" : "but", why.msg);
	duration_format(down_ns / NS_PER_MS * NS_PER_MS, down);
	if (v->wanted)
		follower_print(x, x->c->out, "%s: runs on node %s; %s %s", name, node,
			       op->kind == OPERATION_FAILOVER ? "the failover took"
			       : restores_elsewhere(op)       ? "the restore took"
							      : "its downtime was",
			       down);
	return 1;
}

static int operation_step(struct follower *x, const struct list_slot_view *slots, struct err *e)
{
	LIST_EACH (v, &slots->list) {
		auto_free char *name = slot_data_id(v->d.service_name, v->d.slot);

		if (v->d.slot != x->slot || !v->d.operation)
			continue;
		if (!str_same(v->d.operation->id, x->id)) {
			if (!v->d.operation->automatic || v->d.operation->phase == OPERATION_FAILED)
				break;
			return err_set(e, -EIO, "%s; the slot fails over to node %s",
				       x->failure.code ? x->failure.msg : "the operation has ended",
				       slot_view_node(v, v->d.operation->to));
		}
		if (!slot_operation_of(&v->d))
			return result_await(x, v, name, e);
		phase_show(x, v, name);
		return 0;
	}
	return err_set(e, -EIO,
		       "the operation's result is unknown, because another one has followed it or "
		       "the service was removed: see `shoal service data`");
}

int operation_follow(struct cli *c, const struct slot_view *slot, const char *id, bool quiet,
		     struct err *e)
{
	struct follower x = {.c = c,
			     .service = slot->d.service ? slot->d.service : slot->d.service_name,
			     .id = id,
			     .slot = slot->d.slot,
			     .quiet = quiet};

	return follower_run(&x, operation_step, "operation", e);
}

/* ---- Backups ---- */

static int backup_step(struct follower *x, const struct list_slot_view *slots, struct err *e)
{
	struct volume_progress sum = {0};
	const char *phase = "backing up";
	bool running = false, damaged = false;

	LIST_EACH (v, &slots->list) {
		auto_free char *name = slot_data_id(v->d.service_name, v->d.slot);
		const struct slot_backup *b = v->d.backup;
		char size[TEXT_SHORT];

		damaged |= v->damaged;
		if (!b || !str_same(b->run, x->id) || strs_has(&x->ended, name))
			continue;
		if (!strs_has(&x->running, name))
			strs_add(&x->running, name);
		running |= b->running;
		if (b->running && b->waiting)
			phase = b->waiting;
		sum.bytes += b->progress.bytes;
		sum.total += b->progress.total;
		if (b->running)
			continue;
		strs_add(&x->ended, name);
		x->failures += b->error != NULL;
		size_human((double)b->bytes, 3, size);
		if (b->error)
			follower_print(x, x->c->err, "%s: %s", name, b->error);
		else
			follower_print(x, x->c->out, "%s: saved snapshot %.8s (%s)", name,
				       str_or_empty(b->snapshot), size);
		if (!b->error && !b->bytes)
			follower_print(
				x, x->c->err,
				"WARNING! The volumes of %s have no data. Check that they are "
				"mounted where the application writes.",
				name);
	}
	if (running)
		follower_show(x, x->service, phase, &sum);
	else if (x->failures)
		return err_set(e, -EIO, "the backup of %s has failed", x->service);
	else if (!x->ended.n || x->ended.n < x->running.n)
		return err_set(e, -EIO,
			       "the backup's result is unknown, because another one has followed "
			       "it or the service was removed: see `shoal backup ls`");
	else if (damaged)
		return err_set(e, -EIO,
			       "the backup of %s may not be restorable, because the repository is "
			       "damaged; `shoal status` shows an admin what to do",
			       x->service);
	return !running;
}

int backup_follow(struct cli *c, const char *service, const char *id, bool quiet, struct err *e)
{
	struct follower x = {.c = c, .service = service, .id = id, .quiet = quiet};

	return follower_run(&x, backup_step, "backup", e);
}

/* ---- Verifications ---- */

static const char *check_describe(const char *check)
{
	static const char *const texts[][2] = {
		{VERIFICATION_CHECK_HEALTH, "the health check has passed"},
		{VERIFICATION_CHECK_READINESS, "the readiness probe has passed"},
		{VERIFICATION_CHECK_COMMAND, "the verification command has passed"},
		{VERIFICATION_CHECK_RUNNING,
		 "the container has kept running, but nothing has checked its data; add a health "
		 "check or " VERIFY_COMMAND_LABEL}};

	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		if (str_same(check, texts[i][0]))
			return texts[i][1];
	return check;
}

static void report_show(struct follower *x, const char *name, const struct verification_report *r)
{
	const int64_t durations[] = {r->restore_ns + r->start_ns, r->restore_ns, r->start_ns};
	char size[TEXT_SHORT], texts[ARRAY_LEN(durations)][DURATION_TEXT_MAX];

	STRS_EACH (target, &r->omitted)
		follower_print(x, x->c->out, "%s: ran without %s, which is not in the backup", name,
			       target);
	STRS_EACH (check, &r->checks)
		follower_print(x, x->c->out, "%s: %s", name, check_describe(check));
	size_human((double)r->bytes, 3, size);
	for (size_t i = 0; i < ARRAY_LEN(durations); i++)
		duration_format(durations[i] / NS_PER_MS * NS_PER_MS, texts[i]);
	follower_print(
		x, x->c->out,
		"%s: verified snapshot %.8s (%s); a recovery takes %s (restore %s, start %s)", name,
		str_or_empty(r->snapshot), size, texts[0], texts[1], texts[2]);
}

static int verification_poll(struct follower *x, const struct list_slot_view *slots, struct err *e)
{
	LIST_EACH (view, &slots->list) {
		auto_free char *name = slot_data_id(view->d.service_name, view->d.slot);
		const struct slot_verification *v = view->d.verification;

		if (view->d.slot != x->slot || !v || !str_same(v->run, x->id))
			continue;
		if (v->running && v->activity)
			follower_show(x, name, v->activity, &v->progress);
		if (v->running)
			return 0;
		if (!v->report) {
			follower_print(x, x->c->err, "%s: %s", name, str_or_empty(v->error));
			return err_set(e, -EIO, "the backup of %s is not verified", name);
		}
		report_show(x, name, v->report);
		return 1;
	}
	return err_set(e, -EIO,
		       "the verification's result is unknown, because another one has followed it, "
		       "or the service or the repository was removed: see `shoal service data`");
}

int verification_follow(struct cli *c, const struct slot_view *slot, const char *id, bool quiet,
			struct err *e)
{
	struct follower x = {.c = c,
			     .service = slot->d.service ? slot->d.service : slot->d.service_name,
			     .id = id,
			     .slot = slot->d.slot,
			     .quiet = quiet};

	return follower_run(&x, verification_poll, "verification", e);
}
