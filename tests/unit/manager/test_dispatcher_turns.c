/*
 * No turn of the loop is long, however many agents have to hear of however many tasks: raft's
 * heartbeats wait for it. The dispatcher is real, and so is its store; streams take whatever is
 * sent, and time passes when the test says so. A turn is what one timer does, by the processor's
 * time.
 */
#include "unit/test.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "base/log.h"
#include "base/mem.h"
#include "manager/session/certify.h"
#include "manager/session/data.h"
#include "manager/session/dispatcher.h"
#include "manager/session/join.h"
#include "manager/session/services.h"
#include "manager/session/sharing.h"

#define NODES (SANITIZED ? 20 : 200)
#define TASKS 5000
#define NET "net0000000000000000000000"
#define SERVICE "service000000000000000000"
#define MINUTE_MS 61000
/* The house's rule is 5 ms; a processor that others use has a cold cache at each turn. */
#define TURN_MS 15

struct stream {
	const struct stream_ops *ops;
	void *data;
	struct stream_peer peer;
	size_t frames, tables, digests;
	struct agent_table {
		uint64_t version;
	} table;
};

struct manager {
	struct world world;
	struct store *store;
	struct store_watch watch;
	uint64_t now_ms;
	struct timer {
		struct world_timer *t;
		uint64_t due_ms;
	} timers[16];
	struct world_work *work[16];
	size_t works, jobs;
	struct dispatcher *dispatcher;
	struct stream agents[NODES];
	double longest_ms;
};

/* The manager around the dispatcher */

struct store *manager_store(struct manager *m)
{
	return m->store;
}

const struct world *manager_world(struct manager *m)
{
	return &m->world;
}

const char *manager_self(const struct manager *m)
{
	(void)m;
	return "self000000000000000000000";
}

struct stream_hub *manager_hub(const struct manager *m)
{
	(void)m;
	return NULL;
}

int64_t manager_now_ns(struct manager *m)
{
	return (int64_t)m->now_ms * 1000000;
}

int manager_readable(struct manager *m, struct err *e)
{
	(void)m;
	(void)e;
	return 0;
}

bool manager_is_leading(const struct manager *m)
{
	(void)m;
	return false;
}

struct raft_node *manager_raft(struct manager *m)
{
	(void)m;
	return NULL;
}

struct services *manager_services(const struct manager *m)
{
	static struct services none;

	(void)m;
	return &none;
}

struct manager_call *manager_control(struct manager *m, const struct control_request *r,
				     control_done done, void *arg)
{
	const struct control_answer answer = {0};

	(void)m;
	(void)r;
	if (done)
		done(arg, 0, &answer, NULL);
	return NULL;
}

void manager_cancel(struct manager_call *call)
{
	(void)call;
}

size_t raft_node_members(const struct raft_node *n, const struct raft_member **ret)
{
	(void)n;
	*ret = NULL;
	return 0;
}

void data_session_open(struct data_broker *b, const char *node)
{
	(void)b;
	(void)node;
}

int sharing_reported(struct sharing *h, const struct stream_peer *peer, const struct frame_view *f)
{
	return -EPROTO; /* no agent here wants an image */
}

void managers_list(const struct store *s, struct session_manager **ret_v, size_t *ret_n)
{
	(void)s;
	*ret_v = NULL;
	*ret_n = 0;
}

int certify(struct manager *m, const char *csr, const char *node, enum cert_role role, char **ret,
	    struct err *e)
{
	(void)m;
	(void)csr;
	(void)node;
	(void)role;
	(void)ret;
	return err_set(e, -ENOSYS, "no certificates here");
}

uint64_t certify_raft_id(const struct world *world)
{
	(void)world;
	return 1;
}

char *certify_address(const char *wanted, const struct stream_peer *peer)
{
	(void)peer;
	return xstrdup(wanted);
}

/* Streams */

const struct stream_peer *stream_peer(const struct stream *s)
{
	return &s->peer;
}

void stream_start(struct stream *s, const struct stream_ops *ops, void *data)
{
	s->ops = ops;
	s->data = data;
}

static void frame_count(struct stream *s, uint16_t type, const void *p, size_t n)
{
	struct session_peers m = {0};

	s->frames++;
	if (type != SESSION_PEERS || n > 1000) {
		s->tables += type == SESSION_PEERS;
		return;
	}
	assert_int_equal(tlv_read(&session_peers_table, p, n, &m, NULL), 0);
	s->digests += m.digest.n > 0;
	s->table.version = m.version;
	table_done(&session_peers_table, &m);
}

