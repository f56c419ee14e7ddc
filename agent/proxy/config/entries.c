/*
 * Entries, and the runtime commands that apply them.
 *
 * A command counts as applied when it is issued, because a failure leads to a reload. The exception
 * is the deletion of a server, which HAProxy refuses while the server has connections.
 */
#include <string.h>
#include <utlist.h>

#include "agent/proxy/config/config_impl.h"
#include "base/crypt/crypto.h"
#include "base/crypt/secret_memory.h"
#include "base/id.h"
#include "base/str.h"

enum { SERVER_ABSENT, SERVER_DISABLED, SERVER_ENABLED, SERVER_HEALTHY, SERVER_READY };
enum { CERTIFICATE_STORED = 1, CERTIFICATE_UNCOMMITTED = 2, CERTIFICATE_LISTED = 4 };

const char *const proxy_map_files[ENTRY_MAPS] = {"http.map",       "https.map", "allow.map",
						 "challenges.map", "hosts.map", "options.map",
						 "tasks.map",      "peers.map"};

char *proxy_digest(const void *data, size_t len, char ret[DIGEST_TEXT])
{
	uint8_t sum[SHA256_LEN];

	crypto_sha256(data, len, sum);
	hex_encode(sum, DIGEST_TEXT / 2, ret);
	return ret;
}

static void queue_set(struct entry *x, struct entry **queue)
{
	if (x->queue == queue)
		return;
	if (x->queue)
		DL_DELETE(*x->queue, x);
	x->queue = queue;
	if (queue)
		DL_APPEND(*queue, x);
}

static void owner_set(struct entry *x, struct entry **owner)
{
	if (x->owner == owner)
		return;
	if (x->owner)
		DL_DELETE2(*x->owner, x, owner_prev, owner_next);
	x->owner = owner;
	if (owner)
		DL_APPEND2(*owner, x, owner_prev, owner_next);
}

static void entry_free(struct proxy_config *c, struct entry *x)
{
	queue_set(x, NULL);
	owner_set(x, NULL);
	HASH_DEL(c->entries[x->kind], x);
	proxy_entry_set_error(c, x, NULL);
	proxy_entry_set_unchecked(c, x, NULL);
	secret_free(x->pem.p, x->pem.n);
	free(x->options);
	free(x->applied);
	free(x->desired);
	free(x->key);
	free(x);
}

struct entry *proxy_entry_find(const struct proxy_config *c, enum entry_kind kind, const char *key)
{
	struct entry *x;

	HASH_FIND_STR(c->entries[kind], key, x);
	return x;
}

struct entry *proxy_entry_claim(struct proxy_config *c, struct entry **owner, enum entry_kind kind,
				const char *key)
{
	struct entry *x = proxy_entry_find(c, kind, key);

	if (!x) {
		x = xcalloc(1, sizeof *x);
		x->kind = kind;
		x->key = xstrdup(key);
		HASH_ADD_KEYPTR(hh, c->entries[kind], x->key, strlen(x->key), x);
	}
	owner_set(x, owner);
	x->mark = c->mark;
	return x;
}

void proxy_entry_set(struct proxy_config *c, struct entry *x, const char *value, enum queue queue)
{
	if (str_same(x->desired, value))
		return;
	str_set(&x->desired, value);
	queue_set(x, &c->queues[queue]);
}

void proxy_entry_set_error(struct proxy_config *c, struct entry *x, const char *error)
{
	c->refused -= x->error != NULL;
	c->refused += error != NULL;
	str_set(&x->error, error);
}

void proxy_entry_set_unchecked(struct proxy_config *c, struct entry *x,
			       const struct proxy_certificate *certificate)
{
	if (x->unchecked)
		DL_DELETE2(c->unchecked, x, unchecked_prev, unchecked_next);
	table_free(&proxy_certificate_table, x->unchecked);
	x->unchecked = certificate ? table_dup(&proxy_certificate_table, certificate) : NULL;
	if (certificate)
		DL_APPEND2(c->unchecked, x, unchecked_prev, unchecked_next);
}

static bool entry_is_wanted(const struct entry *x)
{
	return x->desired || x->error || x->unchecked;
}

