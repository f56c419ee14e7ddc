/*
 * Nodes that send what the script says.
 *
 * On its own, a peer only sends heartbeats and installs the worker certificates that it gets.
 */
#include <inttypes.h>

#include "base/crypt/x509_ca.h"
#include "base/limits/crypt.h"
#include "fuzz/stateful/stateful.h"
#include "model/value/token.h"
#include "model/wire/join.h"

#define DAEMON_ADDRESS "10.0.0.1:" HOST_PORT /* on the simulated network */
#define STEP_MS 50
#define BEAT_MS 1000

struct peer {
	struct host *host;
	struct stream_hub *hub;
	struct pkey *key;
	char node[ID_CLUSTER_LEN + 1];
	struct stream *streams[STREAM_UI + 1]; /* the latest of each purpose */
	struct sim_event *beat;
	uint64_t active_until; /* when its last message has surely arrived */
	bool mute;
};

static struct peer peers[PEERS_MAX];

static struct peer *peer_find(const char *who)
{
	bool valid = who[0] == 'w' && who[1] >= '1' && who[1] < '1' + PEERS_MAX && !who[2];

	return valid ? &peers[who[1] - '1'] : NULL;
}

const char *peer_node(const char *who)
{
	return peer_find(who) ? peer_find(who)->node : NULL;
}

bool peer_is_bystander(const char *node)
{
	for (const struct peer *p = peers; p < peers + PEERS_MAX; p++)
		if (rig->sim.now > p->active_until && strcmp(p->node, node) == 0)
			return true;
	return false;
}

/* ---- Receiving ---- */

/* A manager is trusted with everything, so a peer never becomes one. */
static void identity_install(struct peer *p, const char *cert, const char *roots)
{
	auto_certs chain = {0}, trusted = {0};
	struct tls_identity *identity;

	if (!cert)
		return;
	if (certs_read(cert, strlen(cert), &chain, NULL) < 0 ||
	    certs_read(roots, strlen(roots), &trusted, NULL) < 0 ||
	    cert_info(chain.v[0])->role != CERT_ROLE_WORKER ||
	    tls_identity_new(p->key, &chain, &trusted, &identity, NULL) < 0)
		return;
	(void)snprintf(p->node, sizeof p->node, "%.*s", ID_CLUSTER_LEN,
		       cert_info(chain.v[0])->common_name);
	stream_hub_set_identity(p->hub, identity);
	tls_identity_unref(identity);
}

static void on_joined(struct peer *p, const void *message)
{
	const struct join_answer *a = message;

	script_trace("< %s joins: %d %s", p->host->node.name, a->status, str_or_empty(a->message));
	identity_install(p, a->cert, a->roots);
}

static void on_cert(struct peer *p, const void *message)
{
	const struct session_cert *c = message;

	identity_install(p, c->cert, c->roots);
}

static void on_data(struct peer *p, const void *message)
{
	auto_free char *name = xasprintf("ticket-w%u", p->host->node.place);

	script_set(name, ((const struct data_request *)message)->ticket);
}

static void on_share(struct peer *p, const void *message)
{
	auto_free char *query = xasprintf("%" PRIu64, ((const struct share_order *)message)->query);

	script_set("query", query);
}

static void on_frame(struct stream *s, const struct frame_view *f, void *data)
{
	static const struct handler {
		enum stream_purpose purpose;
		uint16_t frame;
		const struct table *table;
		void (*handle)(struct peer *p, const void *message);
	} handlers[] = {
		{STREAM_JOIN, JOIN_ANSWER, &join_answer_table, on_joined},
		{STREAM_SESSION, SESSION_CERT, &session_cert_table, on_cert},
		{STREAM_SESSION, SESSION_DATA, &data_request_table, on_data},
		{STREAM_SESSION, SESSION_SHARE, &share_order_table, on_share},
	};

	for (const struct handler *h = handlers; h < handlers + ARRAY_LEN(handlers); h++) {
		void *message;

		if (h->purpose != stream_peer(s)->purpose || h->frame != f->type)
			continue;
		message = xcalloc(1, h->table->size);
		if (tlv_read(h->table, f->payload, f->len, message, NULL) < 0)
			script_fail("the manager sent an invalid %s", h->table->name);
		h->handle(data, message);
		table_free(h->table, message);
	}
}

static void on_open(struct stream *s, void *data)
{
	if (stream_peer(s)->purpose == STREAM_RAFT || stream_peer(s)->purpose == STREAM_CONTROL)
		script_fail("a worker has opened a stream that is for managers");
}

static void on_closed(struct stream *s, const struct err *why, void *data)
{
	struct peer *p = data;

	script_trace("< a stream of %s closes: %s", p->host->node.name, why->msg);
	for (size_t i = 0; i < ARRAY_LEN(p->streams); i++)
		if (p->streams[i] == s)
			p->streams[i] = NULL;
}

/* ---- Sending ---- */

