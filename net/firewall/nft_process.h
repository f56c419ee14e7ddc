/*
 * Finds, starts and ends the nft program. Internal to nft.c.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

/* nft's standard input, output and error, and the lock that it holds. */
enum { NFT_FD_SCRIPT, NFT_FD_OUTPUT, NFT_FD_ERRORS, NFT_FD_LOCK, NFT_FDS };

/*
 * Starts nft in the calling thread's network namespace, and returns its pidfd or -ENOPKG. It sets
 * argv[0]. nft inherits only `fds`, of which the lock may be -1, and is killed when the calling
 * thread ends. The process ID goes into *ret_pid, and also into *announce before nft runs.
 */
int nft_process_start(const char **argv, const int fds[NFT_FDS], _Atomic pid_t *announce,
		      pid_t *ret_pid, struct err *e);

/*
 * Kills and reaps the process, and closes both descriptors, on a thread of its own. `socket` may be
 * -1. After a deletion, closing any netfilter socket blocks for an RCU grace period.
 */
void nft_process_discard(int pidfd, int socket);
