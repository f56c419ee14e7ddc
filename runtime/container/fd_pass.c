/*
 * Passing descriptors over Unix sockets. See fd_pass.h.
 */
#include "runtime/container/fd_pass.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define CONTROL_BYTES CMSG_SPACE(sizeof(int) * FD_PASS_MAX)

bool send_lacks_memory(int error)
{
	return error == ENOBUFS || error == ENOMEM;
}

ssize_t fd_pass_send(int socket, const void *p, size_t n, const int *fds, size_t n_fds, int flags)
{
	_Alignas(struct cmsghdr) char control[CONTROL_BYTES] = {0};
	struct iovec iov = {(void *)p, n};
	struct msghdr h = {.msg_iov = &iov, .msg_iovlen = 1};
	struct cmsghdr *c = (struct cmsghdr *)control;

	assert(n_fds <= FD_PASS_MAX);
	if (n_fds) {
		h.msg_control = control;
		h.msg_controllen = CMSG_SPACE(sizeof(int) * n_fds);
		c->cmsg_level = SOL_SOCKET;
		c->cmsg_type = SCM_RIGHTS;
		c->cmsg_len = CMSG_LEN(sizeof(int) * n_fds);
		memcpy(CMSG_DATA(c), fds, sizeof(int) * n_fds);
	}
	return sendmsg(socket, &h, flags | MSG_NOSIGNAL);
}

ssize_t fd_pass_recv(int socket, void *p, size_t n, int *fds, size_t max_fds, size_t *n_fds,
		     int flags)
{
	_Alignas(struct cmsghdr) char control[CONTROL_BYTES];
	struct iovec iov = {p, n};
	struct msghdr h = {.msg_iov = &iov,
			   .msg_iovlen = 1,
			   .msg_control = control,
			   .msg_controllen = sizeof(control)};
	ssize_t got;

	do
		got = recvmsg(socket, &h, flags | MSG_CMSG_CLOEXEC);
	while (got < 0 && errno == EINTR);
	for (struct cmsghdr *c = got < 0 ? NULL : CMSG_FIRSTHDR(&h); c; c = CMSG_NXTHDR(&h, c)) {
		if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
			continue;
		for (size_t i = 0; i < (c->cmsg_len - CMSG_LEN(0)) / sizeof(int); i++) {
			int fd;

			memcpy(&fd, CMSG_DATA(c) + i * sizeof(int), sizeof(fd));
			if (*n_fds < max_fds)
				fds[(*n_fds)++] = fd;
			else
				close(fd);
		}
	}
	return got;
}
