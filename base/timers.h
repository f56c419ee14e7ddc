/*
 * Long timers that tests can shorten, so that a test of real daemons does not wait for them.
 *
 * shoald reads the settings once at its start from SHOAL_TEST_TIMERS, a list such as
 * "autoscale=1s,cert-check=500ms". The variable is not meant for production use.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

#define TIMERS_VARIABLE "SHOAL_TEST_TIMERS"

enum timer_id {
	TIMER_AUTOSCALE,      /* between two measurements and decisions of the autoscaler */
	TIMER_BOOT_WAIT,      /* after a start, until tasks are restarted without a manager */
	TIMER_CERT_CHECK,     /* between two checks whether the node's certificate is due */
	TIMER_CLOCK_CONFIRM,  /* until cluster time follows a system clock that was set back */
	TIMER_MANAGER_CALL,   /* between two attempts of a manager to reach lost nodes */
	TIMER_NO_SESSION_LOG, /* without a session, until the node logs why */
	TIMER_RECONCILE,      /* between two comparisons of a task with its container */
	TIMER_WORKER_LISTEN,  /* without a manager, until a worker accepts calls from one */
	TIMER_COUNT,
};

/* Applies a list of settings; NULL or "" restores the defaults. Call it before threads start. */
int timers_configure(const char *text, struct err *e);
/* Returns the configured duration in milliseconds, or `default_ms` if there is none. */
int64_t timer_ms(enum timer_id id, int64_t default_ms);
