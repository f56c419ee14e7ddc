/*
 * The state of one run of `shoal migrate`. README.md has the design.
 *
 * A *side* is one of the two swarms, and a *host* is one of its nodes. The *peer* of a host is the
 * host of the other side that has its place. A *move* is one of Docker's services, and a *group* is
 * a set of them that must move together. The *journal* records the phase of each move.
 */
#pragma once

#include "base/table/table.h"
#include "cli/cli.h"
#include "cli/migrate/daemon.h"

#define NAMESPACE_LABEL "com.docker.stack.namespace"
#define SPEC_IMAGE "TaskTemplate.ContainerSpec.Image"
#define SPEC_MOUNTS "TaskTemplate.ContainerSpec.Mounts"
#define SPEC_CONSTRAINTS "TaskTemplate.Placement.Constraints"
#define SPEC_REPLICAS "Mode.Replicated.Replicas"

/* On a stopped service: a constraint that no node satisfies, and the settings to restore. */
#define STOPPED_CONSTRAINT "node.id==moved-to-shoal"
#define STOPPED_LABEL "shoal-migrate.original"
/* On a volume that a migration has created: the Attempt of the move's record. */
#define COPY_LABEL "shoal-migrate.attempt"

/* A node that is not down. */
struct host {
	const json_t *node;
	const char *id, *name;
	struct daemon *daemon; /* NULL if the user has not given its socket */
	struct host *peer;     /* may be NULL */
	json_t *volumes, *containers;
	json_t *sizes; /* bytes of the volumes to copy, by name; NULL if not measured */
};

struct side {
	const char *kind, *flag;
	LIST_OF(struct daemon) daemons;
	struct daemon *manager;
	LIST_OF(struct host) hosts;
	json_t *swarm, *nodes, *services, *networks, *secrets, *configs;
};

enum move_phase {
	MOVE_NEW,
	MOVE_COPYING,   /* Docker's service may be stopped, and Shoal's volumes may be partial */
	MOVE_COPIED,    /* the volumes are complete, and Shoal's service may have written to them */
	MOVE_DONE,      /* Shoal's service has started */
	MOVE_RETURNING, /* a rollback has begun after the volumes were complete */
};

struct move {
	const json_t *service;
	const char *id, *name;
	const char *stack; /* the service's name if it is not in a stack */
	json_t *spec;      /* as it was before a migration stopped the service */
	bool stopped;
	struct strs volumes; /* the named volumes that it mounts and that some host has */
	const char
		*unstable_volume; /* a volume template that yields other names on Shoal, or NULL */
	bool has_data; /* what its tasks find in their mounts depends on their hosts or slots */
	bool tied;     /* one of its named volumes has other data on each host */
	size_t group;
	bool selected;
	enum move_phase phase;
	/*
	 * Its entry in the journal: Attempt, a random ID; Finished, for a job that has ended;
	 * Running, the number of its tasks on Docker; Slots, the Slot and NodeID of those with
	 * data; Unnamed (see unnamed.c); and Copies, the fingerprints of finished volumes (see
	 * volumes.c).
	 */
	json_t *record;
};

struct migration {
	struct cli *cli;
	const struct flags *flags;
	struct side docker, shoal;
	struct strmap binds; /* from --bind */
	LIST_OF(struct move) moves;
	json_t *journal;  /* the config as it was last read or written, or NULL */
	json_t *entries;  /* its labels */
	json_t *networks; /* the specs of the networks to create, by Docker's ID */
	struct strs findings;
	size_t refusals;
};

/* Iterates over the selected moves that have not been completed. */
#define MOVES_EACH(v, m)           \
	LIST_EACH (v, &(m)->moves) \
		if (v->selected && v->phase != MOVE_DONE)

