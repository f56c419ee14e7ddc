/*
 * Runs nftables scripts with the nft program.
 *
 * Each script is one atomic transaction. Scripts must be built only from validated names and
 * formatted addresses. A run costs about 3 ms of CPU time in addition to the transaction.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"
#include "net/kernel/netlink.h"

#define NFT_GUARD "guard" /* the chain that implements net_host.forward_guard */

enum nft_flag {
	NFT_JSON = 1 << 0,  /* the script and the output are in JSON */
	NFT_TERSE = 1 << 1, /* the output omits the elements of sets */
};

/*
 * Runs a script in the calling thread's namespace. A refused script gives -EEXIST, -ENOENT, -EPERM,
 * -EOPNOTSUPP or -EIO, and has changed nothing.
 *
 * A fault is a failure of the program itself: -ENOPKG if it cannot be started, -ETIMEDOUT if it
 * hangs, and -EIO if it crashes. The script may then have been applied, but never in part.
 */
int nft_run(const char *script, struct err *e);
/* Returns whether a chain of the table shoal_TAG exists and its listing contains `text`. */
bool nft_chain_has(const char *family, const char *tag, const char *chain, const char *text);
/* Like nft_run(), but appends the output to `ret`. Fails with -EMSGSIZE if that is full. */
int nft_request(const char *script, unsigned flags, struct buf *ret, struct err *e);
/*
 * Calls `fn` for the objects of all families that the request `type` (NFT_MSG_GET*) lists. It uses
 * netlink and starts no program. `what` describes the request in an error.
 */
int nft_dump(unsigned type, const char *what, nl_message_fn fn, void *arg, struct err *e);

/*
 * Returns the path of ../libexec/nft relative to this program, or else that of the host's nft, or
 * NULL. The caller frees it.
 */
char *nft_program(void);

/*
 * Makes each later nft inherit `fd`, the lock that the next daemon waits for. That daemon then
 * cannot be overtaken by a transaction of this one. Call it with -1 before closing the descriptor.
 */
void nft_lock_share(int fd);
/* Returns whether an error code is one of those that a fault gives. */
static inline bool nft_is_fault(int code)
{
	return code == -ENOPKG || code == -ETIMEDOUT || code == -EIO;
}
/* Returns the number of faults since the process started, except those of listings. */
unsigned nft_faults(void);
/*
 * Returns whether the netlink port that committed a transaction is that of one of our recent runs.
 * It is true only once for each run. `now_ms` is the monotonic time.
 */
bool nft_commit_is_own(uint32_t port, uint64_t now_ms);
