/*
 * The simulated network between hosts.
 *
 * It provides ordered byte streams, latency and bandwidth per host and direction, one-way and
 * two-way partitions, and TCP's detection of dead peers. It knows nothing about libuv (socket.c) or
 * the payload.
 */
#pragma once

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "sim/sim.h"

struct host;
struct wire_end;

/* A host's network interface. */
struct wire_place {
	uint32_t ip;                 /* in host byte order */
	uint64_t delay_us;           /* latency of each packet sent or received */
	uint64_t up_rate, down_rate; /* bytes per second; 0 means unlimited */
	uint64_t up_free, down_free; /* when the data queued so far will have passed */
};

/* One direction between two hosts that has less bandwidth than their interfaces. */
struct wire_narrow {
	const struct host *from, *to; /* NULL if there is none */
	uint64_t rate, free_at;       /* as in struct wire_place */
};

struct wire {
	struct sim *sim;
	struct wire_end *ends; /* all ends ever created */
	struct wire_narrow narrow;
	uint64_t cut_at[SIM_NODES]
		       [SIM_NODES]; /* by sender and recipient: when the link was cut, or 0 */
};

/* A segment that is in flight or unread. */
struct wire_part {
	struct wire_part *next;
	uint64_t at;
	int end; /* 0 for data, otherwise UV_EOF or UV_ECONNRESET */
	size_t len, read;
	uint8_t bytes[];
};

struct wire_queue {
	struct wire_part *first, **last;
	size_t bytes;
};

/* One end of a connection. */
struct wire_end {
	struct wire_end *next; /* in wire.ends */
	struct wire_end *peer;
	struct host *host;
	unsigned life;
	struct sockaddr_in address; /* the local address */
	struct wire_queue coming;   /* in flight to this end */
	struct wire_queue unread;
	bool moving;      /* delivery of the first segment is scheduled */
	unsigned resends; /* failed attempts to deliver the first segment */
	unsigned dead_ms; /* timeout after which a silent peer is considered dead */
	bool closed;      /* by its owner */
	bool broken;      /* reset or timed out */
	void *owner;      /* the socket in socket.c */
	void (*readable)(struct wire_end *e);
	void (*writable)(struct wire_end *e); /* the send window has opened */
	bool waits;                           /* the owner is waiting for `writable` */
};

/* Creates a connection and returns the end on `from`. Its peer has no owner yet. */
struct wire_end *wire_connect(struct wire *w, struct host *from, struct host *to);
/* Sends as many bytes as the window allows, and returns their number. */
size_t wire_send(struct wire_end *e, const void *p, size_t n);
/* Sends UV_EOF, which follows the data in flight, or a reset, which discards it. */
void wire_end_send(struct wire_end *e, int end);
/* Frees the first unread segment, which opens the sender's window. */
void wire_part_done(struct wire_end *e);
void wire_close(struct wire_end *e, bool reset);
/* Return whether packets currently pass from one host to the other, and their latency. */
bool wire_passes(const struct wire *w, const struct host *from, const struct host *to);
uint64_t wire_delay(const struct wire *w, const struct host *from, const struct host *to);
void wire_cut(struct wire *w, struct host *from, struct host *to, bool cut);
/* Closes the host's connections. With `silent`, as after a power cut, peers must time out. */
void wire_host_gone(struct wire *w, struct host *h, bool silent);
/* Resets the connections that peers still have to a host that has been powered on again. */
void wire_host_back(struct wire *w, struct host *h);
/* Frees all connections. */
void wire_done(struct wire *w);
