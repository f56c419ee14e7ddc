/*
 * Turns a container's documents and a process that a user wants to execute in it into the documents
 * of that process's own shim. Pure. Called by exec_start.c.
 */
#pragma once

#include "model/host/container.h"
#include "model/host/exec.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"

struct exec_spec_input {
	const struct exec_config *exec;
	const struct container_config *container;
	uint32_t rows, cols; /* of the terminal; 0: not known */
};

/*
 * `container` and `shim` are the container's, as its shim has read them. Process, filter and
 * control group are moved from `container` to `ret` (spec_done() for both), and `shim` becomes the
 * process's. Limits, capabilities and whatever else is not asked for stay the container's.
 */
void exec_spec_make(const struct exec_spec_input *in, struct spec *container, struct spec *ret,
		    struct shim_config *shim);
