/*
 * The interpreter of scripts: their lines, their placeholders, and the checks at their end.
 */
#include <inttypes.h>

#include "fuzz/stateful/stateful.h"

#define WAITS_MAX_MS 180000 /* of all waits in a script */
#define JUMP_MAX_NS (NS_PER_SEC * 3600 * 24 * 400)
#define DELIVERY_MS 50 /* for the last messages to arrive */
#define FILL_MAX (2u << 20)
/* The swarm has settled after a second without a change and with few events. */
#define QUIET_MS 1000
#define QUIET_EVENTS 900
#define SETTLE_MAX_MS 300000

static struct strmap variables;
static uint64_t waited_ms;
static bool overlapping;

void script_trace(const char *fmt, ...)
{
	va_list args;

	if (!rig->sim.options.trace)
		return;
	va_start(args, fmt);
	(void)vfprintf(stderr, fmt, args);
	va_end(args);
	(void)fputc('\n', stderr);
}

void script_fail(const char *fmt, ...)
{
	va_list args;

	(void)fputs("violated invariant: ", stderr);
	va_start(args, fmt);
	(void)vfprintf(stderr, fmt, args);
	va_end(args);
	(void)fputs("\nSet SHOAL_FUZZ_TRACE=1 to see each step.\n", stderr);
	abort();
}

/* The daemon's log passes through here. */
WRAPS(sim_trace);
__attribute__((format(printf, 2, 3))) void __wrap_sim_trace(struct sim *s, const char *fmt, ...)
{
	char line[256];
	va_list args;

	va_start(args, fmt);
	(void)vsnprintf(line, sizeof line, fmt, args);
	va_end(args);
	__real_sim_trace(s, "%s", line);
	if (strstr(line, "is too large to be updated"))
		script_fail("a controller is stuck: %s", line);
}

char *script_word(char **line)
{
	char *word = *line, *end = strchrnul(word, ' ');

	*line = *end ? end + 1 : end;
	*end = '\0';
	return word;
}

uint64_t script_pace(uint64_t ms)
{
	return overlapping ? 1 : ms;
}

void script_set(const char *name, const char *value)
{
	strmap_set(&variables, name, str_or_empty(value));
}

/* ---- Placeholders ---- */

/* Returns the newest task that matches "SERVICE" or "SERVICE@PEER". */
static const struct object *task_find(const struct store *s, char *ref)
{
	const struct object *service = store_named(s, KIND_SERVICE, strsep(&ref, "@"));
	const struct object *found = NULL;
	const char *node = ref ? peer_node(ref) : NULL;
	const struct task *t;
	struct store_walk w;

	if (!service)
		return NULL;
	for (store_walk_service_tasks(&w, s, service->id); (t = store_walk_next(&w));)
		if ((!node || strcmp(node, str_or_empty(t->node)) == 0) &&
		    (!found || t->o.created > found->created))
			found = &t->o;
	return found;
}

/* An unknown name yields the newest object, so that a line still works in another script. */
static const struct object *object_find(const struct store *s, enum object_kind kind, char *ref)
{
	const struct object *found = NULL, *o;
	struct store_walk w;

	if (kind == KIND_TASK)
		found = task_find(s, ref);
	else
		(void)store_resolve(s, kind, peer_node(ref) ? peer_node(ref) : ref, &found, NULL);
	if (found)
		return found;
	for (store_walk_kind(&w, s, kind); (o = store_walk_next(&w));)
		if (!found || o->created > found->created)
			found = o;
	return found;
}

static void object_expand(const char *kind_name, char *rest, struct buf *ret)
{
	char *ref = strsep(&rest, ":");
	const struct object *o = NULL;

	for (enum object_kind kind = KIND_CLUSTER; daemon_store() && kind < KIND_MAX; kind++)
		if (strcmp(object_kind_name(kind), kind_name) == 0)
			o = object_find(daemon_store(), kind, ref);
	if (o && rest)
		(void)buf_addf(ret, "%" PRIu64, o->version.index);
	else
		(void)buf_adds(ret, o ? o->id : "none");
}

static void fill_expand(const char *count, struct buf *ret)
{
	size_t n = strtoul(count, NULL, 10) % FILL_MAX;
	auto_free char *text = memset(xmalloc(n + 1), 'x', n);

	(void)buf_add(ret, text, n);
}

