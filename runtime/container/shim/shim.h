/*
 * The shim process.
 *
 * Each container, and each exec process, has one single-threaded shim that is its parent and owns
 * its stdio and log. This header is shared by the shim's own source files; main/shoal-shim.c calls
 * shim_main().
 */
#pragma once

#include <poll.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/limits/container.h"
#include "runtime/container/shim/json_log.h"
#include "runtime/container/launch/external.h"
#include "runtime/container/launch/launch.h"
#include "runtime/container/shim/shim_config.h"
#include "runtime/container/shim/shim_proto.h"
#include "runtime/container/shim/shim_spool.h"

#define SHIM_QUEUE_HIGH (256u << 10) /* bytes queued for a client before backpressure starts */
#define SHIM_CLIENT_STALL_MS                                                               \
	2000               /* how long a stalled client may block a program that has a log \
			    */
#define SHIM_DRAIN_MS 1000 /* how long to wait for EOF on the output after the exit */

/* A client: a connection to shim.sock, or the channel to the process that spawned the shim. */
struct peer {
	int fd;
	struct shim_parser parser;
	struct buf out;
	size_t sent;        /* bytes of `out` already sent */
	struct spool spool; /* frames that follow those in `out` */
	size_t fds_at;      /* offset in `out` of the frame that carries `fds` */
	int fds[SHIM_FDS_MAX];
	size_t n_fds;
	bool subscribed;
	unsigned int streams; /* enum shim_streams when attached */
	bool owner;           /* attached before the start, so the program always waits for it */
	bool gone;            /* close at the end of this loop iteration */
	uint64_t progress_ms; /* when it last accepted output */
};

/* The container's stdout or stderr. */
struct output {
	int fd;
	uint16_t frame; /* SHIM_STDOUT or SHIM_STDERR */
	unsigned int stream;
	int unread; /* unread bytes that were in the pipe when the program exited */
	struct log_stream log;
};

struct shim {
	int dir;     /* the runtime directory, also the working directory */
	int lock;    /* flock on that directory; shows that a shim is alive */
	int channel; /* the connection to the process that spawned it, or -1 */
	int target;  /* pidfd of the container to exec into; -1: create a container */
	int listener;
	int signals;
	struct launched_container container;
	struct external runtime; /* empty in the shim of an exec */
	bool held;               /* see shim_launch_external_exec() */
	pid_t relay;             /* the PROXY protocol relay; 0 if it is not running */
	struct json_log log;
	struct log_queue *queue; /* NULL unless the log driver forwards messages */
	int log_helper;          /* the binary of shoal-log; -1 if it is not needed */
	uint64_t log_reported;   /* lost messages and failures that the last report covered */
	uint64_t log_report_ms;  /* the earliest time of the next report */
	struct output out[2];
	int in; /* the container's stdin; -1 if closed or never opened */
	struct buf in_buf;
	bool in_closing; /* close `in` once in_buf is empty */
	int in_size;     /* the usual capacity of `in` while its first read is awaited, or 0 */
	bool in_written;
	bool in_read; /* the awaited first read has happened */
	bool in_cut;  /* see stdio_cut_stdin() */
	bool terminal;
	bool stdin_once;
	bool die_with_spawner;
	int stop_signal;
	uint64_t grace_ms;   /* time from the stop signal to SIGKILL at host shutdown */
	bool stop_requested; /* a client or the host's shutdown is stopping the container */
	bool ending;         /* the host is shutting down */
	uint64_t kill_ms;    /* when SIGKILL is due in that case */
	char *keep;          /* persistent directory for a copy of exit.json, or NULL */
	struct shim_state state;
	char error[ERR_MSG_MAX]; /* why the program could not be executed */
	bool starting;           /* SHIM_START was received and its outcome is pending */
	bool start_waits;        /* SHIM_START is waiting for the log driver */
	int start_code;          /* 126 or 127 if the start failed */
	struct peer *starter;    /* the peer waiting for the response to SHIM_START */
	struct peer *spawner;    /* the spawner's channel; NULL if closed or absent */
	uint32_t start_id;
	uint64_t disconnected_ms; /* when the daemon disconnected; 0 while it is connected */
	bool exited;              /* the init has been reaped */
	uint64_t exited_ms;
	struct peer *freezer;     /* the client for which the container is frozen, or NULL */
	uint64_t thaw_ms;         /* when that ends */
	struct shim_lease *lease; /* shared with the watchdog; NULL before the first SHIM_LEASE */
	pid_t watchdog;           /* 0 without a lease */
	int empty_mounts;         /* from the spare, until the container is created; or -1 */
	struct peer *peers[LIMIT_SHIM_CLIENTS];
	size_t n_peers;
};

/*
 * Runs the shim and returns its exit status. The arguments are DIR [FD [LOCK [PIDFD]]]:
 * - DIR is the runtime directory, or a placeholder in the spare (shim_spare.h).
 * - FD is the socket to shim_spawn().
 * - LOCK is a descriptor that holds a lock on DIR. The lock, not shim.sock or shim.pid, is what
 *   proves that a shim is alive.
 * - PIDFD refers to a container's init. The shim then runs an exec process in that container, and
 *   DIR is the exec's own directory.
 */
int shim_main(int argc, char **argv);

/* Runs the event loop until the container has exited and all clients have been served. */
int shim_loop(struct shim *s);

