/*
 * shim.json: what a shim needs to know beyond the OCI configuration. The engine writes it, the
 * shim reads it; every property may be left out.
 *
 *   {"log": {"path": "/var/lib/shoal/containers/ID/ID-json.log", "maxSize": 0, "maxFile": 1,
 *            "attrs": "{\"tag\":\"web\"}"},
 *    "openStdin": false, "stdinOnce": false, "stopSignal": 15, "stopTimeout": 10,
 *    "keep": "/var/lib/shoal/containers/ID",
 *    "dns": {"port": 53}, "relayPort": 64999,
 *    "overlay": {"lower": ["/topmost", "/below"], "upper": "/u", "work": "/w", "options": ""},
 *    "user": "www-data:staff", "groupAdd": ["audio", "27"],
 *    "seccompFilter": "/run/shoal/seccomp/NAME.bpf"}
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/mem.h"
#include "runtime/container/root/mount_overlay.h"
#include "runtime/container/spec/spec.h"

#define SHIM_GRACE_S 10          /* docker's default */
#define SHIM_GRACE_MAX_S 1000000 /* seconds; more is the same as for ever */

struct shim_log_config {
	char *path;       /* NULL: output is not kept */
	int64_t max_size; /* bytes after which a file is rotated; SPEC_UNSET, 0 or -1: never */
	int64_t max_file; /* files kept, the current one included; SPEC_UNSET: 1 */
	char *attrs;      /* a JSON object that each line has as well; or NULL */
};

struct shim_dns_config {
	int64_t port; /* on 127.0.0.11 in the container's network namespace; SPEC_UNSET: no sockets
		       */
};

struct shim_config {
	struct shim_log_config log;
	bool open_stdin;     /* otherwise the container's stdin is /dev/null (without a terminal) */
	bool stdin_once;     /* stdin ends when the first attached client ends its own */
	int64_t stop_signal; /* of SHIM_KILL with signal 0; SPEC_UNSET: SIGTERM */
	/* Seconds from the stop signal to SIGKILL when the host shuts down; SPEC_UNSET: 10. */
	int64_t stop_timeout;
	char *keep; /* a folder that lasts over a reboot, for a second exit.json; or NULL */
	struct shim_dns_config dns;
	int64_t relay_port;          /* of the PROXY protocol's relay; SPEC_UNSET: there is none */
	struct mount_layers overlay; /* without layers root.path of config.json is the root */
	char *user; /* looked up in the container's own files, instead of process.user; see user.h
		     */
	struct spec_strs group_add;
	char *seccomp_filter; /* a file of seccomp_filter_ensure(); used instead of linux.seccomp */
};

void shim_config_init(struct shim_config *c);
void shim_config_done(struct shim_config *c);
#define auto_shim_config CLEANUP(shim_config_done) struct shim_config

/* As spec_parse() with SPEC_STRICT. 0 or -EINVAL with the property's name. */
int shim_config_parse(const char *json, size_t n, struct shim_config *c, struct err *e);
int shim_config_write(const struct shim_config *c, struct buf *ret);
