/*
 * Overlay leases for standalone containers. See network_leases.h and agent/engine/engine_lease.h.
 */
#include "agent/network/endpoint/network_leases.h"

#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_encryption.h"
#include "agent/engine/engine_lease.h"
#include "agent/network/state/hostnet.h"
#include "agent/network/state/network_op.h"
#include "agent/network/state/sandbox.h"
#include "base/limits/network/network.h"
#include "base/log.h"
#include "model/value/sysctls.h"

#define REQUEST_RETRY_MS 500

/* A caller that is waiting for the managers. */
struct lease_wait {
	struct container *c; /* wait for its leases; if NULL, for a response to `sequence` */
	uint64_t sequence;
	uint64_t until_ms;
	struct err err;
	engine_done done;
	void *arg;
	struct lease_wait *next;
};

/*
 * A requested or granted lease. Once granted, the request holds the network ID and the addresses,
 * so that managers who have lost the lease can grant the same one again.
 */
struct lease_claim {
	struct lease_request request;
	char container[ID_HOST_LEN + 1];
	struct lease_wait *wait; /* NULL once granted */
	bool disowned;           /* the managers now reject it, and this has been logged */
	UT_hash_handle hh;       /* keyed by endpoint ID */
};

struct leases {
	struct networks *nets;
	engine_leases_request *send;
	void *arg;
	enum lease_session session;
	struct lease_claim *claims;
	struct lease_wait *waits;
	uint64_t sequence; /* incremented whenever the claims change */
	uint64_t acknowledged;
	bool differs; /* the managers' list may differ from ours */
};

static void leases_fire(uv_timer_t *timer);

/* Makes the timer fire within `ms`. Changes in one event loop iteration are sent together. */
static void leases_within(struct leases *all, uint64_t ms)
{
	uv_timer_t *timer = &all->nets->lease_timer;

	if (!uv_is_active((uv_handle_t *)timer) || uv_timer_get_due_in(timer) > ms)
		(void)uv_timer_start(timer, leases_fire, ms, 0);
}

static void leases_changed(struct leases *all)
{
	all->sequence++;
	all->differs = true;
	leases_within(all, 0);
}

/* Claims */

static struct lease_claim *lease_claim_add(struct leases *all, const struct container *c,
					   const struct endpoint_settings *s, const char *endpoint,
					   const char *network)
{
	struct lease_claim *claim = xcalloc(1, sizeof *claim);
	struct lease_request *w = &claim->request;
	auto_free char *id = xstrndup(c->id, 12);

	(void)snprintf(claim->container, sizeof claim->container, "%s", c->id);
	w->endpoint = xstrdup(endpoint);
	w->network = xstrdup(network);
	w->name = xstrdup(c->name);
	w->ipv6_off = sysctls_disable_ipv6(&c->host.sysctls);
	for (size_t i = 0; s && i < s->aliases.n; i++)
		strs_add(&w->aliases, s->aliases.v[i]);
	strs_add(&w->aliases, id);
	if (str_is_set(c->config.hostname) && !strs_has(&w->aliases, c->config.hostname))
		strs_add(&w->aliases, c->config.hostname);
	HASH_ADD_KEYPTR(hh, all->claims, w->endpoint, strlen(w->endpoint), claim);
	return claim;
}

static void lease_claim_free(struct leases *all, struct lease_claim *claim)
{
	HASH_DEL(all->claims, claim);
	table_done(&lease_request_table, &claim->request);
	free(claim);
}

const struct lease_request *lease_granted(const struct networks *nets, const char *container,
					  const char *network)
{
	for (const struct lease_claim *claim = nets->leases->claims; claim; claim = claim->hh.next)
		if (!claim->wait && strcmp(claim->container, container) == 0 &&
		    strcmp(claim->request.network, network) == 0)
			return &claim->request;
	return NULL;
}

