/*
 * Runs nftables scripts with the nft program.
 *
 * libnftables is under GPL-2.0-only, so it cannot share a process with OpenSSL. Each script gets an
 * nft process of its own, which reads it from a memory file that is complete before nft starts.
 *
 * After a transaction that deletes something, nft takes 10 to 20 ms to close its socket. So the
 * wait also ends when the kernel announces the commit. The announcement names nft's netlink port,
 * which is its process ID.
 */
#include "net/firewall/nft.h"

#include <assert.h>
#include <fcntl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/limits/network/network.h"
#include "base/limits/network/nft.h"
#include "base/spawn.h"
#include "base/timers.h"
#include "net/firewall/nft_process.h"
#include "net/kernel/netlink.h"

#define EXIT_REFUSED 1    /* nft's exit status if the script has an error */
#define EXIT_NO_NETLINK 3 /* and if the kernel has no netfilter sockets */
#define CAUSE_MAX 300     /* bytes of nft's message that an error quotes */
#define READ_BYTES 16384

/* One script runs at a time, because nft bases a transaction on the rules that it has read. */
static pthread_mutex_t run_mutex = PTHREAD_MUTEX_INITIALIZER;
static int shared_lock = -1;
static atomic_uint faults, timeouts;

/* The recent runs whose commit the watch has not seen. The event loop reads them without a lock. */
static struct recent_run {
	_Atomic pid_t pid; /* 0: none */
	_Atomic uint64_t until_ms;
} recent[LIMIT_NFT_REMEMBERED];
static unsigned recent_next;

struct run {
	struct recent_run *recent;
	pid_t pid;
	int pidfd, output_fd, errors_fd;
	int notifications; /* -1: the wait ends only when nft exits */
	struct buf *output, errors;
	bool committed, exited;
	bool fault;
};

void nft_lock_share(int fd)
{
	pthread_mutex_lock(&run_mutex);
	shared_lock = fd;
	pthread_mutex_unlock(&run_mutex);
}

unsigned nft_faults(void)
{
	return faults;
}

bool nft_commit_is_own(uint32_t port, uint64_t now_ms)
{
	for (size_t i = 0; i < ARRAY_LEN(recent) && port; i++) {
		pid_t pid = (pid_t)port;

		if (recent[i].pid == pid && now_ms < recent[i].until_ms &&
		    atomic_compare_exchange_strong(&recent[i].pid, &pid, 0))
			return true;
	}
	return false;
}

/* ---- Starting a run ---- */

/* Returns a socket that receives the namespace's nftables notifications, or -1. */
static int notifications_open(void)
{
	const struct sockaddr_nl group = {.nl_family = AF_NETLINK,
					  .nl_groups = 1u << (NFNLGRP_NFTABLES - 1)};
	auto_close int fd = -1;

	if (nl_open(-1, NETLINK_NETFILTER, &fd, NULL) < 0 ||
	    bind(fd, (const struct sockaddr *)&group, sizeof group) < 0)
		return -1;
	return TAKE_FD(fd);
}

static int pipe_open(int *ret_read, int *ret_write)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	*ret_read = ends[0];
	*ret_write = ends[1];
	return 0;
}

static int run_start(struct run *r, const char *script, unsigned flags, struct err *e)
{
	const char *argv[6] = {NULL, "--file", "-"}, **option = argv + 3;
	auto_close int input = spawn_input(script, strlen(script)), output = -1, errors = -1;
	int rc = input < 0 ? input : pipe_open(&r->output_fd, &output);

	if (rc == 0)
		rc = pipe_open(&r->errors_fd, &errors);
	if (rc < 0)
		return err_set(e, -ENOPKG, "cannot start nft: %s", strerror(-rc));
	if (flags & NFT_JSON)
		*option++ = "--json";
	if (flags & NFT_TERSE)
		*option = "--terse";
	/* For a large transaction, the notifications would cost more than they save. */
	if (!r->output && strlen(script) <= LIMIT_NFT_NOTIFIED)
		r->notifications = notifications_open();
	r->pidfd = nft_process_start(argv, (int[]){input, output, errors, shared_lock},
				     &r->recent->pid, &r->pid, e);
	return MIN_OF(r->pidfd, 0);
}

/* ---- Waiting for it ---- */

