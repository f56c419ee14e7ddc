/*
 * Joins each TCP connection that a listener accepts to one that its caller dials, and passes the
 * bytes on. It never interprets them and keeps none: it peeks at one socket, sends to the other,
 * and drops as much as was taken. For one thread of a process; it has no loop of its own. Called by
 * the relays of the PROXY protocol and of ports over IPv6.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#define PUMP_LINGER_MS 1000 /* without progress after its end, until what is left is cut off */

struct pump;

/* What the program is sent before the client's first byte. */
struct pump_greeting {
	uint8_t bytes[52];
	uint8_t n;
};

struct pump_config {
	int listener;    /* does not block; lent until the end */
	int end;         /* once it is readable, the pump ends as by pump_end(); -1: none */
	size_t most;     /* connections at a time; more wait in the backlog */
	unsigned pieces; /* of 64 KiB in one direction, before other connections have their turn */
	/* A socket that does not block and is connecting, or -1: the client is reset. */
	int (*dial)(void *arg, int client, const struct sockaddr_storage *from,
		    struct pump_greeting *ret);
	void *arg;
};

/* 0 or -errno. */
int pump_new(const struct pump_config *config, struct pump **ret);
/* Resets the connections that are left. */
void pump_free(struct pump *p);

/* Readable when a turn has something to do. */
int pump_fd(const struct pump *p);
/* Does a bounded amount of work, after waiting as poll() does. False: there was none. */
bool pump_turn(struct pump *p, int wait_ms);
size_t pump_connections(const struct pump *p);

/* The program has ended: nothing more is accepted, and connections end with its last bytes. */
void pump_end(struct pump *p);
bool pump_is_ending(const struct pump *p);
