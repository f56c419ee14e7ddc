/*
 * Builds the OCI spec and shim.json.
 *
 * The defaults follow moby's oci package and runc, through runtime/container/spec/defaults.h.
 */
#include "agent/container/spec/container_spec.h"

#include <ctype.h>
#include <linux/capability.h>
#include <linux/major.h>
#include <stdatomic.h>
#include <string.h>

#include "agent/container/spec/apparmor.h"
#include "agent/container/spec/container_block_io.h"
#include "agent/container/spec/container_check.h"
#include "agent/container/spec/container_devices.h"
#include "agent/container/spec/container_runtime.h"
#include "agent/container/spec/device_requests.h"
#include "agent/container/spec/seccomp_spec.h"
#include "agent/container/spec/userns_spec.h"
#include "agent/engine/engine_impl.h"
#include "agent/engine/run_dir.h"
#include "base/path/path_pattern.h"
#include "base/strset.h"
#include "model/host/exec.h"
#include "model/host/proxy.h"
#include "model/service/mount.h"
#include "model/service/tmpfs.h"
#include "runtime/container/process/caps.h"
#include "runtime/container/process/process.h"
#include "runtime/container/spec/defaults.h"

#define CPU_PERIOD_US 100000 /* the kernel's default */
#define CPU_PERIOD_MAX_US 1000000
#define NANO_CPUS_SHORT 10000000 /* a quota of one millisecond at the default period */
#define CPU_SHARES 1024
#define TUN_MINOR 200
#define INIT_PATH "/sbin/docker-init" /* dockerd's path, which some images look for */

/* ---- The process ---- */

static bool spec_same_name(const char *env, const char *other)
{
	size_t n = strcspn(env, "=");

	return strncmp(env, other, n) == 0 && (other[n] == '=' || !other[n]);
}

static bool has_env(const struct strs *list, const char *env)
{
	STRS_EACH (item, list)
		if (spec_same_name(env, item))
			return true;
	return false;
}

/* Adds the variables that are not in `skip`. Of several values for one name, the last wins. */
static void env_add(const struct strs *list, const struct strset *skip, struct spec_strs *ret)
{
	auto_free bool *wins = xcalloc(list->n + 1, sizeof *wins);
	auto_strset seen = {0};

	for (size_t i = list->n; i-- > 0;) {
		const char *env = list->v[i];
		size_t n = strcspn(env, "=");

		/* "NAME" alone only removes a default. */
		wins[i] = env[n] && !strset_has(skip, env, n) && strset_add(&seen, env, n);
	}
	for (size_t i = 0; i < list->n; i++)
		if (wins[i] && strcmp(list->v[i], "HOME=") != 0) /* the user's home replaces it */
			spec_strs_add(ret, list->v[i]);
}

/* Moves the variable that has the name of `env` to index `to`. Returns false if there is none. */
static bool env_move_up(struct spec_strs *list, const char *env, size_t to)
{
	for (size_t i = to; i < list->n; i++) {
		char *item = list->v[i];

		if (!spec_same_name(env, item))
			continue;
		memmove(list->v + to + 1, list->v + to, (i - to) * sizeof *list->v);
		list->v[to] = item;
		return true;
	}
	return false;
}

void container_env(const struct container_config *c, bool tty, const struct strs *over,
		   struct spec_strs *ret)
{
	static const struct strs nothing = {0};
	auto_free char *hostname = xasprintf("HOSTNAME=%s", c->hostname);
	const char *const first[] = {container_defaults.path_env, hostname,
				     tty ? "TERM=xterm" : NULL};
	auto_strset overridden = {0};
	size_t next = ret->n;

	if (!over)
		over = &nothing;
	STRS_EACH (env, over)
		(void)strset_add(&overridden, env, strcspn(env, "="));
	for (size_t i = 0; i < ARRAY_LEN(first); i++)
		if (first[i] && !has_env(&c->env, first[i]) && !has_env(over, first[i]))
			spec_strs_add(ret, first[i]);
	env_add(&c->env, &overridden, ret);
	env_add(over, &(struct strset){0}, ret);
	/* As in Docker, a variable that overrides a default takes its position. */
	for (size_t i = 0; i < ARRAY_LEN(first); i++)
		if (first[i] && env_move_up(ret, first[i], next))
			next++;
}

static int cap_of(const char *name, struct err *e)
{
	int n = cap_number(name);

	return n < 0 ? err_set(e, -EINVAL, "invalid CapAdd/CapDrop: unknown capability: \"%.64s\"",
			       name)
		     : n;
}

