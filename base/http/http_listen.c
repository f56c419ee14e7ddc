/*
 * The HTTP server's listening sockets.
 *
 * These are Unix sockets, TCP sockets and sockets passed by systemd. Accepted connections are
 * handed to libmicrohttpd.
 */
#include "base/http/http_tls.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

#include "base/clock.h"
#include "base/limits/daemon.h"
#include "base/mem.h"
#include "base/nss/nss.h"

#define LISTEN_BACKLOG 4096 /* holds a burst of clients; net.core.somaxconn may lower it */
#define ACCEPTS_PER_TURN 64
#define LIVE_POLL_MS 20

static int find_group(const char *name, gid_t *ret, struct err *e)
{
	char *end;
	unsigned long number = strtoul(name, &end, 10);

	if (*name && !*end) {
		*ret = (gid_t)number;
		return 0;
	}
	return nss_group_find(name, ret, e);
}

/* Returns true if a process is listening on the socket. Removes a stale socket file. */
static bool unix_is_live(const struct sockaddr_un *addr)
{
	auto_close int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	struct stat st;

	if (lstat(addr->sun_path, &st) < 0 || !S_ISSOCK(st.st_mode))
		return false;
	if (fd >= 0 && connect(fd, (const struct sockaddr *)addr, sizeof(*addr)) < 0 &&
	    errno == ECONNREFUSED)
		return unlink(addr->sun_path) < 0;
	return true;
}

/* Like unix_is_live(), but waits for a killed daemon's children to let go; see file_wait_lock(). */
static bool wait_unix_is_live(const struct sockaddr_un *addr)
{
	uint64_t end = clock_mono_ms() + LIMIT_TAKEOVER_MS;
	bool live;

	while ((live = unix_is_live(addr)) && clock_mono_ms() < end)
		(void)poll(NULL, 0, LIVE_POLL_MS);
	return live;
}

/* Sets mode and group before listen(), so that nobody can connect too early. */
static int unix_bind(int fd, const struct sockaddr_un *addr, const char *group, struct err *e)
{
	gid_t gid = (gid_t)-1;
	int rc = group ? find_group(group, &gid, e) : 0;

	if (rc < 0)
		return err_wrap(e, "cannot listen at unix://%s", addr->sun_path);
	if (wait_unix_is_live(addr))
		return err_set(e, -EADDRINUSE,
			       "cannot listen at unix://%s: another daemon is using it; stop that "
			       "one or choose another socket with --host",
			       addr->sun_path);
	if (bind(fd, (const struct sockaddr *)addr, sizeof(*addr)) < 0)
		return err_sys(e, "cannot listen at unix://%s", addr->sun_path);
	if (chmod(addr->sun_path, 0660) < 0 ||
	    (group && chown(addr->sun_path, (uid_t)-1, gid) < 0) ||
	    listen(fd, LISTEN_BACKLOG) < 0) {
		rc = err_sys(e, "cannot listen at unix://%s", addr->sun_path);
		unlink(addr->sun_path);
		return rc;
	}
	return 0;
}

/* Sets `ret_path` only if the socket file is ours to remove. */
static int listen_unix(const struct http_server *s, const char *path, const char *group,
		       char **ret_path, int *ret_fd, struct err *e)
{
	struct sockaddr_un addr = {.sun_family = AF_UNIX};
	auto_close int fd = -1;
	int rc;

	if (!*path || strlen(path) >= sizeof(addr.sun_path))
		return err_set(e, -EINVAL,
			       "cannot listen at unix://%s: the path must have 1 to %zu characters",
			       path, sizeof(addr.sun_path) - 1);
	memcpy(addr.sun_path, path, strlen(path) + 1);
	*ret_fd = http_given_find(s, (const struct sockaddr *)&addr);
	if (*ret_fd >= 0)
		return 0;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return err_sys(e, "cannot listen at unix://%s", path);
	rc = unix_bind(fd, &addr, group, e);
	if (rc < 0)
		return rc;
	*ret_path = xstrdup(path);
	*ret_fd = TAKE_FD(fd);
	return 0;
}

/* Splits "host:port" or "[v6]:port" in place. */
static int split_host(char *text, char **ret_host, char **ret_port)
{
	char *colon = strrchr(text, ':');
	size_t n;

	if (!colon || !colon[1])
		return -EINVAL;
	*colon = 0;
	*ret_port = colon + 1;
	n = strlen(text);
	if (n >= 2 && text[0] == '[' && text[n - 1] == ']') {
		text[n - 1] = 0;
		text++;
	}
	*ret_host = text;
	return 0;
}

