/*
 * Limits of virtual IPs, the routing mesh and connection traces.
 */
#pragma once

#define LIMIT_BALANCE_WEIGHT 100 /* maximum weight of a task */
#define LIMIT_BALANCE_TURNS 256  /* round-robin services per table; the others pick at random */
#define LIMIT_BALANCE_SLOTS 4096 /* weighted slots of a service, unless it has more tasks */
#define LIMIT_BALANCE_CLIENTS (1u << 20)  /* client addresses of virtual IPs tracked per node */
#define LIMIT_BALANCE_SCRIPT (256u << 20) /* bytes of one load balancer update */
#define LIMIT_PUBLISH_ON 32u              /* addresses and subnets that a service is published on */
/* wait for a node to confirm a table before it counts as silent */
#define LIMIT_CONFIRM_NODE_MS 3000
#define LIMIT_CONFIRM_ALL_MS 10000     /* wait for all nodes to confirm before a task is stopped */
#define LIMIT_BALANCE_DRAIN_S 3600     /* longest drain time that a service's label may set */
#define LIMIT_BALANCE_IN_FLIGHT_MS 100 /* grace for responses before a task's flows are cut */
#define LIMIT_BALANCE_COUNT_MS 1000    /* interval of connection counts for least-connections */
#define LIMIT_BALANCE_AGAIN_MS 2000    /* retry delay after a failure or a port conflict */
#define LIMIT_FLOW_CLEANUP_PAUSE_MS 1000 /* between scans for the flows of removed endpoints */
#define LIMIT_TRACES 4                   /* concurrent traces on a node; each path has a thread */
#define LIMIT_TRACE_WAYS 8               /* paths (networks and ports) that one trace follows */
#define LIMIT_TRACE_TASKS 16             /* tasks probed, or listed as idle, on each path */
#define LIMIT_TRACE_WAIT_MS 2000         /* wait for replies to probes */
#define LIMIT_TRACE_REQUEST_MS 3000      /* concurrent wait for other nodes to report their side */
#define LIMIT_TRACE_SIDES 16             /* such requests served at once, one thread each */
#define LIMIT_TRACE_NOTE 16384           /* bytes of a trace request or response */
#define LIMIT_TRACE_NOTES 512            /* requests, and responses, per session and window */
#define LIMIT_TRACE_NOTES_MS 10000       /* length of that window */
#define LIMIT_MESH_SOCKETS 4096          /* published ports reserved by binding a socket */
#define LIMIT_MESH_LISTEN_MS 10000       /* wait for a task without a health check to listen */
#define LIMIT_MESH_NODES 16382 /* two node numbers must fit in an address of 240.0.0.0/4 */

#define LIMIT_KEPT_TARGETS 2048u      /* former target ports kept for a service's old tasks */
#define LIMIT_WITHDRAW_MS 5000        /* wait for a leaving node's removal from load balancers */
#define LIMIT_WITHDRAW_DRAIN_MS 30000 /* how long its tasks may keep running after that */
