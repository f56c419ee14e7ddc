/*
 * Limits of the HTTP API, and of the daemon's own log, files and disk use.
 */
#pragma once

#define LIMIT_JSON_BODY (4u << 20)      /* bytes of a JSON request */
#define LIMIT_JSON_VALUES (1u << 18)    /* values in it; fits 65,535 ports per protocol */
#define LIMIT_HTTP_HEADERS (32u << 10)  /* bytes of a request's headers, and of its path */
#define LIMIT_HTTP_TARGET (1u << 20)    /* bytes of a request's path and query string */
#define LIMIT_HTTP_CLIENTS 1024         /* concurrent API connections */
#define LIMIT_HTTP_ANSWER (64u << 20)   /* bytes of a response that is rendered at once */
#define LIMIT_HTTP_PIECE (256u << 10)   /* bytes of one chunk of a response */
#define LIMIT_HTTP_STREAM (1u << 20)    /* bytes queued for the client of a streaming response */
#define LIMIT_LIST_CACHE (16u << 20)    /* bytes of JSON that lists cache, for each kind */
#define LIMIT_LIST_CACHE_MS 20000       /* time for which unused JSON stays cached, at least */
#define LIMIT_FILTER_VALUES 1024        /* values in the filters of one request */
#define LIMIT_FILTER_PATTERN 128        /* characters of a regular expression in a filter */
#define LIMIT_IMAGE_CHANGES (32u << 10) /* bytes of the `changes` in a query string */
#define LIMIT_HTTP_ARGS 4096            /* parameters in a query string */
#define LIMIT_HTTP_IDLE_MS 300000       /* idle timeout of a connection */
#define LIMIT_HTTP_HEADER_MS 15000      /* time from the request line to the last header */
#define LIMIT_HTTP_LINGER_MS 5000       /* how long a closing connection may keep sending */
#define LIMIT_HTTP_BODIES (64u << 20)   /* bytes of all request bodies that a server buffers */
#define LIMIT_HTTP_SWALLOW (256u << 10) /* bytes of an unwanted body discarded before closing */
#define LIMIT_HTTP_SOCKETS 32           /* sockets that one server listens on */
#define LIMIT_LOG_LINE 4096             /* bytes of a line of the daemon's own log */
#define LIMIT_TAKEOVER_MS 3000          /* wait for a dead daemon's locks to be released */
#define LIMIT_FILE_SMALL (1u << 20)     /* bytes of a configuration or state file */
#define LIMIT_DB_RESERVE (1 << 20)      /* bytes that each database reserves for a full disk */
#define LIMIT_BULK_SPARES (32u << 20)   /* bytes of a disk that images and archives leave free */
#define LIMIT_BULK_PART 20              /* at most 1/20 of a small disk is left free */
