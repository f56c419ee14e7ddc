/*
 * Runs nftables scripts.
 *
 * Each script is one atomic transaction. Scripts must be built only from validated names and
 * formatted addresses. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/* The name of the thread that runs our transactions, by which watch.c recognises them. */
#define NFT_THREAD "shoal-nft"
#define NFT_GUARD "guard" /* the chain that implements net_host.forward_guard */

/*
 * Runs a script in the calling thread's namespace. Returns 0, -EEXIST, -ENOENT, -EPERM or
 * -EOPNOTSUPP, and -EIO for any other error.
 */
int nft_run(const char *script, struct err *e);
/* Like nft_run(), but appends the output to `ret`. `flags` is a mask of NFT_CTX_OUTPUT_*. */
int nft_request(const char *script, unsigned flags, struct buf *ret, struct err *e);
