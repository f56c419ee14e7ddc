/*
 * Building a service's spec from flags.
 *
 * Most helpers serve both `service create` and `service update`, and leave the spec unchanged for a
 * flag that was not given. Parameters called `add` and `remove` are flag names; `remove` may be
 * NULL. Only syntax is checked here: the daemon validates the result.
 */
#pragma once

#include "cli/flags.h"
#include "model/swarm/service.h"

/* Fills the zeroed `ret` from the flags and "IMAGE [COMMAND] [ARG...]". */
int service_spec_fill(const struct flags *f, struct service_spec *ret, struct err *e);
/* These add or remove the placement preferences in `flag`. They return -EINVAL for a bad one. */
int service_prefs_add(struct placement *p, const struct flags *f, const char *flag, struct err *e);
int service_prefs_remove(struct placement *p, const struct flags *f, const char *flag,
			 struct err *e);

/* Applies the container's scalar settings, entrypoint, credential spec and health check. */
int service_container(struct container_spec *c, const struct flags *f, struct err *e);
/* Applies the --limit-* and --reserve-* flags. */
void service_resources(struct task_spec *t, const struct flags *f);
/* Removes the generic resource kinds in `remove`, then adds or replaces those in `add`. */
int service_generic(struct task_spec *t, const struct flags *f, const char *add, const char *remove,
		    struct err *e);
/*
 * Applies --privileged, --image-sharing and the device flags, which are stored as container labels.
 * See model/host/task_rights.h.
 */
int service_rights(struct container_spec *c, const struct flags *f, const char *add,
		   const char *remove, struct err *e);
/* These remove the items in `remove` from a list, then add or replace those in `add`. */
void service_texts(struct strs *list, const struct flags *f, const char *add, const char *remove);
void service_hosts(struct container_spec *c, const struct flags *f, const char *add,
		   const char *remove);
int service_ulimits(struct container_spec *c, const struct flags *f, const char *add,
		    const char *remove, struct err *e);
/* Applies the DNS flags. `names` holds add and remove for servers, search domains and options. */
void service_dns(struct container_spec *c, const struct flags *f, const char *const names[6]);
/* Applies --cap-add and --cap-drop. In an update, each first undoes an earlier use of the other. */
void service_caps(struct container_spec *c, const struct flags *f, bool create);
void service_log_driver(struct task_spec *t, const struct flags *f);
int service_credentials(struct container_spec *c, const struct flags *f, struct err *e);
int service_restart(struct task_spec *t, const struct flags *f, struct err *e);
/* Applies --endpoint-mode, allocating the endpoint spec if needed. */
int service_endpoint_mode(struct service_spec *s, const struct flags *f, struct err *e);
void service_update_config(struct service_spec *s, const struct flags *f);
/*
 * service_deadline() sets the label that limits how long a new task may take to start. It uses
 * --update-deadline if given, and otherwise keeps an existing label or sets this default.
 */
#define UPDATE_DEADLINE_DEFAULT "5m"
void service_deadline(struct strmap *labels, const struct flags *f);
/* Turns --autoscale "max=5,cpu=70" into labels; "off" removes them. -EINVAL for bad syntax. */
int service_autoscale(struct strmap *labels, const struct flags *f, struct err *e);

struct cli;
struct service_view;
/*
 * Fetches the service named by the first argument into `ret`, applies the flags of `service update`
 * and writes the request to `body`. Free `ret` even after a failure.
 */
int service_update_body(struct cli *c, const struct flags *f, struct service_view *ret,
			struct buf *body, struct err *e);
/*
 * Sends an updated spec, conditional on the version in `s`, and prints any warnings. `check` is a
 * plan's index, or NULL.
 */
int service_put(struct cli *c, const struct service_view *s, const struct buf *body, bool rollback,
		const char *check, struct err *e);

/* These apply --secret and --config, and their -add and -rm forms. They query the daemon. */
int service_files_fill(struct cli *c, struct container_spec *s, const struct flags *f,
		       struct err *e);
int service_files_change(struct cli *c, struct container_spec *s, const struct flags *f,
			 struct err *e);