static bool spec_is_all(const char *name)
{
	return strcasecmp(name, "ALL") == 0 || strcasecmp(name, "CAP_ALL") == 0;
}

/* Applies an added ALL first, then the dropped capabilities, then the added ones. */
static int set_caps(const struct host_config *h, struct spec *s, struct err *e)
{
	const char *names[65];
	uint64_t caps = 0;
	size_t n = 0;
	int rc = caps_parse(&s->process.capabilities.bounding, &caps, e);

	if (rc < 0)
		return rc;
	if (h->privileged)
		caps = caps_all();
	STRS_EACH (add, &h->cap_add)
		if (spec_is_all(add))
			caps = caps_all();
	STRS_EACH (drop, &h->cap_drop) {
		if (spec_is_all(drop))
			caps = 0;
		else if ((rc = cap_of(drop, e)) < 0)
			return rc;
		else
			caps &= ~CAP_BIT(rc);
	}
	STRS_EACH (add, &h->cap_add) {
		if (spec_is_all(add))
			continue;
		rc = cap_of(add, e);
		if (rc < 0)
			return rc;
		caps |= CAP_BIT(rc);
	}
	for (int i = 0; i < 64; i++)
		if (caps & CAP_BIT(i) && cap_name_of(i))
			names[n++] = cap_name_of(i);
	names[n] = NULL;
	spec_set_capabilities(s, names);
	/* VPN images create /dev/net/tun themselves. */
	if (caps & CAP_BIT(CAP_NET_ADMIN))
		spec_add_device_rule(s, true, 'c', MISC_MAJOR, TUN_MINOR, "rwm");
	return 0;
}

static int set_ulimits(const struct host_config *h, struct spec *s, struct err *e)
{
	for (size_t i = 0; i < h->ulimits.n; i++) {
		const struct ulimit *u = &h->ulimits.v[i];
		auto_free char *type = xasprintf("RLIMIT_%s", str_or_empty(u->name));

		for (char *p = type; *p; p++)
			*p = (char)toupper((unsigned char)*p);
		if (spec_rlimit_number(type) < 0)
			return err_set(e, -EINVAL, "invalid ulimit type: %.64s",
				       str_or_empty(u->name));
		if (u->hard >= 0 && (u->soft > u->hard || u->soft < 0))
			return err_set(
				e, -EINVAL,
				"ulimit soft limit must be less than or equal to hard limit: "
				"%lld > %lld",
				(long long)u->soft, (long long)u->hard);
		spec_add_rlimit(s, type, (uint64_t)u->soft, (uint64_t)u->hard);
	}
	return 0;
}

/* As in Docker, only a container with its own PID namespace gets an init process. */
static bool has_init(const struct container *c)
{
	return c->host.init && *c->host.init && !namespace_is_shared(&c->host, NAMESPACE_PID);
}

/*
 * Sets the terminal size up front. The client's resize request follows the start, and may be late.
 */
static void set_console_size(const struct container *c, struct spec_process *p)
{
	uint32_t rows, cols;

	if (console_size_read(c->host.console_size, &rows, &cols, NULL) < 0 || !rows || !cols)
		return;
	p->console_size.height = rows;
	p->console_size.width = cols;
}

static int spec_set_process(const struct container *c, struct spec *s, struct err *e)
{
	struct security security;
	int rc = security_read(&c->host, &security, e);

	if (rc < 0)
		return rc;
	if (has_init(c)) {
		spec_strs_add(&s->process.args, INIT_PATH);
		spec_strs_add(&s->process.args, "--");
		/* The exit status alone would not tell a missing program from a crash. */
		if (c->task)
			spec_pairs_add(&s->annotations, PROCESS_INIT_ANNOTATION, "true");
	}
	/* A spec cannot have an empty command. A blank one is not found either. */
	spec_strs_add(&s->process.args, str_is_set(c->path) ? c->path : " ");
	STRS_EACH (arg, &c->args)
		spec_strs_add(&s->process.args, arg);
	if (str_is_set(c->config.working_dir)) {
		free(s->process.cwd);
		s->process.cwd = path_normalize(c->config.working_dir);
	}
	s->process.terminal = c->config.tty;
	if (c->config.tty)
		set_console_size(c, &s->process);
	s->process.no_new_privileges = security.no_new_privileges;
	if (c->apparmor_profile && strcmp(c->apparmor_profile, APPARMOR_UNCONFINED) != 0)
		s->process.apparmor_profile = xstrdup(c->apparmor_profile);
	s->process.oom_score_adj = c->host.oom_score_adj;
	container_env(&c->config, c->config.tty, NULL, &s->process.env);
	if (security.writable_cgroups)
		container_mount_set_writable(s, "/sys/fs/cgroup");
	rc = set_caps(&c->host, s, e);
	if (rc == 0 && security.seccomp_profile)
		rc = seccomp_spec_make(security.seccomp_profile, &s->process.capabilities.bounding,
				       &s->linux_.seccomp, e);
	return rc == 0 ? set_ulimits(&c->host, s, e) : rc;
}

