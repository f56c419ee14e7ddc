/*
 * Limits of the TLS streams between nodes.
 */
#pragma once

#define LIMIT_FRAME (2u << 20)            /* bytes of a frame on a cluster stream */
#define LIMIT_STREAM_QUEUE (16u << 20)    /* bytes that may wait on one stream to be sent */
#define LIMIT_HANDSHAKES 64               /* TLS handshakes in flight */
#define LIMIT_HANDSHAKE_MS 5000           /* milliseconds a handshake may take */
#define LIMIT_STREAMS 16384               /* accepted cluster streams */
#define LIMIT_HANDSHAKE_BYTES (64u << 10) /* bytes a peer may send before it is let in */
#define LIMIT_HANDSHAKE_SLOW_MS 2000      /* silence that ends a handshake when others wait */
#define LIMIT_JOINS 64                    /* streams without a client certificate */
#define LIMIT_JOIN_ADDRESSES 16           /* addresses of one host name that a join tries */
#define LIMIT_JOIN_MS 30000               /* milliseconds such a stream may live */
#define LIMIT_JOIN_FRAME (64u << 10)      /* bytes of a frame on it */
#define LIMIT_STREAM_HIGH (1u << 20)      /* queued bytes from which a stream is not writable */
#define LIMIT_LINGER_MS 1000       /* milliseconds that a closing stream may take to say so */
#define LIMIT_STREAM_DEAD_MS 15000 /* milliseconds without an answer until a peer is gone */
#define LIMIT_RAFT_DEAD_MS 3000    /* the same between managers */
#define LIMIT_STREAM_REASON 480    /* bytes of the sentence that tells why a stream ends */
#define LIMIT_STREAM_BACKLOG 1024  /* connections that wait in the kernel for a handshake */
/* Milliseconds of a stream whose peer's certificate is not valid now. */
#define LIMIT_UNTIMELY_MS 60000
