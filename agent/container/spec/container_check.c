/*
 * Validates container requests. See container_check.h.
 */
#include "agent/container/spec/container_check.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>

#include "agent/container/spec/apparmor.h"
#include "agent/container/spec/container_devices.h"
#include "agent/container/spec/container_namespaces.h"
#include "agent/container/spec/container_runtime.h"
#include "agent/container/spec/log_attributes.h"
#include "agent/engine/engine_impl.h"
#include "agent/engine/engine_probe.h"
#include "base/addr.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/signal.h"
#include "model/host/exec.h"
#include "model/host/health.h"
#include "model/host/task_rights.h"
#include "model/service/mount.h"
#include "model/service/tmpfs.h"
#include "model/value/seccomp_profile.h"

#define MEMORY_MAX (1LL << 60) /* bytes; doubling it must not overflow */
#define NANO_PER_CPU 1000000000LL
#define NANO_CPUS_MIN 1000000 /* one millisecond per second */

int container_field_error(int rc, const char *field, struct err *e)
{
	auto_free char *text = rc < 0 ? xstrdup(err_text(e)) : NULL;

	return text ? err_set(e, rc, "%s (%s)", text, field) : rc;
}

static int unsupported(struct err *e, const char *what)
{
	return err_set(e, -ENOSYS, "%s is not supported by this version", what);
}

/* Returns whether the mode asks for anything other than a private namespace. */
static bool check_is_other(const char *mode)
{
	return str_is_set(mode) && strcmp(mode, "private") != 0 && strcmp(mode, "shareable") != 0;
}

static int check_absent(const struct host_config *h, struct err *e)
{
	const struct {
		bool requested;
		const char *name;
	} all[] = {
		{str_is_set(h->userns_mode) && strcmp(h->userns_mode, "host") != 0 &&
			 strcmp(h->userns_mode, "auto") != 0,
		 "HostConfig.UsernsMode other than host or auto"},
		{str_is_set(h->cgroup), "HostConfig.Cgroup"},
		{h->cpu_realtime_period, "HostConfig.CpuRealtimePeriod"},
		{h->cpu_realtime_runtime, "HostConfig.CpuRealtimeRuntime"},
		{h->storage_opt.n, "HostConfig.StorageOpt"},
		{str_is_set(h->isolation) && strcmp(h->isolation, "default") != 0,
		 "HostConfig.Isolation"},
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].requested)
			return unsupported(e, all[i].name);
	return 0;
}

/* Rejects changes of the settings that can be chosen only at creation. */
static int check_fixed(const struct host_config *old, const struct host_config *h, struct err *e)
{
#define CHANGED(member)                                                                 \
	(!table_equal(&host_config_table, &(struct host_config){.member = old->member}, \
		      &(struct host_config){.member = h->member}))
	const struct {
		bool requested;
		const char *name;
	} all[] = {
		{h->volumes_from.n && CHANGED(volumes_from), "HostConfig.VolumesFrom"},
		{h->device_requests.n && CHANGED(device_requests), "HostConfig.DeviceRequests"},
		{!runtime_is_builtin(h->runtime) && CHANGED(runtime), "HostConfig.Runtime"},
		{check_is_other(h->pid_mode) && CHANGED(pid_mode), "HostConfig.PidMode"},
		{check_is_other(h->ipc_mode) && CHANGED(ipc_mode), "HostConfig.IpcMode"},
		{check_is_other(h->uts_mode) && CHANGED(uts_mode), "HostConfig.UTSMode"},
	};
#undef CHANGED

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (all[i].requested)
			return err_set(
				e, -ENOSYS,
				"%s is not supported in an update; create the container again",
				all[i].name);
	return check_absent(h, e);
}

static int security_option_read(const char *opt, struct security *ret, struct err *e)
{
	size_t n = strcspn(opt, "=:");
	auto_free char *key = xstrndup(opt, n);
	const char *value = opt[n] ? opt + n + 1 : "";
	bool on = true, is_flag = !opt[n] || bool_parse(value, &on) == 0;

	if (strcmp(key, "no-new-privileges") == 0) {
		ret->no_new_privileges = on;
		if (!is_flag)
			ret->misspelled = opt;
	} else if (strcmp(key, "writable-cgroups") == 0 && is_flag) {
		ret->writable_cgroups = on;
	} else if (strcmp(key, "seccomp") == 0) {
		ret->seccomp_unconfined = strcmp(value, "unconfined") == 0;
		if (!ret->seccomp_unconfined && strcmp(value, "builtin") != 0)
			ret->seccomp_profile = value;
	} else if (strcmp(key, "apparmor") == 0) {
		ret->apparmor_profile = value;
	} else if (strcmp(key, "label") == 0) {
		if (strcmp(value, "disable") != 0)
			return unsupported(e, "HostConfig.SecurityOpt label");
	} else if (strcmp(opt, "disable") != 0) { /* short for label=disable */
		return err_set(e, -EINVAL, "invalid --security-opt: \"%.128s\"", opt);
	}
	return 0;
}

