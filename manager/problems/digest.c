/*
 * The events and messages of the webhook. See digest.h.
 */
#include "manager/problems/digest.h"

#include <string.h>

#include "base/hash.h"
#include "base/limits/swarm/problems.h"
#include "base/mem.h"

/* What is known about a problem. A rise is an event, and so is a return to LEVEL_CLOSED. */
enum digest_level { LEVEL_CLOSED, LEVEL_WARNING, LEVEL_CRITICAL };

struct digest_entry {
	struct problem problem;
	enum digest_level known, current;
	bool seen;      /* by the scan in progress */
	bool sent;      /* in the latest message */
	unsigned scans; /* that have shown the same difference */
	UT_hash_handle hh;
	char id[];
};

struct digest_message {
	char *text, *swarm;
	LIST_OF(struct problem) opened, closed;
};
#define T struct digest_message
static const struct field digest_message_fields[] = {
	FIELD_STR(T, 0, text, "text", 0),
	FIELD_STR(T, 0, swarm, "SwarmID", 0),
	FIELD_LIST(T, 0, opened, "Opened", 0, problem),
	FIELD_LIST(T, 0, closed, "Closed", 0, problem),
};
#undef T
static TABLE_DEFINE(digest_message, digest_message_fields);

static enum digest_level level_of(const struct problem *p)
{
	return p->severity == SEVERITY_CRITICAL ? LEVEL_CRITICAL : LEVEL_WARNING;
}

static struct digest_entry *digest_entry_new(struct digest *d, const char *id)
{
	struct digest_entry *e = xcalloc(1, sizeof *e + strlen(id) + 1);

	memcpy(e->id, id, strlen(id) + 1);
	HASH_ADD_KEYPTR(hh, d->entries, e->id, strlen(id), e);
	return e;
}

static void digest_entry_free(struct digest *d, struct digest_entry *e)
{
	HASH_DEL(d->entries, e); /* NOLINT(clang-analyzer-unix.Malloc): not freed yet */
	table_done(&problem_table, &e->problem);
	free(e);
}

void digest_done(struct digest *d)
{
	struct digest_entry *e, *next;

	HASH_ITER (hh, d->entries, e, next)
		digest_entry_free(d, e);
}

void digest_know(struct digest *d, const struct problem *p)
{
	struct digest_entry *e = digest_entry_new(d, p->id);

	table_copy(&problem_table, &e->problem, p);
	e->known = e->current = level_of(p);
}

void digest_found(void *arg, const struct problem *p)
{
	unsigned max = LIMIT_WEBHOOK_OPEN / (p->severity == SEVERITY_CRITICAL ? 1 : 2);
	struct digest *d = arg;
	struct digest_entry *e;

	HASH_FIND_STR(d->entries, p->id, e);
	if (!e && HASH_COUNT(d->entries) >= max)
		return;
	if (!e)
		e = digest_entry_new(d, p->id);
	table_done(&problem_table, &e->problem);
	table_copy(&problem_table, &e->problem, p);
	e->seen = true;
}

void digest_scanned(struct digest *d, bool usage_known)
{
	struct digest_entry *e, *next;

	HASH_ITER (hh, d->entries, e, next) {
		bool unknown = !e->seen && !usage_known && problem_needs_usage(e->problem.code);

		if (e->seen != (e->current != LEVEL_CLOSED))
			e->scans = 0;
		e->current = e->seen ? level_of(&e->problem) : LEVEL_CLOSED;
		e->scans = unknown || (e->seen && e->current <= e->known) ? 0 : e->scans + 1;
		e->seen = e->sent = false;
		if (e->current == LEVEL_CLOSED && e->known == LEVEL_CLOSED)
			digest_entry_free(d, e);
	}
}

bool digest_has_events(const struct digest *d)
{
	for (const struct digest_entry *e = d->entries; e; e = e->hh.next)
		if (e->scans >= DIGEST_SCANS)
			return true;
	return false;
}

/* Keeps a task's output from forging lines, links or mentions in a chat. */
static void chat_text_add(struct buf *ret, const char *before, const char *text)
{
	if (!str_is_set(text))
		return;
	(void)buf_adds(ret, before);
	for (; *text; text++) {
		if (*text == '&')
			(void)buf_adds(ret, "&amp;");
		else if (*text == '<')
			(void)buf_adds(ret, "&lt;");
		else if (*text == '>')
			(void)buf_adds(ret, "&gt;");
		else if (*text == '@' || *text == ']')
			(void)buf_addf(ret, "%c\u200b", *text); /* a zero-width space */
		else
			(void)buf_addc(ret, (char)((unsigned char)*text < ' ' ? ' ' : *text));
	}
}

static void event_add(struct digest_message *m, struct buf *text, const struct digest_entry *e)
{
	static const char *const labels[] = {"Closed: ", "Warning: ", "Critical: "};

	if (text->len)
		(void)buf_addc(text, '\n');
	chat_text_add(text, labels[e->current], e->problem.title);
	if (e->current == LEVEL_CLOSED) {
		table_copy(&problem_table, LIST_ADD(&m->closed), &e->problem);
		return;
	}
	table_copy(&problem_table, LIST_ADD(&m->opened), &e->problem);
	chat_text_add(text, "\n    ", e->problem.message);
	chat_text_add(text, "\n    ", e->problem.advice);
}

void digest_write(struct digest *d, const char *swarm, struct buf *ret)
{
	auto_buf text = BUF_INIT((size_t)LIMIT_WEBHOOK_EVENTS * LIMIT_PROBLEM_TEXT * 8);
	struct digest_message m = {.swarm = xstrdup(swarm)};

	for (int level = LEVEL_CRITICAL; level >= LEVEL_CLOSED; level--) {
		for (struct digest_entry *e = d->entries; e; e = e->hh.next) {
			if ((int)e->current != level || e->scans < DIGEST_SCANS ||
			    m.opened.n + m.closed.n == LIMIT_WEBHOOK_EVENTS)
				continue;
			e->sent = true;
			event_add(&m, &text, e);
		}
	}
	if (!text.len)
		(void)buf_addf(&text, "Swarm %s reports its problems here.", swarm);
	m.text = buf_take(&text);
	(void)json_write(&digest_message_table, &m, ret);
	table_done(&digest_message_table, &m);
}

void digest_delivered(struct digest *d)
{
	for (struct digest_entry *e = d->entries; e; e = e->hh.next) {
		if (!e->sent)
			continue;
		e->known = e->current;
		e->scans = 0;
	}
}

void digest_save(const struct digest *d, struct webhook *ret)
{
	for (const struct digest_entry *e = d->entries; e; e = e->hh.next) {
		struct problem brief = e->problem; /* shallow copy */

		brief.message = brief.advice = brief.task = NULL;
		brief.severity = e->known == LEVEL_CRITICAL ? SEVERITY_CRITICAL : SEVERITY_WARNING;
		if (e->known != LEVEL_CLOSED)
			table_copy(&problem_table, LIST_ADD(&ret->open), &brief);
	}
}
