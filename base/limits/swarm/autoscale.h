/*
 * Limits of autoscaling and of the metrics that it reads.
 */
#pragma once

#define LIMIT_AUTOSCALE_WINDOW_S 3600LL /* longest configurable delay of a scaling decision */
#define LIMIT_AUTOSCALE_MS 5000         /* interval of measurements and decisions */
#define LIMIT_AUTOSCALE_STALE 3         /* intervals after which a measurement is stale */
#define LIMIT_AUTOSCALE_LOADS 10000     /* tasks in one report to the leader */
#define LIMIT_AUTOSCALE_ERROR 160       /* characters of the reason why a task has no metric */
#define LIMIT_METRIC_TEXT 256  /* characters of a metric's name with labels, or of its path */
#define LIMIT_METRIC_LABELS 64 /* labels of one sample */
#define LIMIT_METRIC_VALUE 1000000000000000LL /* maximum of any metric, in its own unit */
#define LIMIT_METRIC_HEAD (8u << 10)          /* bytes of the headers of a metrics response */
#define LIMIT_METRIC_BYTES (4 << 20)          /* bytes of the body of a metrics response */
#define LIMIT_METRIC_LINES 50000              /* lines of a metrics response */
#define LIMIT_METRIC_LINE (16 << 10)          /* bytes of one line of a metrics response */
#define LIMIT_SCRAPES 16                      /* concurrent scrapes on a node */
#define LIMIT_SCRAPE_MS 2000                  /* timeout of one scrape */
