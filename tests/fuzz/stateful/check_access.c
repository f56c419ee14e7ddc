/*
 * Invariants of access: what tokens and nodes may change, and what nodes may receive.
 *
 * The rules are stated here a second time, without manager/access, so that a fault there shows.
 */
#include <fnmatch.h>

#include "fuzz/stateful/stateful.h"
#include "manager/control/access/control_audit.h"
#include "model/swarm/crash.h"
#include "model/swarm/dismissal.h"

#define STACK_LABEL "com.docker.stack.namespace"

/* The address of the client that proposed a change, by "VERSION KIND ID". */
static struct strmap proposers;

static bool text_equal(const char *a, const char *b)
{
	return a && b && strcmp(a, b) == 0;
}

/* Any request may raise the feature level. */
static bool only_raises_level(const struct object *old, const struct object *cur)
{
	struct cluster rest;

	if (!old || !cur || cur->kind != KIND_CLUSTER)
		return false;
	rest = *(const struct cluster *)cur;
	rest.o = *old;
	rest.feature_level = ((const struct cluster *)old)->feature_level;
	return table_equal(&cluster_table, &rest, old);
}

/* ---- Changes by tokens ---- */

static char *stack_of(const struct store *s, const struct object *o)
{
	const struct strmap *labels = NULL;

	if (o->kind == KIND_STACK || o->kind == KIND_STACK_FOLLOW)
		return xstrdup(o->id);
	if (o->kind == KIND_DISMISSAL)
		return xstrdup(((const struct dismissal *)o)->stack);
	if (o->kind == KIND_STACK_VERSION)
		return xstrndup(o->id, (size_t)(strrchr(o->id, '.') - o->id));
	if (o->kind == KIND_SERVICE) {
		labels = &((const struct service *)o)->spec.labels;
	} else if (o->kind == KIND_NETWORK) {
		labels = &((const struct network *)o)->spec.labels;
	} else if (o->kind == KIND_SECRET || o->kind == KIND_CONFIG) {
		labels = &((const struct secret *)o)->spec.labels;
	} else if (o->kind == KIND_TEMPLATE) {
		const struct template *t = (const struct template *)o;
		const struct service *svc = store_service(s, t->service);

		labels = svc ? &svc->spec.labels : &t->service_labels;
	}
	return labels ? xstrdup(strmap_get(labels, STACK_LABEL)) : NULL;
}

static void token_change_check(const struct store *s, const struct access_token *t,
			       const struct object *o)
{
	auto_free char *stack = NULL;

	/* These accompany a change of their service, which is checked. */
	if (!o || o->kind == KIND_SERVICE_VERSION || o->kind == KIND_BINDINGS ||
	    o->kind == KIND_REMOVED_SERVICE || o->kind == KIND_PAUSE || o->kind == KIND_CRASHES)
		return;
	stack = stack_of(s, o);
	STRS_EACH (pattern, &t->spec.stacks)
		if (stack && t->spec.role == ACCESS_DEPLOY && fnmatch(pattern, stack, 0) == 0)
			return;
	script_fail("token %s changes %s %s of stack \"%s\"", t->spec.name,
		    object_kind_name(o->kind), o->id, str_or_empty(stack));
}

/* ---- Changes by nodes ---- */

static bool op_is_from_node(uint32_t op)
{
	return op == CONTROL_TASK_STATUS || op == CONTROL_NODE_SEEN || op == CONTROL_NODE_LEFT ||
	       op == CONTROL_NODE_CERTIFY || op == CONTROL_NODE_REGISTRATIONS;
}

static bool only_changes_status(const struct task *old, const struct task *cur)
{
	struct task rest = *cur;

	rest.o = old->o;
	rest.status = old->status;
	rest.ended = old->ended;
	rest.evicted = old->evicted;
	return cur->status.state >= old->status.state && table_equal(&task_table, &rest, old);
}