/* survey.c: reads both sides and the journal, pairs the hosts and selects the moves. */
int survey_read(struct migration *m, struct err *e);
void survey_done(struct migration *m);
/* Reads the side's objects again, except for its services and nodes. */
int survey_objects(struct side *s, struct err *e);
/* Reads the volumes and containers of each host again, and finds the volumes of each move. */
int survey_hosts(struct migration *m, struct err *e);
/* Fills in the record of a move from its current tasks. */
int survey_tasks(struct migration *m, struct move *v, struct err *e);
/* Returns the host with this node ID, or NULL if the node is down or unknown. */
struct host *side_host(const struct side *s, const char *id);
json_t *host_volume(const struct host *h, const char *name);
bool host_is_active(const struct host *h);
/* Returns whether the host and its peer are the same machine, judging by their addresses. */
bool host_is_shared(const struct host *h);
/* Returns whether a listed container is neither a task nor a helper. */
bool container_is_standalone(const json_t *container);
const char *container_name(const json_t *container);
/* Returns whether Shoal keeps a service with this mount on its node by default. */
bool docker_mount_stores_data(const json_t *mount);
/* Returns whether a mount creates a plain local volume on a node that has none of its name. */
bool docker_mount_is_local(const json_t *mount);
bool task_has_ended(const json_t *task);
/* Returns whether the run copies an object that no service needs, given its spec. */
bool survey_covers(const struct migration *m, const json_t *spec);

/* journal.c */
int journal_read(struct migration *m, struct err *e);
/* Sets the phase and the record of a move from the journal. */
void journal_load(const struct migration *m, struct move *v);
/* Returns whether no other run has written to the journal since this one. */
bool journal_is_current(struct migration *m);
/* Stores the phases and records of all moves. Fails if another run has written since. */
int journal_write(struct migration *m, struct err *e);

/* report.c: progress, and findings, each of which is printed once. */
#define REPORT_FORMAT __attribute__((format(printf, 2, 3)))
void report_step(struct migration *m, const char *format, ...) REPORT_FORMAT;
void report_differs(struct migration *m, const char *format, ...) REPORT_FORMAT;
void report_warning(struct migration *m, const char *format, ...) REPORT_FORMAT;
void report_refused(struct migration *m, const char *format, ...) REPORT_FORMAT;

/* The progress of one copy: a line that is redrawn on a terminal, and repeated elsewhere. */
struct copy_progress {
	FILE *out;
	bool terminal;
	json_int_t copied, expected; /* bytes; `expected` is an estimate, or 0 */
	uint64_t started_ms, shown_ms;
};
struct copy_progress copy_progress_start(const struct migration *m, json_int_t expected);
void copy_progress_add(struct copy_progress *p, size_t bytes);
void copy_progress_end(const struct copy_progress *p);

/* advice.c: from advice_begin() to advice_end(), a signal prints what is down and what to do. */
void advice_begin(const struct migration *m);
/* Call this when a phase has changed. */
void advice_update(const struct migration *m);
void advice_end(bool print);

/* space.c */
/* Measures and reports what each node will receive, and refuses volumes that do not fit. */
int check_space(struct migration *m, struct err *e);
/* Fails if the group's volumes no longer fit. */
int space_confirm(struct migration *m, size_t group, struct err *e);
/* Returns the bytes that a volume occupies on Docker's host, or 0 if it has not been measured. */
json_int_t volume_size(const struct host *h, const char *name);

/* check*.c: these report findings. They fail only if a daemon cannot be asked. */
void check_sockets(struct migration *m);
void check_firewall(struct migration *m, const struct move *v);
int check_swarm(struct migration *m, struct err *e);
int check_services(struct migration *m, struct err *e);
int check_storage(struct migration *m, struct err *e);
/* Returns whether a request failed because the daemon refused it, and not for lack of an answer. */
static inline bool check_is_refusal(int rc)
{
	return rc < 0 && rc != -ENOTCONN && rc != -EAGAIN && rc != -EBADMSG;
}

/* spec.c */
bool spec_is_job(const json_t *spec);
bool spec_is_stopped(const json_t *spec);
/* Appends the constraint that is `prefix` followed by `value`. */
void spec_constrain(json_t *spec, const char *prefix, const char *value);
/* Returns a copy of the spec without the changes that stopped its service. */
json_t *spec_original(const json_t *spec);
/* Returns the spec for Shoal. A secret or config that Shoal lacks has an empty ID. */
json_t *spec_translate(const struct migration *m, const struct move *v);
/* Returns the list of the service's networks, which may be NULL. */
json_t *spec_networks(const json_t *spec);
/* Returns whether a running task or a recorded slot of the move is on Docker's host `h`. */
bool move_is_on(const struct move *v, const struct host *h);

