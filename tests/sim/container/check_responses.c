/*
 * Checks that a response is true at the moment at which the client receives it.
 *
 * Concurrent requests may take effect in any order, with one exception: a request that arrives
 * once a start has begun must take effect after that start.
 */
#include <stdio.h>

#include "base/mem.h"
#include "sim/container/rig.h"

static bool says(const struct request *r, const char *text)
{
	return strstr(buf_text(&r->body), text) != NULL;
}

static bool executed_since(const struct subject *s, uint64_t since)
{
	for (const struct process *p = s->run; p; p = p->previous)
		if (p->executed > since)
			return true;
	return false;
}

/* Returns whether a client could regard the container as running at some time since then. */
static bool ran_since(const struct subject *s, uint64_t since)
{
	for (const struct process *p = s->run; p; p = p->previous)
		if ((p->executed || p->adopted) && (!p->reported || p->reported > since))
			return true;
	return false;
}

/* The request claims that the run that it met is over. */
static void check_over(const struct request *r)
{
	struct process *p = r->run;

	if (process_is_alive(p))
		request_fail(r, "process %u is still running", p->pid);
	else if (p && !p->executed && p->begun > rig.booted)
		p->refused = r;
}

/* Clients that see an exit go on to inspect the container, or to use its port and volume. */
static void check_released(const struct request *r)
{
	const struct subject *s = r->subject;
	const struct process *p = r->run;

	check_over(r);
	if (!p || !p->announced || p != s->run)
		return;
	if (!p->reported)
		request_fail(r, "the exit of process %u has not been reported", p->pid);
	if (s->volume_mounted && !s->volume_hangs)
		request_fail(r, "the volume is still mounted");
	if (s->port_held && !p->port_lingers)
		request_fail(r, "the port is still in use");
}

static void check_not_running(const struct request *r)
{
	if (r->run && !r->run->lost && !r->run->killed &&
	    !request_since(r->subject, KINDS_ENDING, r->sent, r))
		check_over(r);
}

/* A stop is ordered after all earlier requests. A kill may overtake those that are pending. */
static void stays_stopped(const struct request *r)
{
	const struct request *start = request_since(r->subject, KINDS_STARTING, r->sent, NULL);
	const char *state = subject_state(r->subject, NULL);

	if (start && (r->kind != REQUEST_STOP || start->sent > r->sent))
		return;
	if (!r->subject->stopped || r->status == 204)
		r->subject->stopped = r;
	if (r->kind != REQUEST_TERM && process_is_alive(r->subject->run))
		request_fail(r, "process %u is running", r->subject->run->pid);
	if (r->kind != REQUEST_TERM &&
	    (strcmp(state, "running") == 0 || strcmp(state, "restarting") == 0))
		request_fail(r, "the container is shown as %s", state);
}

static void check_signalled(const struct request *r)
{
	const struct subject *s = r->subject;

	for (const struct process *p = s->run; p; p = p->previous)
		if (p->signalled > r->sent ||
		    ((p->exited || p->lost) && (!p->reported || p->reported > r->sent)))
			return;
	if (s->restarting < r->sent)
		request_fail(r, "no process got the signal");
}

/* The exit code is that of the run that the request met, or of a later one. */
static void check_wait(const struct request *r)
{
	const struct subject *s = r->subject;
	const struct process *p = s->run;
	const char *at = strstr(buf_text(&r->body), "\"StatusCode\":");
	int code = at ? (int)strtol(strchr(at, ':') + 1, NULL, 10) : -1;
	bool met = false;

	if (r->kind == REQUEST_WAIT_REMOVED && !s->destroyed)
		request_fail(r, "the container still exists");
	if (r->kind == REQUEST_WAIT_NEXT && !s->destroyed && s->restarting < r->sent &&
	    !(p && p->reported > r->sent) && !ran_since(s, r->sent))
		request_fail(r, "nothing has exited since the request");
	check_released(r);
	for (; p; p = p->previous) {
		met = met || p == r->run;
		if (process_has_code(p, code))
			return;
		if (met && p->announced)
			break;
	}
	if (p || code != 0)
		request_fail(r, "the exit code %d is wrong", code);
}