/* Resolves "host:port". Returns -EADDRNOTAVAIL if the host has no address yet. It may block. */
static int tcp_resolve(const char *where, struct addrinfo **ret, struct err *e)
{
	struct addrinfo hints = {.ai_flags = AI_PASSIVE | AI_NUMERICSERV,
				 .ai_socktype = SOCK_STREAM};
	auto_free char *text = xstrdup(where);
	char *host, *port;
	int rc;

	if (split_host(text, &host, &port) < 0 || port[strspn(port, "0123456789")])
		return err_set(e, -EINVAL, "cannot listen at tcp://%s: it must be address:port",
			       where);
	rc = getaddrinfo(*host ? host : NULL, port, &hints, ret);
	if (rc != 0)
		return err_set(e, rc == EAI_SERVICE ? -EINVAL : -EADDRNOTAVAIL,
			       "cannot listen at tcp://%s: %s", where, gai_strerror(rc));
	return 0;
}

int http_listen_resolve(const char *url, char **ret, struct err *e)
{
	char host[NI_MAXHOST], port[NI_MAXSERV];
	struct addrinfo *list = NULL;
	int rc = tcp_resolve(url + strlen("tcp://"), &list, e);

	if (rc < 0 || !list)
		return rc;
	rc = getnameinfo(list->ai_addr, list->ai_addrlen, host, sizeof host, port, sizeof port,
			 NI_NUMERICHOST | NI_NUMERICSERV);
	freeaddrinfo(list);
	if (rc != 0)
		return err_set(e, -EINVAL, "cannot listen at %s: %s", url, gai_strerror(rc));
	*ret = strchr(host, ':') ? xasprintf("tcp://[%s]:%s", host, port)
				 : xasprintf("tcp://%s:%s", host, port);
	return 0;
}

static int listen_tcp(const struct http_server *s, const char *where, int *ret_fd, struct err *e)
{
	auto_close int fd = -1;
	struct addrinfo *list = NULL;
	int one = 1, rc = tcp_resolve(where, &list, e);

	if (rc < 0 || !list)
		return rc;
	*ret_fd = http_given_find(s, list->ai_addr);
	if (*ret_fd >= 0) {
		freeaddrinfo(list);
		return 0;
	}
	fd = socket(list->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) < 0 ||
	    bind(fd, list->ai_addr, list->ai_addrlen) < 0 || listen(fd, LISTEN_BACKLOG) < 0)
		rc = err_sys(e, "cannot listen at tcp://%s", where);
	if (rc == -EADDRNOTAVAIL)
		(void)err_set(e, rc,
			      "cannot listen at tcp://%s: this host does not have the address",
			      where);
	freeaddrinfo(list);
	if (rc == 0)
		*ret_fd = TAKE_FD(fd);
	return rc;
}

static void note_port(struct http_server *s, int fd)
{
	struct sockaddr_storage addr = {0};
	socklen_t len = sizeof(addr);

	if (getsockname(fd, (struct sockaddr *)&addr, &len) < 0)
		return;
	if (addr.ss_family == AF_INET)
		s->port = ntohs(((struct sockaddr_in *)&addr)->sin_port);
	else if (addr.ss_family == AF_INET6)
		s->port = ntohs(((struct sockaddr_in6 *)&addr)->sin6_port);
}

/* Enables keepalive, which detects a vanished peer after about two minutes. */
static void tune_tcp(int fd)
{
	int one = 1, idle_s = 60, interval_s = 15, count = 4;

	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &count, sizeof(count));
}

/* Streams are never evicted, so read-only clients could otherwise lock the administrator out. */
static bool read_only_is_full(const struct http_server *s)
{
	unsigned count = 0;

	for (const struct http_conn *c = s->conns; c; c = c->next)
		count += c->origin->peer.transport == HTTP_UNIX_READ_ONLY;
	for (const struct http_origin *o = s->adopting; o; o = o->next)
		count += o->peer.transport == HTTP_UNIX_READ_ONLY;
	return count >= s->opts.clients_max / LIMIT_HTTP_READ_ONLY_PART;
}

