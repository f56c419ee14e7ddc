/*
 * The simulation of the container life cycle. See README.md.
 *
 * One process runs one history, so its state is global. The model (struct subject and struct
 * process) records what really happens on the simulated host. The checks compare what clients see
 * with it. A tick is a number that orders the moments of a history; 0 means "not yet".
 */
#pragma once

#include "agent/engine/engine.h"
#include "agent/engine/engine_events.h"
#include "base/limits/ids.h"
#include "runtime/container/shim/shim_proto.h"
#include "sim/sim_node.h"

#define SIM_S (1000 * SIM_MS)
#define FDS_MAX 256
#define CODE_LOST 255

enum request_kind {
	REQUEST_START,
	REQUEST_STOP,
	REQUEST_RESTART,
	REQUEST_KILL,
	REQUEST_TERM,   /* kill with the stop signal */
	REQUEST_SIGNAL, /* kill with a signal that the process survives */
	REQUEST_RM,
	REQUEST_RM_FORCE,
	REQUEST_WAIT,
	REQUEST_WAIT_NEXT,
	REQUEST_WAIT_REMOVED,
	REQUEST_ATTACH,
	REQUEST_EXEC,
	REQUEST_PAUSE,
	REQUEST_UNPAUSE,
	REQUEST_RESIZE,
	REQUEST_TOP,
	REQUEST_CHOICES, /* the number of kinds that a history chooses from */
	REQUEST_CREATE = REQUEST_CHOICES,
	REQUEST_EXEC_ATTACHED,
	REQUEST_EXEC_DETACHED,
	REQUEST_KINDS,
};
#define KIND(name) (1u << REQUEST_##name)
#define KINDS_STARTING (KIND(START) | KIND(RESTART))
#define KINDS_ENDING (KIND(STOP) | KIND(RESTART) | KIND(KILL) | KIND(TERM) | KIND(RM_FORCE))
#define KINDS_WAITING (KIND(WAIT) | KIND(WAIT_NEXT) | KIND(WAIT_REMOVED))

/* What is happening to a container on the host. Its phase is the daemon's view of that. */
enum stage {
	STAGE_NEW,
	STAGE_PREPARING,
	STAGE_SPAWNING,
	STAGE_CONNECTING,
	STAGE_EXECUTING,
	STAGE_RUNNING,
	STAGE_FREEZING,
	STAGE_PAUSED,
	STAGE_STOPPING,
	STAGE_EXITING,
	STAGE_LOST,
	STAGE_RELEASING,
	STAGE_CLEANING,
	STAGE_DELAYED,
	STAGE_EXITED,
	STAGE_REMOVING,
	STAGE_RESTORING,
	STAGES,
};

enum policy { POLICY_NO, POLICY_ALWAYS, POLICY_UNLESS_STOPPED, POLICY_ON_FAILURE };

/* The process of an exec or of one attempt to start a container, and its shim. */
struct process {
	struct subject *subject;
	struct process *init; /* for an exec, the container's process; otherwise NULL */
	unsigned pid;
	char *dir;
	uint64_t begun, spawned, requested, executed, exited;
	uint64_t announced; /* the event "start" */
	uint64_t reported;  /* the event "die", or the cleanup after a failed start */
	struct shim_state state;
	int code;       /* its exit code, once it is about to exit */
	bool by_policy; /* no client was waiting for its start */
	bool adopted;   /* a new daemon has taken it for running, maybe just before its execution */
	bool probe;     /* it belongs to a health check */
	bool doomed;    /* it exits as soon as it is not frozen */
	bool listening; /* its shim is alive */
	bool lost;      /* its shim was killed before it recorded the exit */
	bool frozen;    /* its cgroup is */
	bool terminated;    /* it got SIGTERM or SIGKILL */
	bool killed;        /* it got SIGKILL */
	bool stuck;         /* it takes longer to die than the daemon waits */
	bool port_lingers;  /* its port may be freed after its exit is reported */
	bool reads;         /* it runs until the end of its input */
	bool input_closed;  /* it has seen that end */
	unsigned written;   /* records of output */
	size_t input;       /* bytes */
	uint64_t signalled; /* the latest signal */
	struct peer *spawner, *starter;
	uint32_t start_id;
	const struct request *refused; /* it was answered as if this start had not begun */
	struct process *previous;      /* of the same container */
	struct process *next;          /* in rig.processes */
};

