/*
 * What a manager serves beside its replica: agents' sessions, nodes that join, streams that nodes
 * dial, and what users have through these: logs and processes of tasks on any node. Opened and
 * closed by manager/manager.c; the parts find each other here, by manager_services().
 */
#pragma once

#include "manager/member/member.h"

struct services {
	struct dispatcher *dispatcher;
	struct join_service *joins;
	struct data_broker *data;
	struct service_logs *logs; /* whom they are read for */
	struct task_execs *execs;
	struct sharing *sharing; /* of images */
};

struct services *services_open(struct manager *m);
/* Ends what is open; `done` comes once no stream is left. Then services_free(). */
void services_close(struct services *s, void (*done)(void *arg), void *arg);
void services_free(struct services *s);
