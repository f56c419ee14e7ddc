/*
 * The list of fields that a scoped token may set.
 *
 * The check follows the field tables, so a field that is added to one is denied until it gets a row
 * here. Before you add a row, ask whether any value of the field reaches the host or another stack.
 * If so, give it a check and describe it in docs/reference/permissions.md. Empty fields are not
 * checked, so ask the same about the field's default; README.md lists the defaults that matter.
 */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/table/table_impl.h"
#include "manager/access/policy_impl.h"

struct rule {
	const struct table *table;
	size_t offset;
	policy_check *check; /* may be NULL */
};

/* clang-format off */
/* Any value is permitted. The fields of a struct in it need rows of their own. */
#define FREE(tag, member) {&tag##_table, offsetof(struct tag, member), NULL}
/* The function decides. */
#define CHECK(tag, member, check) {&tag##_table, offsetof(struct tag, member), check}

static const struct rule rules[] = {
	FREE(service_spec, name),
	CHECK(service_spec, labels, policy_service_labels),
	FREE(service_spec, task), FREE(service_spec, mode), FREE(service_spec, endpoint),
	FREE(service_spec, update), FREE(service_spec, rollback),
	CHECK(service_spec, networks, policy_attachment),
	FREE(service_spec, networks_old), FREE(service_spec, routes_added),

	FREE(service_mode, replicated), FREE(service_mode, global),
	FREE(service_mode, replicated_job), FREE(service_mode, global_job),
	FREE(replicated_mode, replicas),
	FREE(job_mode, max_concurrent), FREE(job_mode, total_completions),

	FREE(update_config, parallelism), FREE(update_config, delay), FREE(update_config, order),
	FREE(update_config, failure_action), FREE(update_config, monitor),
	FREE(update_config, max_failure_ratio),

	FREE(endpoint_spec, mode),
	CHECK(endpoint_spec, ports, policy_port),
	CHECK(port_config, name, policy_printable),
	FREE(port_config, protocol), FREE(port_config, target),
	FREE(port_config, published), FREE(port_config, mode),

	FREE(task_spec, container), FREE(task_spec, resources), FREE(task_spec, restart),
	FREE(task_spec, placement), FREE(task_spec, force_update), FREE(task_spec, image_revision),
	FREE(task_spec, isolated), FREE(task_spec, was_bridged), /* see policy_isolates() */
	CHECK(task_spec, runtime, policy_runtime),
	CHECK(task_spec, networks, policy_attachment),
	CHECK(task_spec, log_driver, policy_log_driver),

	/* Each field that holds a driver checks its name and options. */
	FREE(driver, name), FREE(driver, options),

	FREE(network_attachment, target),
	CHECK(network_attachment, aliases, policy_all_printable),
	CHECK(network_attachment, driver_opts, policy_endpoint_options),

	FREE(resource_needs, limits), FREE(resource_needs, reservations),
	FREE(resource_needs, swap), FREE(resource_needs, swappiness),
	FREE(resources, nano_cpus), FREE(resources, memory), FREE(resources, pids),
	CHECK(resources, generic, policy_resource_kind),
	FREE(generic_resource, named), FREE(generic_resource, discrete),
	FREE(generic_named, kind), FREE(generic_named, value),
	FREE(generic_discrete, kind), FREE(generic_discrete, value),

	FREE(restart_policy, condition), FREE(restart_policy, delay),
	FREE(restart_policy, max_attempts), FREE(restart_policy, window),

	FREE(placement, constraints), FREE(placement, preferences), FREE(placement, max_replicas),
	FREE(placement, platforms), FREE(placement_preference, spread), FREE(spread, descriptor),
	FREE(platform, architecture), FREE(platform, os),

	FREE(container_spec, command), FREE(container_spec, args), FREE(container_spec, env),
	FREE(container_spec, dir), FREE(container_spec, user), FREE(container_spec, groups),
	FREE(container_spec, init), FREE(container_spec, tty), FREE(container_spec, open_stdin),
	FREE(container_spec, read_only), FREE(container_spec, stop_signal),
	FREE(container_spec, stop_grace), FREE(container_spec, healthcheck),
	FREE(container_spec, hosts), FREE(container_spec, dns), FREE(container_spec, cap_drop),
	FREE(container_spec, privileges), FREE(container_spec, registry_auth),
	/* policy_attachment() also checks it for shared networks. */
	CHECK(container_spec, hostname, policy_printable),
	CHECK(container_spec, image, policy_image),
	CHECK(container_spec, labels, policy_container_labels),
	CHECK(container_spec, mounts, policy_mount),
	CHECK(container_spec, secrets, policy_secret_ref),
	CHECK(container_spec, configs, policy_config_ref),
	CHECK(container_spec, isolation, policy_isolation),
	CHECK(container_spec, sysctls, policy_sysctls),
	CHECK(container_spec, cap_add, policy_capabilities),
	CHECK(container_spec, ulimits, policy_ulimit),
	CHECK(container_spec, oom_score_adj, policy_oom_score),

	FREE(healthcheck, test), FREE(healthcheck, interval), FREE(healthcheck, timeout),
	FREE(healthcheck, start_period), FREE(healthcheck, start_interval),
	FREE(healthcheck, retries),
	FREE(dns_config, nameservers), FREE(dns_config, search), FREE(dns_config, options),
	FREE(ulimit, name), FREE(ulimit, soft), FREE(ulimit, hard),

	FREE(secret_ref, file), FREE(secret_ref, id), FREE(secret_ref, name),
	FREE(config_ref, file), FREE(config_ref, id), FREE(config_ref, name),
	CHECK(file_target, name, policy_printable),
	FREE(file_target, uid), FREE(file_target, gid), FREE(file_target, mode),

	FREE(privileges, no_new_privileges), FREE(privileges, selinux),
	CHECK(selinux_context, disable, policy_selinux_disable),
	CHECK(privileges, seccomp, policy_seccomp),
	FREE(seccomp_opts, mode), FREE(seccomp_opts, profile),
	CHECK(privileges, apparmor, policy_apparmor),
	FREE(apparmor_opts, mode),

	/* policy_mount() checks these together. */
	CHECK(mount, source, policy_printable), CHECK(mount, target, policy_printable),
	FREE(mount, type), FREE(mount, read_only),
	FREE(mount, consistency), FREE(mount, bind), FREE(mount, volume), FREE(mount, tmpfs),
	FREE(mount, image), FREE(mount, owner),
	FREE(mount_bind, propagation), FREE(mount_bind, non_recursive),
	FREE(mount_bind, create_mountpoint), FREE(mount_bind, read_only_non_recursive),
	FREE(mount_bind, read_only_force_recursive),
	FREE(mount_volume, no_copy), FREE(mount_volume, driver), FREE(mount_volume, subpath),
	CHECK(mount_volume, labels, policy_volume_labels),
	FREE(mount_tmpfs, size_bytes), FREE(mount_tmpfs, mode), FREE(mount_tmpfs, options),
	FREE(mount_image, subpath),

	FREE(network_spec, name), FREE(network_spec, scope), FREE(network_spec, internal),
	FREE(network_spec, attachable), FREE(network_spec, enable_ipv4),
	FREE(network_spec, enable_ipv6), FREE(network_spec, ipam),
	CHECK(network_spec, labels, policy_network_labels),
	CHECK(network_spec, driver, policy_network_driver),
	CHECK(network_spec, options, policy_network_options),
	CHECK(ipam, driver, policy_ipam_driver),
	CHECK(ipam, config, policy_subnet),
	FREE(ipam_pool, subnet), FREE(ipam_pool, range), FREE(ipam_pool, gateway),
	FREE(ipam_pool, aux),

	FREE(secret_spec, name), FREE(secret_spec, data),
	CHECK(secret_spec, labels, policy_secret_labels),
	CHECK(secret_spec, templating, policy_templating),
};
/* clang-format on */

