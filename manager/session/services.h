/*
 * The services that a manager runs on top of its replica.
 *
 * manager/manager.c opens and closes them, and they find each other through manager_services().
 */
#pragma once

#include "manager/member/member.h"

struct services *services_open(struct manager *m);
/* Stops all services and calls `done` once their streams have closed. Then free() the struct. */
void services_close(struct services *s, void (*done)(void *arg), void *arg);