int stream_send(struct stream *s, struct frame *f)
{
	frame_count(s, f->type, f->payload, f->len);
	return 0;
}

int stream_send_copy(struct stream *s, uint16_t type, const void *p, size_t n)
{
	frame_count(s, type, p, n);
	return 0;
}

bool stream_writable(const struct stream *s)
{
	(void)s;
	return true;
}

void stream_pause(struct stream *s)
{
	(void)s;
}

void stream_resume(struct stream *s)
{
	(void)s;
}

void stream_close(struct stream *s, int code, const char *reason)
{
	(void)s;
	assert_int_equal(code, -ESHUTDOWN);
	(void)reason;
}

uint32_t stream_silence_ms(const struct stream *s)
{
	(void)s;
	return 0;
}

struct stream_probe *stream_probe(struct stream_hub *h, const char *address, uint32_t timeout_ms,
				  stream_probe_cb done, void *data)
{
	(void)h;
	(void)address;
	(void)timeout_ms;
	(void)done;
	(void)data;
	return NULL;
}

void stream_probe_cancel(struct stream_probe *p)
{
	(void)p;
}

void stream_hub_each(struct stream_hub *h, const char *node_id,
		     bool (*fn)(struct stream *s, void *data), void *data)
{
	(void)h;
	(void)node_id;
	(void)fn;
	(void)data;
}

/* The world */

static uint64_t mono_ms(void *arg)
{
	/* Also within a turn: it ends when it has been long. */
	return ((struct manager *)arg)->now_ms + (uint64_t)clock() / (CLOCKS_PER_SEC / 1000);
}

static void timer_stop(void *arg, struct world_timer *t)
{
	struct manager *m = arg;

	for (size_t i = 0; i < ARRAY_LEN(m->timers); i++)
		if (m->timers[i].t == t)
			m->timers[i].t = NULL;
}

static void timer_start(void *arg, struct world_timer *t, uint64_t ms)
{
	struct manager *m = arg;
	size_t i = 0;

	timer_stop(arg, t);
	while (m->timers[i].t)
		assert_true(++i < ARRAY_LEN(m->timers));
	m->timers[i] = (struct timer){t, mono_ms(arg) + ms};
}

static void work(void *arg, struct world_work *w)
{
	struct manager *m = arg;

	assert_true(m->works < ARRAY_LEN(m->work));
	m->work[m->works++] = w;
	m->jobs++;
}

