/*
 * Signals, and the terminal, while this process stays with a container. There is one such stay at a
 * time. Knows neither daemon nor container.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

struct signals_request {
	bool pass;     /* all of them are given out, for the container; else SIGWINCH alone */
	bool terminal; /* stdin is a terminal whose keys go to the container, as they are */
};

/*
 * Begins. The descriptor is readable when there is a signal; until signals_close() the third SIGINT
 * or SIGTERM ends this process with status 1, whatever else it is doing: the daemon may not answer.
 * Without `pass` the first does, with docker's status (130, 143).
 */
int signals_open(const struct signals_request *w, int *ret_fd, struct err *e);
/* The next one's number; 0 when there is none. */
int signals_next(void);
void signals_close(void);
