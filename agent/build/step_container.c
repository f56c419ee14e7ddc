/*
 * A step's container and its network. The engine's part of this runs on the event loop.
 */
#include <inttypes.h>
#include <stdio.h>

#include "agent/build/step.h"
#include "agent/container/container_make.h"
#include "agent/container/spec/apparmor.h"
#include "agent/container/spec/container_limits.h"
#include "agent/network/network.h"

#define BUILDKIT_HOSTNAME "buildkitsandbox"

/* ---- Settings ---- */

/* Parses "name=soft[:hard]". container_spec_make() validates the name and the values. */
static int step_ulimit_add(const char *text, struct host_config *h, struct err *e)
{
	size_t name = strcspn(text, "=");
	int64_t soft = 0, hard = 0;
	int end = 0;
	int n = sscanf(text + name, "=%" SCNd64 "%n:%" SCNd64 "%n", &soft, &end, &hard, &end);

	if (n < 1 || text[name + (size_t)end])
		return err_set(e, -EINVAL, "invalid ulimit \"%.64s\": write NAME=SOFT[:HARD]",
			       text);
	*LIST_ADD(&h->ulimits) = (struct ulimit){
		.name = xstrndup(text, name), .soft = soft, .hard = n == 2 ? hard : soft};
	return 0;
}

static int step_set_resources(const struct step *s, struct host_config *h, struct err *e)
{
	const struct build_run_options *o = s->process->options;

	h->cgroup_parent = xstrdup(o->cgroup_parent);
	h->cpuset_cpus = xstrdup(o->cpuset_cpus);
	h->cpuset_mems = xstrdup(o->cpuset_mems);
	h->cpu_shares = o->cpu_shares;
	h->cpu_period = o->cpu_period;
	h->cpu_quota = o->cpu_quota;
	h->memory = o->memory;
	h->memory_swap = o->memory_swap;
	h->shm_size = o->shm_size;
	h->pids_limit = xmemdup(&s->pids_limit, sizeof s->pids_limit);
	STRS_EACH (ulimit, &o->ulimits)
		if (step_ulimit_add(ulimit, h, e) < 0)
			return -EINVAL;
	return 0;
}

/* Makes the container look like BuildKit's, which has a fixed host name and no HOSTNAME. */
static void step_set_buildkit_name(struct container_create *spec)
{
	auto_free char *entry = NULL;

	strs_add(&spec->config.env, "HOSTNAME"); /* removes the default, but not the step's own */
	if (strncmp(str_or_empty(spec->host.network_mode), "container:", strlen("container:")) == 0)
		return;
	if (!str_is_set(spec->config.hostname))
		str_set(&spec->config.hostname, BUILDKIT_HOSTNAME);
	entry = xasprintf("%s=127.0.0.1", spec->config.hostname);
	strs_add(&spec->host.extra_hosts, entry);
}

static int step_settings(const struct step *s, struct container_create *spec, struct err *e)
{
	const struct build_process *p = s->process;

	spec->config.image = xstrdup("scratch");
	spec->config.hostname = xstrdup(p->options->hostname);
	spec->config.user = xstrdup(str_is_set(p->user) ? p->user : "0"); /* with root's groups */
	spec->config.working_dir = xstrdup(p->cwd);
	STRS_EACH (variable, p->env)
		strs_add(&spec->config.env, variable);
	spec->host.network_mode = xstrdup(p->network);
	STRS_EACH (host, &p->options->hosts)
		strs_add(&spec->host.extra_hosts, host);
	spec->host.privileged = p->privileged;
	spec->host.init = xcalloc(1, sizeof *spec->host.init);
	/* Another runtime would keep the secret variables in its own state. */
	spec->host.runtime = xstrdup("runc");
	if (!p->classic)
		step_set_buildkit_name(spec);
	return step_set_resources(s, &spec->host, e);
}

