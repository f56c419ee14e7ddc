/*
 * The life cycle of a trace and its paths. See trace.h.
 */
#include "agent/network/trace/trace.h"

#include <fcntl.h>
#include <string.h>

#include "agent/network/overlay/overlay.h"
#include "agent/network/state/network_op.h"
#include "base/limits/network/balancer.h"

struct path *path_new(struct trace *t, enum path_kind kind)
{
	const struct trace_target *target = &t->request.target;
	struct path *p;

	if (t->paths.n == LIMIT_TRACE_WAYS) {
		t->left_out++;
		return NULL;
	}
	p = xcalloc(1, sizeof *p);
	*p = (struct path){.trace = t,
			   .kind = kind,
			   .host = t->nets->host,
			   .data_ip = t->nets->data_ip,
			   .from = fcntl(t->nets->host.netns_fd, F_DUPFD_CLOEXEC, 0),
			   .family = target->ip.family ? target->ip.family : AF_INET};
	*LIST_ADD(&t->paths) = p;
	return p;
}

int trace_note_send(struct networks *nets, const struct trace_note *n)
{
	return nets->tracing.send ? nets->tracing.send(nets->tracing.arg, n) : -ENOTCONN;
}

void side_missed(struct path_end *end, const char *why)
{
	trace_finding_add(&end->side, "node", TRACE_UNCHECKED, "its side, because %s", why);
}

/*
 * Downgrades the remote node's failures to notes if all its ends answered. Replies outweigh what
 * rules and sockets suggest, because a task may redirect its port. But if another task there is
 * listening, that one may have answered the mesh probe, so an application failure stands.
 */
static void side_weigh(const struct path *p, struct path_end *end)
{
	bool listens = false;

	LIST_EACH (other, &p->ends)
		if (net_ip_equal(&other->tunnel, &end->tunnel) && !other->answered)
			return;
	LIST_EACH (hop, &end->side.hops)
		listens |= hop->state == TRACE_OK && strcmp(hop->kind, "program") == 0;
	LIST_EACH (hop, &end->side.hops)
		if (hop->state == TRACE_FAILED && (strcmp(hop->kind, "firewall") == 0 ||
						   (!listens && strcmp(hop->kind, "program") == 0)))
			hop->state = TRACE_NOTE;
}

/* Moves the remote nodes' findings for this path into the report. */
static void path_sides_report(struct path *p)
{
	LIST_EACH (end, &p->ends) {
		if (!end->leads)
			continue;
		if (end->request_number)
			side_missed(end, "no response came in time");
		side_weigh(p, end);
		end->side.title = xasprintf("The same path, as seen from %s", end->node);
		end->side.node = xstrdup(end->node_id);
		*LIST_ADD(&p->trace->report.ways) = end->side;
	}
}

void details_withhold(struct trace_way *findings, const char *advice)
{
	static const char *const plain[][2] = {
		{"tables", "the kernel differs from the managers' table"},
		{"firewall", "another program's nftables rule drops it"},
		{"forwarding", "IP forwarding is disabled"},
		{"conntrack", "the conntrack table is full, so new connections may be dropped"},
		{"encryption", "it cannot encrypt for the tracing node"},
	};

	LIST_EACH (hop, &findings->hops)
		for (size_t i = 0; i < ARRAY_LEN(plain); i++)
			if (hop->state != TRACE_OK && strcmp(hop->kind, plain[i][0]) == 0) {
				str_set(&hop->text, hop->state == TRACE_FAILED
							    ? plain[i][1]
							    : "not checked: a part of this hop");
				str_set(&hop->advice, advice);
			}
}

/* Frees everything except the findings, which the report now owns. */
static void path_free(struct path *p)
{
	LIST_EACH (end, &p->ends) {
		free(end->name);
		free(end->node);
		free(end->task);
		free(end->node_id);
		fd_close_at(&end->netns);
	}
	free(p->refusal);
	free(p->client);
	free(p->ends.v);
	free(p->peers.v);
	net_service_free(p->service);
	fd_close_at(&p->from);
	free(p);
}

static void trace_step(void *arg, int status, const struct err *e)
{
	struct trace *t = arg;

	if (--t->running)
		return;
	LIST_EACH (p, &t->paths) {
		*LIST_ADD(&t->report.ways) = (*p)->findings;
		path_sides_report(*p);
		path_free(*p);
	}
	if (t->left_out) {
		struct trace_way *rest = LIST_ADD(&t->report.ways);

		rest->title = xstrdup("Other ports and networks");
		trace_finding_add(rest, "port", TRACE_UNCHECKED, "%zu more were not tried",
				  t->left_out);
		trace_advise(rest, "specify the port or the address");
	}
	LIST_EACH (way, &t->report.ways)
		if (t->request.scope.n)
			details_withhold(way, "ask an admin to run this trace for the details");
	t->request.done(t->request.arg, &t->report);
	if (t->remote_request)
		t->nets->tracing.sides--;
	else
		t->nets->tracing.own--;
	table_free(&trace_note_table, t->remote_request);
	table_done(&trace_report_table, &t->report);
	free(t->paths.v);
	free(t);
}

void trace_hold(struct trace *t)
{
	t->running++;
	t->nets->busy++;
}

void trace_release(struct trace *t)
{
	struct networks *nets = t->nets;

	trace_step(t, 0, NULL);
	nets->busy--;
	nets->hooks->idle(nets);
}

static void path_run(struct job *job)
{
	struct path *p = container_of(job, struct path, job);

	if (!p->remote || *p->overlay)
		path_inspect(p);
	if (p->from >= 0)
		path_probe(p);
}

static void path_ended(struct job *job)
{
	struct path *p = container_of(job, struct path, job);
	struct networks *nets = p->trace->nets;
	const struct engine_network_live *net = overlay_find(nets, p->overlay);

	if (job->status < 0)
		trace_finding_add(&p->findings, "probe", TRACE_UNCHECKED, "this path: %s",
				  err_text(&job->err));
	if (net && net->up && overlay_table_version(net->table) != p->version) {
		trace_finding_add(&p->findings, "tables", TRACE_NOTE,
				  "the managers' table changed during the trace");
		trace_advise(&p->findings, "if a check failed, trace again");
	}
	trace_release(p->trace);
}

void trace_start(struct trace *t)
{
	LIST_EACH (p, &t->paths) {
		(*p)->job = (struct job){.mode = JOB_THREAD, .run = path_run, .done = path_ended};
		trace_hold(t);
		job_start(t->nets->loop, &(*p)->job);
	}
	t->running++;
	network_reply(t->nets, trace_step, t, 0, NULL);
}