/* ---- Host shutdown and exit.json (shim_end.c) ---- */
/* Handles SIGTERM, which means a host shutdown: starts a graceful stop of the container. */
void shutdown_begin(struct shim *s);
/* Kills the container once its grace period is over. Returns the ms until the next call, or -1. */
int shutdown_step(struct shim *s);
/* Returns true once slow clients may no longer delay the host's shutdown. */
bool shutdown_is_due(const struct shim *s);
/* Writes exit.json to the runtime directory and to the persistent directory. */
void exit_file_write(struct shim *s);
/* Removes the exit.json of a previous run from the persistent directory. */
void exit_file_remove(struct shim *s);

/* ---- Freezes and leases (shim_deadline.c) ---- */
/* Freezes the container for `p`, and waits until that has taken effect. */
int shim_freeze(struct shim *s, struct peer *p, uint32_t limit_ms, struct err *e);
/* Undoes shim_freeze(), but not a user's pause. */
void shim_thaw(struct shim *s);
/* Calls shim_thaw() at the limit. May lower the poll timeout. */
void shim_thaw_if_due(struct shim *s, int *timeout_ms);
/* Handles SHIM_LEASE. */
int shim_lease_set(struct shim *s, uint64_t deadline_ms, struct err *e);
bool shim_lease_has_expired(const struct shim *s);
/* Ends the watchdog, if there is one. */
void shim_lease_end(struct shim *s);

/* ---- DNS while the daemon is down (shim_dns.c) ---- */
/*
 * Returns the DNS socket if the shim has to answer queries itself, else -1. May lower the poll
 * timeout.
 */
int dns_wanted(struct shim *s, int *timeout_ms);
/* Answers pending queries with SERVFAIL. */
void dns_refuse(struct shim *s);

/* ---- Clients (shim_peer.c) ---- */
/* Signals the container's init or, if `all` is set, all of its processes. */
int shim_signal(struct shim *s, int signal, bool all, struct err *e);
/* Adds a client and takes ownership of `fd`. Returns NULL if there are too many clients. */
struct peer *peer_add(struct shim *s, int fd);
void peers_remove_closed(struct shim *s);
void peer_read(struct shim *s, struct peer *p);
void peer_flush(struct peer *p);
/* Sends an event with the current state to all subscribers. */
void peers_event(struct shim *s, uint16_t type);
void peers_output(struct shim *s, const struct output *o, const void *data, size_t n);
void peers_end_of_output(struct shim *s);
/* Queues a frame that carries copies of the container's descriptors. */
int peer_put_fds(struct shim *s, struct peer *p, uint16_t type, uint32_t id);
/* Responds to the pending SHIM_START request, if its client is still connected. */
void shim_reply_start(struct shim *s, int rc, const struct err *e);
/* Carries out a waiting SHIM_START request once the log driver has started or failed. */
void shim_start_when_ready(struct shim *s);
/* Kills a container that has not been started. Returns -EALREADY if it has. */
int shim_abort_created(struct shim *s);

/* ---- The log (shim_log.c) ---- */
int logging_open(struct shim *s, const struct shim_log_config *c, struct err *e);
/* Starts forwarding and compression, if they are configured. It does not wait for either. */
int logging_start_helpers(struct shim *s, const struct shim_log_config *c, struct err *e);
/* Returns 0 if the log driver is ready, 1 while it is starting, or -EIO. */
int logging_status(const struct shim *s, struct err *e);
/* Logs output. An `n` of 0 ends the stream. */
void logging_add(struct shim *s, struct output *o, const char *p, size_t n);
/* Returns true if the receiver applies backpressure to the program. */
bool logging_blocks(const struct shim *s);
/* Returns the number of messages that the driver's destination did not get. */
uint64_t logging_dropped(const struct shim *s);
/* Sends SHIM_LOG_REPORT to a client, if anything has failed. */
void logging_report_to(struct shim *s, struct peer *p);
/* Does what is due and returns what to poll for. May lower the poll timeout. */
struct pollfd logging_poll(struct shim *s, int *timeout_ms);
void logging_handle(struct shim *s, short revents);
void logging_reaped(struct shim *s, pid_t pid, int status);
/* After the last output, returns for how many more ms to wait for the receiver; 0 when done. */
int logging_drain_ms(struct shim *s);
/* Stops the helpers, and reports the messages that were never sent. */
void logging_finish(struct shim *s);
void logging_close(struct shim *s);

/* ---- Standard streams (shim_stdio.c) ---- */
/* Creates the stdio pipes unless there is a terminal. The caller closes the container's ends. */
int stdio_open(struct shim *s, const struct spec *spec, bool open_stdin, int ret_container[3],
	       struct err *e);
/* Adopts the terminal master once the container has been created. */
void stdio_take_console(struct shim *s);
/* Returns whether it has read output. */
bool stdio_read(struct shim *s, struct output *o);
/* Prepares for SHIM_STREAM_STDIN_NOTICE. */
int stdio_watch_stdin(struct shim *s);
/* Returns whether to poll the container's stdin, and to pass the result to stdio_writable(). */
bool stdio_polls_stdin(const struct shim *s);
void stdio_writable(struct shim *s, short revents);
/* Queues input for the container. Drops it if stdin is closed or the queue is full. */
void stdio_feed(struct shim *s, const void *data, size_t n);
void stdio_close_stdin(struct shim *s);
/*
 * Handles a watched stdin whose client is lost before its end. The program must not take a part of
 * its input for the whole, so stdin stays open, and the container is killed if it reads that part.
 */
void stdio_cut_stdin(struct shim *s);
/* Records how much output is left at the program's exit. That much is read despite backpressure. */
void stdio_count_unread(struct shim *s);
bool stdio_ended(const struct shim *s);
/* Closes all remaining streams, after the container has exited. */
void stdio_close(struct shim *s);