void proxy_entry_remove(struct proxy_config *c, struct entry *x)
{
	/* A certificate stays in one queue, since HAProxy allows only one open transaction. */
	static const enum queue queues[ENTRY_KINDS] = {
		[ENTRY_HTTP] = QUEUE_OLD_ROUTES,    [ENTRY_HTTPS] = QUEUE_OLD_ROUTES,
		[ENTRY_ALLOW] = QUEUE_UNUSED,       [ENTRY_CHALLENGE] = QUEUE_DELETE,
		[ENTRY_SERVER] = QUEUE_OLD_SERVERS, [ENTRY_CERTIFICATE] = QUEUE_CERTIFICATES,
		[ENTRY_HOST] = QUEUE_OLD_ROUTES,    [ENTRY_OPTION] = QUEUE_UNUSED,
		[ENTRY_TASK] = QUEUE_UNUSED,        [ENTRY_PEER] = QUEUE_PREPARE,
	};

	if (!x || !entry_is_wanted(x))
		return;
	proxy_entry_set_error(c, x, NULL);
	proxy_entry_set_unchecked(c, x, NULL);
	str_set(&x->desired, NULL);
	queue_set(x, &c->queues[queues[x->kind]]);
}

void proxy_entries_sweep(struct proxy_config *c, struct entry *owner)
{
	for (struct entry *x = owner; x; x = x->owner_next)
		if (x->mark != c->mark)
			proxy_entry_remove(c, x);
}

static bool task_is_lost(const struct engine_backends *tasks, const char *id)
{
	LIST_EACH (task, tasks)
		if (task->lost && strcmp(task->task, id) == 0)
			return true;
	return false;
}

void proxy_lost_servers_abort(struct proxy_config *c, const struct proxy_service *s)
{
	for (struct entry *x = s->servers; x; x = x->owner_next) {
		if (x->desired || !task_is_lost(&s->tasks, x->task)) {
			x->sessions = SESSIONS_KEPT;
		} else if (x->sessions == SESSIONS_KEPT) {
			x->sessions = SESSIONS_TO_END;
			queue_set(x, &c->queues[QUEUE_OLD_SERVERS]);
		}
	}
}

/* Takes an entry that needs no more commands out of its queue, and frees it if it is absent. */
static void entry_settle(struct proxy_config *c, struct entry *x)
{
	if (entry_is_wanted(x))
		queue_set(x, NULL);
	else if (x->stage)
		queue_set(x, &c->queues[QUEUE_UNUSED]);
	else
		entry_free(c, x);
}

static void command_forget(struct proxy_config *c)
{
	explicit_bzero(c->command.p, c->command.len);
	buf_reset(&c->command);
	c->expected = NULL;
	c->deleting = NULL;
}

void proxy_entries_loaded(struct proxy_config *c)
{
	static const unsigned stages[ENTRY_KINDS] = {
		[ENTRY_SERVER] = SERVER_READY,
		[ENTRY_CERTIFICATE] = CERTIFICATE_STORED | CERTIFICATE_LISTED,
	};
	struct entry *x, *following;

	command_forget(c);
	for (size_t kind = 0; kind < ENTRY_KINDS; kind++)
		HASH_ITER (hh, c->entries[kind], x, following) {
			str_set(&x->applied, x->desired);
			x->stage = x->desired ? stages[kind] : 0;
			entry_settle(c, x);
		}
}

void proxy_entries_collect(struct proxy_config *c)
{
	while (c->queues[QUEUE_EXPIRING])
		queue_set(c->queues[QUEUE_EXPIRING], &c->queues[QUEUE_DELETE]);
	while (c->queues[QUEUE_UNUSED])
		queue_set(c->queues[QUEUE_UNUSED], &c->queues[QUEUE_EXPIRING]);
}

void proxy_entries_free(struct proxy_config *c)
{
	struct entry *x, *following;

	for (size_t kind = 0; kind < ENTRY_KINDS; kind++)
		HASH_ITER (hh, c->entries[kind], x, following)
			entry_free(c, x);
}

__attribute__((format(printf, 3, 4))) static void issue(struct proxy_config *c,
							const char *expected, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	(void)buf_vaddf(&c->command, fmt, args);
	va_end(args);
	if (buf_addc(&c->command, '\n') < 0)
		c->reload = true;
	c->expected = expected;
}

static void line_step(struct proxy_config *c, struct entry *x)
{
	const char *file = proxy_map_files[x->kind];

	if (str_same(x->desired, x->applied))
		return;
	if (x->desired)
		issue(c, "", "%s map %s %s %s", x->applied ? "set" : "add", file, x->key,
		      x->desired);
	else
		issue(c, "", "del map %s %s", file, x->key);
	str_set(&x->applied, x->desired);
}

