/*
 * Fuzzes the readers of the host's files, and of the output of its programs.
 *
 * While a case runs, every file that it opens and every program that it runs yields the input.
 *
 * Input: Files in /proc, /sys/fs/cgroup and /etc, CDI specifications, plugins' addresses, and the
 * Input: output of ps and getent
 * Runs in: `shoald` and `shoal-oci`, as root
 * Covers: runtime/container/cgroup/cgroup_stats.c
 * Covers: runtime/container/cgroup/cgroup_usage.c:*_read,source_*
 * Covers: runtime/container/process/ps.c:ps_table,ps_args_check,split
 * Covers: agent/container/usage/host_use.c:*_read net/bridge/sockets.c:socket_read,column
 * Covers: net/dns/resolvconf.c base/nss/nss.c agent/container/spec/subordinate_ids.c
 * Covers: agent/container/spec/cdi.c agent/container/spec/cdi_yaml.c
 * Covers: agent/container/spec/cdi_edits.c agent/volume/plugin_files.c:*_read,*_connect
 * Options: -max_len=10000
 */
#include <stdio.h>
#include <sys/mman.h>

#include "agent/container/spec/cdi.h"
#include "agent/container/spec/subordinate_ids.h"
#include "agent/container/usage/host_use.h"
#include "agent/volume/plugin_files.h"
#include "base/nss/nss.h"
#include "base/spawn.h"
#include "fuzz/input.h"
#include "net/bridge/sockets.h"
#include "net/dns/resolvconf.h"
#include "runtime/container/cgroup/cgroup_stats.h"
#include "runtime/container/cgroup/cgroup_usage.h"
#include "runtime/container/process/ps.h"

/* The fuzzing engine opens files too, between cases and on threads of its own. */
static _Thread_local struct fuzz_input content;
static struct err e;

int __real_openat(int dirfd, const char *path, int flags, mode_t mode);
int __wrap_open(const char *path, int flags, mode_t mode);
int __wrap___nss_configure_lookup(const char *database, const char *sources);
__typeof__(__real_openat) __wrap_openat;
__typeof__(fopen) __real_fopen, __wrap_fopen;
__typeof__(spawn_run) __wrap_spawn_run;
__typeof__(getaddrinfo) __real_getaddrinfo, __wrap_getaddrinfo;
int __wrap_connect(int fd, const struct sockaddr *to, socklen_t n);

int __wrap_openat(int dirfd, const char *path, int flags, mode_t mode)
{
	int fd;

	if (!content.p || flags & (O_DIRECTORY | O_ACCMODE))
		return __real_openat(dirfd, path, flags, mode);
	fd = memfd_create("input", MFD_CLOEXEC);
	assert(pwrite(fd, content.p, content.n, 0) == (ssize_t)content.n);
	return fd;
}

int __wrap_open(const char *path, int flags, mode_t mode)
{
	return __wrap_openat(AT_FDCWD, path, flags, mode);
}

FILE *__wrap_fopen(const char *path, const char *mode)
{
	return content.p && strcmp(mode, "re") == 0 ? fdopen(__wrap_open(path, O_RDONLY, 0), mode)
						    : __real_fopen(path, mode);
}

int __wrap_spawn_run(const struct spawn *s, int timeout_ms, struct buf *output, struct buf *errors)
{
	return buf_add(output, content.p, content.n);
}

/* No name is looked up, and no connection is made. */
int __wrap_getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
		       struct addrinfo **ret)
{
	struct addrinfo numeric = hints ? *hints : (struct addrinfo){0};

	numeric.ai_flags |= AI_NUMERICHOST | AI_NUMERICSERV;
	return __real_getaddrinfo(host, port, &numeric, ret);
}

int __wrap_connect(int fd, const struct sockaddr *to, socklen_t n)
{
	errno = to->sa_family == AF_UNIX ? ECONNREFUSED : EINPROGRESS;
	return -1;
}