static void check_paused(const struct request *r)
{
	const struct subject *s = r->subject;
	bool frozen = r->kind == REQUEST_PAUSE;

	if (!ran_since(s, r->sent))
		request_fail(r, "no process was running");
	else if (process_is_alive(s->run) && s->run->frozen != frozen &&
		 !request_since(s, KINDS_ENDING | KIND(PAUSE) | KIND(UNPAUSE), r->sent, r))
		request_fail(r, "process %u is %s", s->run->pid, frozen ? "not frozen" : "frozen");
}

static void check_success(struct request *r)
{
	struct subject *s = r->subject;

	switch (r->kind) {
	case REQUEST_RESTART:
		if (process_is_alive(r->run) && r->run->executed < r->sent)
			request_fail(r, "process %u is still running", r->run->pid);
		/* fall through */
	case REQUEST_START:
		if (!executed_since(s, r->sent))
			request_fail(r, "no process was executed");
		break;
	case REQUEST_STOP:
	case REQUEST_KILL:
		check_released(r);
		stays_stopped(r);
		break;
	case REQUEST_TERM:
		check_signalled(r);
		stays_stopped(r);
		break;
	case REQUEST_SIGNAL:
		check_signalled(r);
		break;
	case REQUEST_RM:
	case REQUEST_RM_FORCE:
		if (!s->destroyed || strcmp(subject_state(s, NULL), "gone") != 0)
			request_fail(r, "the container still exists");
		break;
	case REQUEST_WAIT:
	case REQUEST_WAIT_NEXT:
	case REQUEST_WAIT_REMOVED:
		check_wait(r);
		break;
	case REQUEST_PAUSE:
	case REQUEST_UNPAUSE:
		check_paused(r);
		break;
	case REQUEST_EXEC_DETACHED:
		if (!r->source || !r->source->executed)
			request_fail(r, "no process was executed");
		break;
	default:
		if (r->kind != REQUEST_CREATE && !ran_since(s, r->sent))
			request_fail(r, "no process was running");
	}
}

/* Returns whether something has happened that can make a valid request fail. */
static bool has_excuse(const struct request *r)
{
	const struct subject *s = r->subject;

	return !rig.serving || s->troubled > r->sent || s->volume_hangs ||
	       (r->run && (r->run->lost || r->run->stuck));
}

/* A conflict needs a reason: another request, or a state that does not admit this one. */
static void check_conflict(const struct request *r)
{
	const struct subject *s = r->subject;
	const struct process *p = r->run;
	bool undisturbed =
		process_is_alive(p) && p->executed < r->sent && !p->terminated && !p->frozen &&
		!s->paused && !has_excuse(r) &&
		!request_since(s, KINDS_ENDING | KIND(PAUSE) | KIND(UNPAUSE), r->sent, r);

	if (says(r, "is not running"))
		check_not_running(r);
	else if (undisturbed && p->announced && p->announced < r->sent && r->kind != REQUEST_RM &&
		 r->kind != REQUEST_UNPAUSE && !says(r, "is being unpaused"))
		request_fail(r, "process %u is running normally: %s", p->pid, buf_text(&r->body));
}

void check_response(struct request *r)
{
	const struct subject *s = r->subject;
	bool of_exec = r->kind == REQUEST_EXEC_ATTACHED || r->kind == REQUEST_EXEC_DETACHED;

	if (r->status < 300) {
		check_success(r);
	} else if (r->status == 304 && r->kind == REQUEST_STOP) {
		check_released(r);
		stays_stopped(r);
	} else if (r->status == 304) {
		if (!ran_since(s, r->sent))
			request_fail(r, "no process was running");
	} else if (r->status == 404) {
		if (!s->destroyed && !of_exec)
			request_fail(r, "the container exists: %s", buf_text(&r->body));
	} else if (r->status == 409) {
		check_conflict(r);
	} else if (!has_excuse(r) && !(of_exec && r->run && r->run->exited)) {
		request_fail(r, "nothing has failed: %s", buf_text(&r->body));
	}
}