/* Returns whether the move's slots must be bound to nodes before its service starts. */
bool move_needs_binding(const struct migration *m, const struct move *v);
/* Returns the sticky label that its service needs because no default binds it, or NULL. */
const char *move_sticky_label(const struct migration *m, const struct move *v);
/* Returns whether its service has the sticky label only until its tasks have started. */
bool move_borrows_label(const struct migration *m, const struct move *v);
/* Returns whether the move uses a volume that holds data, on Docker's host `h` or on any. */
bool move_has_volume(const struct migration *m, const struct move *v, const struct host *h);
bool move_is_finished(const struct move *v);
/* Splits a constraint. Returns false if it has no operator. The caller frees both strings. */
bool constraint_split(const char *text, char **ret_key, bool *ret_equal, char **ret_value);
/* Returns the source that --bind gives a bind mount, or NULL. The caller frees it. */
char *bind_translate(const struct migration *m, const char *source);

/* objects.c */
/* Adds a network to `m->networks`, unless it is predefined or has been added. */
void network_add(struct migration *m, const json_t *network);
/* Returns whether the run needs this secret or config. `kind` is "Secret" or "Config". */
bool object_is_needed(const struct migration *m, const char *kind, const json_t *object);
/* Copies the node labels, networks and configs. */
int objects_copy(struct migration *m, struct err *e);

/* secrets.c */
int secrets_copy(struct migration *m, struct err *e);
/* Returns a host of Docker that can run the service which reads the secrets, or NULL. */
struct host *secrets_host(const struct migration *m);
/* Removes that service, and waits for its container to exit. */
int secrets_clear(struct migration *m, struct err *e);

/* images.c */
/*
 * Finds the move's image on a Docker host of the same architecture as `to`, and replaces `*ret`
 * with it. Sets `*ret_from` to NULL if no such host has it.
 */
int image_locate(struct migration *m, const struct move *v, const struct host *to,
		 struct host **ret_from, json_t **ret, struct err *e);
/* Like image_locate(), but also sets `*ret_from` to NULL if `to` has the image already. */
int image_locate_missing(struct migration *m, const struct move *v, const struct host *to,
			 struct host **ret_from, json_t **ret, struct err *e);
int images_copy(struct migration *m, const struct move *v, struct err *e);

/* volumes.c */
/* Returns whether the volume's data is in Docker's data root, and not on a device or a server. */
bool volume_holds_data(const json_t *volume);
/* Returns whether Shoal's `volume` is a copy that was interrupted, so that no task has used it. */
bool volume_is_partial(const struct migration *m, const json_t *volume);
/* Returns whether the user has asked to use Shoal's volume of this name as it is. */
bool volume_is_kept(const struct migration *m, const char *name);
/* Returns the body of a request that creates a volume like `volume`. */
json_t *volume_request(const json_t *volume);
/* Copies the volumes of the group's moves in MOVE_COPYING. */
int volumes_copy(struct migration *m, size_t group, struct err *e);
/* Removes the partial copies of the move's volumes. */
int volumes_discard(struct migration *m, const struct move *v, struct err *e);

/* unnamed.c */
/* Records the anonymous volumes of `tasks`, which has one task for each slot, in order. */
int unnamed_survey(struct migration *m, struct move *v, const json_t *tasks, struct err *e);
/* Adds the recorded ones to the volumes of the move and of their hosts. */
void unnamed_list(struct migration *m, struct move *v);
/* Returns the name under which the host's daemon knows one of its volumes. */
const char *volume_source(const struct host *h, const char *name);
/* Returns 1 if it is an anonymous volume that its task has never written to, 0 or -errno. */
int unnamed_is_unchanged(const struct host *h, const char *name, struct err *e);

/* services.c */
/* Stops the tasks of a service. Fails if `spec` is no longer its spec. */
int service_stop(struct side *s, const json_t *spec, struct err *e);
int service_wait_stopped(struct side *s, const char *name, struct err *e);
/* Creates the move's service on Shoal, unless it exists. */
int service_start(struct migration *m, const struct move *v, struct err *e);
/* Removes the label that move_borrows_label() has given the move's service on Shoal. */
int service_label_return(struct migration *m, const struct move *v, struct err *e);
/* Waits until the side runs as many of the move's tasks as Docker did. */
int service_wait_started(struct side *s, const struct move *v, struct err *e);
/*
 * Adds the move's failed tasks on Shoal to the object `seen`. Returns -EINPROGRESS, with the task's
 * error, if one of them is new.
 */
int service_failures_check(struct side *s, const struct move *v, json_t *seen, struct err *e);
/* Starts Docker's service again on the hosts that have its data. */
int service_resume(struct migration *m, const struct move *v, struct err *e);
/* Gives Docker's service its original spec. */
int service_restore(struct migration *m, const struct move *v, struct err *e);
