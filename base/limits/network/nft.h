/*
 * Limits of the nft program's runs.
 */
#pragma once

#define LIMIT_NFT_RUN_MS 30000         /* time after which nft is killed */
#define LIMIT_NFT_RUN_BYTES (1u << 20) /* bytes of a script that earn that time again */
#define LIMIT_NFT_ERRORS (64u << 10)   /* bytes of error messages, after which nft is killed */
#define LIMIT_NFT_NOTIFIED (64u << 10) /* bytes of a script whose commit ends the wait for nft */
#define LIMIT_NFT_REMEMBERED 1024      /* own transactions that the watch can recognise */
#define LIMIT_NFT_REMEMBERED_MS 30000  /* how long it recognises each of them */