/* ---- Resources ---- */

static void spec_set_memory(const struct host_config *h, struct spec_memory *m)
{
	if (h->memory)
		m->limit = h->memory;
	if (h->memory_reservation > 0)
		m->reservation = h->memory_reservation;
	if (h->memory_swap)
		m->swap = h->memory_swap;
	else if (h->memory)
		m->swap = h->memory * 2; /* Docker's default: as much swap as memory */
	if (h->memory_swappiness && *h->memory_swappiness >= 0)
		m->swappiness = *h->memory_swappiness;
	m->disable_oom_killer = h->oom_kill_disable && *h->oom_kill_disable;
}

static void spec_set_cpu(const struct host_config *h, struct spec_cpu *cpu)
{
	if (h->cpu_shares)
		cpu->shares = h->cpu_shares;
	if (h->nano_cpus) {
		/*
		 * The kernel's minimum quota is one millisecond, so tiny limits use a one-second
		 * period.
		 */
		cpu->period = h->nano_cpus < NANO_CPUS_SHORT ? CPU_PERIOD_MAX_US : CPU_PERIOD_US;
		cpu->quota = h->nano_cpus / 1000 * cpu->period / 1000000;
	}
	if (h->cpu_period)
		cpu->period = h->cpu_period;
	if (h->cpu_quota && !h->nano_cpus)
		cpu->quota = h->cpu_quota;
	if (str_is_set(h->cpuset_cpus))
		str_set(&cpu->cpus, h->cpuset_cpus);
	if (str_is_set(h->cpuset_mems))
		str_set(&cpu->mems, h->cpuset_mems);
}

static void set_unlimited(bool v2, struct spec_resources *r)
{
	r->memory.limit = -1;
	r->memory.swap = -1;
	/* In v2 this is protected memory. In v1 it is a soft limit. */
	r->memory.reservation = v2 ? 0 : -1;
	r->cpu.shares = CPU_SHARES;
	r->cpu.period = CPU_PERIOD_US;
	r->cpu.quota = -1;
	r->pids.limit = -1;
}

void container_resources(const struct host_config *h, bool all, bool v2, struct spec_resources *ret)
{
	if (all)
		set_unlimited(v2, ret);
	spec_set_memory(h, &ret->memory);
	spec_set_cpu(h, &ret->cpu);
	if (h->pids_limit && *h->pids_limit > 0)
		ret->pids.limit = *h->pids_limit;
}

static void set_resources(const struct host_config *h, struct spec *s)
{
	container_resources(h, false, false, &s->linux_.resources);
	for (size_t i = 0; i < h->sysctls.n; i++)
		spec_pairs_add(&s->linux_.sysctl, h->sysctls.v[i].key, h->sysctls.v[i].value);
	for (size_t i = 0; i < h->annotations.n; i++)
		spec_pairs_add(&s->annotations, h->annotations.v[i].key, h->annotations.v[i].value);
}

/* ---- Mounts and namespaces ---- */

/* Returns whether a parent directory of `path` is in `dirs`. */
static bool is_below(const char *path, const struct strset *dirs)
{
	for (const char *end = strchr(path + 1, '/'); end; end = strchr(end + 1, '/'))
		if (strset_has(dirs, path, (size_t)(end - path)))
			return true;
	return false;
}

/*
 * Of several mounts with one destination, keeps the last: a user's mount replaces a default one.
 * The first `defaults` mounts, which list parents first, are also replaced by a mount above them.
 */
