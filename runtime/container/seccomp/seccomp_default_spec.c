/*
 * Docker's default seccomp policy as linux.seccomp. See seccomp_default_spec.h.
 */
#include "runtime/container/seccomp/seccomp_default_spec.h"

#include <errno.h>
#include <string.h>

#include "runtime/container/seccomp/seccomp_prefilter.h"
#include "runtime/container/seccomp/seccomp_table.h"

static void default_rule_export(const struct seccomp_rule *from, struct spec_seccomp_rule *ret)
{
	static const char *const operators[] = {
		[SCMP_CMP_NE] = "SCMP_CMP_NE",
		[SCMP_CMP_LT] = "SCMP_CMP_LT",
		[SCMP_CMP_LE] = "SCMP_CMP_LE",
		[SCMP_CMP_EQ] = "SCMP_CMP_EQ",
		[SCMP_CMP_GE] = "SCMP_CMP_GE",
		[SCMP_CMP_GT] = "SCMP_CMP_GT",
		[SCMP_CMP_MASKED_EQ] = "SCMP_CMP_MASKED_EQ",
	};
	auto_free char *names = xstrdup(from->names);

	*ret = (struct spec_seccomp_rule){
		.action = xstrdup(from->refuse_errno ? "SCMP_ACT_ERRNO" : "SCMP_ACT_ALLOW"),
		.errno_ret = from->refuse_errno ? from->refuse_errno : SPEC_UNSET};
	for (char *at = names; at;)
		spec_strs_add(&ret->names, strsep(&at, " "));
	if (!from->arg.op)
		return;
	ret->args.n = 1;
	ret->args.v = xmalloc(sizeof *ret->args.v);
	*ret->args.v = (struct spec_seccomp_arg){.index = from->arg.index,
						 .value = from->arg.value,
						 .value_two = from->arg.value_two,
						 .op = xstrdup(operators[from->arg.op])};
}

void seccomp_default_spec(uint64_t caps, struct spec_seccomp *ret)
{
	static const struct {
		unsigned int native;
		const char *name;
	} arches[] = {
		{SECCOMP_ON_AMD64, "SCMP_ARCH_X86_64"}, {SECCOMP_ON_AMD64, "SCMP_ARCH_X86"},
		{SECCOMP_ON_AMD64, "SCMP_ARCH_X32"},    {SECCOMP_ON_ARM64, "SCMP_ARCH_AARCH64"},
		{SECCOMP_ON_ARM64, "SCMP_ARCH_ARM"},    {SECCOMP_ON_S390X, "SCMP_ARCH_S390X"},
		{SECCOMP_ON_S390X, "SCMP_ARCH_S390"}};

	ret->default_action = xstrdup("SCMP_ACT_ERRNO");
	ret->default_errno_ret = EPERM;
	for (size_t i = 0; i < ARRAY_LEN(arches); i++)
		if (arches[i].native == seccomp_native_bit())
			spec_strs_add(&ret->architectures, arches[i].name);
	for (const struct seccomp_rule *r = seccomp_default_rules; r->names; r++) {
		if ((r->caps && !(r->caps & caps)) || (r->without_caps & caps) ||
		    !(r->arches & seccomp_native_bit()))
			continue;
		ret->syscalls.v = xreallocarray(ret->syscalls.v, ret->syscalls.n + 1,
						sizeof *ret->syscalls.v);
		default_rule_export(r, &ret->syscalls.v[ret->syscalls.n++]);
	}
}