/* A container. */
struct subject {
	char id[ID_HOST_LEN + 1]; /* empty until it is created */
	char name[16];
	enum policy policy;
	bool auto_remove, has_port, has_volume, has_probe;
	struct process *run;   /* the latest attempt to start it, or NULL */
	unsigned busy[STAGES]; /* the host's work in progress, by the stage that it indicates */
	bool has_endpoints, port_held, volume_mounted, has_layer;
	bool volume_hangs;  /* an unmount takes longer than the daemon waits */
	bool paused;        /* according to the events */
	uint64_t destroyed; /* the event "destroy" */
	uint64_t restored;  /* the latest adoption of its endpoints */
	uint64_t troubled;  /* the latest injected failure */
	uint64_t
		restarting; /* the latest tick at which it was shown as restarting, or UINT64_MAX */
	const struct request *stopped; /* no process may start until a client asks for one */
	struct subject *next;
};

/* One unit of a process's output. */
struct record {
	uint32_t pid, number;
};

struct request {
	enum request_kind kind;
	unsigned number;
	struct subject *subject;
	struct process *run; /* the subject's when the request was sent */
	uint64_t sent;
	uint64_t responded; /* the status */
	uint64_t ended;     /* the end of the response, or of the daemon */
	int status;
	struct buf body;
	bool gone; /* the client has disconnected, so it sees nothing more */
	struct http_req *http;

	/* For streams. */
	char exec[ID_HOST_LEN + 1];
	struct process *source; /* the process whose output is due, or NULL if none is yet */
	unsigned next_record;   /* the first that is due and has not arrived */
	bool received, failed;  /* output has arrived; an error has */
	bool cut;               /* a shutdown has interrupted it */
	bool has_input;
	size_t input; /* bytes that the daemon has read */
	struct request *next;
};

struct coverage {
	unsigned long long stages[STAGES][REQUEST_CHOICES], phases[PHASE_COUNT][REQUEST_CHOICES];
};

struct rig {
	struct sim sim;
	struct sim_node daemon; /* its events are dropped when it crashes */
	uv_loop_t loop;
	struct engine *engine; /* NULL while the daemon is down */
	struct api_router *router;
	bool serving;   /* it accepts requests */
	bool opening;   /* it is in engine_open(), which may block */
	bool leaks;     /* a daemon has exited without freeing its memory, as it may */
	bool calm;      /* nothing fails, and no container exits by itself */
	bool cgroup_v1; /* frozen processes do not even receive SIGKILL */
	unsigned failure_percent;
	unsigned handles; /* libuv's */
	unsigned work;    /* jobs and calls to the network in progress */
	uint64_t tick;
	uint64_t
		progress; /* the virtual time of the latest activity of a client, process or shim */
	uint64_t booted;  /* the tick of the daemon's latest start */
	const char *directory;
	struct subject *subjects; /* these three lists have the newest first */
	struct process *processes;
	struct request *requests;
	struct coverage *coverage;
};
extern struct rig rig;

#define TRACE(...) sim_trace(&rig.sim, __VA_ARGS__)
#define FAIL(...) sim_fail(&rig.sim, __VA_ARGS__)

static inline uint64_t tick(void)
{
	return ++rig.tick;
}

static inline bool percent(unsigned n)
{
	return sim_percent(&rig.sim, n);
}

static inline unsigned below(unsigned n)
{
	return (unsigned)sim_random(&rig.sim, n);
}

/* Schedules an event of the host. */
static inline void host_after(uint64_t us, void (*fire)(void *arg), void *arg)
{
	(void)sim_after(&rig.sim, us, NULL, fire, NULL, arg);
}

/* Schedules an event on the daemon's loop. */
static inline struct sim_event *daemon_after(uint64_t us, void (*fire)(void *arg), void *arg)
{
	return sim_after(&rig.sim, us, &rig.daemon, fire, NULL, arg);
}

static inline bool process_is_alive(const struct process *p)
{
	return p && p->executed && !p->exited;
}

/* ---- history.c ---- */

/* Runs the history of rig.sim's seed. A failure is left in rig.sim. */
void history_run(void);
/* Returns a duration in microseconds. Most are short, and a few are a hundred times longer. */
uint64_t some_time(void);
/* Returns whether the operation `what` fails this time, and records that. */
bool failure_strikes(struct subject *s, const char *what);
/* Returns the container with the ID that ends `path`, or NULL. */
struct subject *subject_find(const char *path);
/* Returns the state that an inspection shows, or "gone". `ret_code` may be NULL. */
const char *subject_state(const struct subject *s, int *ret_code);
extern const char *const stage_names[STAGES];

