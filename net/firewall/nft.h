/*
 * Runs nftables transactions. Internal to net.
 */
#pragma once

#include "base/buf.h"
#include "base/err.h"

/* What a thread is called while it changes rules: by this watch.c knows our own changes. */
#define NFT_THREAD "shoal-nft"
#define NFT_GUARD "guard" /* the chain of nft_guard_add() */

/*
 * Runs a script as one transaction in the calling thread's namespace. -EEXIST, -ENOENT, -EPERM and
 * -EOPNOTSUPP are told apart, anything else is -EIO.
 */
int nft_run(const char *script, struct err *e);
/* The same for a question; what it answers is appended to `ret`. `flags` are NFT_CTX_OUTPUT_*. */
int nft_request(const char *script, unsigned flags, struct buf *ret, struct err *e);
