/*
 * The problems of the tunnels between nodes. See tunnel_problems.h.
 */
#include "manager/problems/tunnel_problems.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "manager/session/usage.h"
#include "model/problem/reason.h"

#define DATA_PORT 4789u

/* Names what a firewall must allow. Two nodes choose their cipher as keyring_cipher() does. */
static char *transport_name(const struct store *s, const struct node *a, const struct node *b,
			    uint32_t kind)
{
	const struct tunnel_end *ends[] = {a->description.tunnel, b->description.tunnel};
	const struct cluster *c = store_cluster(s);
	uint32_t port = c && c->data_port ? c->data_port : DATA_PORT;

	if (kind == TUNNEL_PLAIN)
		return xasprintf("UDP port %" PRIu32, port);
	if (ends[0] && ends[1] && ends[0]->wireguard.n && ends[1]->wireguard.n)
		return xasprintf("UDP port %" PRIu32 " (WireGuard)",
				 port < UINT16_MAX ? port + 1 : port - 1);
	return xstrdup("IP protocol 50 (ESP)");
}

/* The problem belongs to the node that joined later, whichever of the two has reported it. */
static void pair_report(struct tunnel_survey *v, const struct store *s, const struct node *older,
			const struct node *newer, const struct tunnel_loss *loss, bool used,
			const struct problem_sink *sink)
{
	const bool encrypted = loss->kind == TUNNEL_ENCRYPTED;
	auto_free char *key = xasprintf("%s%s", older->o.id, encrypted ? "-encrypted" : "");
	auto_free char *pair = xasprintf("%s/%s", newer->o.id, key);
	auto_free char *transport = transport_name(s, older, newer, loss->kind);
	auto_free char *message = xasprintf(
		"%s on %s between %s and %s are lost in one or both directions, so overlay "
		"networks and published ports %s between these nodes.",
		loss->size ? "Full-size test packets" : "Test packets", transport,
		str_or_empty(older->data_addr), str_or_empty(newer->data_addr),
		used ? "fail" : "will fail");
	auto_free char *advice =
		loss->size ? xasprintf("Lower the MTU of the nodes' interfaces to that of the "
				       "network between them, or let that network carry VXLAN "
				       "packets of %" PRIu32 " bytes.",
				       loss->size)
			   : xasprintf("Allow %s between both addresses, in both directions. Check "
				       "the provider's firewall and those on the hosts.",
				       transport);
	const struct problem_draft d = {.code = loss->size ? PROBLEM_TUNNEL_MTU
							   : PROBLEM_TUNNEL_BLOCKED,
					.critical = used,
					.object = &newer->o,
					.key = key,
					.message = message,
					.advice = advice};

	if (idset_add(&v->pairs, pair) && sink)
		problem_report(sink, &d, "The %stunnel between %s and %s %s",
			       encrypted ? "encrypted " : "", problem_node_name(s, older).text,
			       problem_node_name(s, newer).text,
			       loss->size ? "loses large packets" : "is blocked");
}

void tunnel_problems(struct tunnel_survey *v, const struct store *s, const struct usage *usage,
		     const struct node *n, const struct problem_sink *sink)
{
	const struct tunnel_report *own = usage_tunnels(usage, n);

	for (size_t i = 0; own && i < own->failed.n; i++) {
		const struct tunnel_loss *loss = &own->failed.v[i];
		const struct node *peer = store_node(s, loss->node);
		const struct tunnel_report *other = usage_tunnels(usage, peer);
		bool older, used;

		if (!loss->confirmed || !other || peer == n)
			continue;
		older = n->o.created != peer->o.created ? n->o.created < peer->o.created
							: strcmp(n->o.id, peer->o.id) < 0;
		used = own->used & other->used & 1u << loss->kind;
		pair_report(v, s, older ? n : peer, older ? peer : n, loss, used, sink);
		if (used) {
			(void)idset_add(&v->nodes, n->o.id);
			(void)idset_add(&v->nodes, peer->o.id);
		}
	}
}

const char *tunnel_advice(const struct tunnel_survey *v, const struct store *s,
			  const struct problem *p)
{
	static const char *const symptoms[] = {REASON_UNREADY, REASON_UNHEALTHY,
					       REASON_HEALTH_PENDING, REASON_EXITED};
	const struct task *t = p->task && p->reason ? store_task(s, p->task) : NULL;

	if (!t || !t->node || !t->networks.n || !idset_has(&v->nodes, t->node))
		return NULL;
	for (size_t i = 0; i < ARRAY_LEN(symptoms); i++)
		if (strcmp(p->reason, symptoms[i]) == 0)
			return "Repair the tunnel of the task's node first: the task may be unable "
			       "to reach services on another node. `shoal status` has the details.";
	return NULL;
}

void tunnel_survey_done(struct tunnel_survey *v)
{
	idset_done(&v->pairs);
	idset_done(&v->nodes);
}