static int step_create_now(struct step *s, struct err *e)
{
	const struct strs *args = s->process->args;
	struct container_create spec = {0};
	struct container *c = NULL;
	int rc = step_settings(s, &spec, e);

	if (rc == 0)
		rc = container_new_internal(s->host->engine, &spec, &c, e);
	container_create_done(&spec);
	if (!c)
		return rc;
	s->c = c;
	c->link_local_closed = true;
	container_limits_discard(&engine_host_features()->cgroups, &c->host, &s->warnings);
	s->dir = xasprintf("%s/%s", s->host->dir, c->id);
	c->name = xasprintf("build-%.12s", c->id);
	c->path = xstrdup(args->v[0]);
	for (size_t i = 1; i < args->n; i++)
		strs_add(&c->args, args->v[i]);
	c->apparmor_profile = xstrdup(apparmor_profile_of(&c->host));
	/* A classic step can write to these, and must not be able to fill the host's /run. */
	c->hosts_path = xasprintf("%s/hosts", s->process->scratch_dir);
	c->resolv_path = xasprintf("%s/resolv.conf", s->process->scratch_dir);
	if (s->process->classic)
		c->hostname_path = xasprintf("%s/hostname", s->process->scratch_dir);
	return network_container_check(s->host->engine, c, NULL, 0, e);
}

static void step_on_create(struct loop_call *call)
{
	struct err e = ERR_INIT;

	loop_call_done(call, step_create_now(call->arg, &e), &e);
}

int step_container_create(struct step *s, struct err *e)
{
	int rc = loop_call(s->host->calls, step_on_create, s, e);

	STRS_EACH (warning, &s->warnings) {
		auto_free char *line = xasprintf("[Warning] %s\n", warning);

		s->process->output(s->process->arg, BUILD_STDERR, line, strlen(line));
	}
	strs_done(&s->warnings);
	return rc;
}

/* ---- The network ---- */

static int step_join_network(struct step *s, const char *id, struct err *e)
{
	const struct container *owner = container_by_id(s->host->engine, id);

	if (!owner || owner->status != CONTAINER_RUNNING)
		return err_set(e, -ESRCH,
			       "cannot join network of a non running container: start %.12s first",
			       id);
	s->netns = network_container_namespace(s->host->engine, owner, e);
	return MIN_OF(s->netns, 0);
}

static void step_on_prepared(void *arg, int status, const struct err *e)
{
	struct loop_call *call = arg;
	struct step *s = call->arg;

	network_container_silence(s->host->engine, s->c);
	s->dns = status == 0 && network_container_has_dns(s->host->engine, s->c);
	loop_call_done(call, status, e);
}

static void step_on_prepare(struct loop_call *call)
{
	struct step *s = call->arg;
	const char *owner = network_container_owner(s->c);
	struct err e = ERR_INIT;

	if (owner && step_join_network(s, owner, &e) < 0)
		loop_call_done(call, e.code, &e);
	else
		network_container_prepare(s->host->engine, s->c, step_on_prepared, call);
}

int step_network_prepare(struct step *s, struct err *e)
{
	return loop_call(s->host->calls, step_on_prepare, s, e);
}

static void step_on_connect(struct loop_call *call)
{
	struct step *s = call->arg;
	int netns = TAKE_FD(s->fds.netns), udp = TAKE_FD(s->fds.dns_udp);
	int tcp = TAKE_FD(s->fds.dns_tcp);

	network_container_connect(s->host->engine, s->c, netns, udp, tcp, loop_call_done, call);
}

int step_network_connect(struct step *s, struct err *e)
{
	return loop_call(s->host->calls, step_on_connect, s, e);
}

/* This waits neither for the removal of the devices nor for the managers. */
static void step_on_release(struct loop_call *call)
{
	struct step *s = call->arg;

	network_container_idle(s->host->engine, s->c);
	loop_call_done(call, 0, NULL);
}

void step_network_release(struct step *s)
{
	(void)loop_call(s->host->calls, step_on_release, s, NULL);
}