/* Closes the pipe at its end. Without `into`, the data is discarded. */
static void pipe_read(int *fd, struct buf *into)
{
	char bytes[READ_BYTES];
	ssize_t n = read(*fd, bytes, sizeof bytes);

	if (n > 0 && into)
		(void)buf_add(into, bytes, (size_t)n);
	if (n == 0 || (n < 0 && errno != EINTR))
		fd_close_at(fd);
}

/* Reads one datagram. If notifications are lost, the exit status decides. */
static void notifications_read(struct run *r)
{
	auto_free char *bytes = xmalloc(LIMIT_RULES_MESSAGE);
	struct sockaddr_nl from = {0};
	socklen_t len = sizeof from;
	ssize_t n = recvfrom(r->notifications, bytes, LIMIT_RULES_MESSAGE, MSG_DONTWAIT,
			     (struct sockaddr *)&from, &len);

	for (const struct nlmsghdr *m = (const struct nlmsghdr *)bytes;
	     n > 0 && !from.nl_pid && NLMSG_OK(m, n); m = NLMSG_NEXT(m, n))
		r->committed |= m->nlmsg_type == (NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_NEWGEN) &&
				m->nlmsg_pid == (uint32_t)r->pid;
}

static bool run_overflows(const struct run *r)
{
	return r->errors.failed || (r->output && r->output->failed);
}

/* Waits until the commit, until nft has exited and all is read, or until a limit is reached. */
static void run_wait(struct run *r, uint64_t deadline_ms)
{
	uint64_t now;

	while (!r->committed && !r->exited && !run_overflows(r) &&
	       (now = clock_mono_ms()) < deadline_ms) {
		struct pollfd fds[] = {{.fd = r->pidfd, .events = POLLIN},
				       {.fd = r->notifications, .events = POLLIN},
				       {.fd = r->output_fd, .events = POLLIN},
				       {.fd = r->errors_fd, .events = POLLIN}};
		int ready = poll(fds, ARRAY_LEN(fds),
				 (int)MIN_OF(deadline_ms - now, (uint64_t)INT32_MAX));

		if (fds[1].revents)
			notifications_read(r);
		if (fds[2].revents)
			pipe_read(&r->output_fd, r->output);
		if (fds[3].revents)
			pipe_read(&r->errors_fd, &r->errors);
		r->exited = ready == 1 && fds[0].revents;
	}
}

/* ---- Its result ---- */

static int cause_length(const char *text)
{
	return (int)MIN_OF(strcspn(text, "\n"), (size_t)CAUSE_MAX);
}

/* Converts the messages about a refused script. The first gives the cause. */
static int script_refused(const char *text, struct err *e)
{
	static const int known[][2] = {{ENOENT, ENOENT},
				       {EOPNOTSUPP, EOPNOTSUPP},
				       {EPROTONOSUPPORT, EOPNOTSUPP},
				       {EPERM, EPERM},
				       {EEXIST, EEXIST}};
	int code = -EIO;

	for (size_t i = 0; i < ARRAY_LEN(known) && code == -EIO; i++)
		if (strstr(text, strerror(known[i][0])))
			code = -known[i][1];
	return err_set(e, code, "%.*s", cause_length(text), text);
}

/* Returns nft's first complaint about the script, or NULL if it has made none. */
static const char *first_error(const struct run *r)
{
	const char *text = strstr(buf_text(&r->errors), "Error: ");

	/* Callers take -ENOENT for a missing rule, so it must not stand for a missing /dev/stdin.
	 */
	return text && !strstr(text, "Could not open file") ? text + strlen("Error: ") : NULL;
}

static int run_exit_result(struct run *r, struct err *e)
{
	const char *text = buf_text(&r->errors);
	siginfo_t info = {0};

	if (waitid(P_PID, (id_t)r->pid, &info, WEXITED | WNOWAIT) < 0)
		return err_set(e, -EIO, "cannot get the exit status of nft: %s", strerror(errno));
	if (info.si_code != CLD_EXITED)
		return err_set(e, -EIO, "nft was ended by signal %d (%s)", info.si_status,
			       str_or_empty(sigdescr_np(info.si_status)));
	r->fault = false;
	if (info.si_status == 0)
		return 0;
	if (info.si_status == EXIT_REFUSED && first_error(r))
		return script_refused(first_error(r), e);
	if (info.si_status == EXIT_NO_NETLINK && strstr(text, strerror(EPROTONOSUPPORT)))
		return err_set(e, -EOPNOTSUPP, "the kernel does not support nftables");
	r->fault = true;
	return err_set(e, -EIO, "nft exited with status %d: %.*s", info.si_status,
		       cause_length(text), text);
}