bool leases_return(struct networks *nets, const struct container *c, bool all)
{
	struct lease_claim *claim, *next;
	bool any = false;

	HASH_ITER (hh, nets->leases->claims, claim, next) {
		if (strcmp(claim->container, c->id) != 0 ||
		    (!all && settings_of(c, claim->request.network)))
			continue;
		lease_claim_free(nets->leases, claim);
		any = true;
	}
	if (any)
		leases_changed(nets->leases);
	return any;
}

void leases_withdraw_names(struct networks *nets, const struct container *c)
{
	for (struct lease_claim *claim = nets->leases->claims; claim; claim = claim->hh.next) {
		if (strcmp(claim->container, c->id) != 0)
			continue;
		/* The managers reject a request without a name, and no client uses this one. */
		str_set(&claim->request.name, claim->request.endpoint);
		strs_done(&claim->request.aliases);
		leases_changed(nets->leases);
	}
}

void leases_renamed(struct networks *nets, const struct container *c)
{
	for (struct lease_claim *claim = nets->leases->claims; claim; claim = claim->hh.next) {
		if (strcmp(claim->container, c->id) != 0)
			continue;
		str_set(&claim->request.name, c->name);
		leases_changed(nets->leases);
	}
}

/* Waiting */

static struct lease_wait *lease_wait_new(struct leases *all, uint64_t ms, engine_done done,
					 void *arg)
{
	struct lease_wait *w = xcalloc(1, sizeof *w);

	w->sequence = all->sequence;
	w->until_ms = uv_now(all->nets->loop) + ms;
	w->done = done;
	w->arg = arg;
	w->next = all->waits;
	all->waits = w;
	return w;
}

/*
 * Finishes a wait whose leases are all granted, unless an encrypted network still lacks its keys.
 */
static bool lease_wait_keys(const struct leases *all, struct lease_wait *w, bool late)
{
	LIST_EACH (s, &w->c->networks.endpoints) {
		struct err e = ERR_INIT;
		int rc = engine_encryption_ready(all->nets->engine, str_or_empty(s->value.network),
						 &e);

		if (rc == -EINPROGRESS && !late)
			return false;
		if (rc < 0) {
			(void)err_set(&w->err, -EAGAIN, "%s", err_text(&e));
			break;
		}
	}
	return true;
}

/* Returns true if the wait is over. The result is in w->err. */
static bool lease_wait_is_over(const struct leases *all, struct lease_wait *w, bool too_early)
{
	bool late = uv_now(all->nets->loop) >= w->until_ms;
	const struct lease_claim *open = all->claims;

	if (!w->c)
		return late || all->session != LEASE_SESSION_OPEN ||
		       all->acknowledged >= w->sequence;
	while (open && open->wait != w)
		open = open->hh.next;
	if (w->err.code)
		return true;
	if (!open)
		return lease_wait_keys(all, w, late);
	if (too_early || all->session == LEASE_SESSION_TOO_OLD)
		(void)err_set(&w->err, -ENOENT,
			      "network %s not found on this host: standalone containers can attach "
			      "to swarm networks once all managers are upgraded",
			      open->request.network);
	else if (!all->send)
		(void)err_set(&w->err, -EAGAIN,
			      "Could not attach to network %s: it belongs to a swarm, and this "
			      "node is not in one, or is locked. Join or unlock the swarm, or "
			      "disconnect the container",
			      open->request.network);
	else if (late)
		(void)err_set(&w->err, -EAGAIN,
			      "Could not attach to network %s: it is not a local network, and the "
			      "swarm managers did not respond within %d seconds. Try again when "
			      "they are reachable",
			      open->request.network, LIMIT_LEASE_TAKE_MS / 1000);
	return w->err.code < 0;
}

static void lease_wait_end(struct leases *all, struct lease_wait *w)
{
	struct lease_claim *claim, *next;

	HASH_ITER (hh, all->claims, claim, next) {
		if (claim->wait != w)
			continue;
		lease_claim_free(all, claim);
		leases_changed(all);
	}
	network_reply(all->nets, w->done, w->arg, w->err.code, &w->err);
	free(w);
}

