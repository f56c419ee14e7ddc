/*
 * A client for Docker's plugin protocol.
 *
 * A call is a POST of JSON to /VolumeDriver.METHOD, on a connection of its own. A plugin is
 * activated before its first call, and again after it was restarted or did not respond. It is
 * "ready" in between.
 *
 * All functions are thread-safe. Those that contact a plugin block, so they belong in a JOB_THREAD.
 */
#pragma once

#include "agent/volume/plugin_files.h"

struct plugin_volume {
	char *name, *mountpoint, *created;
	char *status; /* raw JSON */
};
struct plugin_capabilities {
	char *scope;
};
/* The members of all responses. */
struct plugin_response {
	char *error, *mountpoint;
	struct strs implements;
	struct plugin_capabilities capabilities;
	struct plugin_volume *volume;
	LIST_OF(struct plugin_volume) volumes;
};
void plugin_response_done(struct plugin_response *r);
#define auto_plugin_response CLEANUP(plugin_response_done) struct plugin_response

struct plugin_request {
	const char *method;           /* "Mount" */
	const char *volume;           /* may be NULL */
	const char *id;               /* the mount reference; may be NULL */
	const struct strmap *options; /* may be NULL */
	bool query; /* it has LIMIT_PLUGIN_QUERY_MS instead of LIMIT_PLUGIN_CALL_MS */
};

/* The plugin responded with an error, or with an error status and any body. */
#define PLUGIN_REFUSED (-EREMOTEIO)

struct plugin_client;

/* `root` is as for plugin_files_scan(). */
struct plugin_client *plugin_client_new(const char *root);
/* Aborts the calls in progress, and fails all later ones. */
void plugin_client_abort(struct plugin_client *c);
void plugin_client_free(struct plugin_client *c);

/* Fills the zeroed `ret` with the installed plugins, and forgets those that are gone. */
void plugin_client_scan(struct plugin_client *c, struct plugin_files *ret);

enum plugin_state {
	PLUGIN_INACTIVE,
	PLUGIN_READY,
	PLUGIN_SILENT,  /* its last query timed out */
	PLUGIN_FOREIGN, /* it is not a volume plugin */
};
enum plugin_state plugin_state_of(struct plugin_client *c, const struct plugin_file *file);
/* Returns "global" if the plugin's volumes are the same on all hosts, and otherwise "local". */
const char *plugin_scope(struct plugin_client *c, const char *driver);
/* Returns the timeout of a call that is not a query, in milliseconds. */
int64_t plugin_call_ms(void);

/* Makes the plugin inactive if it accepts no connection, as when it crashed and left its socket. */
void plugin_probe(struct plugin_client *c, const struct plugin_file *file);
/* Activates the plugin unless it is ready. Returns 0, -ENOENT or -EAGAIN, as plugin_call() does. */
int plugin_activate(struct plugin_client *c, const struct plugin_file *file, struct err *e);
/*
 * Calls the plugin, and fills the zeroed `ret` on success. If the request was not sent, it returns
 * -ENOENT when there is no such volume plugin, and otherwise -EAGAIN. If it was sent, it returns 0,
 * PLUGIN_REFUSED, or one of these, after which the outcome is unknown: -ETIMEDOUT, -EPROTO for an
 * invalid response, and -EIO for a lost connection.
 */
int plugin_call(struct plugin_client *c, const char *driver, const struct plugin_request *request,
		struct plugin_response *ret, struct err *e);
/* Returns whether a plugin may have carried out a call that failed with `rc`. */
bool plugin_outcome_is_unknown(int rc);
/* Waits up to LIMIT_PLUGIN_WAIT_MS for the plugin's file, which a starting plugin still lacks. */
void plugin_await(struct plugin_client *c, const char *driver);
