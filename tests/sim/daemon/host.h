/*
 * Whole daemons in the simulation: each host has a clock of its own, a disk, a place in the network
 * and, while it is on, the product's own swarm code (node, the manager, the agent's
 * session, streams), which runs unchanged. Only leaves are replaced when it is linked: libuv's
 * handles (loop.c, socket.c), cryptography (tls.c, x509.c), the kernel (kernel.c), the engine
 * (engine.c, containers.c, images.c) and the worker's database (worker_db.c). Callers: history.c
 * and its parts; sim.h is the floor below.
 */
#pragma once

#include <setjmp.h>
#include <uv.h>

#include "agent/engine/engine_share.h"
#include "node/swarm.h"
#include "sim/daemon/wire.h"
#include "sim/sim_node.h"

#define HOST_PORT "2377"
#define HOST_DISKS 64
#define SIM_FILE_MAX (64u << 20) /* bytes */
#define HOST_TURN_US 10          /* of a daemon's loop */

/* A raft log: it belongs to a folder, and is gone with it. */
struct host_log {
	struct sim_disk *disk;
	uint8_t key[32]; /* digest of what it was sealed with first */
};

struct sim_container {
	struct sim_container *next;
	char task[ID_CLUSTER_LEN + 1];
	char image[80]; /* its ID */
	bool started, running;
	int exit_code;
	uint64_t changed; /* when; a power cut may lose recent changes */
};

struct host {
	struct sim_node
		node; /* the floor's view: name, life, clock, and its raft node while it has one
		       */
	struct rig *rig;
	struct wire_place place;
	uv_loop_t loop;
	char root[64]; /* DATA_ROOT */
	struct swarm *swarm;
	struct manager *manager; /* of this moment */
	uint64_t member;         /* of the raft group, by the log that it had last */
	bool full;               /* its disk: nothing new can be written */
	bool power;              /* the machine is on, whether or not its daemon runs */
	bool restarts;           /* its daemon stops, and then starts again */
	bool recovers;           /* its swarm, and then founds a new raft group */
	double drift;            /* seconds that its clock wins in a second */
	uint64_t drift_from;
	unsigned kill_at; /* the daemon is killed before it changes so many files more; 0: not */
	struct host_log logs[HOST_DISKS];
	unsigned n_logs;
	struct raft_disk *open; /* the log in use */
	struct sim_container *containers;
	struct runner_engine *runner;   /* of the running daemon, once it has one */
	unsigned stops;                 /* how many running containers its daemon has stopped */
	unsigned image;                 /* the build that the services' tag names here */
	struct engine_share_link share; /* `report` is NULL while it is detached */
	size_t db_synced;               /* bytes of worker.db that survive a power cut */
};

struct rig {
	struct sim sim;
	struct wire wire;
	struct host *hosts[SIM_NODES];
	unsigned n_hosts;
	char folder[40];
	int64_t passed_ns; /* time that went by at once, while all was off */
	jmp_buf killed;    /* where a daemon that is killed within its own code goes */
	struct host *victim;
	void (*gone)(struct host *h); /* a daemon has ended; what was asked of it has no answer */
	void (*founded)(struct host *h);
	void (*removes)(struct host *h,
			const char *path); /* a daemon removes a folder of its own */
};

/* The one rig of this process: libuv's and the kernel's stand-ins are found by it. */
extern struct rig *rig;

struct host *host_new(struct rig *r, unsigned place);
/* The daemon starts from what is on its disk. */
void host_start(struct host *h);
/* kill -9; with `power` the machine goes as well, and its connections end without a word. */
void host_kill(struct host *h, bool power);
/* As the service manager does it, for an upgrade. */
void host_restart(struct host *h);
/* The machine is lost with its disk; the next start is that of a new one in its place. */
void host_lose(struct host *h);
bool host_is_up(const struct host *h);
/* Whose code runs now; NULL outside of all. */
struct host *host_running(void);
/* The host's own idea of the time. */
int64_t host_wall_ns(const struct host *h);
/* Its disk is full, or has room again. */
void host_fill(struct host *h, bool full);
void host_clock_jump(struct host *h, int64_t by_ns);
void host_clock_drift(struct host *h, double drift);
/* Something that changes files is about to happen: the moment for a kill. */
void host_writes(void);

/* The log that the daemon had open is as its disk has it (disk.c). */
void host_disk_lost(struct host *h);

/* The daemon does nothing for so long, while its kernel keeps answering. */
void host_stall(struct host *h, uint64_t ms);

/* Containers (containers.c) */

struct sim_container *container_find(const struct host *h, const char *task);
/* A running container exits. The daemon is told only if `noticed`. */
void container_exits(struct host *h, struct sim_container *c, bool noticed);
/* All containers die, and the latest changes to their records may be lost. */
void containers_power_off(struct host *h);
/* Drops some of what was appended to worker.db since it was opened (worker_db.c). */
void worker_db_power_off(struct host *h);

/* Images (images.c) */

#define SIM_IMAGE "app:latest"
void image_id_format(unsigned build, char ret[80]);
/* Takes the leader's answer to the question which image a task is to run. `pin` may be NULL. */
void container_pinned(struct host *h, const char *task, const struct image_pin *pin);

/* Copies of DATA_ROOT/swarm (copy.c) */

struct host_copy;
/* Copies what a power cut would leave. Returns NULL if the host is in no swarm. */
struct host_copy *host_copy_take(const struct host *h);
/*
 * Cuts the power, and replaces the host's directory. With `snapshot` the directory keeps its
 * identity, as when a virtual machine is reverted.
 */
void host_copy_put(struct host *h, const struct host_copy *copy, bool snapshot);

/* Runs until then, kills included. */
void rig_run(struct rig *r, uint64_t until);
/* Calls `fire` as part of what the host's daemon does. */
void host_call(struct host *h, uint64_t delay, void (*fire)(void *arg), void *arg);
