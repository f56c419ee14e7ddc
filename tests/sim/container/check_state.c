/*
 * Checks the order of events, the daemon's reasons to start and stop processes, and the state that
 * it reaches when it is left alone.
 */
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/mem.h"
#include "sim/container/rig.h"

#define START_SYNC_NS (150 * NS_PER_MS) /* the longest that a start takes to store its result */

bool process_has_code(const struct process *p, int code)
{
	if (p->lost && code == CODE_LOST)
		return true;
	/* A start that fails has one of Docker's three codes for that. */
	if (!p->announced && (!p->executed || p->lost) && code >= 126 && code <= 128)
		return true;
	return p->exited && code == p->code;
}

/* ---- Events ---- */

/* The manual lets the port outlast the report of such an exit. */
static bool exit_meets_operation(const struct process *p)
{
	const struct subject *s = p->subject;
	const unsigned queued = KINDS_STARTING | KIND(PAUSE) | KIND(UNPAUSE) | KIND(RM);
	const struct request *late = request_since(s, KIND(STOP) | KIND(RM_FORCE), p->exited, NULL);

	return (late && late->sent > p->exited) || p->exited < s->restored ||
	       (s->restored < rig.booted && p->begun < rig.booted) ||
	       request_since(s, queued, p->exited, NULL) ||
	       (p->by_policy && p->state.finished_ns - p->state.started_ns < START_SYNC_NS);
}

static void check_died(struct subject *s, const struct engine_event *ev)
{
	const char *code = strmap_get(ev->attributes, "exitCode");
	struct process *p = s->run;

	if (!p || !p->exited || p->reported) {
		FAIL("the event die has no exit");
		return;
	}
	if (!p->announced && p->begun > rig.booted)
		FAIL("the event die of process %u has no start", p->pid);
	if (!process_has_code(p, (int)strtol(code, NULL, 10)))
		FAIL("the event die of process %u has the wrong exit code %s", p->pid, code);
	if (s->volume_mounted && !s->volume_hangs && rig.serving)
		FAIL("the event die precedes the unmount of the volume");
	p->announced = p->announced ? p->announced : p->executed;
	p->reported = tick();
	p->port_lingers = exit_meets_operation(p);
	s->paused = false;
}

static void check_destroyed(struct subject *s)
{
	if (!s->auto_remove && !request_since(s, KIND(RM) | KIND(RM_FORCE), 0, NULL))
		FAIL("the container was removed without a request");
	if (s->run && s->run->announced && !s->run->reported)
		FAIL("the event destroy precedes the event die");
	if (s->has_layer || s->has_endpoints || (s->volume_mounted && !s->volume_hangs))
		FAIL("a removed container has a layer, endpoints or a mounted volume");
	s->destroyed = tick();
}

void check_event(void *arg, const struct engine_event *ev)
{
	struct subject *s = subject_find(ev->id);
	const char *action = ev->action;
	struct process *p;

	if (strcmp(ev->type, "container") != 0)
		return;
	TRACE("event %s", action);
	if (strcmp(action, "create") == 0) {
		(void)snprintf(rig.subjects->id, sizeof rig.subjects->id, "%s", ev->id);
		return;
	}
	p = s->run;
	if (s->destroyed) {
		FAIL("the event %s follows the event destroy", action);
	} else if (strcmp(action, "start") == 0) {
		if (!p || !p->executed || p->announced || p->reported)
			FAIL("the event start has no new process");
		else
			p->announced = tick();
	} else if (strcmp(action, "die") == 0) {
		check_died(s, ev);
	} else if (strcmp(action, "pause") == 0 || strcmp(action, "unpause") == 0) {
		if (!p || !(p->executed || p->adopted) || p->reported ||
		    s->paused == (*action == 'p'))
			FAIL("the event %s is out of order", action);
		s->paused = *action == 'p';
	} else if (strcmp(action, "stop") == 0) {
		if (process_is_alive(p) || (p && p->announced && !p->reported))
			FAIL("the event stop precedes the event die");
	} else if (strcmp(action, "destroy") == 0) {
		check_destroyed(s);
	}
}

/* ---- Starting and stopping processes ---- */

/* Returns whether a restart was accepted and never completed, so that the daemon may resume it. */
static bool restart_is_open(const struct subject *s)
{
	for (const struct request *r = rig.requests; r; r = r->next)
		if (r->subject == s && r->kind == REQUEST_RESTART && (r->gone || r->status >= 500))
			return true;
	return false;
}

