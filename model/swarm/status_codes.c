/*
 * The codes that are stored beside status messages. See status_codes.h.
 */
#include "model/swarm/status_codes.h"

#include <string.h>

#include "base/fnv.h"
#include "base/mem.h"
#include "base/str.h"
#include "model/swarm/node.h"
#include "model/swarm/service.h"

/* ---- The messages of releases that store no codes. Never reword these. ---- */

static const struct {
	enum task_state state;
	const char *released;
} waits[] = {
	[TASK_WAIT_HEALTH] = {TASK_STARTING, "waiting for its health check"},
	[TASK_WAIT_READINESS] = {TASK_STARTING, "waiting until it is ready"},
	[TASK_WAIT_LISTENER] = {TASK_STARTING, "waiting until it listens"},
	[TASK_WAIT_ADDRESS] = {TASK_NEW, "waiting for the old task's address"},
	[TASK_WAIT_RELEASE] = {TASK_RUNNING, "releasing its volumes"},
};

static const char *const released_exits[] = {
	[EXIT_CAUSE_UNHEALTHY] = "unhealthy container",
	[EXIT_CAUSE_OUT_OF_MEMORY] = "out of memory",
	[EXIT_CAUSE_HOST_SHUTDOWN] = "its host was restarted",
	[EXIT_CAUSE_HOST_CRASH] = "its host was restarted after a crash or a power cut",
};

#define RELEASED_NODE_LEFT "the node has left the swarm"
#define RELEASED_SKIP "skipped: "
#define RELEASED_SKIP_OVERLAP "skipped: iteration "
#define RELEASED_FAILED_TASK "termination of task "
#define RELEASED_ROLLBACK "update rolled back"
#define RELEASED_ROLLBACK_RESUMED "rollback resumed"

/* ---- Tasks ---- */

/*
 * A code that an older daemon left behind belongs to an earlier state, or stands beside a released
 * message. So a code counts only in its own state, and a released message takes precedence.
 */
enum task_wait task_wait_of(const struct task_status *s)
{
	if (s->state == TASK_RUNNING && !s->unhealthy)
		return TASK_WAIT_NONE;
	for (size_t i = TASK_WAIT_NONE + 1; i < ARRAY_LEN(waits); i++)
		if (s->state == waits[i].state && str_same(s->message, waits[i].released))
			return (enum task_wait)i;
	if (s->wait < ARRAY_LEN(waits) && s->state == waits[s->wait].state)
		return (enum task_wait)s->wait;
	return TASK_WAIT_NONE;
}

enum exit_cause exit_cause_of(const struct task_exit *x)
{
	if (x->cause)
		return (enum exit_cause)x->cause;
	for (size_t i = EXIT_CAUSE_OTHER + 1; i < ARRAY_LEN(released_exits); i++)
		if (str_same(x->err, released_exits[i]))
			return (enum exit_cause)i;
	return EXIT_CAUSE_OTHER;
}

/* ---- Nodes and schedules ---- */

#define NODE_CODE_LEFT 1
#define NODE_CODE_DEFERRED 2

/*
 * Returns the stored form of a code: the code in the low byte, below a hash (FNV-1a) of its
 * message. The code therefore lapses when any daemon replaces the message.
 */
static uint32_t code_bind(uint8_t code, const char *message)
{
	const char *text = str_or_empty(message);
	const uint32_t hash = fnv32_add(FNV32_BASIS, text, strlen(text));

	return (hash & ~(uint32_t)UINT8_MAX) | code;
}

/* Returns the code that was stored with this message, or 0. */
static uint8_t code_read(uint32_t stored, const char *message)
{
	return stored == code_bind((uint8_t)stored, message) ? (uint8_t)stored : 0;
}

void node_left_set(struct node_status *s, const char *message)
{
	s->state = NODE_DOWN;
	s->code = code_bind(NODE_CODE_LEFT, message);
	str_set(&s->message, message);
}

bool node_has_left(const struct node_status *s)
{
	return s->state == NODE_DOWN && (code_read(s->code, s->message) == NODE_CODE_LEFT ||
					 str_same(s->message, RELEASED_NODE_LEFT));
}

void node_deferred_set(struct node_status *s, const char *message)
{
	s->code = code_bind(NODE_CODE_DEFERRED, message);
	str_set(&s->message, message);
}

bool node_is_deferred(const struct node_status *s)
{
	return s->state == NODE_DOWN && code_read(s->code, s->message) == NODE_CODE_DEFERRED;
}

void schedule_skip_set(struct job_schedule *s, enum schedule_skip skip, const char *decision)
{
	s->code = code_bind((uint8_t)skip, decision);
	str_set(&s->decision, decision);
}

enum schedule_skip schedule_skip_of(const struct job_schedule *s)
{
	const char *decision = str_or_empty(s->decision);
	uint8_t code = code_read(s->code, decision);

	if (code)
		return (enum schedule_skip)code;
	if (str_has_prefix(decision, RELEASED_SKIP_OVERLAP))
		return SCHEDULE_SKIP_OVERLAP;
	return str_has_prefix(decision, RELEASED_SKIP) ? SCHEDULE_SKIP_MISSED : SCHEDULE_SKIP_NONE;
}

/* ---- Updates ---- */

char *update_failed_task(const struct update_status *u)
{
	const char *message = str_or_empty(u->message), *id;

	/* If the message does not name the task, an older leader has replaced it. */
	if (u->task && strstr(message, u->task))
		return xstrdup(u->task);
	id = strstr(message, RELEASED_FAILED_TASK);
	if (!id)
		return NULL;
	id += strlen(RELEASED_FAILED_TASK);
	return xstrndup(id, strcspn(id, ":;, "));
}

bool rollback_is_automatic(const struct update_status *u)
{
	const char *message = str_or_empty(u->message);

	/* An older leader leaves the flag behind when it resumes a paused rollback. */
	return u->state == UPDATE_ROLLBACK_STARTED &&
	       !str_has_prefix(message, RELEASED_ROLLBACK_RESUMED) &&
	       (u->automatic || str_has_prefix(message, RELEASED_ROLLBACK));
}
