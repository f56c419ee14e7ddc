/*
 * The steps that install Shoal on a host and join it to a swarm.
 *
 * Each step is one command in the host's root shell, and runs to its end there even if the
 * connection is lost. Nothing but the upload directory changes until host_install().
 */
#pragma once

#include <jansson.h>

#include "cli/provision/provision.h"
#include "cli/provision/shell.h"

struct host {
	struct provision *p;
	struct shell shell;
	json_t *swarm; /* "Swarm" in the daemon's `info`; NULL if it has not responded */
	/* The host's installation, as host_open() has found it: */
	enum release_format format; /* in which it gets the release */
	char *version;              /* NULL if there is none */
	char *machine;              /* as `uname -m` prints it */
};

#define HOST_INIT ((struct host){.shell = SHELL_INIT})

/*
 * Logs in as shell_open() does, and waits for an installation that an interrupted command has left
 * running. Call host_close() even after a failure.
 */
int host_open(struct host *h, struct provision *p, const char *destination, struct err *e);
void host_close(struct host *h);

/* Updates `h->swarm`. Returns -EINPROGRESS if the daemon does not respond or is not installed. */
int host_refresh(struct host *h, struct err *e);
/* Returns whether the daemon's "LocalNodeState" is `state`. */
bool host_state_is(const struct host *h, const char *state);
/*
 * Updates `h->swarm`, and returns -EINPROGRESS unless the daemon is a working member of its swarm.
 * A `manager` must also have caught up with the leader.
 */
int host_check_health(struct host *h, bool manager, struct err *e);

/* Gets the archive that the host needs, which the release owns. Refuses a downgrade. */
int host_archive(struct host *h, const struct buf **ret, struct err *e);
/* Unpacks that archive on the host. */
int host_upload(struct host *h, struct err *e);
/*
 * Returns 1 if the files that are installed on the host differ from the release's, and 0 if they
 * are the same or not those of a release. `checksums` caches the release's by architecture.
 */
int host_differs(struct host *h, struct strmap *checksums, struct err *e);
/* Starts the installed daemon. */
int host_start(struct host *h, struct err *e);
/*
 * Runs the uploaded install.sh, which restarts the daemon, and prints its output. Unless
 * `unlock_key` is empty, it then unlocks the daemon.
 */
int host_install(struct host *h, const char *unlock_key, struct err *e);
/* Runs `shoal swarm join` with these arguments. */
int host_join(struct host *h, const char *token, const struct strs *arguments, struct err *e);
