/*
 * Builds the input of an exec's shim from that of its container. It is pure.
 */
#pragma once

#include "model/host/container.h"
#include "model/host/exec.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/spec/spec.h"

struct exec_spec_input {
	const struct exec_config *exec;
	const struct container_config *container;
	uint32_t rows, cols; /* terminal size; 0 if unknown */
};

/*
 * `container` and `shim` are the container's, as its shim read them. The process, seccomp filter,
 * namespaces and cgroup move from `container` to `ret`; call spec_done() on both. `shim` is
 * modified in place. Whatever the exec does not set, such as limits and capabilities, is inherited.
 */
void exec_spec_make(const struct exec_spec_input *in, struct spec *container, struct spec *ret,
		    struct shim_config *shim);
