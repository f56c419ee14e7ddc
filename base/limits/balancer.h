/*
 * Limits of virtual addresses, the routing mesh and connection traces.
 */
#pragma once

#define LIMIT_BALANCE_WEIGHT 100 /* of one task */
#define LIMIT_BALANCE_TURNS 256  /* round-robin services per table; the others pick at random */
#define LIMIT_BALANCE_SLOTS 4096 /* shares of a service's connections, unless it has more tasks */
#define LIMIT_BALANCE_CLIENTS (1u << 20)  /* addresses on a node that have used a virtual one */
#define LIMIT_BALANCE_SCRIPT (256u << 20) /* bytes of one change of a balancer */
#define LIMIT_PUBLISH_ON 32u              /* addresses and subnets that a service is published on */
#define LIMIT_CONFIRM_NODE_MS 3000 /* for a node to confirm a table, before it counts as silent */
#define LIMIT_CONFIRM_ALL_MS 10000 /* that a task which is to stop waits for all nodes */
#define LIMIT_BALANCE_DRAIN_S 3600 /* that it may run on after that, by its service's label */
#define LIMIT_BALANCE_IN_FLIGHT_MS \
	100                         /* for answers under way, before flows leave a task with it */
#define LIMIT_BALANCE_COUNT_MS 1000 /* between two counts of connections, for the least used */
#define LIMIT_BALANCE_AGAIN_MS 2000 /* until what failed, or a port in use, is tried again */
#define LIMIT_TRACES 4              /* traces under way on a node; each way has a thread */
#define LIMIT_TRACE_WAYS 8          /* networks and ports that one trace follows */
#define LIMIT_TRACE_TASKS 16        /* tasks that it probes, or names as idle, on each */
#define LIMIT_TRACE_WAIT_MS 2000    /* for answers to its probes, and again to find an MTU */
#define LIMIT_TRACE_REQUEST_MS 3000 /* for other nodes to tell their sides, meanwhile */
#define LIMIT_TRACE_SIDES 16        /* such questions that a node works on; each has a thread */
#define LIMIT_TRACE_NOTE 16384      /* bytes of a question or an answer */
#define LIMIT_TRACE_NOTES 512       /* questions, and answers, that are passed on for a session */
#define LIMIT_TRACE_NOTES_MS 10000  /* within so long */
#define LIMIT_MESH_SOCKETS 4096     /* published ports that are kept from other programs */
#define LIMIT_MESH_LISTEN_MS 10000  /* for a task without a health check to listen */
#define LIMIT_MESH_NODES 16382      /* two nodes' numbers fit into one address of 240.0.0.0/4 */

#define LIMIT_KEPT_TARGETS 2048u      /* former target ports that one service's old tasks keep */
#define LIMIT_WITHDRAW_MS 5000        /* that a node which goes waits to be out of the balancers */
#define LIMIT_WITHDRAW_DRAIN_MS 30000 /* that its tasks may run on after that */
