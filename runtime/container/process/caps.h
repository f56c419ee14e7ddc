/*
 * Linux capabilities.
 *
 * These functions convert between capability names and bit masks, and apply the five capability
 * sets of a process. The launch and seccomp modules and the engine use them.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "runtime/container/spec/spec.h"

#define CAP_BIT(n) (1ULL << (n))

/* Returns the number of a capability name (any case, "CAP_" optional), or -EINVAL. */
int cap_number(const char *name);
/* Returns the name of a capability, such as "CAP_CHOWN", or NULL if the number is unknown. */
const char *cap_name_of(int number);
/* Converts a list of names to a bit mask. Returns -EINVAL for an unknown name. */
int caps_parse(const struct spec_strs *names, uint64_t *ret, struct err *e);
/* Returns the mask of all capabilities that the running kernel supports. */
uint64_t caps_all(void);

/* The five capability sets as bit masks. */
struct cap_sets {
	uint64_t bounding;
	uint64_t effective;
	uint64_t inheritable;
	uint64_t permitted;
	uint64_t ambient;
};

int cap_sets_parse(const struct spec_capabilities *c, struct cap_sets *ret, struct err *e);
/* Reduces the bounding set to s->bounding. Call it before changing the user. */
int cap_sets_limit(const struct cap_sets *s, struct err *e);
/* Applies the other four sets. Call it after changing the user with PR_SET_KEEPCAPS on. */
int cap_sets_apply(const struct cap_sets *s, struct err *e);