static void lease_waits_check(struct leases *all, bool too_early)
{
	for (struct lease_wait **at = &all->waits, *w; (w = *at);) {
		if (!lease_wait_is_over(all, w, too_early)) {
			at = &w->next;
			continue;
		}
		*at = w->next;
		lease_wait_end(all, w);
	}
	if (all->waits || (all->differs && all->session == LEASE_SESSION_OPEN))
		leases_within(all, REQUEST_RETRY_MS);
}

static void leases_fire(uv_timer_t *timer)
{
	struct leases *all = ((struct networks *)timer->data)->leases;
	struct lease_requests requests = {.sequence = all->sequence};

	if (all->differs && all->session == LEASE_SESSION_OPEN) {
		for (const struct lease_claim *claim = all->claims; claim; claim = claim->hh.next)
			*LIST_ADD(&requests.all) = claim->request; /* shallow copy */
		all->send(all->arg, &requests);
		free(requests.all.v);
	}
	lease_waits_check(all, false);
}

void leases_await(struct networks *nets, engine_done done, void *arg)
{
	(void)lease_wait_new(nets->leases, LIMIT_LEASE_RETURN_MS, done, arg);
	lease_waits_check(nets->leases, false);
}

/* Requesting */

bool leases_possible(const struct networks *nets)
{
	return nets->leases->send != NULL;
}

static bool lease_is_lacking(const struct networks *nets, const struct container *c,
			     const char *name, const char *id)
{
	struct engine_network_live *net = NULL;

	if (str_is_set(id)) {
		net = hostnet_find(nets, id);
		return (net ? hostnet_is(net, "overlay") : strlen(id) == ID_CLUSTER_LEN) &&
		       !lease_granted(nets, c->id, id);
	}
	return hostnet_resolve(nets, name, &net, NULL) == 0 ? hostnet_is(net, "overlay")
							    : leases_possible(nets);
}

/*
 * Requests the lease by network name, because the network may have been recreated since the last
 * run.
 */
static int lease_request(struct leases *all, struct lease_wait *w, const char *name,
			 const struct endpoint_settings *s)
{
	char endpoint[ID_HOST_LEN + 1];
	struct lease_claim *claim;

	if (HASH_COUNT(all->claims) >= LIMIT_NODE_LEASES)
		return err_set(&w->err, -ENOSPC,
			       "Could not attach to network %s: this node has reached the limit of "
			       "%d overlay endpoints for standalone containers. Use another node, "
			       "or a service",
			       name, LIMIT_NODE_LEASES);
	id_host(endpoint);
	claim = lease_claim_add(all, w->c, s, endpoint, name);
	claim->wait = w;
	claim->request.mac = xstrdup(s->mac_address);
	if (s->ipam && str_is_set(s->ipam->ip4))
		strs_add(&claim->request.addresses, s->ipam->ip4);
	if (s->ipam && str_is_set(s->ipam->ip6))
		strs_add(&claim->request.addresses, s->ipam->ip6);
	leases_changed(all);
	return lease_request_check(&claim->request, &w->err);
}

bool leases_take(struct networks *nets, struct container *c, engine_done done, void *arg)
{
	struct lease_wait *w = NULL;

	LIST_EACH (s, &c->networks.endpoints) {
		if (c->task || !lease_is_lacking(nets, c, s->key, s->value.network))
			continue;
		if (!w)
			w = lease_wait_new(nets->leases, LIMIT_LEASE_TAKE_MS, done, arg);
		w->c = c;
		if (lease_request(nets->leases, w, s->key, &s->value) < 0)
			break;
	}
	if (!w)
		return true;
	lease_waits_check(nets->leases, false);
	return false;
}

/* Responses from the managers */

static void lease_claim_grant(struct lease_claim *claim, const struct lease *l)
{
	struct lease_request *w = &claim->request;

	str_set(&MAP_GET(&claim->wait->c->networks.endpoints, w->network)->network, l->network);
	str_set(&w->network, l->network);
	strs_done(&w->addresses);
	STRS_EACH (cidr, &l->addresses) {
		auto_free char *address = xstrndup(cidr, strcspn(cidr, "/"));

		strs_add(&w->addresses, address);
	}
	claim->wait = NULL;
}

