/*
 * A TCP relay.
 *
 * The pump pairs each accepted connection with an upstream connection that its caller opens, and
 * forwards bytes both ways. It buffers nothing: it peeks at one socket, sends to the other, and
 * then discards as much as was sent. It is single-threaded and driven by the caller's event loop.
 * The PROXY protocol relay and the IPv6-to-IPv4 port relay use it.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#define PUMP_LINGER_MS 1000 /* idle time after pump_end() before the rest is reset */

struct pump;

/* Bytes that are sent upstream before the client's first byte. */
struct pump_greeting {
	uint8_t bytes[52];
	uint8_t n;
};

struct pump_config {
	int listener; /* non-blocking; borrowed until pump_free() */
	int end;      /* pump_end() is called when this descriptor is readable; -1 for none */
	size_t max_connections; /* maximum concurrent connections; others wait in the backlog */
	/* 64 KiB chunks forwarded in one direction before yielding to other connections */
	unsigned pieces;
	/* Returns a non-blocking socket that is connecting upstream, or -1 to reset the client. */
	int (*dial)(void *arg, int client, const struct sockaddr_storage *from,
		    struct pump_greeting *ret);
	void *arg;
};

/* Sets the options that connections inherit. A listener that is older than its pump needs this. */
void pump_socket_tune(int fd);
/* Returns 0 or -errno. */
int pump_new(const struct pump_config *config, struct pump **ret);
/* Resets the remaining connections and frees the pump. */
void pump_free(struct pump *p);

/* Returns a descriptor that is readable when pump_turn() has work to do. */
int pump_fd(const struct pump *p);
/* Waits like poll(), then does a bounded amount of work. Returns false if there was none. */
bool pump_turn(struct pump *p, int wait_ms);
size_t pump_connections(const struct pump *p);

/*
 * Call this when the upstream process has exited. The pump stops accepting, and closes each
 * connection once its last upstream bytes are forwarded.
 */
void pump_end(struct pump *p);
bool pump_is_ending(const struct pump *p);