void check_attempt(const struct subject *s)
{
	const struct process *p = s->run;
	bool succeeded = p && p->executed && p->exited && p->code == 0 && !p->lost;

	if (p && p->spawned && !p->exited && (p->executed || p->begun > rig.booted))
		FAIL("a start begins while process %u exists", p->pid);
	if (p && p->announced && !p->reported)
		FAIL("a start begins before the exit of process %u is reported", p->pid);
	if (request_since(s, KINDS_STARTING, tick(), NULL) || restart_is_open(s))
		return;
	if (!p || s->policy == POLICY_NO || (s->policy == POLICY_ON_FAILURE && succeeded))
		FAIL("a start begins without a request, and against the restart policy");
}

void check_execution(const struct process *p)
{
	const struct subject *s = p->subject;

	if (p->init)
		return;
	if (p->refused)
		request_fail(p->refused, "it ignored the start of process %u", p->pid);
	if (s->stopped)
		request_fail(s->stopped, "process %u was started afterwards", p->pid);
	if (s->has_volume && !s->volume_mounted)
		FAIL("process %u is executed without its volume", p->pid);
}

void check_termination(const struct process *p)
{
	if (!p->init && p->executed && !request_since(p->subject, KINDS_ENDING, p->begun, NULL))
		FAIL("process %u is terminated without a request", p->pid);
}

/* ---- The settled state ---- */

static void check_wait_pending(const struct request *r)
{
	const struct subject *s = r->subject;

	if (s->destroyed)
		request_fail(r, "it still waits for a container that was removed");
	if (r->kind == REQUEST_WAIT && !process_is_alive(s->run))
		request_fail(r, "it still waits for a container that is not running");
	for (const struct process *p = s->run; p; p = p->previous)
		if (r->kind != REQUEST_WAIT_REMOVED && p->announced && p->reported > r->sent)
			request_fail(r, "it has missed the exit of process %u", p->pid);
}

static void check_stopped(const struct subject *s, const char *state, int code)
{
	const struct process *p = s->run;
	auto_free char *dir = xasprintf("%s/run/containers/%s", rig.directory, s->id);
	bool undisturbed =
		p && p->announced && !s->destroyed &&
		!request_since(s, KINDS_ENDING | KIND(SIGNAL) | KIND(RM), p->begun, NULL);

	if (s->has_endpoints || s->volume_mounted || access(dir, F_OK) == 0)
		FAIL("a container that is %s has endpoints, a mounted volume or a runtime "
		     "directory",
		     state);
	if (p && p->announced && !p->reported)
		FAIL("the exit of process %u is never reported", p->pid);
	if (p && p->announced && !s->destroyed && !process_has_code(p, code))
		FAIL("the container shows the wrong exit code %d", code);
	if (p && p->announced && s->auto_remove && strcmp(state, "exited") == 0)
		FAIL("the container was not removed after its exit");
	if (undisturbed && s->policy != POLICY_NO && (s->policy != POLICY_ON_FAILURE || code != 0))
		FAIL("the restart policy did not restart the container after process %u", p->pid);
}

static void check_subject(const struct subject *s)
{
	const struct process *p = s->run;
	int code = 0;
	const char *state = subject_state(s, &code);
	bool shown = strcmp(state, "running") == 0 || strcmp(state, "paused") == 0;

	if (shown != process_is_alive(p) || (shown && p->frozen != (*state == 'p')))
		FAIL("the container is shown as %s, but its process is %s", state,
		     !process_is_alive(p) ? "not running"
		     : p->frozen          ? "frozen"
					  : "running");
	else if (!shown)
		check_stopped(s, state, code);
	else if (!s->has_endpoints || (s->has_volume && !s->volume_mounted))
		FAIL("process %u runs without its endpoints or its volume", p->pid);
	if ((strcmp(state, "gone") == 0) != (s->destroyed != 0))
		FAIL("the container is %s, which its events do not say", state);
}

void check_settled(void)
{
	for (const struct request *r = rig.requests; r; r = r->next) {
		if (!r->ended && (KINDS_WAITING & 1u << r->kind))
			check_wait_pending(r);
		check_stream_settled(r);
	}
	for (const struct subject *s = rig.subjects; s; s = s->next)
		if (*s->id)
			check_subject(s);
	for (const struct process *p = rig.processes; p; p = p->next)
		if (p->listening && !p->executed && !p->probe)
			FAIL("the shim of process %u was left behind", p->pid);
}

void check_nothing_left(void)
{
	static const char *const directories[] = {"data/containers", "run/containers", "run/execs"};

	for (size_t i = 0; i < ARRAY_LEN(directories); i++) {
		auto_free char *path = xasprintf("%s/%s", rig.directory, directories[i]);

		if (rmdir(path) < 0)
			FAIL("the directory %s is not empty at the end", directories[i]);
	}
	for (const struct process *p = rig.processes; p; p = p->next)
		if (p->listening || process_is_alive(p))
			FAIL("process %u or its shim is left at the end", p->pid);
	kernel_check_memory();
}
