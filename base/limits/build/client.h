/*
 * Limits of `shoal build` and `shoal stack deploy --build`.
 */
#pragma once

#define LIMIT_CLIENT_BUILDS 8                /* builds of one stack that run at a time */
#define LIMIT_CLIENT_DOCKERFILE (16u << 20)  /* bytes of a Dockerfile or of its ignore file */
#define LIMIT_CLIENT_SECRET (500u << 10)     /* bytes of a secret, as in BuildKit */
#define LIMIT_CLIENT_LOG_LINE (16u << 10)    /* bytes after which a line of output is broken */
#define LIMIT_CLIENT_LOG_TAIL 10             /* lines of a failed step that are repeated */
#define LIMIT_CLIENT_LOG_PENDING (64u << 10) /* bytes held back while another step is shown */
#define LIMIT_CLIENT_WARNINGS 100            /* warnings that are printed */
#define LIMIT_CLIENT_CACHE_LOCK_MS 10000     /* wait for the index of a local cache */
#define LIMIT_CLIENT_STATUS_MS 3000          /* wait for the last progress after a build ends */