static void lease_claim_update(struct lease_claim *claim, const struct lease *l)
{
	if (claim->wait && l->status < 0) {
		(void)err_set(&claim->wait->err, l->status, "%s", str_or_empty(l->message));
	} else if (claim->wait && l->network && l->addresses.n) {
		lease_claim_grant(claim, l);
	} else if (l->status < 0 && !claim->disowned) {
		claim->disowned = true;
		log_error("the managers lost the overlay lease of container %s and cannot restore "
			  "it: %s. Other nodes cannot reach the container until it is restarted",
			  claim->request.name, str_or_empty(l->message));
	}
}

void engine_leases_update(struct engine *engine, const struct lease_list *list)
{
	struct leases *all = engine_networks_of(engine)->leases;
	bool behind = list->sequence < all->sequence;
	size_t same = 0;

	LIST_EACH (l, &list->all) {
		struct lease_claim *claim;

		HASH_FIND_STR(all->claims, str_or_empty(l->request.endpoint), claim);
		if (!claim)
			continue;
		lease_claim_update(claim, l);
		same += lease_names_equal(&claim->request, &l->request);
	}
	all->differs = behind || same != list->all.n || same != HASH_COUNT(all->claims);
	if (behind &&
	    list->sequence > all->acknowledged) /* the manager skipped our later requests */
		leases_within(all, 0);
	all->acknowledged = list->sequence;
	lease_waits_check(all, list->too_early && !behind);
}

/* A manager sends nothing unprompted if this node has no leases, so ask when a session opens. */
void engine_leases_session(struct engine *engine, enum lease_session state)
{
	struct leases *all = engine_networks_of(engine)->leases;
	bool opens = state == LEASE_SESSION_OPEN && all->session != state;

	all->session = all->send ? state : LEASE_SESSION_NONE;
	if (opens && (all->claims || all->differs))
		leases_changed(all);
	lease_waits_check(all, false);
}

void engine_leases_attach(struct engine *engine, engine_leases_request *send, void *arg)
{
	struct leases *all = engine_networks_of(engine)->leases;

	all->send = send;
	all->arg = arg;
	engine_leases_session(engine, LEASE_SESSION_NONE);
}

/* Opening and closing */

static void lease_claim_restore(struct leases *all, const struct container *c,
				const struct net_ep *ep)
{
	const char *network = ep->net->pub.id;
	struct lease_claim *claim =
		lease_claim_add(all, c, settings_of(c, network), ep->id, network);
	char ip[NET_IP_TEXT], mac[NET_MAC_TEXT];

	for (size_t at = 0; at < ARRAY_LEN(ep->ip); at++)
		if (ep->ip[at].ip.family)
			strs_add(&claim->request.addresses, net_ip_format(&ep->ip[at].ip, ip));
	if (!net_mac_is_zero(&ep->mac))
		claim->request.mac = xstrdup(net_mac_format(&ep->mac, mac));
}

void leases_open(struct networks *nets)
{
	struct container *c;

	nets->leases = xcalloc(1, sizeof *nets->leases);
	nets->leases->nets = nets;
	for (const struct net_sandbox *sandbox = nets->sandboxes; sandbox;
	     sandbox = sandbox->hh.next) {
		if (engine_container_find(nets->engine, sandbox->id, &c, NULL) < 0 || c->task)
			continue;
		LIST_EACH (ep, &sandbox->eps)
			if (hostnet_is((*ep)->net, "overlay"))
				lease_claim_restore(nets->leases, c, *ep);
	}
}

void leases_free(struct networks *nets)
{
	struct lease_claim *claim, *next;

	if (!nets->leases)
		return;
	HASH_ITER (hh, nets->leases->claims, claim, next)
		lease_claim_free(nets->leases, claim);
	free(nets->leases);
}