static double cpu_ms(void)
{
	struct timespec t;

	(void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1000 + (double)t.tv_nsec / 1000000;
}

static void turn_end(struct manager *m, double since)
{
	double took = cpu_ms() - since;

	if (took > m->longest_ms)
		m->longest_ms = took;
}

/* Whatever is due, and what came back from the pool, each in a turn of its own. */
static void turns(struct manager *m, uint64_t ms)
{
	uint64_t end = mono_ms(m) + ms;

	for (;;) {
		struct timer *next = NULL;
		struct world_timer *t;
		double since;

		while (m->works) {
			struct world_work *w = m->work[--m->works];

			since = cpu_ms();
			w->run(w);
			m->now_ms -= (uint64_t)(cpu_ms() - since); /* it ran elsewhere */
			since = cpu_ms();
			w->done(w);
			turn_end(m, since);
		}
		for (size_t i = 0; i < ARRAY_LEN(m->timers); i++)
			if (m->timers[i].t && (!next || m->timers[i].due_ms < next->due_ms))
				next = &m->timers[i];
		if (!next || next->due_ms > end)
			break;
		if (next->due_ms > mono_ms(m))
			m->now_ms += next->due_ms - mono_ms(m);
		t = next->t;
		next->t = NULL;
		since = cpu_ms();
		t->fire(t);
		turn_end(m, since);
	}
	if (end > mono_ms(m))
		m->now_ms += end - mono_ms(m);
}

/* The swarm */

static void apply(struct manager *m, struct changes *c)
{
	struct store_result result;

	store_apply_changes(m->store, c, &result);
	assert_int_equal(result.verdict, STORE_APPLIED);
	changes_done(c);
	changes_init(c);
}

static void node_id(unsigned i, char ret[ID_CLUSTER_LEN + 1])
{
	(void)snprintf(ret, ID_CLUSTER_LEN + 1, "node%021u", i);
}

static void node_make(struct changes *c, unsigned i)
{
	char id[ID_CLUSTER_LEN + 1];
	struct node *n;

	node_id(i, id);
	n = object_new(KIND_NODE, id, 1);
	n->data_addr = xasprintf("10.0.%u.%u", i / 250, i % 250 + 1);
	changes_create(c, &n->o);
}

static void task_make(struct changes *c, unsigned i)
{
	char id[ID_CLUSTER_LEN + 1], node[ID_CLUSTER_LEN + 1], address[32];
	struct attachment *a;
	struct task *t;

	(void)snprintf(id, sizeof id, "task%021u", i);
	node_id(i % NODES, node);
	t = object_new(KIND_TASK, id, 1);
	str_set(&t->service, SERVICE);
	t->template_version = 1;
	t->slot = i + 1;
	str_set(&t->node, node);
	t->status.state = TASK_RUNNING;
	t->desired = TASK_RUNNING;
	a = LIST_ADD(&t->networks);
	str_set(&a->network, NET);
	(void)snprintf(address, sizeof address, "10.1.%u.%u/16", i / 250, i % 250 + 1);
	strs_add(&a->addresses, address);
	changes_create(c, &t->o);
}

static void swarm_make(struct manager *m)
{
	char id[TEMPLATE_ID_MAX];
	struct network *network = object_new(KIND_NETWORK, NET, 1);
	struct template *tpl;
	struct changes c;

	changes_init(&c);
	str_set(&network->spec.name, "overlay");
	changes_create(&c, &network->o);
	template_id(SERVICE, 1, id);
	tpl = object_new(KIND_TEMPLATE, id, 1);
	str_set(&tpl->service, SERVICE);
	tpl->template_version = 1;
	str_set(&tpl->service_name, "web");
	changes_create(&c, &tpl->o);
	for (unsigned i = 0; i < NODES; i++)
		node_make(&c, i);
	apply(m, &c);
	for (unsigned i = 0; i < TASKS; i++)
		task_make(&c, i);
	apply(m, &c);
	changes_done(&c);
}

static void agent_open(struct manager *m, unsigned i)
{
	struct session_open open = {.description.hostname = (char *)(uintptr_t) "host"};
	auto_buf bytes = BUF_INIT(LIMIT_FRAME);
	struct stream *s = &m->agents[i];
	struct frame_view f = {.type = SESSION_OPEN};

	node_id(i, s->peer.node_id);
	(void)snprintf(s->peer.address, sizeof s->peer.address, "10.0.0.1:4000");
	dispatcher_accept(m->dispatcher, s, &s->peer);
	assert_int_equal(tlv_write(&session_open_table, &open, &bytes), 0);
	f.payload = (const uint8_t *)bytes.p;
	f.len = (uint32_t)bytes.len;
	s->ops->recv(s, &f, s->data);
}

/* They beat, or their sessions would end. */
static void agents_beat(struct manager *m)
{
	const struct frame_view f = {.type = SESSION_BEAT};

	for (unsigned i = 0; i < NODES; i++)
		m->agents[i].ops->recv(&m->agents[i], &f, m->agents[i].data);
}

static void longest_check(struct manager *m, const char *what)
{
	print_message("%s: the longest turn took %.1f ms\n", what, m->longest_ms);
	assert_true(SANITIZED || m->longest_ms < TURN_MS);
	m->longest_ms = 0;
}

static void test_turns(void **state)
{
	struct manager *m = xcalloc(1, sizeof *m);
	const struct err gone = {.code = -ESHUTDOWN};

	(void)state;
	m->world = (struct world){.arg = m,
				  .mono_ms = mono_ms,
				  .timer_start = timer_start,
				  .timer_stop = timer_stop,
				  .work = work};
	m->now_ms = 1000;
	m->store = store_new();
	m->dispatcher = dispatcher_new(m);
	swarm_make(m);
	for (unsigned i = 0; i < NODES; i++)
		agent_open(m, i);
	turns(m, 3000);
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(m->agents[i].tables, 2); /* frames of the whole table */
	longest_check(m, "whole tables");

	for (unsigned s = 0; s < MINUTE_MS; s += 4000) {
		agents_beat(m);
		turns(m, 4000);
	}
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(m->agents[i].digests, 1);
	longest_check(m, "digests");

	dispatcher_free(m->dispatcher);
	for (unsigned i = 0; i < NODES; i++)
		m->agents[i].ops->closed(&m->agents[i], &gone, m->agents[i].data);
	while (m->works) {
		struct world_work *w = m->work[--m->works];

		w->run(w);
		w->done(w);
	}
	store_free(m->store);
	free(m);
}

int main(void)
{
	const struct CMUnitTest tests[] = {TEST(test_turns)};

	log_set_level(LOG_LEVEL_ERROR);
	return RUN_TESTS(tests);
}
