/*
 * Tests for runtime/container/seccomp/seccomp_ranges.h.
 *
 * They prove that two programs agree on every input. Before it loads an argument, a program only
 * compares the architecture and the number with constants, so it is enough to try the values at and
 * beside every constant of either program. From there on, both must have the same instructions on
 * every path.
 */
#include "unit/test.h"

#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>

#include "base/mem.h"
#include "runtime/container/process/caps.h"
#include "runtime/container/seccomp/seccomp_filter.h"
#include "runtime/container/seccomp/seccomp_ranges.h"
#include "runtime/container/seccomp/seccomp_table.h"
#include "unit/seed.h"

#define LOAD (BPF_LD | BPF_W | BPF_ABS)
#define NR offsetof(struct seccomp_data, nr)
#define ARCH offsetof(struct seccomp_data, arch)
#define ARG offsetof(struct seccomp_data, args)
#define VALUES_MAX 4096

struct values {
	uint32_t v[VALUES_MAX];
	size_t n;
};

static size_t length(const struct buf *p)
{
	return p->len / sizeof(struct sock_filter);
}

/* Returns the instruction at *at, after following unconditional jumps. */
static struct sock_filter fetch(const struct buf *p, size_t *at)
{
	const struct sock_filter *code = (const void *)p->p;

	while (*at < length(p) && code[*at].code == (BPF_JMP | BPF_JA))
		*at += 1 + code[*at].k;
	if (*at >= length(p))
		fail_msg("a jump leaves the program");
	return code[*at];
}

static void values_add(struct values *to, uint32_t value)
{
	for (size_t i = 0; i < to->n; i++)
		if (to->v[i] == value)
			return;
	assert_true(to->n < VALUES_MAX);
	to->v[to->n++] = value;
}

/* Adds the values around the constants with which the program can compare the field. */
static void values_collect(const struct buf *p, uint32_t field, struct values *to)
{
	const struct sock_filter *code = (const void *)p->p;
	auto_free bool *loaded = xcalloc(length(p) + 1, sizeof *loaded);

	values_add(to, 0);
	for (size_t i = 0; i < length(p); i++) {
		const struct sock_filter *f = &code[i];

		if (f->code == LOAD) {
			loaded[i + 1] |= f->k == field;
		} else if (f->code == (BPF_JMP | BPF_JA)) {
			loaded[i + 1 + f->k] |= loaded[i];
		} else if (BPF_CLASS(f->code) == BPF_JMP && loaded[i]) {
			loaded[i + 1 + f->jt] = loaded[i + 1 + f->jf] = true;
			for (uint32_t d = 0; d < 3; d++)
				values_add(to, f->k - 1 + d);
		}
	}
}

/* Runs the program until it returns or loads an argument, and returns that position. */
static size_t run_to_outcome(const struct buf *p, uint32_t arch, uint32_t nr)
{
	uint32_t a = 0;

	for (size_t at = 0;; at++) {
		struct sock_filter f = fetch(p, &at);

		if (f.code == (BPF_RET | BPF_K) || (f.code == LOAD && f.k != NR && f.k != ARCH))
			return at;
		if (f.code == LOAD)
			a = f.k == NR ? nr : arch;
		else if (f.code == (BPF_JMP | BPF_JEQ | BPF_K))
			at += a == f.k ? f.jt : f.jf;
		else if (f.code == (BPF_JMP | BPF_JGE | BPF_K))
			at += a >= f.k ? f.jt : f.jf;
		else if (f.code == (BPF_JMP | BPF_JGT | BPF_K))
			at += a > f.k ? f.jt : f.jf;
		else
			fail_msg("the instruction %#x is no comparison with a constant", f.code);
	}
}

static bool same_from(const struct buf *p, size_t i, const struct buf *q, size_t k)
{
	struct sock_filter f = fetch(p, &i), g = fetch(q, &k);

	if (f.code != g.code || f.k != g.k)
		return false;
	if (BPF_CLASS(f.code) == BPF_RET)
		return true;
	if (BPF_CLASS(f.code) != BPF_JMP)
		return same_from(p, i + 1, q, k + 1);
	return same_from(p, i + 1 + f.jt, q, k + 1 + g.jt) &&
	       same_from(p, i + 1 + f.jf, q, k + 1 + g.jf);
}

static bool are_equivalent(const struct buf *p, const struct buf *q)
{
	static struct values arches, numbers;

	arches.n = numbers.n = 0;
	values_collect(p, ARCH, &arches);
	values_collect(q, ARCH, &arches);
	values_collect(p, NR, &numbers);
	values_collect(q, NR, &numbers);
	for (size_t a = 0; a < arches.n; a++)
		for (size_t n = 0; n < numbers.n; n++)
			if (!same_from(p, run_to_outcome(p, arches.v[a], numbers.v[n]), q,
				       run_to_outcome(q, arches.v[a], numbers.v[n])))
				return false;
	return true;
}

