/*
 * The histories of ordinary life: what an operator does on purpose to a stack with a database.
 *
 * The stack has a database. It may have a *worker*, a migration and a scheduled job on the same
 * volume, a *report* that only reads the volume, and a web server without data. The database and
 * the worker are the *writers*. Each write (data.h) of a writer or job is acknowledged. A volume's
 * *home* is the host that has its latest acknowledged write. Services are renamed and removed here,
 * so the apps are not `used`, and the checks that follow one service do not apply.
 */
#pragma once

#include "sim/operator/data.h"

#define DB_CPUS 2
#define WORKER_CPUS 1

/* What the labels of one or more services promise. Greater values protect better. */
struct protection {
	bool has_writer, backs_up;
	enum standby_kind standby;
	unsigned keep; /* snapshots */
};

struct life {
	bool active;
	/* The stack's file, together with the apps. */
	bool has_worker, has_report, has_web, has_migration, has_cron;
	bool uses_docker;         /* `docker stack deploy` sends one service after another */
	bool report_is_cache;     /* its label lets it use any copy of the volume */
	bool declares_volumes;    /* they are not external */
	bool worker_has_files;    /* the worker also writes to a volume of its own */
	bool cron_has_files;      /* the scheduled job does so instead */
	bool has_bind;            /* the database mounts BIND_SOURCE */
	bool reserves;            /* the writers reserve CPUs */
	unsigned keep, standby_s; /* the database's retention, and the standby's interval */
	/* What the operator is doing. */
	bool changing;     /* a command that is not a rollback awaits its response */
	struct host *lost; /* it has crashed or is cut off */
	struct host *hog;  /* another service has reserved `hog_cpus` there */
	unsigned hog_cpus;
	bool ran_pipeline;     /* since the operator last waited for the services */
	bool last_copy_is_due; /* the standby has had the time to copy the latest clean stops */
	const struct release *converted; /* has converted the files, and was not rolled back */
};

extern struct life life;

static inline bool app_writes(const struct app *a)
{
	return a->role == APP_DB || a->role == APP_WORKER;
}

/* ---- commands_life.c: each returns whether the managers have accepted the request ---- */

/* Chooses the stack's file. */
void life_choose(void);
/* Gives the database another name in the file. */
void life_rename(void);
/* Deploys the file, as an admin or with a `deploy` token. */
bool life_deploy(bool prune, bool by_token);
/* Rolls back the app's service, or the stack if `a` is NULL. The file follows. */
bool life_rollback(struct app *a);
/* Removes the service with this name, or the stack if that is NULL. */
bool life_remove(const char *name);
bool life_label_remove(struct app *a, const char *label);
bool life_force(struct app *a);
bool life_scale(struct app *a, uint64_t replicas);
/* Creates a service outside the stack that reserves CPUs on the host, or removes it. */
bool hog_create(struct host *h, unsigned cpus);
bool hog_remove(void);

/* ---- checks_life.c ---- */

/* Returns the service that has the app's current name, or NULL. */
const struct service *life_service(const struct app *a);
/* Returns the row of `shoal service data` for the shared volume, or NULL. */
const struct slot_data *life_data(void);
/* Return NULL if there is none. A standby counts once its copy is complete. */
struct host *volume_home(enum volume_index v);
struct host *life_standby(void);
/* Returns a running container of the app, on the host unless that is NULL; or NULL. */
const struct sim_container *life_container(const struct app *a, const struct host *h);
/* Returns whether a job of the stack has a task that has not ended. */
bool life_job_is_active(const struct app *a);
/* Returns whether the writers could run on the host now. */
bool host_fits(const struct host *h);
/* Returns whether a problem has `code` in its code and `text` in its title or message. */
bool problem_is_listed(const char *code, const char *text);
/* Returns the best protection that any service gives the shared volume. */
struct protection volume_protection(void);
/* Checks that the latest command has warned if the protection is now weaker than `before`. */
void check_protection_warning(const struct protection *before);
void life_write(const struct sim_container *c);
void check_life_start(const struct sim_container *c);
/* Records that a container has obeyed its stop signal. */
void life_clean_stop(const struct sim_container *c);
void check_life_change(const struct store *s, const struct object *old, const struct object *cur);
/* Runs once a second. */
void check_life_state(void);

/* ---- steps_life.c ---- */

/* Plays the whole history. The managers and hosts are running. */
void life_play(void);