/* The report of a task shows where its service keeps data. */
static bool only_records_data(const struct store *s, const char *node, const struct service *old,
			      const struct service *cur)
{
	struct service rest = *cur;
	const struct task *t;
	struct store_walk w;

	rest.o = old->o;
	rest.facts = old->facts;
	rest.sticky = old->sticky;
	for (store_walk_service_tasks(&w, s, old->o.id); (t = store_walk_next(&w));)
		if (text_equal(t->node, node))
			return table_equal(&service_table, &rest, old);
	return false;
}

static bool node_may_change(const struct store *s, const char *node, const void *old,
			    const void *cur)
{
	const struct object *o = old ? old : cur;

	switch (o->kind) {
	case KIND_NODE:
		return old && cur && text_equal(o->id, node) &&
		       table_equal(&node_spec_table, &((const struct node *)old)->spec,
				   &((const struct node *)cur)->spec);
	case KIND_NODE_VOLUMES:
		return text_equal(o->id, node);
	case KIND_CRASHES: {
		const struct service_crashes *c = cur;

		return c && ((c->confirmed && text_equal(c->confirmed->node, node)) ||
			     (c->provisional && text_equal(c->provisional->node, node)));
	}
	case KIND_REGISTRATION:
		return text_equal(((const struct registration *)o)->node, node);
	case KIND_SERVICE:
		return old && cur && only_records_data(s, node, old, cur);
	case KIND_TASK:
		return old && text_equal(((const struct task *)o)->node, node) &&
		       (cur ? only_changes_status(old, cur) : !task_is_wanted(old));
	default:
		return false;
	}
}

/* A description may be stored long after its message, so its sender is not known here. */
WRAPS(manager_control);
struct manager_call *__wrap_manager_control(struct manager *m, const struct control_request *r,
					    control_done done, void *arg)
{
	if (op_is_from_node(r->op) && r->op != CONTROL_NODE_SEEN && peer_is_bystander(r->id))
		script_fail("another node makes request %u in the name of %s", r->op, r->id);
	return __real_manager_control(m, r, done, arg);
}

/* ---- All changes ---- */

static char *change_key(const struct store *s, enum object_kind kind, const char *id)
{
	return xasprintf("%llu %d %s", (unsigned long long)store_version(s), (int)kind, id);
}

static void change_verify(const struct store *s, const struct control_request *r,
			  const struct change *change)
{
	const struct object *old = store_get(s, change->kind, change->id);
	auto_free char *key = change_key(s, change->kind, change->id);
	const struct access_token *t;

	/* The API's CA is created by whichever request needs it first. */
	if (change->kind == KIND_AUDIT ||
	    (change->kind == KIND_API_CA && !store_count(s, KIND_API_CA)))
		return;
	if (r->caller && r->caller->address)
		strmap_set(&proposers, key, r->caller->address);
	if (only_raises_level(old, change->object))
		return;
	if (op_is_from_node(r->op) && !node_may_change(s, r->id, old, change->object))
		script_fail("node %s changes %s %s", r->id, object_kind_name(change->kind),
			    change->id);
	if (!r->caller || !r->caller->token)
		return;
	t = (const struct access_token *)store_get(s, KIND_TOKEN, r->caller->token);
	if (!t)
		script_fail("a revoked token changes %s", change->id);
	if (t->spec.role != ACCESS_ADMIN) {
		token_change_check(s, t, old);
		token_change_check(s, t, change->object);
	}
}

/* The leader calls this with the changes of each request that it has accepted. */
WRAPS(control_audit);
bool __wrap_control_audit(struct control *c, const struct control_request *r, size_t from)
{
	for (size_t i = from; i < c->out->n; i++)
		change_verify(c->view, r, &c->out->v[i]);
	return __real_control_audit(c, r, from);
}

static void on_committed(void *store, const struct object *old, const struct object *cur)
{
	const struct object *o = cur ? cur : old;
	auto_free char *key = change_key(store, o->kind, o->id);

	script_trace("  %s %s %s",
		     !old  ? "created"
		     : cur ? "updated"
			   : "deleted",
		     object_kind_name(o->kind), o->id);
	if (strmap_get(&proposers, key))
		client_wrote(strmap_get(&proposers, key));
}

void check_access_attach(struct store *from, struct store *to)
{
	static struct store_watch watch = {.changed = on_committed};

	if (from)
		store_watch_remove(from, &watch);
	strmap_done(&proposers);
	watch.arg = to;
	if (to)
		store_watch_add(to, &watch);
}