/* No configuration may make libc load a module. */
int __wrap___nss_configure_lookup(const char *database, const char *sources)
{
	CLEANUP(strs_done) struct strs words = {0};

	fuzz_split((struct fuzz_input){sources, strlen(sources)}, " ", &words);
	STRS_EACH (word, &words)
		assert(strcmp(word, "files") == 0 || strcmp(word, "dns") == 0);
	return 0;
}

static void cgroup_try(struct fuzz_input in)
{
	content = in;
	for (int v2 = 0; v2 <= 1; v2++) {
		const struct cgroup_reader reader = {.v2 = v2};
		const struct cgroup group = {.v2 = v2};
		auto_buf percpu = BUF_INIT(FUZZ_OUTPUT_MAX);
		struct cgroup_stats stats;
		struct cgroup_usage usage;
		struct cgroup_io io;

		cgroup_stats_read(&group, &stats);
		cgroup_io_read(&group, &io);
		assert(stats.n_raw <= CGROUP_RAW_MAX &&
		       MAX_OF(io.n_bytes, io.n_ops) <= CGROUP_IO_MAX);
		assert(cgroup_percpu_read(&group, &percpu) == 0);
		assert(strspn(percpu.p, "[0123456789,]") == percpu.len);
		assert(cgroup_usage_read(&reader, "a", ~0u, &usage) == 0);
		assert(usage.working_set <= usage.memory);
	}
}

static bool socket_check(void *arg, const struct net_socket *s)
{
	assert(net_ip_size(s->ip.family));
	return true;
}

static void proc_try(struct fuzz_input in)
{
	struct engine_net_use links[LIMIT_STATS_NETS];

	content = in;
	host_use_read(-1, &(struct host_use){0});
	for (size_t n = net_use_read(1, links); n > 0; n--)
		assert(*links[n - 1].name && strcmp(links[n - 1].name, "lo") != 0);
	assert(net_sockets_each(-1, NET_PORT_TCP, AF_INET, socket_check, NULL) == 0);
	assert(net_sockets_each(-1, NET_PORT_UDP, AF_INET6, socket_check, NULL) == 0);
}

static void row_check(void *arg, const struct ps_row *r)
{
	for (size_t i = 0; i < r->n; i++)
		assert(r->cells[i].p >= r->line &&
		       r->cells[i].p + r->cells[i].len <= r->line + r->len);
	++*(size_t *)arg;
}

/* A container without processes gets only the header. */
static void ps_try(struct fuzz_input in)
{
	auto_free char *args = fuzz_line(&in), *table = fuzz_text(in);
	auto_buf pids = BUF_INIT(FUZZ_OUTPUT_MAX);
	size_t rows = 0;

	(void)fuzz_accepted(ps_args_check(args, &e), &e);
	if (!fuzz_accepted(ps_table(table, &pids, row_check, &rows, &e), &e))
		return;
	assert(rows == 1 && buf_add(&pids, &(pid_t){7}, sizeof(pid_t)) == 0);
	assert(ps_table(table, &pids, row_check, &rows, &e) == 0);
}

/* The first line is a user's search domain and option, which must not add a name server. */
static void resolv_try(struct fuzz_input in)
{
	auto_free char *word = fuzz_line(&in);
	const char *const words[] = {word};
	const struct resolv_user user = {NULL, 0, words, *word != '\0', words, *word != '\0'};
	auto_buf text = BUF_INIT(FUZZ_OUTPUT_MAX);
	auto_resolv host = RESOLV_INIT, embedded = RESOLV_INIT, plain = RESOLV_INIT;
	struct net_ip servers[RESOLV_SERVERS];

	content = in;
	if (!fuzz_accepted(resolv_read_host(false, &host, &e), &e))
		return;
	(void)resolv_upstreams(&host, &user, servers, ARRAY_LEN(servers));
	(void)resolv_user_sets_ndots(&user);
	if (resolv_build_embedded(&host, &user, &text) < 0) {
		assert(*word); /* the host's file alone must never keep a container from starting */
		return;
	}
	resolv_parse(text.p, &embedded);
	assert(embedded.server_count == 1);
	buf_reset(&text);
	assert(resolv_build_plain(&host, &user, in.n % 2, &text) == 0);
	resolv_parse(text.p, &plain);
	for (size_t i = 0; i < plain.server_count; i++)
		assert(!net_ip_is_loopback(&plain.servers[i]));
	if (hosts_build(&(struct hosts_entry){embedded.servers[0], word}, 1, true, &text) == 0)
		assert(!strchr(word, '\n'));
}