/* ---- loop.c ---- */

/* Blocks the calling job. Only engine_open() may block on the event loop. */
void job_sleep(uint64_t us);
/* Calls back the daemon soon, if it polls this descriptor. */
void loop_poll_wake(int fd);
/* Forgets the handles and jobs of a daemon that has crashed. */
void loop_reset(void);

/* ---- kernel.c ---- */

/* Returns a new descriptor that stands for the process, which may be NULL. */
int descriptor_new(const struct process *p);
struct process *descriptor_process(int fd);
/* Closes the database and descriptors of a daemon that has crashed. */
void kernel_reset(void);
/* Checks that a daemon that has shut down has left no descriptor open. */
void kernel_check_closed(void);
/* Checks that no freed memory was written to and, with LeakSanitizer, that none was lost. */
void kernel_check_memory(void);

/* ---- process.c ---- */

struct process *process_new(struct subject *s, struct process *init);
struct process *process_by_pid(unsigned pid);
/* Returns the latest process with this runtime directory, or NULL. */
struct process *process_by_dir(const char *dir);
void process_progress(const struct process *p);
void process_execute(struct process *p);
void process_write(struct process *p);
void process_close_input(struct process *p);
void process_signal(struct process *p, int signal);
/* Makes the process exit soon, or after a thaw. */
void process_doom(struct process *p, int code);
void process_exit(struct process *p, int code);

/* ---- shim.c ---- */

/* Returns the connection that the daemon holds as `fd`, or NULL. */
struct peer *peer_of(int fd);
bool peer_is_readable(const struct peer *peer);
void peer_close(struct peer *peer);
void shim_output(struct process *p, const struct record *record);
/* Reports the exit of the shim's process, and exits. */
void shim_finish(void *process);
/* Kills the shim. */
void shim_lose(struct process *p);

/* ---- http.c ---- */

/* Passes the request to the daemon's router. `body` may be NULL. */
void http_send(struct request *r, const char *method, const char *target, const char *body);
/* Sends input on a hijacked connection, and then ends it or disconnects. */
void http_input(struct request *r, size_t bytes, bool disconnect);
void http_disconnect(struct request *r);

/* ---- requests.c ---- */

extern const char *const request_names[REQUEST_KINDS];
struct request *request_send(enum request_kind kind, struct subject *s);
/* Called when the status of a response has arrived, and when the response has ended. */
void request_responded(struct request *r);
void request_ended(struct request *r);
/* Returns another request for the container, of one of `kinds`, that had not ended at `since`. */
const struct request *request_since(const struct subject *s, unsigned kinds, uint64_t since,
				    const struct request *except);
/* Fails the history with a message about the request. */
void request_fail(const struct request *r, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* ---- check_responses.c ---- */

void check_response(struct request *r);

/* ---- check_streams.c ---- */

void check_stream_opened(struct request *r);
void check_stream_data(struct request *r, const uint8_t *p, size_t n);
void check_stream_ended(struct request *r);
/* Makes the output of a new process due on the streams that wait for it. */
void streams_bind(struct process *p);
void check_stream_settled(const struct request *r);

/* ---- check_state.c ---- */

void check_event(void *arg, const struct engine_event *ev);
/* Checks that the daemon may begin a start, execute a process, or terminate one. */
void check_attempt(const struct subject *s);
void check_execution(const struct process *p);
void check_termination(const struct process *p);
/* Returns whether a client may be given this exit code for the process. */
bool process_has_code(const struct process *p, int code);
/* Checks the state of a daemon that has nothing left to do. */
void check_settled(void);
/* Checks the host once all containers are removed and the daemon has shut down. */
void check_nothing_left(void);

/* ---- flaws.c ---- */

enum flaw {
	FLAW_NONE,
	FLAW_ATTACH_EARLY,
	FLAW_INPUT_DROPPED,
	FLAW_EXEC_FREED,
	FLAW_EXEC_UNENDED,
	FLAW_PORTS_LATE,
	FLAW_STREAM_EARLY,
	FLAW_ATTACH_MISSED,
	FLAWS,
};
bool flaw_is(enum flaw flaw);
/* Selects the bug to inject, or none for NULL. Returns false for an unknown name. */
bool flaw_select(const char *name);
