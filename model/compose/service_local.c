/*
 * Keys that are meant for a single host, and have an exact equivalent in a service.
 *
 * They are read after all other keys, because `deploy` or `labels` may set the same thing. Like
 * Compose, this file refuses two different values for it.
 */
#include <string.h>

#include "base/limits/compose.h"
#include "base/limits/swarm/service.h"
#include "base/mem.h"
#include "base/str.h"
#include "model/compose/stack_impl.h"
#include "model/host/task_rights.h"
#include "model/service/service_security.h"
#include "model/value/labels.h"

#define SHM_DEFAULT (64 << 20) /* bytes */
#define CPU_PERIOD_US 100000   /* the kernel's default, and that of every task */
#define CPU_QUOTA_MIN_US 1000  /* the kernel's minimum */

/* Returns the key's node, or NULL if it is absent or has a value that asks for nothing. */
static const struct compose_node *local_get(const struct service_maker *m, const char *key,
					    const char *plain)
{
	const struct compose_node *n = compose_get(m->node, key);

	return n && !compose_is_default(n, plain) ? n : NULL;
}

static void local_conflict(struct compose_project *p, const struct compose_node *n,
			   const char *other)
{
	compose_problem(p, n, "%s and %s have different values; remove one of them", n->key, other);
}

/* ---- Resources and replicas ---- */

static struct resource_needs *local_needs(struct service_maker *m)
{
	struct resource_needs **needs = &m->spec->task.resources;

	if (!*needs)
		*needs = xcalloc(1, sizeof **needs);
	return *needs;
}

static struct resources *local_resources(struct service_maker *m, bool reserved)
{
	struct resource_needs *needs = local_needs(m);
	struct resources **r = reserved ? &needs->reservations : &needs->limits;

	if (!*r)
		*r = xcalloc(1, sizeof **r);
	return *r;
}

static void local_merge(struct compose_project *p, const struct compose_node *n, int64_t value,
			int64_t *to, const char *other)
{
	if (*to && value && *to != value)
		local_conflict(p, n, other);
	else if (value)
		*to = value;
}

static void local_limits(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *cpus = local_get(m, "cpus", "0");
	const struct compose_node *limit = local_get(m, "mem_limit", "0");
	const struct compose_node *reservation = local_get(m, "mem_reservation", "0");
	const struct compose_node *pids = local_get(m, "pids_limit", "0 -1");
	struct resources wanted = {0};
	int64_t reserved = 0;
	double count = 0;

	compose_real(p, cpus, &count);
	compose_bytes(p, limit, &wanted.memory);
	compose_bytes(p, reservation, &reserved);
	compose_number(p, pids, 0, INT32_MAX, &wanted.pids);
	if (cpus)
		local_merge(p, cpus, (int64_t)(count * 1e9 + 0.5),
			    &local_resources(m, false)->nano_cpus, "deploy.resources.limits.cpus");
	if (limit)
		local_merge(p, limit, wanted.memory, &local_resources(m, false)->memory,
			    "deploy.resources.limits.memory");
	if (reservation)
		local_merge(p, reservation, reserved, &local_resources(m, true)->memory,
			    "deploy.resources.reservations.memory");
	if (pids)
		local_merge(p, pids, wanted.pids, &local_resources(m, false)->pids,
			    "deploy.resources.limits.pids");
}

static void local_cpu_quota(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *quota = local_get(m, "cpu_quota", "0 -1");
	const struct compose_node *period = local_get(m, "cpu_period", "0");
	int64_t quota_us = 0, period_us = CPU_PERIOD_US;

	compose_number(p, quota, CPU_QUOTA_MIN_US, INT32_MAX, &quota_us);
	compose_number(p, period, 0, INT32_MAX, &period_us);
	if (period_us != CPU_PERIOD_US)
		compose_problem(p, period,
				"cpu_period is not supported with a value other than %d: use cpus",
				CPU_PERIOD_US);
	else if (quota)
		local_merge(p, quota, quota_us * (1000000000 / CPU_PERIOD_US),
			    &local_resources(m, false)->nano_cpus, "the limit of cpus");
}

/* memswap_limit includes the memory, but a service's limit of swap does not. */
static void local_swap(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *limit = local_get(m, "memswap_limit", "0");
	const struct compose_node *swappiness = local_get(m, "mem_swappiness", "-1");
	int64_t total = -1, percent = 0, memory, swap;

	compose_number(p, swappiness, 0, 100, &percent);
	if (swappiness) {
		local_needs(m)->swappiness = xmemdup(&percent, sizeof percent);
		compose_warn(p, swappiness, "mem_swappiness has no effect on nodes with cgroup v2");
	}
	if (!limit)
		return;
	if (!compose_is_default(limit, "-1"))
		compose_bytes(p, limit, &total);
	memory = local_resources(m, false)->memory;
	swap = total < 0 ? -1 : total - memory;
	if (memory && (total < 0 || swap >= 0))
		local_needs(m)->swap = xmemdup(&swap, sizeof swap);
	else if (total >= 0)
		compose_problem(p, limit,
				"memswap_limit is the sum of memory and swap; set mem_limit to at "
				"most that value");
}

static void local_scale(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "scale", "1");
	struct replicated_mode *mode = m->spec->mode.replicated;
	int64_t replicas = 1;

	if (!n)
		return;
	compose_number(p, n, 0, LIMIT_REPLICAS, &replicas);
	if (!mode)
		compose_problem(p, n, "scale can only be used with the mode replicated");
	else if (!mode->replicas)
		mode->replicas = xmemdup(&replicas, sizeof replicas);
	else if (*mode->replicas != (uint64_t)replicas)
		local_conflict(p, n, "deploy.replicas");
}