static void drop_replaced_mounts(struct spec *s, size_t defaults)
{
	auto_strset seen = {0};
	size_t first = s->mounts.n;

	for (size_t i = s->mounts.n; i-- > 0;) {
		struct spec_mount *m = &s->mounts.v[i];

		if (!(i < defaults && is_below(m->destination, &seen)) &&
		    strset_add(&seen, m->destination, strlen(m->destination))) {
			s->mounts.v[--first] = *m;
			continue;
		}
		free(m->destination);
		free(m->type);
		free(m->source);
		spec_strs_done(&m->options);
	}
	s->mounts.n -= first;
	memmove(s->mounts.v, s->mounts.v + first, s->mounts.n * sizeof *s->mounts.v);
}

/*
 * As in Docker, read-only also applies to submounts. There is no option "rw", with which some
 * runtimes make a read-only source writable.
 */
static void bind_options(const struct container_mount *m, const struct mount_bind *requested,
			 struct buf *ret)
{
	static const struct mount_bind nothing;
	const struct mount_bind *b = requested ? requested : &nothing;

	buf_addf(ret, "%s%s,%s", b->non_recursive ? "bind" : "rbind", m->rw ? "" : ",ro",
		 str_is_set(m->propagation) ? m->propagation : "rprivate");
	if (!m->rw && !b->non_recursive && !b->read_only_non_recursive)
		buf_adds(ret, ",rro");
}

/*
 * The runtime gives a tmpfs the mode of the image directory that it covers. Containers from older
 * releases keep the mode 1777 that they may rely on.
 */
static const char *tmpfs_mode(const struct container *c, const char *options)
{
	bool given = strstr(options, "mode=") || strstr(options, "tmpcopyup");

	return c->tmpfs_as_image || given ? "" : ",mode=1777";
}

static int tmpfs_options(const struct container_mount *m, const struct mount_tmpfs *requested,
			 struct buf *ret, struct err *e)
{
	struct strs more = {0};
	int rc = 0;

	buf_addf(ret, "nosuid,nodev,noexec,%s", m->rw ? "rw" : "ro");
	if (requested && requested->size_bytes)
		buf_addf(ret, ",size=%lld", (long long)requested->size_bytes);
	if (requested && requested->mode)
		buf_addf(ret, ",mode=%o", requested->mode);
	if (requested)
		rc = mount_tmpfs_options(requested, &more, e);
	STRS_EACH (option, &more)
		buf_addf(ret, ",%s", option);
	strs_done(&more);
	return rc;
}

static int add_user_mount(const struct container_spec_input *in, size_t i, struct spec *s,
			  struct err *e)
{
	const struct container_mount *m = &in->c->mounts.v[i];
	const struct mount *requested = container_mount_request(in->c, m);
	bool tmpfs = strcmp(m->type, "tmpfs") == 0;
	bool part = container_mount_subpath(in->c, m) || strcmp(m->type, "image") == 0;
	auto_free char *path = part ? run_dir_volume(in->files_dir, i) : NULL;
	auto_buf options = BUF_INIT(SIZE_MAX / 2); /* the request's size bounds it */
	int rc = 0;

	if (tmpfs) {
		rc = tmpfs_options(m, requested ? requested->tmpfs : NULL, &options, e);
		(void)buf_adds(&options, tmpfs_mode(in->c, buf_text(&options)));
	} else {
		bind_options(m, requested ? requested->bind : NULL, &options);
		if (userns_maps_mount(in->c, m))
			(void)buf_adds(&options, ",ridmap");
	}
	if (rc == 0)
		spec_add_mount(s, m->destination, tmpfs ? "tmpfs" : "bind",
			       tmpfs  ? "tmpfs"
			       : part ? path
				      : m->source,
			       buf_text(&options));
	return rc;
}

static size_t depth(const char *path)
{
	size_t n = 0;

	for (; *path; path++)
		n += *path == '/';
	return n;
}

struct ranked_mount {
	size_t depth, index;
	struct spec_mount mount;
};

static int mount_order(const void *pa, const void *pb)
{
	const struct ranked_mount *a = pa, *b = pb;

	if (a->depth != b->depth)
		return a->depth < b->depth ? -1 : 1;
	return a->index < b->index ? -1 : a->index > b->index;
}

/* Sorts parents first, so that no mount hides another. The sort is stable. */
static void sort_mounts(struct spec *s)
{
	auto_free struct ranked_mount *v = xcalloc(s->mounts.n + 1, sizeof *v);

	for (size_t i = 0; i < s->mounts.n; i++)
		v[i] = (struct ranked_mount){depth(s->mounts.v[i].destination), i, s->mounts.v[i]};
	qsort(v, s->mounts.n, sizeof *v, mount_order);
	for (size_t i = 0; i < s->mounts.n; i++)
		s->mounts.v[i] = v[i].mount;
}