int security_read(const struct host_config *h, struct security *ret, struct err *e)
{
	int rc = 0;

	*ret = (struct security){.writable_cgroups = h->privileged};
	for (size_t i = 0; rc == 0 && i < h->security_opt.n; i++)
		rc = security_option_read(h->security_opt.v[i], ret, e);
	return rc;
}

static int check_restart(const struct host_config *h, struct err *e)
{
	const char *name = h->restart.name;
	bool on_failure = str_is_set(name) && strcmp(name, "on-failure") == 0;

	if (str_is_set(name) && !on_failure && strcmp(name, "no") != 0 &&
	    strcmp(name, "always") != 0 && strcmp(name, "unless-stopped") != 0)
		return err_set(e, -EINVAL,
			       "invalid restart policy: unknown policy '%.64s'; use one of 'no', "
			       "'always', 'on-failure', or 'unless-stopped'",
			       name);
	if (h->restart.max_retries < 0)
		return err_set(e, -EINVAL,
			       "invalid restart policy: maximum retry count cannot be negative");
	if (h->restart.max_retries && !on_failure)
		return err_set(e, -EINVAL,
			       "invalid restart policy: maximum retry count can only be used with "
			       "'on-failure'");
	if (h->auto_remove && str_is_set(name) && strcmp(name, "no") != 0)
		return err_set(e, -EINVAL,
			       "can't create 'AutoRemove' container with restart policy");
	return 0;
}

/* Validates a list such as "0-3,7". Returns -EINVAL, or -ERANGE unless all are below `n`. */
static int list_check(const char *list, long n)
{
	const char *p = list;

	while (*p) {
		char *end;
		long first = strtol(p, &end, 10), last = first;

		if (end == p || !strchr("0123456789", *p))
			return -EINVAL;
		if (*end == '-') {
			p = end + 1;
			last = strtol(p, &end, 10);
			if (end == p || !strchr("0123456789", *p) || last < first)
				return -EINVAL;
		}
		if (last >= n)
			return -ERANGE;
		if (*end && (*end != ',' || !end[1]))
			return -EINVAL;
		p = *end ? end + 1 : end;
	}
	return 0;
}

static int check_memory_nodes(const char *list, struct err *e)
{
	auto_buf online = BUF_INIT(PATH_MAX);
	auto_close int fd = open("/sys/devices/system/node/online", O_RDONLY | O_CLOEXEC);
	const char *nodes = fd >= 0 && file_read_fd(fd, &online) >= 0 ? buf_text(&online) : "0";
	const char *last = nodes;
	int rc;

	for (const char *p = nodes; (p = strpbrk(p, ",-"));)
		last = ++p;
	rc = list_check(list, strtol(last, NULL, 10) + 1);
	if (rc == -ERANGE)
		return err_set(e, -EINVAL,
			       "Requested memory nodes are not available - requested %.64s, "
			       "available: %.*s (HostConfig.CpusetMems)",
			       list, (int)strcspn(nodes, "\n"), nodes);
	return rc < 0 ? err_set(e, rc, "Invalid value %.64s for cpuset mems", list) : 0;
}

static int check_sets(const struct host_config *h, struct err *e)
{
	long n = h->cpuset_cpus ? sysconf(_SC_NPROCESSORS_CONF) : 0; /* it reads a file */
	int rc = str_is_set(h->cpuset_cpus) ? list_check(h->cpuset_cpus, n) : 0;

	if (rc == -ERANGE)
		return err_set(e, -EINVAL,
			       "Requested CPUs are not available - requested %.64s, available: "
			       "0-%ld (HostConfig.CpusetCpus)",
			       h->cpuset_cpus, n - 1);
	if (rc < 0)
		return err_set(e, -EINVAL, "Invalid value %.64s for cpuset cpus", h->cpuset_cpus);
	return str_is_set(h->cpuset_mems) ? check_memory_nodes(h->cpuset_mems, e) : 0;
}

