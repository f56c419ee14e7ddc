/*
 * Checks the peers of downloads and git commands. See link_local.h.
 */
#include "builder/source/link_local.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "base/addr.h"
#include "base/str.h"

#define DNS_PORT 53

bool source_link_local_is_allowed(const struct build_job *job)
{
	return str_same(job->request->run.network, "host") && !job->host->deny_host_network;
}

int source_peer_check(const struct sockaddr *to, struct err *e)
{
	char text[NET_IP_TEXT];
	struct net_ip ip;
	uint16_t port;

	if (net_ip_from_sockaddr(to, &ip, &port) < 0 || port == DNS_PORT)
		return 0;
	ip = net_ip_unmap(ip);
	if (!net_ip_is_link_local(&ip))
		return 0;
	return err_set(e, -EPERM,
		       "%s is a link-local address, which a build reaches only with --network=host",
		       net_ip_format(&ip, text));
}

struct filtered_spawn {
	const struct spawn *spawn;
	int listener;
	pid_t pid;
};

/* Runs on a thread of its own, because a thread cannot remove its filter. */
static void *filtered_spawn_run(void *arg)
{
	struct sock_filter code[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_connect, 0, 1),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
	};
	const struct sock_fprog program = {ARRAY_LEN(code), code};
	struct filtered_spawn *f = arg;

	if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) == 0)
		f->listener = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
					   SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
	f->pid = f->listener < 0 ? -errno : spawn_start(f->spawn, NULL);
	return NULL;
}

pid_t source_spawn_filtered(const struct spawn *s, int *ret_listener)
{
	struct filtered_spawn f = {.spawn = s, .listener = -1};
	pthread_t thread;
	int rc = pthread_create(&thread, NULL, filtered_spawn_run, &f);

	if (rc == 0)
		pthread_join(thread, NULL);
	*ret_listener = f.listener;
	return rc == 0 ? f.pid : -rc;
}

/* The caller could change the address after the check, but git and ssh are the host's programs. */
void source_connect_check(int listener, struct err *e)
{
	struct seccomp_notif call = {0};
	struct seccomp_notif_resp response = {0};
	struct sockaddr_storage to = {0};
	struct iovec local = {.iov_base = &to}, remote;

	if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0)
		return; /* a signal has interrupted the call */
	local.iov_len = MIN_OF((size_t)(socklen_t)call.data.args[2], sizeof to);
	remote = (struct iovec){(void *)(uintptr_t)call.data.args[1], local.iov_len};
	response.id = call.id;
	if (process_vm_readv((pid_t)call.pid, &local, 1, &remote, 1, 0) < 0)
		response.error = err_sys(e, "cannot read the address to which git connects");
	else
		response.error = source_peer_check((struct sockaddr *)&to, e);
	response.flags = response.error ? 0 : SECCOMP_USER_NOTIF_FLAG_CONTINUE;
	(void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}
