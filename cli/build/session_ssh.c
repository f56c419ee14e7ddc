/*
 * Forwarding SSH agents to a build. Each call carries one connection to an agent's socket.
 */
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/file.h"
#include "cli/build/session.h"

struct agent_relay {
	struct grpc_call *call;
	int fd;
	atomic_bool requests_ended;
};

/* Returns the path of the agent's socket, or NULL after setting `e`. */
static const char *agent_find(const struct client_session *s, struct grpc_call *call,
			      const char *id, struct err *e)
{
	const char *name = str_is_set(id) ? id : "default";
	const char *path = strmap_get(&s->spec->agents, name);

	if (!path) {
		grpc_fail_with(call, GRPC_NOT_FOUND, NULL);
		(void)err_set(e, -ENOENT, "unset ssh forward key %s", name);
	}
	return path;
}

int session_ssh_check(struct grpc_call *call, void *session, struct err *e)
{
	struct bk_name id = {0};
	int rc = grpc_receive(call, &bk_name_table, &id, e);

	if (rc >= 0)
		rc = agent_find(session, call, id.name, e) ? grpc_send(call, NULL, NULL, e)
							   : e->code;
	table_done(&bk_name_table, &id);
	return rc;
}

static int agent_connect(const char *path, struct err *e)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	auto_close int fd = -1;

	if (strlen(path) >= sizeof address.sun_path)
		return err_code(e, -ENAMETOOLONG, "cannot connect to the SSH agent at %s", path);
	memcpy(address.sun_path, path, strlen(path));
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (fd < 0 || connect(fd, (struct sockaddr *)&address, sizeof address) < 0)
		return err_sys(e, "cannot connect to the SSH agent at %s", path);
	return TAKE_FD(fd);
}

static void *responses_relay(void *arg)
{
	struct agent_relay *r = arg;
	uint8_t chunk[16 << 10];
	ssize_t n;

	while ((n = read(r->fd, chunk, sizeof chunk)) > 0)
		if (grpc_send(r->call, &bk_bytes_table, &(struct bk_bytes){{chunk, (size_t)n}},
			      NULL) < 0)
			break;
	/* The agent has gone, and the handler must stop waiting for requests. */
	if (!r->requests_ended)
		grpc_call_cancel(r->call);
	return NULL;
}

static int requests_relay(struct agent_relay *r, struct err *e)
{
	for (;;) {
		struct bk_bytes message = {0};
		int rc = grpc_receive(r->call, &bk_bytes_table, &message, e);

		if (rc <= 0)
			return rc;
		rc = file_write_fd(r->fd, message.data.p, message.data.n);
		table_done(&bk_bytes_table, &message);
		if (rc < 0)
			return err_code(e, rc, "cannot write to the SSH agent");
	}
}

static void relay_interrupt(void *arg)
{
	(void)shutdown(((struct agent_relay *)arg)->fd, SHUT_RDWR);
}

int session_ssh_forward(struct grpc_call *call, void *session, struct err *e)
{
	const char *path = agent_find(session, call, grpc_metadata(call, BK_SSH_ID), e);
	auto_close int fd = path ? agent_connect(path, e) : -1;
	struct agent_relay r = {.call = call, .fd = fd};
	struct cancel_watch watch;
	pthread_t thread;
	int rc;

	if (fd < 0)
		return e->code;
	rc = -pthread_create(&thread, NULL, responses_relay, &r);
	if (rc < 0)
		return err_code(e, rc, "cannot create a thread for the SSH agent");
	cancel_watch(grpc_call_cancelled(call), &watch, relay_interrupt, &r);
	rc = requests_relay(&r, e);
	r.requests_ended = true;
	(void)shutdown(fd, rc < 0 ? SHUT_RDWR : SHUT_WR);
	(void)pthread_join(thread, NULL);
	cancel_unwatch(&watch);
	return rc;
}
