/*
 * Connecting the caller's terminal to the container's, for a foreground `run` or `exec`.
 *
 * Data is copied in both directions, the window size is forwarded, and the caller's terminal is in
 * raw mode for the duration.
 */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <termios.h>

#include "base/err.h"

#define TTY_POLL 3

/* One direction of the copy, with its buffer. */
struct tty_pipe {
	int from, to;
	bool end;
	size_t start, n;
	char bytes[8192];
};

struct tty {
	bool active;
	bool raw; /* stdin is in raw mode, and `before` holds its original settings */
	struct termios before;
	int master;
	struct tty_pipe in, out;
};

#define TTY_INIT ((struct tty){.master = -1})

/* Connects stdin and stdout to `master`. The caller keeps ownership of `master`. */
int tty_open(struct tty *t, int master, struct err *e);
/* Flushes the remaining output and restores the caller's terminal. */
void tty_close(struct tty *t);
/* Copies the size of the caller's terminal to the container's. */
void tty_resize(struct tty *t);
/* Fills TTY_POLL entries for poll(). */
void tty_poll(const struct tty *t, struct pollfd *ret);
/* Copies data according to the results in those entries. */
void tty_move(struct tty *t, const struct pollfd *pf);
