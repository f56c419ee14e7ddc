/*
 * A short program before libseccomp's, with a part for each architecture of the policy. It handles
 * calls that libseccomp is too old to know by name. And it answers ENOSYS for calls that are newer
 * than the policy, since libc falls back to older calls only after ENOSYS. Used by
 * seccomp_filter.c.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

#define SECCOMP_ARCHES_MAX 32 /* more than libseccomp knows */
#define SECCOMP_YOUNG_MAX 64

struct seccomp_prefilter_arch {
	uint32_t token; /* SCMP_ARCH_* */
	uint32_t last;  /* the highest number that the policy names there; 0: none */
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

/* Adds an architecture of the policy. All come before the calls, each once. */
void seccomp_prefilter_add_arch(struct seccomp_prefilter *f, uint32_t token);
/* Tells of a call that the policy names, with any action: so the policy knows it. */
void seccomp_prefilter_name(struct seccomp_prefilter *f, const char *name);
/*
 * Adds a call that libseccomp does not know. If it is allowed only under a condition, it is
 * refused; if it is refused under a condition, it is always refused. Names that nobody knows are
 * skipped, as by every runtime.
 */
int seccomp_prefilter_young(struct seccomp_prefilter *f, const char *name, uint32_t action,
			    bool condition, struct err *e);
/*
 * Adds the program to `ret`. With `enosys` it also answers for newer calls. All others go on to the
 * next part.
 */
void seccomp_prefilter_write(const struct seccomp_prefilter *f, bool enosys, struct buf *ret);
/* The SECCOMP_ON_* bit of this machine. */
unsigned int seccomp_native_bit(void);
