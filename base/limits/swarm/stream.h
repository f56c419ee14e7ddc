/*
 * Limits of the TLS streams between nodes.
 */
#pragma once

#define LIMIT_FRAME (2u << 20)            /* bytes of a frame on a cluster stream */
#define LIMIT_STREAM_QUEUE (16u << 20)    /* bytes queued for sending on one stream */
#define LIMIT_HANDSHAKES 64               /* TLS handshakes in flight */
#define LIMIT_HANDSHAKE_MS 5000           /* timeout of a handshake */
#define LIMIT_STREAMS 16384               /* accepted cluster streams */
#define LIMIT_HANDSHAKE_BYTES (64u << 10) /* bytes that a peer may send before it is admitted */
#define LIMIT_HANDSHAKE_SLOW_MS 2000      /* idle timeout of a handshake while others are waiting */
#define LIMIT_JOINS 64                    /* join streams, which have no client certificate */
#define LIMIT_JOIN_ADDRESSES 16           /* addresses of one host name that a join tries */
#define LIMIT_JOIN_MS 30000               /* lifetime of a join stream */
#define LIMIT_JOIN_FRAME (64u << 10)      /* bytes of a frame on a join stream */
#define LIMIT_STREAM_HIGH (1u << 20)      /* queued bytes at which a stream stops being writable */
#define LIMIT_LINGER_MS 1000              /* time that a closing stream has to notify its peer */
#define LIMIT_STREAM_DEAD_MS 15000        /* time without a response before a peer counts as dead */
#define LIMIT_RAFT_DEAD_MS 3000           /* the same between managers */
#define LIMIT_STREAM_REASON 480           /* bytes of the reason for closing a stream */
#define LIMIT_STREAM_BACKLOG 1024         /* listen backlog for connections awaiting a handshake */
#define LIMIT_SESSION_FLUSHES 256 /* sessions that a manager writes to per event-loop iteration */
#define LIMIT_SESSION_READ_MS 10  /* CPU time of an iteration after which sessions are not read */
/* How long a session waits for its turn before the manager counts as behind. */
#define LIMIT_SESSION_WAIT_MS 1000
/* The lifetime of a stream whose peer's certificate has expired or is not yet valid. */
#define LIMIT_UNTIMELY_MS 60000