static int run_result(struct run *r, int64_t limit_ms, struct err *e)
{
	char limit[DURATION_TEXT_MAX];

	if (r->committed)
		return 0;
	if (r->output && r->output->failed)
		return err_set(e, -EMSGSIZE, "the listing has more than %zu bytes", r->output->max);
	if (r->errors.failed && first_error(r))
		return script_refused(first_error(r), e);
	r->fault = true;
	if (r->errors.failed)
		return err_set(e, -EIO, "nft printed more than %u bytes of messages: %.*s",
			       LIMIT_NFT_ERRORS, cause_length(buf_text(&r->errors)),
			       buf_text(&r->errors));
	if (r->exited)
		return run_exit_result(r, e);
	timeouts++;
	duration_format(limit_ms * NS_PER_MS, limit);
	return err_set(e, -ETIMEDOUT, "nft did not finish within %s, and was killed", limit);
}

static int run_script(const char *script, unsigned flags, struct buf *output, struct err *e)
{
	const int64_t limit_ms = timer_ms(TIMER_NFT, LIMIT_NFT_RUN_MS) *
				 (int64_t)(1 + strlen(script) / LIMIT_NFT_RUN_BYTES);
	struct run r = {.recent = &recent[recent_next],
			.output_fd = -1,
			.errors_fd = -1,
			.notifications = -1,
			.output = output,
			.errors = BUF_INIT(LIMIT_NFT_ERRORS)};
	int rc;

	r.recent->pid = 0;
	r.recent->until_ms = UINT64_MAX;
	rc = run_start(&r, script, flags, e);
	r.fault = rc < 0;
	if (rc == 0) {
		run_wait(&r, clock_mono_ms() + (uint64_t)limit_ms);
		rc = run_result(&r, limit_ms, e);
		nft_process_discard(r.pidfd, TAKE_FD(r.notifications));
	}
	r.recent->until_ms = clock_mono_ms() + LIMIT_NFT_REMEMBERED_MS;
	if (!output && rc == 0)
		recent_next = (recent_next + 1) % LIMIT_NFT_REMEMBERED;
	faults += r.fault && !output;
	fd_close_at(&r.notifications);
	fd_close_at(&r.output_fd);
	fd_close_at(&r.errors_fd);
	buf_done(&r.errors);
	return rc;
}

/* Callers that have waited for a hung nft fail with it, so that their delays do not add up. */
static int run_in_turn(const char *script, unsigned flags, struct buf *output, struct err *e)
{
	const unsigned before = timeouts;
	int rc;

	assert(!spawn_waits_forbidden);
	pthread_mutex_lock(&run_mutex);
	if (timeouts == before) {
		rc = run_script(script, flags, output, e);
	} else {
		faults += !output;
		rc = err_set(e, -ETIMEDOUT, "nft did not finish an earlier transaction in time");
	}
	pthread_mutex_unlock(&run_mutex);
	return rc;
}

int nft_request(const char *script, unsigned flags, struct buf *ret, struct err *e)
{
	int rc = run_in_turn(script, flags, ret, e);

	if (rc < 0)
		(void)err_wrap(e, "cannot %s the nftables rules", ret ? "list" : "change");
	return rc;
}

int nft_run(const char *script, struct err *e)
{
	return nft_request(script, 0, NULL, e);
}

bool nft_chain_has(const char *family, const char *tag, const char *chain, const char *text)
{
	auto_free char *request = xasprintf("list chain %s shoal_%s %s\n", family, tag, chain);
	auto_buf output = BUF_INIT(LIMIT_NFT_SCRIPT);

	return nft_request(request, 0, &output, NULL) == 0 && strstr(buf_text(&output), text);
}

int nft_dump(unsigned type, const char *what, nl_message_fn fn, void *arg, struct err *e)
{
	const struct nfgenmsg head = {.nfgen_family = AF_UNSPEC};
	auto_close int nl = -1;
	auto_batch b = NL_BATCH_INIT;
	int rc = nl_open(-1, NETLINK_NETFILTER, &nl, e);

	if (rc < 0)
		return rc;
	nl_begin(&b, what, 0, (uint16_t)(NFNL_SUBSYS_NFTABLES << 8 | type), 0, &head, sizeof head);
	nl_end(&b);
	return nl_dump(nl, &b, fn, arg, e);
}
