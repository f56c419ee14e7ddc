/*
 * Limits of secrets and configs.
 */
#pragma once

#define LIMIT_SECRET_NAME 64              /* characters of a name */
#define LIMIT_SECRET_DATA (500u << 10)    /* bytes of a secret */
#define LIMIT_CONFIG_DATA (1000u << 10)   /* bytes of a config */
#define LIMIT_ROTATION_DATA (1500u << 10) /* old and new bytes, which share one Raft entry */
#define LIMIT_TASK_FILES 256              /* secrets and configs of one service */
#define LIMIT_TASK_PAYLOAD (8u << 20)     /* stored bytes of all of them; half a stream's queue */
#define LIMIT_FILE_EXPANDED (1000u << 10) /* bytes of one after template expansion */
#define LIMIT_FILE_TARGET 1024            /* characters of its path in the container */
#define LIMIT_SECRET_VARIABLES 256        /* variables that one service takes from secrets */
#define LIMIT_SECRET_ENV (1u << 20)       /* bytes of all of them; half of the usual ARG_MAX */
