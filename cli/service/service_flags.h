/*
 * Building a service's spec from flags.
 *
 * `service create` and `service update` share this code, which leaves the spec unchanged for a flag
 * that was not given. Only syntax is checked here: the daemon validates the result.
 */
#pragma once

#include "cli/flags.h"
#include "model/swarm/service.h"

struct cli;

/* Fills the zeroed `ret` from the flags and "IMAGE [COMMAND] [ARG...]". Free it after a failure
 * too. */
int service_spec_fill(struct cli *c, const struct flags *f, struct service_spec *ret,
		      struct err *e);
/*
 * Applies the flags that both commands have, and the lists, to a spec with a container. It may
 * query the daemon.
 */
int service_flags_apply(struct cli *c, const struct flags *f, bool create, struct service_spec *s,
			struct err *e);

/* The parts of service_flags_apply() that have files of their own. */

/* Applies the flags of SERVICE_LISTS in model/service/service_settings.h. */
int service_lists_apply(struct cli *c, const struct flags *f, bool create, struct service_spec *s,
			struct err *e);
/* Applies --cap-add and --cap-drop. In an update, each first undoes an earlier use of the other. */
void service_caps(struct container_spec *c, const struct flags *f, bool create);
/* Applies --memory-swap and --memory-swappiness. Returns -ENOSYS if the daemon would ignore them.
 */
int service_swap(struct cli *c, const struct flags *f, struct task_spec *t, struct err *e);
/* Turns --autoscale "max=5,cpu=70" into labels; "off" removes them. -EINVAL for bad syntax. */
int service_autoscale(struct strmap *labels, const struct flags *f, struct err *e);

struct service_view;
/*
 * Fetches the service named by the first argument into `ret`, applies the flags of `service update`
 * and writes the request to `body`. Free `ret` even after a failure.
 */
int service_update_body(struct cli *c, const struct flags *f, struct service_view *ret,
			struct buf *body, struct err *e);
/*
 * Sends an updated spec, conditional on the version in `s`, and prints any warnings. `rollback` is
 * "good" or a version's number, and `f` has --check-index and --restore-secrets. Both may be NULL.
 */
int service_put(struct cli *c, const struct service_view *s, const struct buf *body,
		const char *rollback, const struct flags *f, struct err *e);
