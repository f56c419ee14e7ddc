/*
 * Loading and attaching BPF programs. See bpf.h.
 */
#include "net/kernel/bpf.h"

#include <arpa/inet.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "net/kernel/netlink.h"

int bpf_call(enum bpf_cmd command, union bpf_attr *attr, const char *what, struct err *e)
{
	int rc = (int)syscall(SYS_bpf, command, attr, sizeof *attr);

	return rc < 0 ? err_sys(e, "cannot %s", what) : rc;
}

/* Returns the program's descriptor, or -errno. */
static int program_load(const struct bpf_filter *f, struct err *e)
{
	union bpf_attr attr;

	memset(&attr, 0, sizeof attr);
	attr.prog_type = BPF_PROG_TYPE_SCHED_CLS;
	attr.insns = (uintptr_t)f->code;
	attr.insn_cnt = (uint32_t)f->length;
	attr.license = (uintptr_t) "";
	return bpf_call(BPF_PROG_LOAD, &attr, "load a BPF program", e);
}

static struct tcmsg filter_address(const struct bpf_filter *f)
{
	return (struct tcmsg){
		.tcm_ifindex = f->device,
		.tcm_handle = 1,
		.tcm_parent = TC_H_MAKE(TC_H_INGRESS, f->egress ? TC_H_MIN_EGRESS : 0),
		.tcm_info = TC_H_MAKE((uint32_t)f->priority << 16, htons(f->protocol))};
}

static int filter_note(void *arg, const struct nlmsghdr *m)
{
	*(bool *)arg = m != NULL;
	return 0;
}

bool bpf_filter_exists(int nl, const struct bpf_filter *f)
{
	const struct tcmsg filter = filter_address(f);
	auto_batch b = NL_BATCH_INIT;
	bool found = false;

	nl_begin(&b, "list a device's filters", 0, RTM_GETTFILTER, 0, &filter, sizeof filter);
	nl_end(&b);
	return nl_dump(nl, &b, filter_note, &found, NULL) == 0 && found;
}

int bpf_filter_attach(int nl, const struct bpf_filter *f, struct err *e)
{
	const struct tcmsg qdisc = {.tcm_ifindex = f->device,
				    .tcm_handle = TC_H_MAJ(TC_H_INGRESS),
				    .tcm_parent = TC_H_INGRESS};
	const struct tcmsg filter = filter_address(f);
	auto_close int program = program_load(f, e);
	auto_batch b = NL_BATCH_INIT;

	if (program < 0)
		return program;
	nl_begin(&b, "add a qdisc for filters", EEXIST, RTM_NEWQDISC, NLM_F_CREATE | NLM_F_EXCL,
		 &qdisc, sizeof qdisc);
	nl_attr_str(&b, TCA_KIND, f->egress ? "clsact" : "ingress");
	nl_end(&b);
	nl_begin(&b, "attach a BPF program", 0, RTM_NEWTFILTER, NLM_F_CREATE | NLM_F_REPLACE,
		 &filter, sizeof filter);
	nl_attr_str(&b, TCA_KIND, "bpf");
	nl_nest(&b, TCA_OPTIONS);
	nl_attr_u32(&b, TCA_BPF_FD, (uint32_t)program);
	nl_attr_str(&b, TCA_BPF_NAME, f->name);
	nl_attr_u32(&b, TCA_BPF_FLAGS, TCA_BPF_FLAG_ACT_DIRECT);
	nl_unnest(&b);
	nl_end(&b);
	return nl_send(nl, &b, e);
}