static const struct rule *rule_find(const struct table *t, const struct field *f)
{
	for (const struct rule *r = rules; r < rules + ARRAY_LEN(rules); r++)
		if (r->offset == f->offset && strcmp(r->table->name, t->name) == 0)
			return r;
	return NULL;
}

bool policy_field_is_listed(const struct table *t, const struct field *f)
{
	return rule_find(t, f) != NULL;
}

/* NOLINTBEGIN(misc-no-recursion): the depth is that of the static tables */

static int value_check(struct policy *p, const struct rule *r, const struct field *f,
		       const void *value)
{
	int rc = r->check ? r->check(p, value) : 0;

	return (rc == 0 || p->refusals) && f->sub ? policy_fields_check(p, f->sub, value) : rc;
}

static int field_check(struct policy *p, const struct table *t, const struct field *f,
		       const void *obj)
{
	const struct rule *r = rule_find(t, f);
	const void *at = field_at(f, obj);
	const struct table_list *list = at;
	size_t end = strlen(p->path);
	int rc = 0;

	if (!r || f->type == FIELD_TYPE_MAP) /* no specification has a map of structs */
		return policy_admin_only(p, "");
	if (f->type != FIELD_TYPE_LIST)
		return value_check(p, r, f, f->type == FIELD_TYPE_PTR ? *(void *const *)at : at);
	for (size_t i = 0; (rc == 0 || p->refusals) && i < list->n; i++) {
		(void)snprintf(p->path + end, sizeof p->path - end, "[%zu]", i);
		rc = value_check(p, r, f, list->v + i * f->sub->size);
	}
	return rc;
}

int policy_fields_check(struct policy *p, const struct table *t, const void *obj)
{
	struct table_rest **rest = table_rest_at(t, obj);
	size_t end = strlen(p->path);
	int rc = 0;

	if (rest && *rest && (*rest)->n)
		return policy_refuse(
			p, end ? "" : "the specification",
			"has a field from a later version of Shoal, which this manager "
			"cannot check: upgrade all managers");
	for (const struct field *f = t->fields;
	     (rc == 0 || p->refusals) && f < t->fields + t->n_fields; f++) {
		/* An embedded struct counts as empty even if it has unknown fields. */
		if (field_is_empty(f, obj) && f->type != FIELD_TYPE_OBJ)
			continue;
		(void)snprintf(p->path + end, sizeof p->path - end, "%s%s", end ? "." : "",
			       f->json ? f->json : "(an internal field)");
		rc = f->type == FIELD_TYPE_OBJ && field_is_empty(f, obj)
			     ? policy_fields_check(p, f->sub, field_at(f, obj))
			     : field_check(p, t, f, obj);
	}
	p->path[end] = '\0';
	return rc;
}

/* NOLINTEND(misc-no-recursion) */
