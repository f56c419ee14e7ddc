/*
 * Building a container's spec from flags. See container_flags.h.
 */
#include "cli/container/container_flags.h"

#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/parse.h"
#include "base/text/encoding.h"
#include "cli/spec/spec_flags.h"
#include "cli/spec/spec_parse.h"
#include "cli/text.h"

/* Reads labels from --label-file, then from --label, which takes precedence. */
static int container_labels_fill(const struct flags *f, struct strmap *ret, struct err *e)
{
	struct strs lines = {0};
	int rc = spec_label_lines(&lines, f, e);

	STRS_EACH (line, &lines)
		label_put(ret, line);
	strs_done(&lines);
	return rc;
}

/* Selects the streams to attach: those in --attach, or else stdout and stderr. -i adds stdin. */
static int streams_fill(const struct flags *f, struct container_config *c, struct err *e)
{
	const struct strs *named = flag_list(f, "attach");

	c->attach_stdin = c->open_stdin;
	c->attach_stdout = c->attach_stderr = named->n == 0;
	STRS_EACH (name, named) {
		if (strcasecmp(name, "stdin") == 0)
			c->attach_stdin = true;
		else if (strcasecmp(name, "stdout") == 0)
			c->attach_stdout = true;
		else if (strcasecmp(name, "stderr") == 0)
			c->attach_stderr = true;
		else
			return err_set(
				e, -EINVAL,
				"invalid argument \"%s\" for \"-a, --attach\" flag: it must be "
				"stdin, stdout or stderr",
				name);
	}
	c->stdin_once = c->open_stdin && c->attach_stdin;
	return 0;
}

static int container_config_fill(const struct flags *f, bool attached, struct container_config *c,
				 struct err *e)
{
	c->image = xstrdup(f->args[0]);
	for (size_t i = 1; i < f->n_args; i++)
		strs_add(&c->cmd, f->args[i]);
	spec_text(&c->hostname, f, "hostname");
	spec_text(&c->domainname, f, "domainname");
	spec_text(&c->user, f, "user");
	spec_text(&c->working_dir, f, "workdir");
	spec_text(&c->stop_signal, f, "stop-signal");
	if (flag_is_set(f, "entrypoint"))
		strs_add(&c->entrypoint, flag_text(f, "entrypoint"));
	spec_opt_i64(&c->stop_timeout, f, "stop-timeout");
	c->tty = flag_true(f, "tty");
	c->open_stdin = flag_true(f, "interactive");
	if (attached && streams_fill(f, c, e) < 0)
		return e->code;
	if (container_labels_fill(f, &c->labels, e) < 0)
		return e->code;
	if (spec_health(&c->healthcheck, f, e) < 0)
		return e->code;
	return spec_env(&c->env, f, e);
}

/* "HOST:CONTAINER[:OPTIONS]" is a bind mount or named volume; "/PATH" is an anonymous volume. */
static void volumes_fill(const struct flags *f, struct container_create *ret)
{
	STRS_EACH (item, flag_list(f, "volume")) {
		const char *colon = strchr(item, ':');
		auto_free char *host = xstrndup(item, colon ? (size_t)(colon - item) : 0);
		auto_free char *path = path_from_here(host);
		auto_free char *bind = xasprintf("%s%s", path, str_or_empty(colon));

		strs_add(colon ? &ret->host.binds : &ret->config.volumes, colon ? bind : item);
	}
}

static void tmpfs_fill(const struct flags *f, struct host_config *h)
{
	STRS_EACH (item, flag_list(f, "tmpfs")) {
		size_t n = strcspn(item, ":");
		auto_free char *path = xstrndup(item, n);

		strmap_set(&h->tmpfs, path, item[n] ? item + n + 1 : "");
	}
}

/* Parses --restart, such as "on-failure:3". */
static int policy_fill(const struct flags *f, struct container_restart *r, struct err *e)
{
	const char *text = flag_text(f, "restart");
	size_t n = text ? strcspn(text, ":") : 0;
	char *end;

	if (!text)
		return 0;
	r->name = xstrndup(text, n);
	if (!text[n])
		return 0;
	r->max_retries = strtol(text + n + 1, &end, 10);
	if (*end || end == text + n + 1)
		return err_set(e, -EINVAL,
			       "invalid restart policy %s: it must be like on-failure:3", text);
	return 0;
}

static int container_lists_fill(const struct flags *f, struct container_create *ret, struct err *e)
{
	struct host_config *h = &ret->host;

	STRS_EACH (item, flag_list(f, "mount"))
		if (mount_parse(item, LIST_ADD(&h->mounts), e) < 0)
			return e->code;
	STRS_EACH (item, flag_list(f, "ulimit"))
		if (ulimit_parse(item, LIST_ADD(&h->ulimits), e) < 0)
			return e->code;
	return container_ports_fill(f, ret, e);
}

static int swap_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	const char *text = flag_text(f, "memory-swap");
	int64_t bytes = -1;

	if (!text)
		return 0;
	if (strcmp(text, "-1") != 0 && size_parse(text, SIZE_DECIMAL, &bytes) < 0)
		return err_set(e, -EINVAL,
			       "invalid value for --memory-swap: it must be a size like 1g, or -1");
	h->memory_swap = bytes;
	return 0;
}