/* Binds each secret and config separately and read-only, so that its target can be anywhere. */
static void add_files(const struct container_spec_input *in, struct spec *s)
{
	for (size_t i = 0; in->files && i < in->files->list.n; i++) {
		auto_free char *source = run_dir_file(in->files_dir, i);

		spec_add_mount(s, in->files->list.v[i].target, "bind", source,
			       in->files->list.v[i].mode & 0111
				       ? "bind,ro,nosuid,nodev,rprivate"
				       : "bind,ro,nosuid,nodev,noexec,rprivate");
	}
}

static void add_given_mount(const struct spec_mount *m, struct spec *s)
{
	struct spec_mount *copy = spec_add_mount(s, m->destination, m->type, m->source, "");

	for (size_t i = 0; i < m->options.n; i++)
		spec_strs_add(&copy->options, m->options.v[i]);
}

static int set_mounts(const struct container_spec_input *in, struct spec *s, struct err *e)
{
	const struct container *c = in->c;
	const struct {
		const char *source, *destination;
	} files[] = {{c->resolv_path, "/etc/resolv.conf"},
		     {c->hostname_path, "/etc/hostname"},
		     {c->hosts_path, "/etc/hosts"}};
	auto_free char *file_options =
		xasprintf("rbind%s,rprivate%s", c->host.readonly_rootfs ? ",ro" : "",
			  c->userns ? ",idmap" : "");
	int rc = 0;

	for (size_t i = 0; i < ARRAY_LEN(files); i++)
		if (files[i].source)
			spec_add_mount(s, files[i].destination, "bind", files[i].source,
				       file_options);
	for (size_t i = 0; i < c->host.tmpfs.n; i++) {
		const char *requested = c->host.tmpfs.v[i].value;
		auto_free char *target = path_normalize(c->host.tmpfs.v[i].key);
		auto_free char *options =
			xasprintf("nosuid,nodev,noexec%s%s%s", *requested ? "," : "", requested,
				  tmpfs_mode(c, requested));

		spec_add_mount(s, target, "tmpfs", "tmpfs", options);
	}
	for (size_t i = 0; rc == 0 && i < c->mounts.n; i++)
		rc = add_user_mount(in, i, s, e);
	add_files(in, s);
	for (size_t i = 0; i < in->n_mounts; i++)
		add_given_mount(&in->mounts[i], s);
	if (has_init(c) && in->init)
		spec_add_mount(s, INIT_PATH, "bind", in->init, "bind,ro,rprivate");
	return rc;
}

char *container_cgroup_path(const struct container *c, const char *parent)
{
	if (str_is_set(c->host.cgroup_parent))
		parent = c->host.cgroup_parent;
	return xasprintf("%s%s/%s", parent[0] == '/' ? "" : "/", parent, c->id);
}

/* As in Docker, any user in a private network namespace may ping and bind ports below 1024. */
static void set_net_sysctls(const struct host_config *h, struct spec *s)
{
	static struct {
		const char *key, *value, *path;
		atomic_bool exists; /* kept, because a lookup visits the sysctl of each namespace */
	} all[] = {{"net.ipv4.ip_unprivileged_port_start", "0",
		    "/proc/sys/net/ipv4/ip_unprivileged_port_start", false},
		   {"net.ipv4.ping_group_range", "0 2147483647",
		    "/proc/sys/net/ipv4/ping_group_range", false}};

	for (size_t i = 0; i < ARRAY_LEN(all); i++) {
		if (!all[i].exists && access(all[i].path, F_OK) == 0)
			all[i].exists = true;
		if (all[i].exists && !strmap_get(&h->sysctls, all[i].key))
			spec_pairs_add(&s->linux_.sysctl, all[i].key, all[i].value);
	}
}

static void set_strings(const struct strs *from, struct spec_strs *to)
{
	if (!from->v)
		return;
	spec_strs_done(to);
	STRS_EACH (text, from)
		spec_strs_add(to, text);
}

