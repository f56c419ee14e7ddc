/*
 * Seccomp filters.
 *
 * These functions compile an OCI seccomp policy, or Docker's default policy, to BPF. The default
 * filter is cached, because compiling it takes as long as the rest of a container's start. The
 * engine fills the cache, and launch.c reads it.
 */
#pragma once

#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"
#include "runtime/container/spec/spec.h"

/*
 * Compiles Docker's default policy for the capability mask `caps` (see caps.h) and stores the
 * struct sock_filter array in `ret`, which must be empty. Its limit should be SECCOMP_BPF_MAX.
 */
int seccomp_default_compile(uint64_t caps, struct buf *ret, struct err *e);
/*
 * The same for a linux.seccomp policy. *ret_flags receives the SECCOMP_FILTER_FLAG_* flags to load
 * it with. Returns -EINVAL for an invalid policy.
 */
int seccomp_spec_compile(const struct spec_seccomp *s, struct buf *ret, unsigned int *ret_flags,
			 struct err *e);
/* Return the i-th supported name of each kind, or NULL past the last. Used by `features`. */
const char *seccomp_action_name(size_t i);
const char *seccomp_operator_name(size_t i);
const char *seccomp_arch_name(size_t i);
const char *seccomp_flag_name(size_t i);

struct hook_state;

/*
 * Sends the notification descriptor of an SCMP_ACT_NOTIFY filter, with the container's state, to
 * the socket at linux.seccomp.listenerPath (runtime-spec, "Container Process State"). The caller
 * keeps ownership of `listener`.
 */
int seccomp_listener_send(const struct hook_state *state, int listener, struct err *e);

#define SECCOMP_BPF_MAX (4096 * 8) /* bytes: the kernel's limit of 4096 instructions */

/*
 * Compiles the default policy for `caps` into the directory `cache`, unless a valid file is already
 * there. Returns its path, for shim_config.seccomp_filter, in *ret_path, which the caller frees.
 * The file name includes the policy version, the architecture and the capabilities.
 */
int seccomp_filter_ensure(const char *cache, uint64_t caps, char **ret_path, struct err *e);
/* Appends a cached filter to `ret`. Returns -EINVAL if the file is corrupt. */
int seccomp_filter_load(const char *path, struct buf *ret, struct err *e);

/* Returns whether the kernel supports filters. It installs none. */
bool seccomp_is_supported(void);