/* ---- What the manager sends ---- */

void check_no_keys(const char *recipient, const void *p, size_t n)
{
	const struct cluster *c = daemon_store() ? store_cluster(daemon_store()) : NULL;

	if (c && n &&
	    ((c->root_key.n && memmem(p, n, c->root_key.p, c->root_key.n)) ||
	     (c->unlock_key.n && memmem(p, n, c->unlock_key.p, c->unlock_key.n)) ||
	     memmem(p, n, c->tokens.manager, strlen(c->tokens.manager))))
		script_fail("%s receives a key of the swarm", recipient);
}

static bool node_uses_secret(const struct store *s, const char *node, const char *id)
{
	const struct task *t;
	struct store_walk w;
	bool used = false;

	for (store_walk_node_tasks(&w, s, node); (t = store_walk_next(&w));) {
		const struct container_spec *spec =
			store_template(s, t->service, t->template_version)->spec.container;

		if (task_state_final(t->status.state))
			continue;
		LIST_EACH (r, &spec->secrets)
			used = used || text_equal(r->id, id);
		LIST_EACH (r, &spec->configs)
			used = used || text_equal(r->id, id);
	}
	return used;
}

static void secret_verify(const char *node, const void *p, size_t n)
{
	struct session_secret secret = {0};

	if (tlv_read(&session_secret_table, p, n, &secret, NULL) < 0 ||
	    !node_uses_secret(daemon_store(), node, secret.id))
		script_fail("node %s receives a secret that none of its tasks uses", node);
	table_done(&session_secret_table, &secret);
}

/* A template has the service's environment and its registry credentials. */
static void assignment_verify(const char *node, const void *p, size_t n)
{
	struct session_assign a = {0};

	if (tlv_read(&session_assign_table, p, n, &a, NULL) < 0)
		script_fail("node %s receives an invalid assignment", node);
	LIST_EACH (t, &a.tasks)
		if (!text_equal(t->node, node))
			script_fail("node %s receives task %s of another node", node, t->o.id);
	LIST_EACH (template, &a.templates) {
		const struct task *t;
		struct store_walk w;

		store_walk_node_tasks(&w, daemon_store(), node);
		while ((t = store_walk_next(&w)) && !text_equal(t->service, template->service))
			;
		if (!t)
			script_fail("node %s receives the unused template %s", node,
				    template->o.id);
	}
	table_done(&session_assign_table, &a);
}

static void frame_verify(const struct stream *s, uint16_t type, const void *p, size_t n)
{
	const struct stream_peer *to = stream_peer(s);
	const struct node *node;

	if (host_running() != daemon_host() || !daemon_store() || to->purpose == STREAM_JOIN)
		return;
	node = store_node(daemon_store(), to->node_id);
	if (!node || node->spec.role != ROLE_MANAGER)
		check_no_keys(to->node_id, p, n);
	if (to->purpose == STREAM_SESSION && type == SESSION_SECRET)
		secret_verify(to->node_id, p, n);
	if (to->purpose == STREAM_SESSION && type == SESSION_ASSIGN)
		assignment_verify(to->node_id, p, n);
}

WRAPS(stream_send);
int __wrap_stream_send(struct stream *s, struct frame *f)
{
	frame_verify(s, f->type, f->payload, f->len);
	return __real_stream_send(s, f);
}

WRAPS(stream_send_copy);
int __wrap_stream_send_copy(struct stream *s, uint16_t type, const void *p, size_t n)
{
	frame_verify(s, type, p, n);
	return __real_stream_send_copy(s, type, p, n);
}

/* Peers always read, so only a message that exceeds a frame can end a session in this way. */
WRAPS(stream_close);
void __wrap_stream_close(struct stream *s, int code, const char *reason)
{
	if (code == -ENOBUFS && stream_is_open(s) && stream_peer(s)->purpose == STREAM_SESSION)
		script_fail("node %s loses its session: %s", stream_peer(s)->node_id, reason);
	__real_stream_close(s, code, reason);
}
