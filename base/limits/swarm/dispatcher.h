/*
 * Limits of the dispatcher, which serves the agents' sessions.
 */
#pragma once

#define LIMIT_ASSIGN_BURST 1000       /* assignment messages without pacing, plus one per session */
#define LIMIT_ASSIGN_RATE 500         /* assignment messages per second after that */
#define LIMIT_ASSIGN_WAIT_MS 4600     /* wait for paced assignments; below the heartbeat period */
#define LIMIT_SESSION_CONFIRM_MS 5000 /* wait for a read barrier before a session is refused */
#define LIMIT_STATUS_WINDOW (96u << 10) /* bytes of one manager's task statuses being committed */
#define LIMIT_STATUS_QUEUE (256u << 10) /* uncommitted bytes at which a session is paused */
#define LIMIT_STATUS_ACKS 16            /* acknowledgements that a session defers */
