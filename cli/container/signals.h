/*
 * Signal handling and raw terminal mode while attached to a container.
 *
 * The state is global, so only one attachment can be active at a time.
 */
#pragma once

#include <stdbool.h>

#include "base/err.h"

struct signals_request {
	bool pass;     /* report all forwardable signals, not only SIGWINCH */
	bool handled;  /* the caller has handlers of its own, so take only SIGWINCH */
	bool terminal; /* put the terminal on stdin into raw mode */
};

/*
 * Installs the handlers. `*ret_fd` becomes readable when a signal is pending; signals_close()
 * closes it.
 *
 * The third SIGINT or SIGTERM terminates this process with status 1, because the daemon may be
 * hanging. Without `pass`, the first one does, with docker's status (130 or 143).
 */
int signals_open(const struct signals_request *w, int *ret_fd, struct err *e);
/* Returns the number of the next pending signal, or 0 if there is none. */
int signals_next(void);
/* Restores the previous handlers and the terminal. */
void signals_close(void);
