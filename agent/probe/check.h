/*
 * The findings of `shoald --check`: what each probe found, what follows from it, and the remedy.
 */
#pragma once

#include <stdint.h>

#include "agent/engine/engine_probe.h"

enum finding_level {
	FINDING_OK,
	FINDING_SKIPPED, /* it could not be checked */
	FINDING_WARNING, /* some features do not work */
	FINDING_ERROR,   /* the daemon, or a container with default settings, cannot start */
	FINDING_LEVELS,
};

/* The strings are valid only during the callback. */
struct finding {
	enum finding_level level;
	const char *subject, *text;
	const char *remedy; /* may be NULL */
};

struct host_check {
	const char *data_root; /* NULL if it is not known */
	bool unconfined;       /* containers get no seccomp filter by default */
	bool remapped;         /* containers get a user namespace by default */
	uint32_t mapped_uid;   /* one of the host's IDs for user namespaces */
	void (*found)(void *arg, const struct finding *f);
	void *arg;
};

/* Runs all probes and reports their findings. It blocks, and may autoload kernel modules. */
void host_check_run(const struct host_check *c);