static void the_default_filter_keeps_every_decision(void **state)
{
	const uint64_t sets[] = {0, 0xa80425fb /* Docker's default */, CAP_BIT(CAP_SYS_ADMIN),
				 ~0ULL};

	for (size_t i = 0; i < ARRAY_LEN(sets); i++) {
		auto_buf before = BUF_INIT(SECCOMP_BPF_MAX), after = BUF_INIT(SECCOMP_BPF_MAX);

		assert_int_equal(seccomp_default_compile_long(sets[i], &before, NULL), 0);
		assert_int_equal(seccomp_default_compile(sets[i], &after, NULL), 0);
		print_message("%zu instructions instead of %zu\n", length(&after), length(&before));
		assert_true(length(&after) < length(&before) / 2);
		assert_true(are_equivalent(&before, &after));
	}
}

static void the_proof_notices_one_more_system_call(void **state)
{
	auto_buf p = BUF_INIT(SECCOMP_BPF_MAX), q = BUF_INIT(SECCOMP_BPF_MAX);

	assert_int_equal(seccomp_default_compile_long(0, &p, NULL), 0);
	assert_int_equal(seccomp_default_compile(CAP_BIT(CAP_SYS_CHROOT), &q, NULL), 0);
	assert_false(are_equivalent(&p, &q));
}

static uint32_t below(uint64_t *seed, size_t n)
{
	uint32_t value;

	seeded_bytes(seed, (uint8_t *)&value, sizeof value);
	return (uint32_t)(value % n);
}

static void add(struct buf *p, uint16_t code, uint32_t k, uint8_t jt, uint8_t jf)
{
	buf_add(p, &(struct sock_filter){code, jt, jf, k}, sizeof(struct sock_filter));
}

/* Appends a rule for some numbers, which may check an argument. */
static void add_random_rule(struct buf *p, uint64_t *seed)
{
	static const uint32_t edges[] = {0, 1, UINT32_MAX - 1, UINT32_MAX};
	uint32_t nr = below(seed, 50) ? below(seed, 600) : edges[below(seed, ARRAY_LEN(edges))];
	bool checks = below(seed, 8) == 0;
	uint8_t size = checks ? 5 : 1;

	if (below(seed, 30))
		add(p, BPF_JMP | BPF_JEQ | BPF_K, nr, 0, size);
	else if (nr > 550)
		add(p, BPF_JMP | (nr % 2 ? BPF_JGE : BPF_JGT) | BPF_K, nr, 0, size);
	else
		add(p, BPF_JMP | BPF_JGE | BPF_K, nr / 32, size, 0);
	if (checks) {
		add(p, LOAD, ARG, 0, 0);
		add(p, BPF_ALU | BPF_AND | BPF_K, below(seed, 256), 0, 0);
		add(p, BPF_JMP | BPF_JEQ | BPF_K, below(seed, 4), 0, 1);
		add(p, BPF_RET | BPF_K, SECCOMP_RET_ALLOW, 0, 0);
	}
	add(p, BPF_RET | BPF_K, SECCOMP_RET_ERRNO | below(seed, 2), 0, 0);
}

/* The larger ones have jumps beyond the reach of a branch. */
static void random_programs_keep_every_decision(void **state)
{
	uint64_t seed = test_seed();
	int shortened = 0, far = 0;

	for (size_t rules = 0; rules < 1000; rules += 1 + rules / 4) {
		auto_buf p = BUF_INIT(SECCOMP_BPF_MAX), q = BUF_INIT(SECCOMP_BPF_MAX);

		add(&p, LOAD, ARCH, 0, 0);
		add(&p, BPF_JMP | BPF_JEQ | BPF_K, 7, 1, 0);
		add(&p, BPF_RET | BPF_K, SECCOMP_RET_KILL_THREAD, 0, 0);
		add(&p, LOAD, NR, 0, 0);
		for (size_t i = 0; i < rules; i++)
			add_random_rule(&p, &seed);
		add(&p, BPF_RET | BPF_K, SECCOMP_RET_ERRNO, 0, 0);
		assert_int_equal(buf_join(&q, &p), 0);
		seccomp_ranges_shorten(&q);
		assert_true(q.len <= p.len);
		assert_true(are_equivalent(&p, &q));
		shortened += q.len < p.len;
		far += q.len < p.len && length(&q) > 400;
	}
	assert_true(shortened > 5 && far > 0);
}

static void other_programs_stay_as_they_are(void **state)
{
	static const uint16_t strange[] = {BPF_ALU | BPF_AND | BPF_K, BPF_JMP | BPF_JSET | BPF_K,
					   BPF_MISC | BPF_TAX, BPF_RET | BPF_A};

	for (size_t i = 0; i < ARRAY_LEN(strange); i++) {
		auto_buf p = BUF_INIT(SECCOMP_BPF_MAX), q = BUF_INIT(SECCOMP_BPF_MAX);

		add(&p, LOAD, NR, 0, 0);
		add(&p, strange[i], 1, 0, 0);
		for (int k = 0; k < 20; k++)
			add(&p, BPF_RET | BPF_K, SECCOMP_RET_ALLOW, 0, 0);
		assert_int_equal(buf_join(&q, &p), 0);
		seccomp_ranges_shorten(&q);
		assert_int_equal(q.len, p.len);
		assert_memory_equal(q.p, p.p, p.len);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_default_filter_keeps_every_decision),
		TEST(the_proof_notices_one_more_system_call),
		TEST(random_programs_keep_every_decision),
		TEST(other_programs_stay_as_they_are),
	};

	return RUN_TESTS(tests);
}
