/*
 * What the commands that work with a browser share: a loopback port, and starting the browser.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Returns the listening socket or -errno. A `*port` of 0 is replaced by a free one. */
int loopback_listen(unsigned *port, struct err *e);
/* Returns whether a graphical session exists. */
bool browser_is_available(void);
/* Starts the browser without waiting. Other users of the host can read the link meanwhile. */
void browser_open(const char *link);
