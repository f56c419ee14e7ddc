/*
 * Runs nftables transactions through libnftables.
 */
#include "net/firewall/nft.h"

#include <fcntl.h>
#include <nftables/libnftables.h>
#include <pthread.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/table/json_memory.h"

/* libnftables' parser has global state, so only one transaction may run at a time. */
static pthread_mutex_t nft_lock = PTHREAD_MUTEX_INITIALIZER;

/* Converts libnftables' error text. Its first line gives the cause; the rest quotes the script. */
static int nft_failed(const char *text, struct err *e)
{
	size_t n = text != NULL ? strcspn(text, "\n") : 0;
	int code = -EIO;

	if (text != NULL && strstr(text, strerror(ENOENT)) != NULL)
		code = -ENOENT;
	else if (text != NULL && (strstr(text, strerror(EOPNOTSUPP)) != NULL ||
				  strstr(text, strerror(EPROTONOSUPPORT)) != NULL))
		code = -EOPNOTSUPP;
	else if (text != NULL && strstr(text, strerror(EPERM)) != NULL)
		code = -EPERM;
	else if (text != NULL && strstr(text, strerror(EEXIST)) != NULL)
		code = -EEXIST;
	return err_set(e, code, "cannot change the nftables rules: %.*s", (int)MIN_OF(n, 300u),
		       n > 0 ? text : "no reason given");
}

struct question {
	const char *script;
	unsigned flags;
	struct buf *answer;
	struct err *e;
	int rc;
};

static int context_request(struct nft_ctx *ctx, const struct question *q)
{
	nft_ctx_buffer_error(ctx);
	nft_ctx_buffer_output(ctx);
	nft_ctx_output_set_flags(ctx, q->flags);
	if (nft_run_cmd_from_buffer(ctx, q->script) != 0)
		return nft_failed(nft_ctx_get_error_buffer(ctx), q->e);
	if (q->answer != NULL && buf_adds(q->answer, nft_ctx_get_output_buffer(ctx)) < 0)
		return err_set(q->e, -EMSGSIZE, "the host's nftables ruleset is too large to read");
	return 0;
}

/*
 * libnftables uses select(), which aborts the process on a descriptor of 1024 or above. So it runs
 * on a thread with its own, empty descriptor table.
 *
 * After a deletion, closing its socket blocks for about 10 ms. Duplicating the socket defers that
 * to the thread's exit in the kernel, which pthread_join() does not wait for.
 */
static void *question_run(void *arg)
{
	const int first = STDERR_FILENO + 1;
	bool apart = close_range(first, ~0U, CLOSE_RANGE_UNSHARE) == 0;
	struct nft_ctx *ctx = nft_ctx_new(NFT_CTX_DEFAULT);
	struct question *q = arg;

	if (ctx == NULL) {
		q->rc = err_set(q->e, -EOPNOTSUPP,
				"cannot initialise nftables; check that the kernel supports it");
		return NULL;
	}
	(void)prctl(PR_SET_NAME, NFT_THREAD);
	/* libnftables 1.0.6 frees the only flag of a table before it writes the flag as JSON. */
	json_free_defer_begin();
	q->rc = context_request(ctx, q);
	json_free_defer_end();
	if (apart)
		(void)fcntl(first, F_DUPFD_CLOEXEC, 0);
	nft_ctx_free(ctx);
	return NULL;
}

int nft_request(const char *script, unsigned flags, struct buf *ret, struct err *e)
{
	struct question q = {script, flags, ret, e, 0};
	pthread_t thread;
	int rc;

	pthread_mutex_lock(&nft_lock);
	rc = pthread_create(&thread, NULL, question_run, &q);
	if (rc == 0)
		(void)pthread_join(thread, NULL);
	pthread_mutex_unlock(&nft_lock);
	return rc == 0 ? q.rc : err_code(e, -rc, "cannot start a thread for nftables");
}

int nft_run(const char *script, struct err *e)
{
	return nft_request(script, 0, NULL, e);
}