static void server_step(struct proxy_config *c, struct entry *x)
{
	if (!x->desired) {
		if (x->stage > SERVER_DISABLED) {
			issue(c, "", "disable server %s", x->key);
			x->stage = SERVER_DISABLED;
		} else if (x->stage == SERVER_DISABLED && x->sessions == SESSIONS_TO_END) {
			issue(c, "", PROXY_END_SESSIONS "%s", x->key);
			x->sessions = SESSIONS_ENDED;
		} else if (x->stage == SERVER_DISABLED && x->queue == &c->queues[QUEUE_DELETE]) {
			issue(c, "Server deleted", "del server %s", x->key);
			c->deleting = x;
		}
	} else if (x->stage == SERVER_ABSENT) {
		issue(c, "New server registered", "add server %s %s weight %s", x->key, x->options,
		      x->desired);
		x->stage = SERVER_DISABLED;
	} else if (!str_same(x->desired, x->applied)) {
		issue(c, "", "set server %s weight %s", x->key, x->desired);
	} else if (x->stage == SERVER_DISABLED) {
		issue(c, "", "enable server %s", x->key);
		x->stage = SERVER_ENABLED;
	} else if (x->stage == SERVER_ENABLED) {
		/* Otherwise one failed check excludes a task that is about to listen. */
		issue(c, "", "set server %s health up", x->key);
		x->stage = SERVER_HEALTHY;
	} else if (x->stage == SERVER_HEALTHY) {
		issue(c, "", "enable health %s", x->key);
		x->stage = SERVER_READY;
	}
	str_set(&x->applied, x->desired);
}

static void certificate_step(struct proxy_config *c, struct entry *x)
{
	char name[DIGEST_TEXT];

	proxy_digest(x->key, strlen(x->key), name);
	if (x->stage & CERTIFICATE_UNCOMMITTED) {
		issue(c, "Success!", "commit ssl cert %s.pem", name);
		x->stage ^= CERTIFICATE_UNCOMMITTED;
	} else if (!x->desired) {
		if (x->stage & CERTIFICATE_LISTED) {
			issue(c, "deleted in crtlist",
			      "del ssl crt-list " CERTIFICATE_LIST " %s.pem", name);
			x->stage ^= CERTIFICATE_LISTED;
		} else if (x->stage) {
			issue(c, "deleted!", "del ssl cert %s.pem", name);
			x->stage = 0;
			str_set(&x->applied, NULL);
		}
	} else if (!x->stage) {
		issue(c, "New empty certificate store", "new ssl cert %s.pem", name);
		x->stage = CERTIFICATE_STORED;
	} else if (!str_same(x->desired, x->applied)) {
		issue(c, "Transaction created", "set ssl cert %s.pem <<\n%.*s", name, (int)x->pem.n,
		      (const char *)x->pem.p);
		x->stage |= CERTIFICATE_UNCOMMITTED;
		str_set(&x->applied, x->desired);
	} else if (!(x->stage & CERTIFICATE_LISTED)) {
		issue(c, "Success!", "add ssl crt-list " CERTIFICATE_LIST " <<\n%s.pem %s\n", name,
		      x->key);
		x->stage |= CERTIFICATE_LISTED;
	}
}

enum proxy_step proxy_config_next(struct proxy_config *c, const char **ret_command)
{
	for (size_t queue = 0; queue < QUEUES_SERVED && !c->reload && !c->expected;) {
		struct entry *x = c->queues[queue];

		if (!x) {
			queue++;
			continue;
		}
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed entry has left its queue */
		if (x->kind == ENTRY_SERVER)
			server_step(c, x);
		else if (x->kind == ENTRY_CERTIFICATE)
			certificate_step(c, x);
		else
			line_step(c, x);
		if (!c->expected)
			entry_settle(c, x);
	}
	if (c->reload)
		return PROXY_STEP_RELOAD;
	*ret_command = buf_text(&c->command);
	return c->expected ? PROXY_STEP_COMMAND : PROXY_STEP_IDLE;
}

int proxy_config_reply(struct proxy_config *c, const char *reply, struct err *e)
{
	const char *text = reply ? reply + strspn(reply, " \n") : "no reply";
	bool succeeded;
	int r = 0;

	if (!c->expected)
		return 0;
	succeeded = c->expected[0] ? strstr(text, c->expected) != NULL : !text[0];
	if (c->deleting && succeeded) {
		c->deleting->stage = SERVER_ABSENT;
	} else if (c->deleting && strstr(text, "still has connections")) {
		if (!c->deleting->desired)
			queue_set(c->deleting, &c->queues[QUEUE_EXPIRING]);
	} else if (!succeeded) {
		/* Only the first line is quoted, since a key may follow it. */
		r = err_set(e, -EIO, "HAProxy did not accept \"%.*s\": %.*s",
			    (int)strcspn(c->command.p, "\n"), c->command.p,
			    (int)strcspn(text, "\n"), text);
		c->reload = true;
	}
	command_forget(c);
	return r;
}