static void beat_fire(void *arg)
{
	struct peer *p = arg;

	if (p->streams[STREAM_SESSION] && !p->mute)
		(void)stream_send_copy(p->streams[STREAM_SESSION], SESSION_BEAT, NULL, 0);
	p->beat = sim_after(&rig->sim, BEAT_MS * SIM_MS, &p->host->node, beat_fire, NULL, p);
}

static void peer_open(struct peer *p)
{
	p->host = rig->hosts[1 + (p - peers)];
	p->hub = stream_hub_new(
		&p->host->loop,
		&(struct stream_hub_conf){.features = UINT64_MAX,
					  .machine = {.host = p->host->node.place, .boot = 1}});
	(void)pkey_new(&p->key, NULL);
	beat_fire(p);
}

static void peer_send(struct peer *p, const struct message_type *m, const struct cluster *c,
		      const struct buf *payload)
{
	static const struct stream_ops ops = {
		.open = on_open, .recv = on_frame, .closed = on_closed};
	struct stream_target target = {.address = DAEMON_ADDRESS, .purpose = m->purpose};
	struct stream **s = &p->streams[m->purpose];
	struct err e = ERR_INIT;
	struct join_token token;

	if (m->purpose == STREAM_JOIN && join_token_parse(c->tokens.worker, &token, &e) == 0)
		target.root_sha256 = token.root_sha256;
	if ((!m->first && *s) || stream_connect(p->hub, &target, &ops, p, s, &e) == 0)
		(void)stream_send_copy(*s, m->frame, payload->p, payload->len);
}

static void member_replace(json_t *body, const char *key, const char *word, const char *value)
{
	if (strcmp(str_or_empty(json_string_value(json_object_get(body, key))), word) == 0)
		(void)json_object_set_new(body, key, json_string(value));
}

static void message_send(struct peer *p, const struct message_type *m, const struct cluster *c,
			 const char *text)
{
	json_auto_t *body = m->table ? json_loads(text, JSON_ALLOW_NUL, NULL) : NULL;
	auto_buf payload = BUF_INIT(TEXT_MAX), csr = BUF_INIT(LIMIT_PEM);

	(void)csr_new(p->key, &csr, NULL);
	member_replace(body, "csr", "own", buf_text(&csr));
	member_replace(body, "token", "worker", c->tokens.worker);
	member_replace(body, "token", "manager", c->tokens.manager);
	if (body)
		message_encode(m->table, body, &payload);
	else
		(void)buf_adds(&payload, text);
	peer_send(p, m, c, &payload);
}

/* Reports that each of the peer's tasks has reached its desired state. */
static void tasks_obey(struct peer *p, const struct cluster *c)
{
	auto_buf payload = BUF_INIT(TEXT_MAX);
	struct session_status status = {0};
	const struct task *t;
	struct store_walk w;

	for (store_walk_node_tasks(&w, daemon_store(), p->node); (t = store_walk_next(&w));)
		*LIST_ADD(&status.reports) = (struct session_report){
			.task = xstrdup(t->o.id),
			.status = {.timestamp = clock_wall_ns(),
				   .state =
					   t->desired > TASK_RUNNING ? TASK_SHUTDOWN : t->desired}};
	(void)tlv_write(&session_status_table, &status, &payload);
	table_done(&session_status_table, &status);
	peer_send(p, message_type_find("status"), c, &payload);
}

static bool stream_reset(struct stream *s, void *unused)
{
	stream_abort(s);
	return true;
}

bool peer_step(const char *who, char *line)
{
	const struct cluster *c = daemon_store() ? store_cluster(daemon_store()) : NULL;
	struct peer *p = peer_find(who);
	const char *verb;

	if (!p || !c)
		return p;
	verb = script_word(&line);
	p->active_until = rig->sim.now + STEP_MS * SIM_MS;
	if (!p->hub)
		peer_open(p);
	rig->sim.running = &p->host->node;
	p->mute = strcmp(verb, "mute") == 0;
	if (strcmp(verb, "close") == 0)
		stream_hub_each(p->hub, NULL, stream_reset, NULL);
	else if (strcmp(verb, "obey") == 0)
		tasks_obey(p, c);
	else if (message_type_find(verb))
		message_send(p, message_type_find(verb), c, line);
	rig->sim.running = &daemon_host()->node;
	(void)simulation_run(script_pace(STEP_MS), NULL, NULL);
	return true;
}

static bool data_stream_reset(struct stream *s, void *unused)
{
	return stream_peer(s)->purpose != STREAM_DATA || stream_reset(s, NULL);
}

void peers_end_data(void)
{
	for (const struct peer *p = peers; p < peers + PEERS_MAX; p++)
		if (p->hub)
			stream_hub_each(p->hub, NULL, data_stream_reset, NULL);
}

static void hub_closed(void *arg)
{
	struct peer *p = arg;

	pkey_unref(p->key);
	*p = (struct peer){0};
}

void peers_close(void)
{
	for (struct peer *p = peers; p < peers + PEERS_MAX; p++) {
		if (!p->hub)
			continue;
		sim_cancel(&rig->sim, p->beat);
		stream_hub_close(p->hub, hub_closed, p);
	}
}
