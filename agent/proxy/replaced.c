/*
 * The limit on replaced HAProxy processes. See replaced.h.
 */
#include "agent/proxy/replaced.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include "agent/proxy/proxy_impl.h"
#include "base/file.h"
#include "base/limits/daemon.h"
#include "base/log.h"
#include "net/bridge/sockets.h"

#define SOCKET_LINK "socket:["
#define UNIX_CONNECTED " 0001 03 " /* the type and state in /proc/net/unix, before the inode */

/* ---- Measuring ---- */

/* The sockets of the host that would stand for a stream if HAProxy had them. */
struct stream_sockets {
	uint16_t http_port, https_port;
	LIST_OF(unsigned long) inodes;
};

static int inode_compare(const void *a, const void *b)
{
	unsigned long x = *(const unsigned long *)a, y = *(const unsigned long *)b;

	return (x > y) - (x < y);
}

static bool tcp_socket_add(void *arg, const struct net_socket *socket)
{
	struct stream_sockets *s = arg;

	if (socket->inode && !socket->listens && socket->port != s->http_port &&
	    socket->port != s->https_port)
		*LIST_ADD(&s->inodes) = socket->inode;
	return true;
}

static void unix_sockets_add(struct stream_sockets *s)
{
	FILE *f = fopen("/proc/thread-self/net/unix", "re");
	char line[256];

	if (!f)
		return;
	while (fgets(line, sizeof line, f)) {
		const char *at = strstr(line, UNIX_CONNECTED);

		if (at)
			*LIST_ADD(&s->inodes) = strtoul(at + strlen(UNIX_CONNECTED), NULL, 10);
	}
	(void)fclose(f);
}

static size_t streams_count(pid_t pid, const struct stream_sockets *s)
{
	auto_free char *path = xasprintf("/proc/%d/fd", pid);
	DIR *dir = opendir(path);
	const struct dirent *d;
	size_t n = 0;

	if (!dir)
		return 0;
	while (s->inodes.n && (d = readdir(dir))) {
		char link[32] = "";
		unsigned long inode;

		if (readlinkat(dirfd(dir), d->d_name, link, sizeof link - 1) < 0 ||
		    strncmp(link, SOCKET_LINK, strlen(SOCKET_LINK)) != 0)
			continue;
		inode = strtoul(link + strlen(SOCKET_LINK), NULL, 10);
		n += bsearch(&inode, s->inodes.v, s->inodes.n, sizeof inode, inode_compare) != NULL;
	}
	closedir(dir);
	return n;
}

/* HAProxy's cache of TLS sessions is shared memory, although no other process has it. */
static uint64_t memory_read(pid_t pid)
{
	static const char *const fields[] = {"\nRssAnon:", "\nRssShmem:"};
	auto_free char *path = xasprintf("/proc/%d/status", pid);
	auto_buf text = BUF_INIT(LIMIT_FILE_SMALL);
	uint64_t kib = 0;

	(void)file_read_at(AT_FDCWD, path, &text);
	for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
		const char *line = strstr(buf_text(&text), fields[i]);

		if (line)
			kib += strtoull(line + strlen(fields[i]), NULL, 10);
	}
	return kib << 10;
}

void replaced_measure(struct replaced_processes *all, uint16_t http_port, uint16_t https_port)
{
	struct stream_sockets s = {.http_port = http_port, .https_port = https_port};

	(void)net_sockets_each(-1, NET_PORT_TCP, AF_INET, tcp_socket_add, &s);
	(void)net_sockets_each(-1, NET_PORT_TCP, AF_INET6, tcp_socket_add, &s);
	unix_sockets_add(&s);
	if (s.inodes.n)
		qsort(s.inodes.v, s.inodes.n, sizeof *s.inodes.v, inode_compare);
	LIST_EACH (r, all) {
		r->streams = streams_count(r->pid, &s);
		r->bytes = memory_read(r->pid);
	}
	free(s.inodes.v);
}

/* ---- Choosing ---- */

bool replaced_evict(struct replaced_processes *all, uint64_t memory, struct replaced_process *ret)
{
	uint64_t bytes = 0;
	size_t least = 0;

	for (size_t i = 0; i < all->n; i++) {
		bytes += all->v[i].bytes;
		if (all->v[i].streams < all->v[least].streams)
			least = i;
	}
	if (all->n <= LIMIT_PROXY_OLD_ANY_SIZE ||
	    (all->n <= LIMIT_PROXY_OLD && bytes <= memory / LIMIT_PROXY_OLD_MEMORY_SHARE))
		return false;
	*ret = all->v[least];
	memmove(&all->v[least], &all->v[least + 1], (--all->n - least) * sizeof *all->v);
	return true;
}

/* ---- The job ---- */

struct replaced_survey {
	struct job job;
	struct engine *engine;
	uint16_t http_port, https_port;
	struct replaced_processes all;
	bool outdated; /* another process has been replaced meanwhile */
};

static void replaced_kill(struct proxy *p, const struct replaced_process *r)
{
	for (struct haproxy *h = p->processes; h; h = h->next) {
		if (h->pid != r->pid || !h->retired)
			continue;
		if (r->streams)
			log_warn("proxy: killing the replaced HAProxy process %d, which has the "
				 "fewest streams (%zu): there are too many such processes for this "
				 "node; change routes less often",
				 r->pid, r->streams);
		else
			log_info("proxy: stopping the idle replaced HAProxy process %d: there are "
				 "too many such processes for this node",
				 r->pid);
		haproxy_kill(h);
	}
}

static void survey_run(struct job *j)
{
	struct replaced_survey *s = container_of(j, struct replaced_survey, job);

	replaced_measure(&s->all, s->http_port, s->https_port);
}

static void survey_done(struct job *j)
{
	struct replaced_survey *s = container_of(j, struct replaced_survey, job);
	struct proxy *p = s->engine->proxy;
	struct replaced_process r;

	if (p && p->survey == s) {
		p->survey = NULL;
		while (replaced_evict(&s->all, haproxy_host_memory(), &r))
			replaced_kill(p, &r);
		if (s->outdated)
			proxy_replaced_limit(p);
	}
	engine_release(s->engine);
	free(s->all.v);
	free(s);
}

void proxy_replaced_limit(struct proxy *p)
{
	struct replaced_survey s = {.job = {.run = survey_run, .done = survey_done},
				    .engine = p->engine,
				    .http_port = p->listeners[LISTENER_HTTP].port,
				    .https_port = p->listeners[LISTENER_HTTPS].port};

	if (p->survey) {
		p->survey->outdated = true;
		return;
	}
	for (const struct haproxy *h = p->processes; h; h = h->next)
		if (h->retired && !h->killed)
			LIST_ADD(&s.all)->pid = h->pid;
	if (s.all.n <= LIMIT_PROXY_OLD_ANY_SIZE) {
		free(s.all.v);
		return;
	}
	p->survey = xmemdup(&s, sizeof s);
	engine_hold(p->engine);
	engine_job_start(p->engine, &p->survey->job, JOB_POOL);
}