static void local_shm(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "shm_size", "0");
	int64_t bytes = SHM_DEFAULT;

	compose_bytes(p, n, &bytes);
	if (bytes == SHM_DEFAULT)
		return;
	LIST_EACH (mount, &m->c->mounts) /* as in Docker, a mount takes precedence */
		if (strcmp(str_or_empty(mount->target), SERVICE_SHM_PATH) == 0)
			return;
	(void)service_shm_set(m->c, bytes, NULL); /* only another mount makes it fail */
}

/* ---- Privileges ---- */

static void local_label_set(struct compose_project *p, struct service_maker *m,
			    const struct compose_node *n, const char *label, const char *value)
{
	const char *old = strmap_get(&m->c->labels, label);

	if (old && strcmp(old, value) != 0)
		local_conflict(p, n, label);
	strmap_set(&m->c->labels, label, value);
}

static void local_privileged(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "privileged", NULL);
	bool on = false;

	compose_bool(p, n, &on);
	if (on)
		local_label_set(p, m, n, PRIVILEGED_LABEL, "true");
}

static void local_userns(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "userns_mode", "");
	auto_free char *mode = NULL;

	if (!n)
		return;
	compose_text(p, n, &mode);
	if (str_same(mode, "auto") || str_same(mode, "host"))
		local_label_set(p, m, n, USERNS_LABEL, mode);
	else if (mode)
		compose_problem(p, n,
				"userns_mode is not supported with \"%.64s\": use auto or host",
				mode);
}

static STACK_KEY(device_part)
{
	struct device_mapping *d = data;

	compose_text(p, n,
		     strcmp(n->key, "source") == 0   ? &d->host
		     : strcmp(n->key, "target") == 0 ? &d->container
						     : &d->permissions);
}

/* Returns "HOST[:CONTAINER][:rwm]" for an entry in either syntax. The caller frees it. */
static char *device_text(struct compose_project *p, const struct compose_node *n)
{
	static const struct compose_key keys[] = {{.name = "source", .fn = device_part},
						  {.name = "target", .fn = device_part},
						  {.name = "permissions", .fn = device_part}};
	struct device_mapping d = {0};
	char *ret;

	if (n->type != COMPOSE_MAP)
		return xstrdup(str_or_empty(n->text));
	compose_keys(p, n, keys, ARRAY_LEN(keys), &d);
	ret = xasprintf("%s:%s:%s", str_or_empty(d.host),
			str_or_empty(d.container ? d.container : d.host),
			d.permissions ? d.permissions : "rwm");
	table_done(&device_mapping_table, &d);
	return ret;
}

static void local_devices(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "devices", NULL);
	auto_buf list = BUF_INIT(SIZE_MAX / 2); /* the project's size bounds it */

	if (!n)
		return;
	if (n->type != COMPOSE_LIST) {
		compose_problem(p, n, "devices must be a list");
		return;
	}
	for (size_t i = 0; i < n->n; i++) {
		auto_free char *text = device_text(p, n->v[i]);
		struct device_mapping d = {0};
		struct err e = ERR_INIT;

		if (strchr(text, ','))
			compose_problem(p, n->v[i], "devices: a path cannot contain a comma");
		else if (device_mapping_parse(text, &d, &e) < 0)
			compose_problem(p, n->v[i], "devices: %s", err_text(&e));
		table_done(&device_mapping_table, &d);
		(void)buf_addf(&list, "%s%s", i ? "," : "", text);
	}
	local_label_set(p, m, n, DEVICES_LABEL, buf_text(&list));
}

struct profile_source {
	struct compose_project *project;
	const struct compose_node *at;
};

static int local_profile_read(void *arg, const char *name, struct buf *ret, struct err *e)
{
	const struct profile_source *s = arg;
	auto_free char *path = compose_path(s->project, s->at, name);

	return compose_file_read(s->project, path, COMPOSE_USE_SPEC, ret, e);
}

static void local_security(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = local_get(m, "security_opt", NULL);

	if (n && n->type != COMPOSE_LIST)
		compose_problem(p, n, "security_opt must be a list");
	for (size_t i = 0; n && n->type == COMPOSE_LIST && i < n->n; i++) {
		struct profile_source source = {p, n->v[i]};
		auto_free char *option = NULL;
		struct err e = ERR_INIT;

		compose_text(p, n->v[i], &option);
		if (option &&
		    service_security_add(m->c, option,
					 &(struct profile_reader){local_profile_read, &source},
					 &e) < 0)
			compose_problem(p, n->v[i], "%s", err_text(&e));
	}
}

/* ---- Labels ---- */

/* A later file overrides an earlier one, and `labels` overrides them all. */
static void local_label_files(struct compose_project *p, struct service_maker *m)
{
	const struct compose_node *n = compose_get(m->node, "label_file");
	struct strmap labels = {0};

	for (size_t i = 0; n && i < n->n; i++)
		if (!compose_is_default(n->v[i], NULL))
			stack_pairs_file_read(p, n->v[i], "label_file", &labels);
	LIST_EACH (label, &labels)
		if (!strmap_get(&m->c->labels, label->key))
			strmap_set(&m->c->labels, label->key, label->value);
	strmap_done(&labels);
}

void stack_service_local(struct compose_project *p, struct service_maker *m)
{
	local_limits(p, m);
	local_cpu_quota(p, m);
	local_swap(p, m);
	local_scale(p, m);
	local_shm(p, m);
	local_label_files(p, m);
	local_privileged(p, m);
	local_userns(p, m);
	local_devices(p, m);
	local_security(p, m);
}
