/*
 * Limits of metrics, usage samples and `shoal ui`.
 */
#pragma once

#define LIMIT_METRICS_CLIENTS 16    /* connections to the metrics port */
#define LIMIT_METRICS_READS 4       /* scrapes that read cgroups at once */
#define LIMIT_METRICS_IDLE_MS 90000 /* time for which such a connection may stall */
#define LIMIT_METRICS_OBJECTS 20000 /* containers, services and nodes, each, in one scrape */
#define LIMIT_METRICS_LABEL 256     /* bytes of a label's value */

#define LIMIT_USAGE_PERIOD_MS 10000     /* between two samples of a node, at least */
#define LIMIT_USAGE_RATE 5000           /* samples of tasks per second; more lengthen the period */
#define LIMIT_USAGE_NODE_RATE 500       /* the same for nodes */
#define LIMIT_USAGE_TASKS 5000          /* tasks in one node's report */
#define LIMIT_USAGE_REPORT (512u << 10) /* bytes of that report */
#define LIMIT_USAGE_REPORT (512u << 10) /* bytes of that report */
#define LIMIT_USAGE_POINTS 120          /* samples in one history */
#define LIMIT_USAGE_HISTORIES 10000     /* tasks, services and nodes, each, that have a history */

#define LIMIT_UI_CONNECTIONS 64   /* to the loopback port */
#define LIMIT_UI_HEAD (32u << 10) /* bytes of a request's line and headers */
#define LIMIT_UI_IDLE_MS 30000    /* silence of a connection that has not shown the session key */
#define LIMIT_UI_LOGIN_MS 300000  /* validity of a login link */