int container_limits_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	int64_t weight = 0;

	spec_number(&weight, f, "blkio-weight");
	if (weight < 0 || weight > UINT16_MAX)
		return err_set(e, -EINVAL,
			       "invalid value for --blkio-weight: it must be from 10 to 1000");
	h->blkio_weight = (uint32_t)weight;
	spec_number(&h->nano_cpus, f, "cpus");
	spec_number(&h->cpu_shares, f, "cpu-shares");
	spec_number(&h->cpu_period, f, "cpu-period");
	spec_number(&h->cpu_quota, f, "cpu-quota");
	spec_text(&h->cpuset_cpus, f, "cpuset-cpus");
	spec_text(&h->cpuset_mems, f, "cpuset-mems");
	spec_number(&h->memory, f, "memory");
	spec_number(&h->memory_reservation, f, "memory-reservation");
	spec_opt_i64(&h->pids_limit, f, "pids-limit");
	return swap_fill(f, h, e) < 0 ? e->code : policy_fill(f, &h->restart, e);
}

/* Handles "seccomp=FILE". The file's contents are sent, because the daemon may be remote. */
static int seccomp_file(const char *path, struct strs *ret, struct err *e)
{
	auto_buf text = BUF_INIT(LIMIT_JSON_BODY);
	auto_free char *option = NULL;
	int rc = file_read_at(AT_FDCWD, path, &text);

	if (rc < 0)
		return err_code(e, rc, "opening seccomp profile (%s) failed", path);
	rc = encoding_to_utf8(path, &text, e);
	if (rc < 0)
		return rc;
	option = xasprintf("seccomp=%s", buf_text(&text));
	strs_add(ret, option);
	return 0;
}

static int security_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	STRS_EACH (opt, flag_list(f, "security-opt")) {
		const char *value = opt + strcspn(opt, "=:");
		bool seccomp = value == opt + strlen("seccomp") && *value &&
			       strncmp(opt, "seccomp", strlen("seccomp")) == 0;

		if (!seccomp || strcmp(value + 1, "unconfined") == 0 ||
		    strcmp(value + 1, "builtin") == 0)
			strs_add(&h->security_opt, opt);
		else if (seccomp_file(value + 1, &h->security_opt, e) < 0)
			return e->code;
	}
	return 0;
}

static int container_host_fill(const struct flags *f, struct host_config *h, struct err *e)
{
	spec_number(&h->oom_score_adj, f, "oom-score-adj");
	spec_number(&h->shm_size, f, "shm-size");
	spec_text(&h->cgroup_parent, f, "cgroup-parent");
	spec_text(&h->volume_driver, f, "volume-driver");
	spec_text(&h->ipc_mode, f, "ipc");
	spec_text(&h->pid_mode, f, "pid");
	spec_text(&h->uts_mode, f, "uts");
	spec_text(&h->cgroupns_mode, f, "cgroupns");
	spec_text(&h->userns_mode, f, "userns");
	spec_text(&h->runtime, f, "runtime");
	spec_text(&h->container_id_file, f, "cidfile");
	spec_labels(&h->annotations, f, "annotation");
	spec_text(&h->isolation, f, "isolation");
	spec_opt_i64(&h->memory_swappiness, f, "memory-swappiness");
	spec_opt_bool(&h->oom_kill_disable, f, "oom-kill-disable");
	spec_text(&h->log.type, f, "log-driver");
	spec_labels(&h->log.config, f, "log-opt");
	spec_labels(&h->sysctls, f, "sysctl");
	spec_list(&h->cap_add, f, "cap-add");
	spec_list(&h->cap_drop, f, "cap-drop");
	spec_list(&h->dns, f, "dns");
	spec_list(&h->dns_options, f, "dns-option");
	spec_list(&h->dns_search, f, "dns-search");
	spec_list(&h->extra_hosts, f, "add-host");
	spec_list(&h->volumes_from, f, "volumes-from");
	spec_list(&h->group_add, f, "group-add");
	if (security_fill(f, h, e) < 0 || container_devices_fill(f, h, e) < 0)
		return e->code;
	spec_opt_bool(&h->init, f, "init");
	h->privileged = flag_true(f, "privileged");
	h->publish_all = flag_true(f, "publish-all");
	h->readonly_rootfs = flag_true(f, "read-only");
	h->auto_remove = flag_true(f, "rm");
	tmpfs_fill(f, h);
	return container_limits_fill(f, h, e);
}

int container_spec_fill(const struct flags *f, bool attached, struct container_create *ret,
			struct err *e)
{
	if (flag_true(f, "rm") && flag_is_set(f, "restart") &&
	    strcmp(flag_text(f, "restart"), "no") != 0)
		return err_set(e, -EINVAL, "Conflicting options: --restart and --rm");
	volumes_fill(f, ret);
	if (container_config_fill(f, attached, &ret->config, e) < 0 ||
	    container_host_fill(f, &ret->host, e) < 0 || container_lists_fill(f, ret, e) < 0)
		return e->code;
	return container_networks_fill(f, ret, e);
}