static int check_cpus(const struct host_config *h, struct err *e)
{
	long cpus = h->nano_cpus ? sysconf(_SC_NPROCESSORS_ONLN) : 0;

	if (h->nano_cpus && (h->cpu_period || h->cpu_quota > 0))
		return err_set(e, -EINVAL,
			       "Conflicting options: Nano CPUs and CPU Period or Quota cannot both "
			       "be set");
	if ((h->nano_cpus && h->nano_cpus < NANO_CPUS_MIN) || h->nano_cpus > cpus * NANO_PER_CPU)
		return err_set(e, -EINVAL,
			       "Range of CPUs is from 0.001 to %ld.00, as there are only %ld CPUs "
			       "available (HostConfig.NanoCpus)",
			       cpus, cpus);
	if (h->cpu_period && (h->cpu_period < 1000 || h->cpu_period > 1000000))
		return err_set(e, -EINVAL,
			       "CPU cfs period can not be less than 1ms (i.e. 1000) or larger than "
			       "1s (i.e. 1000000)");
	if (h->cpu_quota > 0 && h->cpu_quota < 1000)
		return err_set(e, -EINVAL, "CPU cfs quota can not be less than 1ms (i.e. 1000)");
	if (h->cpu_shares < 0)
		return err_set(e, -EINVAL, "Invalid CPU shares (%lld): it must not be negative",
			       (long long)h->cpu_shares);
	return check_sets(h, e);
}

static int check_limits(const struct host_config *h, struct err *e)
{
	const struct {
		int64_t value, min, max;
		const char *name;
	} ranges[] = {
		{h->memory, 0, MEMORY_MAX, "Memory"},
		{h->memory_reservation, -1, MEMORY_MAX, "MemoryReservation"},
		{h->shm_size, 0, MEMORY_MAX, "ShmSize"},
	};

	for (size_t i = 0; i < ARRAY_LEN(ranges); i++)
		if (ranges[i].value < ranges[i].min || ranges[i].value > ranges[i].max)
			return err_set(e, -EINVAL, "HostConfig.%s is out of range: %lld",
				       ranges[i].name, (long long)ranges[i].value);
	if (h->memory && h->memory < CONTAINER_MEMORY_MIN)
		return err_set(e, -EINVAL, "Minimum memory limit allowed is 6MB");
	if (h->memory_swap > 0 && h->memory_swap < h->memory)
		return err_set(e, -EINVAL,
			       "Minimum memoryswap limit should be larger than memory limit, see "
			       "usage");
	if (h->memory_swap > 0 && !h->memory)
		return err_set(
			e, -EINVAL,
			"You should always set the Memory limit when using Memoryswap limit, "
			"see usage");
	if (h->memory && h->memory_reservation > h->memory)
		return err_set(
			e, -EINVAL,
			"Minimum memory limit can not be less than memory reservation limit, "
			"see usage");
	if (h->oom_score_adj < -1000 || h->oom_score_adj > 1000)
		return err_set(e, -EINVAL,
			       "Invalid value %lld, range for oom score adj is [-1000, 1000]",
			       (long long)h->oom_score_adj);
	return check_cpus(h, e);
}

static int check_all_devices(const struct host_config *h, struct err *e)
{
	LIST_EACH (d, &h->devices) {
		struct device_mapping whole = {
			.host = d->host,
			.container = str_is_set(d->container) ? d->container : d->host,
			.permissions = str_is_set(d->permissions) ? d->permissions : (char *)"rwm"};

		if (device_mapping_check(&whole, e) < 0)
			return e->code;
	}
	STRS_EACH (rule, &h->device_cgroup_rules)
		if (container_device_rule(rule, NULL, e) < 0)
			return e->code;
	return 0;
}

/* Validates the limits, devices and restart policy, for both create and update. */
static int host_config_check(const struct host_config *h, struct err *e)
{
	int rc = check_absent(h, e);

	if (rc < 0)
		return rc;
	rc = check_restart(h, e);
	if (rc < 0)
		return rc;
	rc = check_all_devices(h, e);
	if (rc < 0)
		return rc;
	return check_limits(h, e);
}

/* As in Docker, NanoCPUs and a CFS period or quota are mutually exclusive. */
static int check_mixed(const struct host_config *h, const struct host_config *changes,
		       struct err *e)
{
	const char *is = h->cpu_period ? "CPU Period" : h->cpu_quota > 0 ? "CPU Quota" : NULL;

