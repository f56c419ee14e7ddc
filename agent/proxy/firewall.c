/*
 * Checks whether the host's firewall blocks the proxy's ports.
 *
 * The check runs when the listeners,
 * the settings or the nftables rules change. It is also repeated periodically, because nothing
 * reports changes of iptables-legacy or of the host's addresses.
 */
#include <stdio.h>
#include <string.h>

#include "agent/engine/engine_proxy.h"
#include "agent/proxy/proxy_impl.h"
#include "base/log.h"
#include "base/str.h"
#include "net/balance/path.h"
#include "net/bridge/mesh_filter.h"
#include "net/firewall/blocked_ports.h"

struct firewall_check {
	struct job job;
	struct engine *engine;
	struct net_listener listener;
	uint64_t settings_version;
	struct net_blocked found;
};

static void firewall_check_run(struct job *j)
{
	struct firewall_check *c = container_of(j, struct firewall_check, job);

	j->status = net_ports_blocked(&c->listener, &c->found, &j->err);
}

/* A check that has failed leaves the previous result in place. */
static void firewall_check_done(struct job *j)
{
	struct firewall_check *c = container_of(j, struct firewall_check, job);
	struct proxy *p = c->engine->proxy;

	if (p && p->firewall.check == c) {
		p->firewall.check = NULL;
		p->firewall.settings_version = c->settings_version;
		if (j->status < 0) {
			log_debug("proxy: %s", err_text(&j->err));
		} else {
			if (c->found.text &&
			    strcmp(c->found.text, str_or_empty(p->firewall.text)) != 0)
				log_warn("proxy: %s %s", c->found.text, c->found.remedy);
			str_set(&p->firewall.text, c->found.text);
			str_set(&p->firewall.remedy, c->found.remedy);
		}
		proxy_wake(p);
	}
	engine_release(c->engine);
	free(c->found.text);
	free(c->found.remedy);
	free(c);
}

static void paths_describe(const struct engine *engine, struct net_listener *ret)
{
	char tag[NET_TAG_MAX + 1];

	net_tag_from(engine->config.exec_root, tag);
	(void)snprintf(ret->mesh, sizeof ret->mesh, MESH_DEVICE, tag);
	ret->paths = NET_PATH_RANGE;
}

bool proxy_firewall_step(struct proxy *p)
{
	struct proxy_firewall *f = &p->firewall;
	const unsigned host_checks = engine_firewall_checks(p->engine);
	const bool outdated = f->settings_version != p->settings_version;

	if (!p->listeners[LISTENER_HTTP].port)
		return true;
	if (!f->check && (f->due || outdated || f->host_checks != host_checks)) {
		f->due = false;
		f->host_checks = host_checks;
		f->check = xcalloc(1, sizeof *f->check);
		*f->check = (struct firewall_check){
			.job = {.run = firewall_check_run, .done = firewall_check_done},
			.engine = p->engine,
			.listener = {.ip = p->listeners[LISTENER_HTTP].ip,
				     .ports = {p->listeners[LISTENER_HTTP].port,
					       p->listeners[LISTENER_HTTPS].port}},
			.settings_version = p->settings_version};
		paths_describe(p->engine, &f->check->listener);
		engine_hold(p->engine);
		engine_job_start(p->engine, &f->check->job, JOB_POOL);
	}
	return !outdated;
}