static void set_linux(const struct container_spec_input *in, struct spec *s)
{
	const struct container *c = in->c;

	s->hostname = xstrdup(c->config.hostname);
	if (str_is_set(c->config.domainname))
		s->domainname = xstrdup(c->config.domainname);
	s->linux_.cgroups_path = container_cgroup_path(c, in->cgroup_parent);
	s->root.readonly = c->host.readonly_rootfs;
	if (in->netns || strcmp(str_or_empty(c->host.network_mode), "host") == 0)
		namespace_drop(s, "network");
	else
		set_net_sysctls(&c->host, s);
	if (in->netns)
		(void)spec_add_namespace(s, "network", in->netns);
	set_strings(&c->host.masked_paths, &s->linux_.masked_paths);
	set_strings(&c->host.readonly_paths, &s->linux_.readonly_paths);
	if (c->host.cgroupns_mode && strcmp(c->host.cgroupns_mode, "host") == 0)
		namespace_drop(s, "cgroup");
	namespace_modes_apply(&c->host, in->donors, s);
}

static bool ipc_is_private(const struct host_config *h)
{
	return !str_is_set(h->ipc_mode) || strcmp(h->ipc_mode, "private") == 0 ||
	       strcmp(h->ipc_mode, "none") == 0;
}

/* ---- shim.json ---- */

static int set_shim(const struct container_spec_input *in, struct shim_config *s, struct err *e)
{
	const struct container *c = in->c;
	int64_t grace_s = container_grace_s(c);
	struct proxy_ports proxy;

	s->open_stdin = c->config.open_stdin;
	s->stdin_once = c->config.stdin_once;
	s->stop_signal = container_stop_signal(c);
	s->stop_timeout =
		grace_s < 0 ? SHIM_GRACE_MAX_S : MIN_OF(grace_s, (int64_t)SHIM_GRACE_MAX_S);
	if (in->dns)
		s->dns.port = 0; /* any free port; see dns_redirect() */
	if (container_proxy_read(&c->config, &c->host, &proxy, NULL) == 0 && proxy.wanted)
		s->relay_port = PROXY_RELAY_PORT;
	STRS_EACH (lower, &in->snapshot->lowers)
		spec_strs_add(&s->overlay.lower, lower);
	s->overlay.upper = xstrdup(in->snapshot->upper);
	s->overlay.work = xstrdup(in->snapshot->work);
	/*
	 * Override the kernel's defaults. Without redirects, a directory has the same path in every
	 * layer. With an index, the mount would fail while the previous run's overlay is still
	 * being unmounted, which a killed daemon or a shim that is being spawned can delay.
	 */
	s->overlay.options = xstrdup("redirect_dir=off,index=off");
	/* Root is looked up like any other user, which gives it its supplementary groups. */
	s->user = xstrdup(str_is_set(c->config.user) ? c->config.user : "0");
	STRS_EACH (group, &c->host.group_add)
		spec_strs_add(&s->group_add, group);
	return 0;
}

int container_spec_make(const struct container_spec_input *in, struct spec *ret,
			struct shim_config *ret_shim, struct err *e)
{
	static const struct host_defaults none;
	const struct host_defaults *host = in->host ? in->host : &none;
	size_t defaults;
	int rc;

	spec_set_defaults(ret);
	defaults = ret->mounts.n;
	shim_config_init(ret_shim);
	ret->process.user.uid = 0;
	ret->process.user.gid = 0;
	set_linux(in, ret);
	/* As in Docker, the /dev/shm of another IPC mode is not a default, and stays. */
	if (ipc_is_private(&in->c->host))
		defaults = ret->mounts.n;
	set_resources(&in->c->host, ret);
	rc = set_mounts(in, ret, e);
	if (rc == 0)
		rc = spec_set_process(in->c, ret, e);
	if (rc == 0 && in->c->host.privileged)
		rc = container_privileged(ret, e);
	if (rc == 0)
		rc = container_devices(&in->c->host, ret, e);
	if (rc == 0)
		rc = container_block_io(&in->c->host, &ret->linux_.resources.block_io, e);
	if (rc == 0)
		rc = set_shim(in, ret_shim, e);
	if (rc == 0)
		rc = container_field_error(device_requests_apply(&in->c->host, &host->cdi_spec_dirs,
								 ret, &ret_shim->group_add, e),
					   "HostConfig.DeviceRequests", e);
	if (rc == 0)
		rc = container_runtime_set(host, in->c->host.runtime, in->files_dir, ret, ret_shim,
					   e);
	if (rc == 0)
		rc = userns_spec_apply(in, ret, ret_shim, e);
	drop_replaced_mounts(ret, defaults);
	sort_mounts(ret);
	if (rc == 0)
		rc = spec_validate(ret, e);
	if (rc < 0) {
		spec_done(ret);
		shim_config_done(ret_shim);
	}
	return rc;
}