	if (changes->nano_cpus && is)
		return err_set(e, -EBUSY,
			       "Conflicting options: Nano CPUs cannot be updated as %s has already "
			       "been set",
			       is);
	if (h->nano_cpus && (changes->cpu_period || changes->cpu_quota > 0))
		return err_set(e, -EBUSY,
			       "Conflicting options: %s cannot be updated as NanoCPUs has already "
			       "been set",
			       changes->cpu_period ? "CPU Period" : "CPU Quota");
	return 0;
}

static int update_memory(struct host_config *h, const struct host_config *changes, struct err *e)
{
	/* The default is as much swap as memory. */
	if (!h->memory_swap && h->memory)
		h->memory_swap = h->memory * 2;
	if (changes->memory && !changes->memory_swap && h->memory_swap > 0 &&
	    changes->memory > h->memory_swap)
		return err_set(e, -EBUSY,
			       "Memory limit should be smaller than already set memoryswap limit, "
			       "update the memoryswap at the same time");
	if (changes->memory)
		h->memory = changes->memory;
	if (changes->memory_swap)
		h->memory_swap = changes->memory_swap;
	else if (!h->memory_swap && h->memory > 0 && h->memory <= MEMORY_MAX)
		h->memory_swap = h->memory * 2;
	if (changes->memory_reservation)
		h->memory_reservation = changes->memory_reservation;
	return 0;
}

static void update_rest(struct host_config *h, const struct host_config *changes)
{
	const struct {
		int64_t *to, from;
	} numbers[] = {{&h->cpu_shares, changes->cpu_shares},
		       {&h->cpu_period, changes->cpu_period},
		       {&h->cpu_quota, changes->cpu_quota},
		       {&h->nano_cpus, changes->nano_cpus}};

	for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
		if (numbers[i].from)
			*numbers[i].to = numbers[i].from;
	if (str_is_set(changes->cpuset_cpus))
		str_set(&h->cpuset_cpus, changes->cpuset_cpus);
	if (str_is_set(changes->cpuset_mems))
		str_set(&h->cpuset_mems, changes->cpuset_mems);
	if (changes->pids_limit) {
		if (!h->pids_limit)
			h->pids_limit = xmalloc(sizeof *h->pids_limit);
		*h->pids_limit = MAX_OF(*changes->pids_limit, (int64_t)0);
	}
}

int host_config_update(struct host_config *h, const struct host_config *changes, struct err *e)
{
	const char *policy = changes->restart.name;
	int rc = check_fixed(h, changes, e);

	if (rc == 0 && str_is_set(policy) && strcmp(policy, "no") != 0 && h->auto_remove)
		rc = err_set(e, -EBUSY,
			     "Restart policy cannot be updated because AutoRemove is enabled for "
			     "the container");
	if (rc < 0)
		return rc;
	rc = check_mixed(h, changes, e);
	if (rc < 0)
		return rc;
	rc = update_memory(h, changes, e);
	if (rc < 0)
		return rc;
	update_rest(h, changes);
	if (str_is_set(policy)) {
		str_set(&h->restart.name, policy);
		h->restart.max_retries = changes->restart.max_retries;
	}
	return host_config_check(h, e);
}

static int check_profile(const char *text, struct err *e)
{
	struct seccomp_profile profile = {0};
	int rc = seccomp_profile_read(text, strlen(text), &profile, e);

	table_done(&seccomp_profile_table, &profile);
	return container_field_error(rc, "HostConfig.SecurityOpt", e);
}

/* Files name Docker's two profiles regardless of the host, so those are always accepted. */
static int check_apparmor(const char *name, struct err *e)
{
	if (!str_is_set(name) || engine_host_features()->apparmor_parser ||
	    strcmp(name, APPARMOR_DEFAULT) == 0 || strcmp(name, APPARMOR_UNCONFINED) == 0)
		return 0;
	return err_set(
		e, -ENOSYS,
		"HostConfig.SecurityOpt apparmor=%.128s is not supported on this host: AppArmor "
		"is disabled or apparmor_parser is not installed",
		name);
}

/* The image's labels and environment are not known yet, so they are checked at the start. */
static int check_log_options(const struct container_create *c, struct err *e)
{
	const struct container made = {.config = c->config, .host = c->host};
	auto_free char *attributes = NULL;
	int rc = log_driver_check(c->host.log.type, &c->host.log.config, e);

	if (rc == 0)
		rc = log_attributes_make(&made, &attributes, e);
	return container_field_error(rc, "HostConfig.LogConfig", e);
}

static int check_inside(const char *field, const char *path, struct err *e)
{
	return path_escapes(path)
		       ? err_set(e, -EINVAL,
				 "invalid HostConfig.%s: %.255s leads outside the container", field,
				 path)
		       : 0;
}

