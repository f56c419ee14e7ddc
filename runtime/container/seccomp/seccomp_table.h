/*
 * The table format of the default seccomp policy.
 *
 * Only the seccomp module and its tests include this header.
 */
#pragma once

#include <seccomp.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

/* Part of a cached filter's file name. Increment it whenever the table or the compiler changes. */
#define SECCOMP_DEFAULT_VERSION 3

enum seccomp_on {
	SECCOMP_ON_AMD64 = 1,
	SECCOMP_ON_ARM64 = 2,
	SECCOMP_ON_PPC64LE = 4,
	SECCOMP_ON_S390X = 8,
	SECCOMP_ON_RISCV64 = 16,
};

struct seccomp_rule {
	const char *names;     /* space-separated; NULL terminates the table */
	uint64_t caps;         /* requires one of these capabilities; 0: none */
	uint64_t without_caps; /* applies only without these capabilities */
	unsigned int arches;   /* native architectures to which the rule applies */
	int refuse_errno;      /* 0: allow */
	struct {
		unsigned int index;
		enum scmp_compare op; /* _SCMP_CMP_MIN: no condition */
		uint64_t value;       /* the mask, for SCMP_CMP_MASKED_EQ */
		uint64_t value_two;
	} arg;
};

/* A system call that libseccomp may be too old to know by name. */
struct seccomp_young {
	const char *name;
	int nr;
	unsigned int arches;
};

extern const struct seccomp_rule seccomp_default_rules[];
extern const struct seccomp_young seccomp_young[];

/* Like seccomp_default_compile(), without shortening the program. Exported for tests. */
int seccomp_default_compile_long(uint64_t caps, struct buf *ret, struct err *e);