/* The input is nsswitch.conf, a blank line and getent's output. No name is looked up. */
static void nss_try(struct fuzz_input in)
{
	struct addrinfo *found;
	gid_t gid;

	content = fuzz_until(&in, "\n\n");
	nss_restrict();
	content = in;
	if (nss_getaddrinfo_finish(EAI_NONAME, "name", "80", NULL, &found) == 0)
		freeaddrinfo(found);
	if (fuzz_accepted(nss_group_find("shoal-fuzz", &gid, &e), &e))
		assert(gid != (gid_t)-1);
}

/* The first line is the value of userns-remap. No ID may map to the host's root. */
static void subuid_try(struct fuzz_input in)
{
	auto_free char *setting = fuzz_line(&in);
	struct id_maps maps = {0};

	content = in;
	if (fuzz_accepted(subordinate_ids_remap("/etc", setting, &maps, &e), &e)) {
		int64_t last = id_map_size(&maps.uids) - 1;

		assert(!id_map_overlaps(&maps.uids, (struct id_range){0, 1}));
		assert(id_map_to_container(&maps.uids, id_map_to_host(&maps.uids, last)) == last);
	}
	table_done(&id_maps_table, &maps);
}

static void cdi_try(struct fuzz_input in)
{
	auto_fuzz_dir dir = fuzz_dir_create();
	CLEANUP(cdi_done) struct cdi cdi;
	const struct cdi_device *device;
	const struct cdi_file *file;
	struct spec spec;

	fuzz_dir_write(&dir, in.n && *in.p == '{' ? "a.json" : "a.yaml", in.p, in.n);
	cdi_load(&(struct strs){&(char *){dir.path}, 1}, &cdi);
	assert(cdi.files.n == (cdi.skipped.code == 0));
	if (!fuzz_accepted(cdi_find(&cdi, "example.com/gpu=0", &file, &device, &e), &e))
		return;
	assert(cdi_has_kind(&cdi, "example.com/gpu"));
	spec_init(&spec);
	/* The groups go into a list that spec_done() frees. */
	(void)fuzz_accepted(cdi_edits_apply(&file->edits, &spec, &spec.process.args, &e), &e);
	(void)fuzz_accepted(cdi_edits_apply(&device->edits, &spec, &spec.process.args, &e), &e);
	spec_done(&spec);
}

/* The first line is the file's name. */
static void plugin_try(struct fuzz_input in)
{
	auto_free char *path = fuzz_line(&in);
	auto_close int fd = -1;

	content = in;
	fd = plugin_file_connect(&(struct plugin_file){.name = path, .path = path}, &e);
	if (fuzz_accepted(fd, &e))
		assert(getsockopt(fd, SOL_SOCKET, SO_TYPE, &(int){0}, &(socklen_t){sizeof(int)}) ==
		       0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct fuzz_case cases[] = {
		{"cgroup", cgroup_try}, {"proc", proc_try},     {"ps", ps_try},
		{"resolv", resolv_try}, {"nss", nss_try},       {"subuid", subuid_try},
		{"cdi", cdi_try},       {"plugin", plugin_try},
	};

	(void)fuzz_dispatch(cases, ARRAY_LEN(cases), data, size);
	content.p = NULL;
	return 0;
}
