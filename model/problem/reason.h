/*
 * Reason codes, which say why a task does not serve.
 *
 * A task's error contains names and paths that users chose, so nothing may be inferred from its
 * words. The component that knows the cause sets a code beside it, in Status.Reason.
 */
#pragma once

/* The managers set these. */
#define REASON_NO_NODE "no-node"
#define REASON_RESOURCES "insufficient-resources"
#define REASON_CONSTRAINTS "constraints"
#define REASON_NODE_UNSUPPORTED "node-unsupported"
#define REASON_PORT_IN_USE "port-in-use"
#define REASON_REPLICA_LIMIT "replica-limit"
#define REASON_AFFINITY "affinity"
#define REASON_STICKY_NODE "sticky-node"
#define REASON_STICKY_DATA "sticky-data"
#define REASON_DATA_TRANSFER "data-transfer"
#define REASON_DEPENDENCY "dependency"
#define REASON_NETWORK "network"
#define REASON_QUOTA "quota"

/* A task's node sets these. */
#define REASON_IMAGE "image"
#define REASON_MOUNT "mount"
#define REASON_CREATE_FAILED "create-failed"
#define REASON_COMMAND "command"
#define REASON_START_FAILED "start-failed"
#define REASON_SECRET "secret"
#define REASON_VOLUME_IN_USE "volume-in-use"
#define REASON_LEASE "lease"
#define REASON_EXITED "exited"
#define REASON_OUT_OF_MEMORY "out-of-memory"
#define REASON_UNHEALTHY "unhealthy"
#define REASON_UNREACHABLE "unreachable"
#define REASON_DISK_FULL "disk-full"

/* These are derived from the state of a task or its node. */
#define REASON_NODE_DOWN "node-down"
#define REASON_HOST_RESTART "host-restart"
#define REASON_HEALTH_PENDING "health-pending"
#define REASON_NOT_LISTENING "not-listening"
#define REASON_UNREADY "unready"
#define REASON_PAUSED "paused"
#define REASON_COMPLETED "completed"
#define REASON_SLOW "slow"
#define REASON_NOT_REPLACED "not-replaced"
#define REASON_TIMEOUT "timeout"
#define REASON_OVERLAP "overlap"
#define REASON_MISSED "missed"

/* These are derived from the requests that the HTTP proxy has counted. */
#define REASON_SERVER_ERRORS "server-errors"
#define REASON_NO_RESPONSE "no-response"
#define REASON_NO_CONNECTION "no-connection"
#define REASON_NO_READY_TASK "no-ready-task"

/* Returns what a user should do about a reason, or NULL if `code` is NULL or unknown. */
const char *reason_advice(const char *code);
