/*
 * The image configuration.
 *
 * These structs follow config.md of the OCI image specification 1.1, with Docker's extensions. The
 * image store parses them, and the agent merges a container's own settings over them.
 */
#pragma once

#include <stdint.h>

#include "base/table/table.h"

struct image_health {
	struct strs test;
	int64_t interval_ns;
	int64_t timeout_ns;
	int64_t start_period_ns;
	int64_t start_interval_ns;
	int64_t retries;
};

struct image_run {
	char *user;
	struct strs exposed_ports; /* "80/tcp" */
	struct strs env;           /* "NAME=value" */
	struct strs entrypoint;
	struct strs cmd;
	struct strs volumes; /* paths in the container */
	char *working_dir;
	struct strmap labels;
	char *stop_signal;
	struct image_health *healthcheck;
	struct strs shell;
	struct strs on_build;
	bool args_escaped;
	/* A commit records these settings of its container. They do not affect new containers. */
	char *hostname, *domainname, *image;
	bool attach_stdin, attach_stdout, attach_stderr, tty, open_stdin, stdin_once;
};

struct image_rootfs {
	char *type; /* "layers" */
	struct strs diff_ids;
};

struct image_history {
	int64_t created_ns;
	char *created_by;
	char *author;
	char *comment;
	bool empty_layer;
};

struct image_config {
	int64_t created_ns;
	char *author;
	char *comment;
	char *architecture;
	char *variant;
	char *os;
	char *os_version;
	char *docker_version;
	char *parent;           /* committed images only: the ID of the container's image */
	char *container;        /* the container's ID */
	char *container_config; /* its Config, as JSON */
	struct image_run config;
	struct image_rootfs rootfs;
	LIST_OF(struct image_history) history;
};

/* Sets the platform from "os/arch[/variant]", or to the host's if NULL. Returns 0 or -EINVAL. */
int image_config_platform(struct image_config *c, const char *platform, struct err *e);

extern const struct table image_config_table;
extern const struct table image_run_table;

/*
 * Parses and validates a configuration, as leniently as Docker does (see image_json.h). It must
 * have a rootfs with at most LIMIT_IMAGE_LAYERS sha256 diff IDs. Returns 0, -EINVAL or -EMSGSIZE.
 * On success, free `ret` with table_done(&image_config_table, ret).
 */
int image_config_read(const char *text, size_t n, struct image_config *ret, struct err *e);