static void placeholder_expand(char *rest, struct buf *ret)
{
	const char *name = strsep(&rest, ":");

	if (rest && strcmp(name, "fill") == 0)
		fill_expand(rest, ret);
	else if (rest)
		object_expand(name, rest, ret);
	else if (strcmp(name, "now") == 0)
		(void)buf_addf(ret, "%" PRId64, host_wall_ns(daemon_host()));
	else
		(void)buf_adds(ret, str_or_empty(strmap_get(&variables, name)));
}

static char *line_expand(const char *line)
{
	auto_buf out = BUF_INIT(TEXT_MAX);
	const char *open, *close;

	while ((open = strstr(line, "${")) && (close = strchr(open, '}'))) {
		auto_free char *inside = xstrndup(open + 2, (size_t)(close - open - 2));

		(void)buf_add(&out, line, (size_t)(open - line));
		placeholder_expand(inside, &out);
		line = close + 1;
	}
	(void)buf_adds(&out, line);
	return xstrdup(buf_text(&out));
}

/* ---- Steps ---- */

static bool is_overloaded(void *unused)
{
	return simulation_is_overloaded();
}

static void step_wait(const char *duration)
{
	uint64_t ms;
	int64_t ns;

	if (duration_parse(duration, &ns) < 0 || ns < 0)
		return;
	ms = MIN_OF((uint64_t)(ns / NS_PER_MS), WAITS_MAX_MS - waited_ms);
	waited_ms += ms;
	(void)simulation_run(ms, is_overloaded, NULL);
}

static void step_jump(const char *duration)
{
	int64_t ns;

	if (duration_parse(duration, &ns) == 0 && ns > 0)
		rig->passed_ns += MIN_OF(ns, JUMP_MAX_NS);
}

/* Returns the HTTP status of a request, or else 0. */
static int step_run(const char *line)
{
	auto_free char *expanded = line_expand(line);
	char *rest = expanded;
	const char *who = script_word(&rest);

	if (!*who || *who == '#')
		return 0;
	script_trace("> %s %.300s", who, rest);
	if (strcmp(who, "wait") == 0)
		step_wait(rest);
	else if (strcmp(who, "jump") == 0)
		step_jump(rest);
	else if (strcmp(who, "overlap") == 0)
		overlapping = !overlapping;
	else if (strcmp(who, "restart") == 0)
		daemon_restart();
	else if (strcmp(who, "disconnect") == 0)
		clients_disconnect();
	else if (!peer_step(who, rest))
		return client_request(who, rest);
	return 0;
}

static uint64_t version_now(void)
{
	return daemon_store() ? store_version(daemon_store()) : 0;
}

static void swarm_settle(void)
{
	uint64_t changes = 0, events = 0;

	for (unsigned ms = 0; ms < SETTLE_MAX_MS; ms += QUIET_MS) {
		uint64_t version = version_now(), sequence = rig->sim.sequence;

		if (simulation_run(QUIET_MS, is_overloaded, NULL))
			return;
		changes = version_now() - version;
		events = rig->sim.sequence - sequence;
		if (!changes && events < QUIET_EVENTS)
			return;
	}
	script_fail("the swarm does not settle: %" PRIu64 " writes and %" PRIu64 " events a second",
		    changes, events);
}

void script_run(const char *const *setup, const uint8_t *script, size_t size)
{
	auto_free char *text = xstrndup(size ? (const char *)script : "", size);
	uint64_t checked = 0;
	char *rest = text;

	waited_ms = 0;
	overlapping = false;
	simulation_open();
	for (; *setup; setup++)
		if (step_run(*setup) >= 300)
			script_fail("the setup was refused: %s", *setup);
	for (unsigned i = 0; rest && i < STEPS_MAX && !simulation_is_overloaded(); i++) {
		(void)step_run(strsep(&rest, "\n"));
		if (daemon_store() && version_now() != checked)
			check_store(daemon_store());
		checked = version_now();
	}
	(void)simulation_run(DELIVERY_MS, NULL, NULL);
	peers_end_data();
	clients_await();
	clients_disconnect();
	swarm_settle();
	if (daemon_store()) {
		check_store(daemon_store());
		check_snapshot(daemon_store());
	}
	simulation_close();
	strmap_done(&variables);
}
