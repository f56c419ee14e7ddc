/*
 * What the files of a prediction share.
 *
 * A *subject* is a service with what is known about it before any loss. A *scenario* is the loss of
 * one node, and an *effect* is what that does to one subject.
 */
#pragma once

#include "manager/impact/loss.h"
#include "manager/impact/prediction.h"
#include "model/swarm/service.h"

struct dns_zone_status;

struct subject {
	const struct service *svc;
	uint64_t running;
	bool down; /* it should have a ready task and has none, or that is true of a dependency */
	LIST_OF(size_t) dependents; /* the subjects that declare a dependency on it */
};

struct served_site {
	enum impact_site_kind kind;
	char *name;
	const struct subject *subject;      /* NULL for the web UI */
	bool host_port;                     /* it is published only on the nodes of its tasks */
	bool in_zone;                       /* its host is in a zone of --dns-records */
	bool loopback;                      /* its clients run on the node that they connect to */
	bool foreign;                       /* its host has records that are not the swarm's */
	bool follows;                       /* its records follow the nodes that `zone` lists */
	const struct dns_zone_status *zone; /* may be NULL even with `in_zone` */
	struct strs addresses; /* those that its clients use, if they are known and never change */
};

struct effect {
	struct impact_service row;   /* without its ID and name */
	bool has_tasks;              /* the service has a live task on the node */
	const struct subject *cause; /* the dependency that makes it worse than its own tasks do */
};

struct scenario {
	const struct prediction *p;
	const struct node *node;
	const char *name; /* of the node */
	struct impact_node *row;
	int64_t detection_ns;   /* until the node is marked down */
	struct loss *loss;      /* NULL without a quorum */
	bool settled;           /* the loss has been played */
	struct effect *effects; /* by subject */
	size_t examined;        /* subjects */
};

struct prediction {
	struct store *store;
	struct loss *loss;
	struct prediction_input in;
	struct impact_report report;
	struct store_walk walk;   /* of the preparation */
	enum object_kind walking; /* KIND_NONE once that has ended */
	struct subject *subjects; /* in the order of their IDs */
	size_t n_subjects, prepared;
	LIST_OF(struct served_site) sites;
	struct idset images;      /* which nodes have them; see images.c */
	struct idset proxies;     /* the nodes whose proxy serves requests */
	struct idset publishable; /* those of them that a zone may list */
	struct idset addresses;   /* of all nodes; `number` is 1 if a proxy serves there */
	uint64_t nodes_up;
	struct scenario scenario; /* that of report.nodes.v[finished], if it has a node */
	size_t finished;
};

/* ---- prediction.c ---- */

/* Returns the subject of the service with this ID, or NULL. */
struct subject *subject_find(const struct prediction *p, const char *service);
/* Returns the cure for a site or service that stops working together with the subject. */
const char *outage_cure(const struct scenario *x, const struct subject *subject);
/* Adds a finding unless the list has one with that code. Takes ownership of `message`. */
void finding_add(struct impact_findings *list, const char *code, char *message, const char *cure);

/* ---- service_effect.c ---- */

/* Returns whether the task works now. */
bool impact_task_serves(const struct store *s, const struct task *t);
/* Returns whether a second task of the service may be a second store, with other data. */
bool service_may_store_data(const struct service *svc);
/* Fills in what the loss does to the service's own tasks and data. */
void service_effect_find(const struct scenario *x, const struct subject *subject, struct effect *e);

/* ---- data_effect.c ---- */

/* Fills in which writes are lost with the data that the slot has on the node. */
void slot_writes_examine(const struct scenario *x, const struct service *svc, uint64_t slot,
			 struct impact_service *row);
/* Adds the finding for a slot that waits for the node, because its volumes are there. */
void slot_wait_explain(const struct scenario *x, const struct service *svc, uint64_t slot,
		       struct impact_service *row);
/* Returns whether the standby of the task's slot is on `node`, and has prepared the task. */
bool slot_is_prepared_on(const struct store *s, const struct task *t, const char *node);
/* Returns whether the task stops because nobody can renew or end its writer lease. */
bool slot_lease_expires(const struct scenario *x, const struct task *t);

/* ---- images.c ---- */

/* Records that the node of a running task has its image. */
void images_task_add(struct prediction *p, const struct task *t);
void images_done(struct prediction *p);
/* Returns whether the task's node could get its image and shipped files, or adds a finding. */
bool images_are_available(const struct scenario *x, const struct task *t,
			  const struct template *tpl, struct impact_findings *findings);

/* ---- sites.c ---- */

/* Records whether the node serves the routes. */
void sites_node_add(struct prediction *p, const struct node *n);
/* Adds the sites of a service, or for NULL that of the web UI. */
void sites_add(struct prediction *p, const struct subject *subject);
/* Lists the sites that are down already in the report. No scenario lists them. */
void sites_down_report(struct prediction *p);
/* Counts the affected sites in the scenario's row, and lists the worst `limit` of them. */
void sites_report(const struct scenario *x, size_t limit);
void sites_done(struct prediction *p);
