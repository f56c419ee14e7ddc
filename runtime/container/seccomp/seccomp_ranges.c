/*
 * Shortening a seccomp filter. See seccomp_ranges.h.
 *
 * The original program is run for one architecture and number at a time, until it reaches an
 * outcome: a return, or the load of an argument. Each comparison on the way limits the range of
 * values that take the same path, and the next run begins behind that range. The new program is a
 * binary search over these ranges, followed by an unchanged copy of the argument checks.
 *
 * BPF jumps only forwards, so the new program is written from its end. A label is the number of
 * instructions from its target to the end of the program.
 */
#include "runtime/container/seccomp/seccomp_ranges.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdint.h>

#include "base/mem.h"

#define LOAD (BPF_LD | BPF_W | BPF_ABS)
#define RETURN (BPF_RET | BPF_K)
#define JUMP (BPF_JMP | BPF_JA)
#define REACH (UINT8_MAX - 1) /* of a branch, leaving space for the other branch's stand-in */

enum field { FIELD_NR, FIELD_ARCH, FIELDS };

/* A value of a field, and the highest one for which all runs so far would have been the same. */
struct probe {
	uint32_t value, last;
};

struct range {
	uint32_t first;
	size_t target; /* a label */
};

struct shortener {
	const struct sock_filter *in;
	size_t n;
	size_t *labels;          /* for each instruction of the original, that of its copy or 0 */
	struct sock_filter *out; /* `n` entries, of which the last `used` are written */
	size_t used;
	bool failed;
};

/* ---- Reading the original ---- */

static bool is_branch(const struct sock_filter *f)
{
	return BPF_CLASS(f->code) == BPF_JMP && f->code != JUMP;
}

static bool loads_field(const struct sock_filter *f)
{
	return f->code == LOAD && (f->k == offsetof(struct seccomp_data, nr) ||
				   f->k == offsetof(struct seccomp_data, arch));
}

/* Returns 1 if the branch is taken, 0 if not, or -1 if it is no comparison with a constant. */
static int probe_compare(struct probe *p, const struct sock_filter *f)
{
	bool below = p->value < f->k, equal = p->value == f->k;

	if (below || equal)
		p->last = MIN_OF(p->last, f->k - below);
	switch (f->code) {
	case BPF_JMP | BPF_JEQ | BPF_K:
		return equal;
	case BPF_JMP | BPF_JGE | BPF_K:
		return !below;
	case BPF_JMP | BPF_JGT | BPF_K:
		return !below && !equal;
	default:
		return -1;
	}
}

/* Runs the original and returns the index of its outcome. */
static size_t outcome_of(struct shortener *s, struct probe probes[FIELDS])
{
	struct probe *loaded = NULL;

	for (size_t at = 0; at < s->n; at++) {
		const struct sock_filter *f = &s->in[at];
		int taken;

		if (loads_field(f)) {
			loaded = &probes[f->k == offsetof(struct seccomp_data, nr) ? FIELD_NR
										   : FIELD_ARCH];
		} else if (f->code == LOAD || f->code == RETURN) {
			return at;
		} else if (f->code == JUMP) {
			at += f->k;
		} else {
			taken = loaded ? probe_compare(loaded, f) : -1;
			if (taken < 0)
				break;
			at += taken ? f->jt : f->jf;
		}
	}
	s->failed = true;
	return 0;
}

/* ---- Writing ---- */

static size_t put(struct shortener *s, struct sock_filter f)
{
	if (s->used == s->n) /* the result would not be shorter */
		s->failed = true;
	else
		s->out[s->n - ++s->used] = f;
	return s->used;
}

static size_t put_jump_to(struct shortener *s, size_t label)
{
	return put(s, (struct sock_filter){.code = JUMP, .k = (uint32_t)(s->used - label)});
}

/* Returns the label of an instruction that returns `k`, and reuses one that is within reach. */
static size_t put_return_of(struct shortener *s, uint32_t k)
{
	for (size_t label = s->used; label && s->used - label < REACH; label--)
		if (s->out[s->n - label].code == RETURN && s->out[s->n - label].k == k)
			return label;
	return put(s, (struct sock_filter){.code = RETURN, .k = k});
}