/* Accepts one connection. Returns 1 if there may be more, or 0 to stop for now. */
static int accept_one(struct http_listener *l)
{
	struct http_server *s = l->server;
	struct sockaddr_storage addr = {0};
	socklen_t len = sizeof(addr);
	struct http_origin *origin;
	int fd;

	if (!http_server_may_accept(s)) {
		http_server_accepting(s, false);
		return 0;
	}
	if (l->transport == HTTP_TLS && !http_tls_may_accept(s->tls, l->fd))
		return 0;
	fd = accept4(l->fd, (struct sockaddr *)&addr, &len, SOCK_CLOEXEC | SOCK_NONBLOCK);
	if (fd < 0) {
		/* Out of descriptors or memory: leave the backlog until the next sweep. */
		if (errno == EMFILE || errno == ENFILE || errno == ENOMEM || errno == ENOBUFS)
			http_server_accepting(s, false);
		return errno == EINTR || errno == ECONNABORTED;
	}
	if (addr.ss_family == AF_INET || addr.ss_family == AF_INET6)
		tune_tcp(fd);
	if (l->transport == HTTP_TLS) {
		http_tls_accept(s->tls, fd, &addr, false);
		return 1;
	}
	if (l->transport == HTTP_UNIX_READ_ONLY && read_only_is_full(s)) {
		(void)send(fd, HTTP_FULL_RESPONSE, strlen(HTTP_FULL_RESPONSE), MSG_NOSIGNAL);
		(void)shutdown(fd, SHUT_WR);
		http_server_linger(s, fd);
		return 1;
	}
	origin = http_origin_new(l->transport, fd, &addr);
	http_conn_add(s, fd, origin);
	http_origin_unref(origin);
	return 1;
}

static void on_acceptable(uv_poll_t *poll, int status, int events)
{
	struct http_listener *l = container_of(poll, struct http_listener, poll);

	/*
	 * Stop once the server is full, so that idle connections are evicted only when another
	 * event shows that a client is waiting.
	 */
	for (int i = 0; i < ACCEPTS_PER_TURN && l->polling; i++)
		if (!accept_one(l) || http_server_full(l->server))
			break;
	http_server_kick(l->server);
}

void http_server_accepting(struct http_server *s, bool on)
{
	if (s->closing)
		on = false;
	s->accepting = on;
	if (!on)
		http_server_sweep(s);
	for (size_t i = 0; i < s->listeners_count; i++) {
		struct http_listener *l = s->listeners[i];
		bool wanted = on && !(l->transport == HTTP_TLS && s->tls->paused);

		if (wanted && !l->polling)
			uv_poll_start(&l->poll, UV_READABLE, on_acceptable);
		else if (!wanted && l->polling)
			uv_poll_stop(&l->poll);
		l->polling = wanted;
	}
}

static enum http_transport transport_of(const struct http_server *s, int fd)
{
	int domain = AF_UNSPEC;

	(void)getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof domain});
	if (domain == AF_UNIX)
		return HTTP_UNIX;
	return s->tls ? HTTP_TLS : HTTP_PLAIN_TCP;
}

static int add_listener(struct http_server *s, int fd, char *path, struct err *e)
{
	struct http_listener *l = xcalloc(1, sizeof(*l));
	struct stat st;
	int rc;

	*l = (struct http_listener){.fd = fd, .unlink_path = path, .server = s};
	l->transport = transport_of(s, fd);
	if (path && stat(path, &st) == 0)
		l->inode = st.st_ino;
	rc = uv_poll_init(s->loop, &l->poll, fd);
	if (rc < 0) {
		close(fd);
		free(path);
		free(l);
		return err_code(e, rc, "cannot watch a listening socket");
	}
	note_port(s, fd);
	s->listeners[s->listeners_count++] = l;
	s->handles++;
	http_server_accepting(s, true);
	return 0;
}

static int listener_limit_check(struct http_server *s, struct err *e)
{
	if (s->listeners_count < LIMIT_HTTP_SOCKETS)
		return 0;
	return err_set(e, -E2BIG, "cannot listen on more than %d sockets", LIMIT_HTTP_SOCKETS);
}

int http_server_listen_fd(struct http_server *s, int fd, struct err *e)
{
	int on = 0, rc = listener_limit_check(s, e);
	socklen_t len = sizeof(on);

	if (rc == 0 && (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &on, &len) < 0 || !on))
		rc = err_set(e, -EINVAL, "descriptor %d is not a listening socket", fd);
	if (rc < 0) {
		close(fd);
		return rc;
	}
	fcntl(fd, F_SETFD, FD_CLOEXEC);
	fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
	return add_listener(s, fd, NULL, e);
}

