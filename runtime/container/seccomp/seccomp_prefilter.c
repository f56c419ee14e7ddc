/*
 * The seccomp prefilter.
 *
 * This file generates the BPF instructions that run before libseccomp's. See seccomp_prefilter.h.
 */
#include "runtime/container/seccomp/seccomp_prefilter.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <seccomp.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/container/seccomp/seccomp_table.h"

#define X32_BIT 0x40000000u
#define COMMON_FROM 424 /* numbers from here on are the same on all architectures */

unsigned int seccomp_native_bit(void)
{
	switch (seccomp_arch_native()) {
	case SCMP_ARCH_X86_64:
		return SECCOMP_ON_AMD64;
	case SCMP_ARCH_AARCH64:
		return SECCOMP_ON_ARM64;
	case SCMP_ARCH_PPC64LE:
		return SECCOMP_ON_PPC64LE;
	case SCMP_ARCH_S390X:
		return SECCOMP_ON_S390X;
	case SCMP_ARCH_RISCV64:
		return SECCOMP_ON_RISCV64;
	default:
		return 0;
	}
}

void seccomp_prefilter_add_arch(struct seccomp_prefilter *f, uint32_t token)
{
	if (f->arches_n < SECCOMP_ARCHES_MAX)
		f->arches[f->arches_n++] = (struct seccomp_prefilter_arch){.token = token};
}

void seccomp_prefilter_name(struct seccomp_prefilter *f, const char *name)
{
	for (size_t i = 0; i < f->arches_n; i++) {
		struct seccomp_prefilter_arch *a = &f->arches[i];
		int nr = seccomp_syscall_resolve_name_arch(a->token, name);

		/* A negative number means that this architecture lacks the call. */
		if (nr > 0)
			a->last = MAX_OF(a->last, (uint32_t)nr);
	}
}

/* Returns the number of a young system call on this architecture, or 0 if it has none. */
static uint32_t number_on(const struct seccomp_prefilter_arch *a, uint32_t nr, bool native_only)
{
	if (native_only && a->token != seccomp_arch_native())
		return 0;
	return a->token == SCMP_ARCH_X32 ? nr | X32_BIT : nr;
}

int seccomp_prefilter_young(struct seccomp_prefilter *f, const char *name, uint32_t action,
			    bool condition, struct err *e)
{
	for (const struct seccomp_young *y = seccomp_young; y->name; y++) {
		bool native_only = y->nr < COMMON_FROM;

		if (strcmp(y->name, name) != 0 || !(y->arches & seccomp_native_bit()))
			continue;
		for (size_t i = 0; i < f->arches_n; i++)
			f->arches[i].last =
				MAX_OF(f->arches[i].last,
				       number_on(&f->arches[i], (uint32_t)y->nr, native_only));
		if (condition && action == SCMP_ACT_ALLOW)
			continue;
		if (f->young_n == SECCOMP_YOUNG_MAX)
			return err_set(e, -E2BIG,
				       "seccomp: too many rules for system calls that libseccomp "
				       "does not know");
		f->young[f->young_n++] =
			(struct seccomp_prefilter_call){(uint32_t)y->nr, action, native_only};
	}
	return 0;
}

static void seccomp_put(struct buf *b, uint16_t code, uint32_t k, uint8_t jt, uint8_t jf)
{
	struct sock_filter f = {.code = code, .jt = jt, .jf = jf, .k = k};

	buf_add(b, &f, sizeof(f));
}

/* Emits a forward jump. Pass the result to land() at the jump's target. */
static size_t put_jump(struct buf *b)
{
	seccomp_put(b, BPF_JMP | BPF_JA, 0, 0, 0);
	return b->len;
}

static void land(struct buf *b, size_t jump)
{
	uint32_t k = (uint32_t)((b->len - jump) / sizeof(struct sock_filter));

	if (buf_status(b) == 0)
		memcpy(b->p + jump - sizeof(struct sock_filter) + offsetof(struct sock_filter, k),
		       &k, sizeof(k));
}

/*
 * Emits the checks on the loaded system call number. Most calls are older than all of these, so the
 * first comparison skips the rest.
 */
static void put_calls(const struct seccomp_prefilter *f, const struct seccomp_prefilter_arch *a,
		      bool enosys, struct buf *b)
{
	uint32_t first = enosys ? a->last : UINT32_MAX;
	uint8_t n = enosys ? 2 : 0;

	for (size_t i = 0; i < f->young_n; i++) {
		uint32_t nr = number_on(a, f->young[i].nr, f->young[i].native_only);

		first = nr ? MIN_OF(first, nr) : first;
		n += nr ? 2 : 0;
	}
	seccomp_put(b, BPF_JMP | BPF_JGE | BPF_K, first, 0, n);
	for (size_t i = 0; i < f->young_n; i++) {
		uint32_t nr = number_on(a, f->young[i].nr, f->young[i].native_only);

		if (!nr)
			continue;
		/* SCMP_ACT_* values equal the kernel's SECCOMP_RET_* values. */
		seccomp_put(b, BPF_JMP | BPF_JEQ | BPF_K, nr, 0, 1);
		seccomp_put(b, BPF_RET | BPF_K, f->young[i].action, 0, 0);
	}
	if (!enosys)
		return;
	seccomp_put(b, BPF_JMP | BPF_JGT | BPF_K, a->last, 0, 1);
	seccomp_put(b, BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS, 0, 0);
}

/*
 * Emits the section for one architecture and returns its jump to the end of the prefilter.
 * SCMP_ARCH_* equals the kernel's AUDIT_ARCH_*, except that x32 uses x86-64's value and sets a bit
 * in the system call number.
 */
static size_t put_arch(const struct seccomp_prefilter *f, const struct seccomp_prefilter_arch *a,
		       bool enosys, struct buf *b)
{
	bool x32 = a->token == SCMP_ARCH_X32,
	     s390 = a->token == SCMP_ARCH_S390 || a->token == SCMP_ARCH_S390X;
	size_t other, mode = 0, out;

	seccomp_put(b, BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, arch), 0, 0);
	seccomp_put(b, BPF_JMP | BPF_JEQ | BPF_K, x32 ? SCMP_ARCH_X86_64 : a->token, 1, 0);
	other = put_jump(b);
	seccomp_put(b, BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr), 0, 0);
	if (x32 || a->token == SCMP_ARCH_X86_64) {
		seccomp_put(b, BPF_JMP | BPF_JGE | BPF_K, X32_BIT, x32, !x32);
		mode = put_jump(b);
	}
	/* On s390 the kernel reports an unknown system call as number 0, which no program uses. */
	if (s390 && enosys) {
		seccomp_put(b, BPF_JMP | BPF_JEQ | BPF_K, 0, 0, 1);
		seccomp_put(b, BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS, 0, 0);
	}
	put_calls(f, a, enosys, b);
	out = put_jump(b);
	land(b, other);
	if (mode)
		land(b, mode);
	return out;
}

void seccomp_prefilter_write(const struct seccomp_prefilter *f, bool enosys, struct buf *ret)
{
	size_t outs[SECCOMP_ARCHES_MAX], n = 0;

	for (size_t i = 0; i < f->arches_n; i++) {
		const struct seccomp_prefilter_arch *a = &f->arches[i];

		/* The ENOSYS fallback needs a policy that names at least one call. */
		if ((enosys && a->last) || f->young_n)
			outs[n++] = put_arch(f, a, enosys && a->last, ret);
	}
	while (n)
		land(ret, outs[--n]);
}
