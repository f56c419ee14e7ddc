/*
 * Loads BPF programs, and attaches them to the traffic of a device. Internal to net.
 */
#pragma once

#include <linux/bpf.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"

/* Runs the system call. Returns its result, or -errno. `what` completes "cannot". */
int bpf_call(enum bpf_cmd command, union bpf_attr *attr, const char *what, struct err *e);

/* A traffic classifier whose result is the action. */
struct bpf_filter {
	const char *name;
	const struct bpf_insn *code;
	size_t length;
	int device;        /* its index */
	bool egress;       /* it sees what the device sends, instead of what it receives */
	uint16_t protocol; /* such as ETH_P_IP */
	uint16_t priority;
};

/*
 * Attaches the filter, or atomically replaces the one with its priority. It stays when the process
 * exits. `nl` is a route socket in the device's namespace.
 */
int bpf_filter_attach(int nl, const struct bpf_filter *f, struct err *e);
/* Returns whether the device has a filter with that direction and priority. */
bool bpf_filter_exists(int nl, const struct bpf_filter *f);
