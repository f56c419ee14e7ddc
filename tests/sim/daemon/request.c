/*
 * Sending requests to simulated daemons and recording their results.
 */
#include "sim/daemon/request.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

static struct ask *asks;

/* Clients' reads and writes are not traced, because they would drown out everything else. */
static bool is_told(const struct ask *a)
{
	return a->kind != REQUEST_READ && (a->kind != REQUEST_CONTROL || a->told[0]);
}

static void request_tell(const struct ask *a, const char *what, const char *why)
{
	static const char *const names[] = {[REQUEST_INIT] = "init",
					    [REQUEST_JOIN] = "join",
					    [REQUEST_LEAVE] = "leave",
					    [REQUEST_RECOVER] = "recover",
					    [REQUEST_NEW_CLUSTER] = "init --force-new-cluster",
					    [REQUEST_RESTORE] = "restore"};

	if (is_told(a))
		sim_trace(&rig->sim, "operator at %s: %s%s%s%s %s", a->host->node.name,
			  a->told[0] ? a->told : names[a->kind], a->force ? " by force" : "", what,
			  *why ? ":" : "", why);
}

static void request_end(struct ask *a, int status, const char *why)
{
	struct ask **at = &asks;

	while (*at && *at != a)
		at = &(*at)->next;
	if (!*at)
		return;
	*at = a->next;
	a->done = true;
	a->ended = rig->sim.now;
	a->status = status;
	(void)snprintf(a->why, sizeof a->why, "%s", why);
	request_tell(a, status < 0 ? " failed" : " done", why);
	if (a->request)
		table_free(&control_request_table, TAKE_PTR(a->request));
	if (a->answered)
		a->answered(a);
}

void requests_lost(struct host *h)
{
	struct ask *a, *next;

	for (a = asks; a; a = next) {
		next = a->next;
		if (a->host == h)
			request_end(a, REQUEST_LOST, "the daemon has exited");
	}
}

static void swarm_answered(void *arg, int status, const char *node, const struct err *e)
{
	(void)node;
	request_end(arg, status, status < 0 ? err_text(e) : "");
}

static void control_answered(void *arg, int status, const struct control_answer *answer,
			     const struct err *e)
{
	struct ask *a = arg;

	a->version = answer ? answer->version : 0;
	request_end(a, status, status < 0 ? err_text(e) : "");
}

static void init_begin(struct ask *a, struct api_swarm *api)
{
	struct swarm_init r = {.spec = a->spec};

	api->init(api->arg, &r, swarm_answered, a);
}

static void join_begin(struct ask *a, struct api_swarm *api)
{
	struct in_addr in = {htonl(a->to->place.ip)};
	char ip[INET_ADDRSTRLEN], *remote = ip;
	struct swarm_join r = {.token = a->token, .remote_addrs = {.v = &remote, .n = 1}};

	(void)inet_ntop(AF_INET, &in, ip, sizeof ip);
	api->join(api->arg, &r, swarm_answered, a);
}

static void recovered(void *arg, int status, const struct recovery_report *report,
		      const struct err *e)
{
	(void)report;
	request_end(arg, status, status < 0 ? err_text(e) : "");
}

/* Passes the address explicitly; otherwise the daemon would ask the real kernel for its old one. */
static void recover_begin(struct ask *a, struct api_swarm *api)
{
	struct in_addr in = {htonl(a->host->place.ip)};
	char ip[INET_ADDRSTRLEN];
	struct swarm_recover r = {.advertise_addr = ip, .force = a->force};
	struct swarm_init init = {.advertise_addr = ip, .force_new_cluster = true};

	(void)inet_ntop(AF_INET, &in, ip, sizeof ip);
	if (a->kind == REQUEST_RECOVER)
		api->recover(api->arg, &r, recovered, a);
	else if (api->active(api->arg))
		api->init(api->arg, &init, swarm_answered, a);
	else
		request_end(a, REQUEST_NONE, "the node is not in a swarm");
}

static void restore_begin(struct ask *a, struct api_swarm *api)
{
	struct swarm_restore r = {.take_over = a->force, .state = store_new()};
	struct store_load *load = store_load_new();
	struct err e = ERR_INIT;

	if (store_load_feed(load, a->backup->p, a->backup->len, &e) < 0 ||
	    store_load_finish(load, &e) < 0)
		sim_fail(&rig->sim, "cannot read the backup: %s", e.msg);
	store_swap(r.state, load);
	store_load_free(load);
	api->restore(api->arg, &r, recovered, a);
}

static void begin_fire(void *arg)
{
	struct ask *a = arg;
	struct api_swarm *api = a->host->swarm ? swarm_api(a->host->swarm) : NULL;
	struct manager *m = api ? api->manager(api->arg) : NULL;

	if (a->done)
		return;
	/* A daemon that is shutting down accepts no requests. */
	if (!api || a->host->restarts || (a->kind >= REQUEST_CONTROL && !m))
		request_end(a, REQUEST_NONE, "there is no manager");
	else if (a->kind == REQUEST_INIT)
		init_begin(a, api);
	else if (a->kind == REQUEST_JOIN)
		join_begin(a, api);
	else if (a->kind == REQUEST_LEAVE)
		api->leave(api->arg, a->force, swarm_answered, a);
	else if (a->kind == REQUEST_RECOVER || a->kind == REQUEST_NEW_CLUSTER)
		recover_begin(a, api);
	else if (a->kind == REQUEST_RESTORE)
		restore_begin(a, api);
	else if (a->kind == REQUEST_READ)
		(void)manager_read_barrier(m, control_answered, a);
	else
		(void)manager_control(m, a->request, control_answered, a);
}

void request_begin(struct ask *a)
{
	a->next = asks;
	asks = a;
	a->begun = a->host->rig->sim.now;
	request_tell(a, "", "");
	host_call(a->host, 0, begin_fire, a);
}

bool request_wait(struct rig *r, const struct ask *a, unsigned ms)
{
	uint64_t until = r->sim.now + ms * SIM_MS;

	while (!a->done && r->sim.now < until && !r->sim.failure[0])
		rig_run(r, r->sim.now + 10 * SIM_MS);
	return a->done;
}