/* Returns `label` if the next branch can reach it, or else that of a stand-in. */
static size_t within_reach(struct shortener *s, size_t label)
{
	if (s->failed || s->used - label <= REACH)
		return label;
	return s->out[s->n - label].code == RETURN ? put_return_of(s, s->out[s->n - label].k)
						   : put_jump_to(s, label);
}

static size_t put_branch(struct shortener *s, struct sock_filter f, size_t yes, size_t no)
{
	yes = within_reach(s, yes);
	no = within_reach(s, no);
	f.jt = (uint8_t)(s->used - yes);
	f.jf = (uint8_t)(s->used - no);
	return put(s, f);
}

/* Writes an instruction that is not a jump, after which execution continues at `next`. */
static size_t put_before(struct shortener *s, struct sock_filter f, size_t next)
{
	if (next != s->used)
		put_jump_to(s, next);
	return put(s, f);
}

/* Copies the original's instruction `at` and all that can follow it. Returns its label. */
static size_t put_copy(struct shortener *s, size_t at)
{
	const struct sock_filter *f;
	size_t yes;

	s->failed = s->failed || at >= s->n;
	if (s->failed)
		return 0;
	if (s->labels[at])
		return s->labels[at];
	f = &s->in[at];
	if (BPF_CLASS(f->code) == BPF_RET) {
		s->labels[at] = f->code == RETURN ? put_return_of(s, f->k) : put(s, *f);
	} else if (f->code == JUMP) {
		s->labels[at] = put_copy(s, at + 1 + f->k);
	} else if (is_branch(f)) {
		yes = put_copy(s, at + 1 + f->jt);
		s->labels[at] = put_branch(s, *f, yes, put_copy(s, at + 1 + f->jf));
	} else {
		s->labels[at] = put_before(s, *f, put_copy(s, at + 1));
	}
	return s->labels[at];
}

/* Writes a binary search for the loaded value in `n` adjacent ranges. */
static size_t put_search(struct shortener *s, const struct range *ranges, size_t n)
{
	const struct sock_filter compare = {.code = BPF_JMP | BPF_JGE | BPF_K,
					    .k = ranges[n / 2].first};
	size_t above;

	if (n == 1)
		return ranges->target;
	above = put_search(s, ranges + n / 2, n - n / 2);
	return put_branch(s, compare, above, put_search(s, ranges, n / 2));
}

/*
 * Writes the decision on a field, and returns its label. Each range of architectures gets its own
 * decision on the number.
 */
static size_t put_decision(struct shortener *s, struct probe probes[FIELDS], enum field field)
{
	const struct sock_filter load = {.code = LOAD,
					 .k = field == FIELD_NR
						      ? offsetof(struct seccomp_data, nr)
						      : offsetof(struct seccomp_data, arch)};
	/* Each comparison of the original adds at most two ranges. */
	auto_free struct range *ranges = xreallocarray(NULL, 2 * s->n + 1, sizeof *ranges);
	struct probe *p = &probes[field];
	size_t n = 0, label;

	for (p->value = 0; !s->failed; p->value = p->last + 1) {
		p->last = UINT32_MAX;
		label = field == FIELD_NR ? put_copy(s, outcome_of(s, probes))
					  : put_decision(s, probes, FIELD_NR);
		if (n == 0 || ranges[n - 1].target != label)
			ranges[n++] = (struct range){p->value, label};
		if (p->last == UINT32_MAX)
			break;
	}
	if (s->failed)
		return 0;
	label = put_search(s, ranges, n);
	return n == 1 && field == FIELD_NR ? label : put_before(s, load, label);
}

void seccomp_ranges_shorten(struct buf *program)
{
	size_t n = program->len / sizeof(struct sock_filter);
	auto_free struct sock_filter *out = xcalloc(n + 1, sizeof *out);
	auto_free size_t *labels = xcalloc(n + 1, sizeof *labels);
	struct shortener s = {.in = (const void *)program->p, .n = n, .labels = labels, .out = out};
	struct probe probes[FIELDS] = {0};

	put_decision(&s, probes, FIELD_ARCH);
	if (s.failed || s.used == n)
		return;
	buf_reset(program);
	buf_add(program, out + n - s.used, s.used * sizeof *out);
}
