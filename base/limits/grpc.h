/*
 * Limits of gRPC connections.
 */
#pragma once

#define LIMIT_GRPC_MESSAGE (16u << 20) /* bytes of one message, as in BuildKit */
#define LIMIT_GRPC_CALLS 2048          /* calls on one server connection; each has a thread */
#define LIMIT_GRPC_HANDLERS 4096       /* the same for all connections of the process */
#define LIMIT_GRPC_METADATA (1u << 20) /* bytes of a call's metadata, counted as in HPACK */
/* Bytes of a status's details in base64. Larger ones are left out: nghttp2 reads at most 64 KiB. */
#define LIMIT_GRPC_DETAILS (63u << 10)
#define LIMIT_GRPC_CALL_WINDOW (1u << 20)   /* bytes that a peer may send ahead on one call */
#define LIMIT_GRPC_CONN_WINDOW (128u << 20) /* the same for all calls of a connection */
#define LIMIT_GRPC_SEND_QUEUE (256u << 10)  /* unsent bytes of a call at which its sender blocks */
/* Bytes of metadata and messages that the calls of a connection hold, apart from the window. */
#define LIMIT_GRPC_CONN_HELD (256u << 20)