static int tmpfs_options_check(const char *text, struct err *e)
{
	struct mount m = {0};
	int rc = mount_tmpfs_parse(text, &m, e);

	table_done(&mount_table, &m);
	return container_field_error(rc, "HostConfig.Tmpfs", e);
}

/* Rejects paths that the runtime would silently resolve to another place inside the root. */
static int check_paths(const struct host_config *h, struct err *e)
{
	LIST_EACH (tmpfs, &h->tmpfs) {
		auto_free char *parent = xasprintf("%s/..", tmpfs->key);

		if (check_inside("Tmpfs", tmpfs->key, e) < 0)
			return -EINVAL;
		if (tmpfs->key[0] != '/')
			return err_set(e, -EINVAL,
				       "invalid HostConfig.Tmpfs: invalid mount path: '%.255s' "
				       "mount path must be absolute",
				       tmpfs->key);
		if (path_escapes(parent))
			return err_set(e, -EINVAL,
				       "invalid HostConfig.Tmpfs: destination can't be '/'");
		if (tmpfs_options_check(tmpfs->value, e) < 0)
			return -EINVAL;
	}
	STRS_EACH (path, &h->masked_paths)
		if (check_inside("MaskedPaths", path, e) < 0)
			return -EINVAL;
	STRS_EACH (path, &h->readonly_paths)
		if (check_inside("ReadonlyPaths", path, e) < 0)
			return -EINVAL;
	return 0;
}

/* Validates what only a creation checks, because a stored container may have other values. */
static int check_new_values(const struct host_config *h, const struct security *security,
			    struct err *e)
{
	const char *cgroupns = h->cgroupns_mode;
	uint32_t rows, cols;

	if (str_is_set(cgroupns) && strcmp(cgroupns, "host") != 0 &&
	    strcmp(cgroupns, "private") != 0)
		return err_set(e, -EINVAL,
			       "invalid HostConfig.CgroupnsMode \"%.64s\": use host or private",
			       cgroupns);
	if (h->memory_swappiness && (*h->memory_swappiness < -1 || *h->memory_swappiness > 100))
		return err_set(
			e, -EINVAL,
			"invalid HostConfig.MemorySwappiness %lld: use a number from 0 to 100",
			(long long)*h->memory_swappiness);
	if (h->io_max_iops || h->io_max_bandwidth)
		return unsupported(e, h->io_max_iops ? "HostConfig.IOMaximumIOps"
						     : "HostConfig.IOMaximumBandwidth");
	if (security->misspelled)
		return err_set(e, -EINVAL,
			       "invalid HostConfig.SecurityOpt \"%.128s\": use true or false",
			       security->misspelled);
	return console_size_read(h->console_size, &rows, &cols, e);
}

int container_check(const struct container_create *c, struct err *e)
{
	struct security security;
	struct net_mac mac;
	int signal;
	int rc = check_absent(&c->host, e);

	if (rc == 0 && c->config.healthcheck)
		rc = healthcheck_check(c->config.healthcheck, e);
	if (rc == 0 && !str_is_set(c->config.image))
		rc = err_set(e, -EINVAL, "Config.Image is empty: specify an image");
	if (rc == 0 && signal_parse(c->config.stop_signal, &signal) < 0)
		rc = err_set(e, -EINVAL, "invalid signal: %.64s (Config.StopSignal)",
			     c->config.stop_signal);
	if (rc == 0 && str_is_set(c->config.mac_address) &&
	    net_mac_parse(c->config.mac_address, &mac) < 0)
		rc = err_set(e, -EINVAL, "invalid MAC address %.64s", c->config.mac_address);
	if (rc == 0 && str_is_set(c->config.working_dir) && c->config.working_dir[0] != '/')
		rc = err_set(
			e, -EINVAL,
			"the working directory '%.255s' is invalid, it needs to be an absolute "
			"path",
			c->config.working_dir);
	if (rc == 0)
		rc = namespace_modes_check(c, e);
	if (rc == 0)
		rc = check_paths(&c->host, e);
	if (rc == 0)
		rc = host_config_check(&c->host, e);
	if (rc == 0)
		rc = security_read(&c->host, &security, e);
	if (rc == 0)
		rc = check_new_values(&c->host, &security, e);
	if (rc == 0)
		rc = check_apparmor(security.apparmor_profile, e);
	if (rc == 0 && security.seccomp_profile)
		rc = check_profile(security.seccomp_profile, e);
	return rc == 0 ? check_log_options(c, e) : rc;
}
