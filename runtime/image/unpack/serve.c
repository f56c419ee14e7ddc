/*
 * Running tasks in shoal-unpack. See serve.h.
 */
#include "runtime/image/unpack/serve.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>

struct server {
	struct unpack_memory *memory;
	size_t batch_size; /* bytes of the reports that are not yet sent */
};

struct unpack_memory *unpack_serve_map(void)
{
	void *p = mmap(NULL, sizeof(struct unpack_memory), PROT_READ | PROT_WRITE, MAP_SHARED,
		       UNPACK_FD_MEMORY, 0);

	return p == MAP_FAILED || mprotect(p, LIMIT_UNPACK_BLOCK, PROT_READ) < 0 ? NULL : p;
}

bool unpack_serve_receive(struct unpack_header *ret, int *ret_fd)
{
	union {
		struct cmsghdr header;
		char bytes[CMSG_SPACE(sizeof *ret_fd)];
	} control;
	struct msghdr message = {.msg_iov = &(struct iovec){ret, sizeof *ret},
				 .msg_iovlen = 1,
				 .msg_control = &control,
				 .msg_controllen = sizeof control};

	if (recvmsg(UNPACK_FD_SOCKET, &message, 0) != sizeof *ret || message.msg_flags & MSG_CTRUNC)
		return false;
	if (ret_fd && message.msg_controllen)
		memcpy(ret_fd, CMSG_DATA(&control.header), sizeof *ret_fd);
	return true;
}

void unpack_serve_send(struct unpack_header h)
{
	/* The daemon's time limit ends the retries. */
	while (write(UNPACK_FD_SOCKET, &h, sizeof h) < 0)
		if (errno != ENOBUFS && errno != ENOMEM)
			_exit(EXIT_FAILURE);
}

void unpack_serve_error(struct unpack_memory *memory, int code, const struct err *why)
{
	const char *text = *why->msg ? why->msg : strerror(-code);
	size_t n = strlen(text);

	memcpy(memory->response, text, n + 1);
	unpack_serve_send((struct unpack_header){code, (uint32_t)n, 0});
}

/* Sends the batch. Returns the size of the next request, or -EIO. */
static int server_exchange(struct server *s, enum unpack_response type, struct err *e)
{
	struct unpack_header h = {(int32_t)type, (uint32_t)s->batch_size, 0};

	unpack_serve_send(h);
	s->batch_size = 0;
	if (!unpack_serve_receive(&h, NULL))
		return err_set(e, -EIO, UNPACK_PROGRAM " lost its connection to the daemon");
	return (int)h.size;
}

static ssize_t server_input(void *arg, const void **ret, struct err *e)
{
	struct server *s = arg;

	*ret = s->memory->request;
	return server_exchange(s, UNPACK_NEEDS_INPUT, e);
}

static int server_report(void *arg, const struct unpack_report *r, struct err *e)
{
	struct server *s = arg;
	const struct unpack_record fixed = {r->type, r->offset, r->size};
	const char *name = str_or_empty(r->name), *link = str_or_empty(r->link);
	const size_t n = sizeof fixed + strlen(name) + 1 + strlen(link) + 1;
	void *to;

	if (n > LIMIT_UNPACK_RESPONSE)
		return err_set(e, -EMSGSIZE, "a header of the archive is too large");
	if (s->batch_size + n > LIMIT_UNPACK_RESPONSE && server_exchange(s, UNPACK_FLUSHED, e) < 0)
		return -EIO;
	to = mempcpy(s->memory->response + s->batch_size, &fixed, sizeof fixed);
	to = mempcpy(to, name, strlen(name) + 1);
	memcpy(to, link, strlen(link) + 1);
	s->batch_size += n;
	return r->wait ? server_exchange(s, UNPACK_FLUSHED, e) : 0;
}

void unpack_serve(struct unpack_memory *memory, const struct unpack_task *task, int root)
{
	struct unpack_header h;

	for (int mount = -1; unpack_serve_receive(&h, &mount);) {
		auto_free void *params = h.size ? xmemdup(memory->request, h.size) : NULL;
		struct server s = {.memory = memory};
		const struct unpack_io io = {mount < 0 ? root : mount, params, server_input,
					     server_report, &s};
		struct err e = ERR_INIT;
		int rc = task->run(&io, &e);

		if (mount >= 0)
			close(TAKE_FD(mount));
		if (rc < 0) {
			/* An error that an earlier report causes comes first. */
			(void)server_exchange(&s, UNPACK_FLUSHED, NULL);
			unpack_serve_error(memory, rc, &e);
			return;
		}
		unpack_serve_send((struct unpack_header){UNPACK_DONE, (uint32_t)s.batch_size, 0});
	}
}
