/*
 * The seccomp prefilter.
 *
 * This short BPF program runs before libseccomp's and has one section per architecture. It handles
 * "young" system calls, which libseccomp is too old to know by name. It also returns ENOSYS for
 * calls that are newer than the policy, because libc falls back to older calls only on ENOSYS.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

#define SECCOMP_ARCHES_MAX 32 /* more than libseccomp supports */
#define SECCOMP_YOUNG_MAX 64

struct seccomp_prefilter_arch {
	uint32_t token; /* SCMP_ARCH_* */
	uint32_t last;  /* highest system call number in the policy; 0: none */
};

struct seccomp_prefilter_call {
	uint32_t nr;
	uint32_t action;
	bool native_only;
};

struct seccomp_prefilter {
	struct seccomp_prefilter_arch arches[SECCOMP_ARCHES_MAX];
	size_t arches_n;
	struct seccomp_prefilter_call young[SECCOMP_YOUNG_MAX];
	size_t young_n;
};

/* Adds an architecture. Add each one once, before any system call. */
void seccomp_prefilter_add_arch(struct seccomp_prefilter *f, uint32_t token);
/* Records that the policy names this system call, with any action, so it is not a newer one. */
void seccomp_prefilter_name(struct seccomp_prefilter *f, const char *name);
/*
 * Adds a rule for a system call that libseccomp does not know. Conditions are not evaluated: a
 * conditional allow is dropped, and any other action applies unconditionally. Unknown names are
 * skipped, as in other runtimes.
 */
int seccomp_prefilter_young(struct seccomp_prefilter *f, const char *name, uint32_t action,
			    bool condition, struct err *e);
/*
 * Appends the prefilter to `ret`. If `enosys` is set, calls newer than the policy return ENOSYS.
 * Calls that it does not handle fall through to the program that follows.
 */
void seccomp_prefilter_write(const struct seccomp_prefilter *f, bool enosys, struct buf *ret);
/* Returns the SECCOMP_ON_* bit of the native architecture. */
unsigned int seccomp_native_bit(void);
