/*
 * The services that a manager runs on top of its replica.
 *
 * They handle agent sessions, joins, data streams, service logs, exec in tasks, image sharing
 * and usage reports.
 * manager/manager.c opens and closes them, and they find each other through manager_services().
 */
#pragma once

#include "manager/member/member.h"

struct services {
	struct dispatcher *dispatcher;
	struct join_service *joins;
	struct data_broker *data;
	struct service_logs *logs; /* list of active log readers */
	struct task_execs *execs;
	struct sharing *sharing; /* image sharing */
	struct usage *usage;
};

struct services *services_open(struct manager *m);
/* Stops all services and calls `done` once their streams have closed. Then call services_free(). */
void services_close(struct services *s, void (*done)(void *arg), void *arg);
void services_free(struct services *s);