static struct http_listener *listener_of(const struct http_server *s, int fd)
{
	for (size_t i = 0; i < s->listeners_count; i++)
		if (s->listeners[i]->fd == fd)
			return s->listeners[i];
	return NULL;
}

bool http_server_has_listener(const struct http_server *s, int fd)
{
	return listener_of(s, fd) != NULL;
}

static int listen_given(struct http_server *s, struct err *e)
{
	if (!s->given_end)
		return err_set(e, -ENOENT,
			       "cannot listen at fd://: systemd passed no sockets; start the "
			       "daemon through its socket unit or use --host unix://...");
	for (int fd = HTTP_GIVEN_FIRST; fd < s->given_end; fd++)
		if (!listener_of(s, fd) && http_server_listen_fd(s, fd, e) < 0)
			return err_wrap(e, "cannot listen at fd://");
	return 0;
}

/* Returns the listener's descriptor, or -errno. */
static int listen_at(struct http_server *s, const char *url, const char *group, struct err *e)
{
	char *path = NULL;
	int fd = -1;
	int rc = listener_limit_check(s, e);

	if (rc < 0)
		return rc;
	if (strncmp(url, "unix://", 7) == 0)
		rc = listen_unix(s, url + 7, group, &path, &fd, e);
	else if (strncmp(url, "tcp://", 6) == 0)
		rc = listen_tcp(s, url + 6, &fd, e);
	else
		rc = err_set(e, -EINVAL,
			     "cannot listen at %s: it must begin with unix://, tcp:// or fd://",
			     url);
	if (rc == 0 && path)
		rc = add_listener(s, fd, path, e);
	else if (rc == 0 && !listener_of(s, fd))
		rc = http_server_listen_fd(s, fd, e);
	return rc < 0 ? rc : fd;
}

int http_server_listen(struct http_server *s, const char *url, const char *group, struct err *e)
{
	int rc;

	http_given_collect(s);
	rc = strcmp(url, "fd://") == 0 ? listen_given(s, e) : listen_at(s, url, group, e);
	return MIN_OF(rc, 0);
}

int http_server_listen_read_only(struct http_server *s, const char *path, const char *group,
				 struct err *e)
{
	auto_free char *url = xasprintf("unix://%s", path);
	int fd;

	http_given_collect(s);
	fd = listen_at(s, url, group, e);
	if (fd < 0)
		return fd;
	listener_of(s, fd)->transport = HTTP_UNIX_READ_ONLY;
	return 0;
}

void http_server_plain_tcp(const struct http_server *s,
			   void (*each)(void *arg, const char *address), void *arg)
{
	for (size_t i = 0; i < s->listeners_count; i++) {
		struct sockaddr_storage addr = {0};
		char text[HTTP_ADDRESS_MAX];

		if (s->listeners[i]->transport != HTTP_PLAIN_TCP)
			continue;
		(void)getsockname(s->listeners[i]->fd, (struct sockaddr *)&addr,
				  &(socklen_t){sizeof addr});
		http_address_format(&addr, text);
		each(arg, text);
	}
}

void http_server_paths(const struct http_server *s, void (*each)(void *arg, const char *path),
		       void *arg)
{
	for (size_t i = 0; i < s->listeners_count; i++) {
		struct sockaddr_un addr = {0};
		socklen_t len = sizeof(addr) - 1; /* keeps the path terminated */

		if (getsockname(s->listeners[i]->fd, (struct sockaddr *)&addr, &len) == 0 &&
		    addr.sun_family == AF_UNIX && addr.sun_path[0])
			each(arg, addr.sun_path);
	}
}

static void listener_closed(uv_handle_t *handle)
{
	struct http_listener *l = container_of((uv_poll_t *)handle, struct http_listener, poll);
	struct http_server *s = l->server;

	close(l->fd);
	free(l->unlink_path);
	free(l);
	http_server_handle_closed(s);
}

void http_listen_close(struct http_server *s)
{
	struct stat st;

	http_server_accepting(s, false);
	for (size_t i = 0; i < s->listeners_count; i++) {
		struct http_listener *l = s->listeners[i];

		/* Keep the file if a new daemon has already replaced it with its own socket. */
		if (l->unlink_path && stat(l->unlink_path, &st) == 0 && st.st_ino == l->inode)
			unlink(l->unlink_path);
		uv_close((uv_handle_t *)&l->poll, listener_closed);
	}
	s->listeners_count = 0;
}
