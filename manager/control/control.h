/*
 * Requests that change the cluster.
 *
 * Each request has a builder: a pure function that turns the request and a view of the store into
 * changes and a response, or into a user-facing error. The proposer supplies the time and new IDs.
 * The leader runs the builder when the request reaches the head of its queue. A follower serialises
 * the request with its table and forwards it to the leader.
 */
#pragma once

#include "base/id.h"
#include "manager/store/changes.h"
#include "manager/store/store.h"
#include "model/swarm/audit.h"
#include "model/swarm/secret.h"
#include "model/wire/session.h"

/* These numbers are sent between managers. Never reuse one that has been released. */
enum control_op {
	CONTROL_NONE = 0,
	CONTROL_SERVICE_CREATE = 1,
	CONTROL_SERVICE_UPDATE = 2,
	CONTROL_SERVICE_REMOVE = 3,
	CONTROL_NODE_UPDATE = 4,
	CONTROL_NODE_REMOVE = 5,
	CONTROL_NETWORK_CREATE = 6,
	CONTROL_NETWORK_REMOVE = 7,
	CONTROL_CLUSTER_UPDATE = 8,
	CONTROL_NODE_JOIN = 9,        /* creates the node object of a joining node */
	CONTROL_TASK_STATUS = 10,     /* task status reports from one agent */
	CONTROL_NODE_SEEN = 11,       /* an agent opened a session, or its host changed */
	CONTROL_NODES_LOST = 12,      /* these nodes missed their heartbeat deadline */
	CONTROL_NODES_ALIVE = 13,     /* heartbeats seen by a follower; no write */
	CONTROL_TASKS_ORPHANED = 14,  /* orphans the tasks of nodes that have been down for a day */
	CONTROL_BARRIER = 15,         /* no write; returns the version that a read must wait for */
	CONTROL_NODE_LEAVE = 16,      /* a manager that is leaving gives up its role */
	CONTROL_NODES_SUSPECTED = 17, /* these nodes may be down: stop scheduling on them */
	CONTROL_SECRET_CREATE = 18,   /* these three also handle configs; see `kind` */
	CONTROL_SECRET_UPDATE = 19,
	CONTROL_SECRET_REMOVE = 20,
	CONTROL_SERVICE_REBALANCE = 21,
	CONTROL_PLAN_CHECK = 22, /* no write; checks that a plan is still valid */
	/*
	 * No write. Delivers `loads` to the autoscaler or, if `id` is set, returns that service's
	 * autoscaling status.
	 */
	CONTROL_TASKS_MEASURED = 24,
	CONTROL_NODE_LEFT = 30,          /* an agent left deliberately and stopped its tasks */
	CONTROL_NODE_CERTIFY = 34,       /* a node is about to get a certificate for a new key */
	CONTROL_NODE_REGISTRATIONS = 40, /* all those that node `id` requests */
	CONTROL_WEBHOOK_SET = 45,
	CONTROL_WEBHOOK_REMOVE = 46,
	CONTROL_WEBHOOK_RESULT = 47, /* the outcome of a delivery to webhook `id` */
	CONTROL_IMAGE_PIN = 50,      /* the leader has resolved the tag of template `id` */
	CONTROL_TOKEN_CREATE = 51,
	CONTROL_TOKEN_REMOVE = 52,
	CONTROL_API_CA_CREATE = 53, /* succeeds without a change if there is one already */
	CONTROL_AUDIT_APPEND = 54,  /* records of requests that were not writes to the store */
	CONTROL_SERVICE_BIND = 55,
	CONTROL_SERVICE_PROMOTE = 56,
	CONTROL_TOKEN_UPDATE = 57,
	CONTROL_TOKENS_USED = 58, /* the tokens in `ids` have just been used */
	CONTROL_QUOTA_SET = 66,   /* `version` is that of the stored quota, or 0 for any */
	CONTROL_QUOTA_REMOVE = 67,
	CONTROL_SERVICE_RUN = 70,
	/* These three report a refusal in control_answer.stack, and then change nothing. */
	CONTROL_STACK_APPLY = 71,
	CONTROL_STACK_ROLLBACK = 72,
	CONTROL_STACK_REMOVE = 73,
	CONTROL_PROXY_SET = 74,    /* `version` is that of the stored settings, or 0 without any */
	CONTROL_STACK_DISARM = 75, /* ends the guard of record `id` at `version`; `target` is why */
	CONTROL_TAGS_CHECK = 76,   /* no write; resolves the tags of the templates in `ids` */
	CONTROL_OIDC_SET = 90,
	CONTROL_OIDC_REMOVE = 91,
	CONTROL_OIDC_EXCHANGE = 92, /* creates a token of rule `id`, with the hash in `token` */
	CONTROL_OIDC_COLLECT = 93,  /* deletes the exchanged tokens that have expired */
	CONTROL_SLOT_MOVE = 100,    /* these five are for `slot` of service `id` */
	CONTROL_SLOT_RESTORE = 101,
	CONTROL_SLOT_FAILOVER = 102,
	CONTROL_SLOT_BACKUP = 103, /* slot 0 means all */
	CONTROL_SLOT_CANCEL = 104,
	CONTROL_VOLUME_RESULTS = 105, /* from node `id` */
	CONTROL_REPOSITORY_SET = 106,
	CONTROL_REPOSITORY_REMOVE = 107,
	CONTROL_REPOSITORY_RESULT = 108, /* the runs in `repository` whose `ended` is set */
	CONTROL_REPOSITORY_PASSWORD = 109,
	CONTROL_FOLLOW_SET = 110, /* these five are for stack `id` */
	CONTROL_FOLLOW_REMOVE = 111,
	CONTROL_FOLLOW_RESUME = 112,
	CONTROL_FOLLOW_RESULT = 113,  /* a failed commit or the fault in `follow`, at `version` */
	CONTROL_FOLLOW_POLL = 114,    /* no write; returns `polls`, and starts one if `force` */
	CONTROL_IMAGE_FOLLOW = 115,   /* replaces `follow` of service `id`, at exactly `version` */
	CONTROL_FOLLOW_UPDATE = 116,  /* applies `follow_update` to stack `id` */
	CONTROL_FOLLOW_RETRY = 117,   /* deploys the latest commit of stack `id` again */
	CONTROL_SLOT_VERIFY = 130,    /* as SLOT_RESTORE; `force`: the user chose `snapshot` */
	CONTROL_PERSON_REMOVE = 140,  /* signs out the person whom `id` names, and keeps them out */
	CONTROL_PERSON_READMIT = 141, /* lets that person sign in again */
	CONTROL_TOKENS_CONFIRM = 142, /* accepts the tokens and OIDC rules of a restored state */
	CONTROL_ENCRYPTION_TEST = 160, /* these four are in control_encryption.h */
	CONTROL_ENCRYPTION_ABORT = 161,
	CONTROL_ENCRYPTION_ON = 162,
	CONTROL_ENCRYPTION_OFF = 163,
	CONTROL_DNS_ZONE_RESULT = 170, /* stores `dns_zone` for the zone named `id`; NULL deletes */
	CONTROL_DNS_ZONE_SYNC = 171,   /* has the leader synchronize the zone named `id` now */
	CONTROL_OP_MAX
};

/* The order in which a drain replaces tasks. See node.drain_starts_first. */
enum drain_order { DRAIN_ORDER_UNCHANGED, DRAIN_ORDER_SERVICE, DRAIN_ORDER_START_FIRST };

struct control_request {
	uint32_t op;
	char *id;         /* the object's full ID, unique ID prefix or name */
	uint64_t version; /* for updates: the Version.Index that the client read */
	struct service_spec *service;
	struct node_spec *node;
	struct network_spec *network;
	struct cluster_spec *cluster;
	/*
	 * NODE_REMOVE: even if the node is a manager or is not down. SLOT_RESTORE: although the
	 * repository has a newer snapshot.
	 */
	bool force;
	bool rotate_worker_token; /* CLUSTER_UPDATE */
	bool rotate_manager_token;
	bool clear_labels;  /* CLUSTER_UPDATE: `cluster` has none, and the stored ones go */
	char *worker_token; /* the new tokens, generated by the sender */
	char *manager_token;
	struct node *new_node;                  /* NODE_JOIN */
	LIST_OF(struct session_report) reports; /* TASK_STATUS; `id` is the node */
	struct node_description *description;   /* NODE_SEEN */
	char *addr;                             /* NODE_SEEN: source address of the session */
	char *data_addr;                        /* NODE_SEEN: data path address */
	char *manager_addr;    /* NODE_SEEN: address on which its manager listens */
	char *csr;             /* NODE_CERTIFY; PEM */
	uint64_t raft_id;      /* NODE_CERTIFY: the Raft ID to use if the node has no valid log */
	uint64_t held_raft_id; /* NODE_CERTIFY: Raft ID of the node's existing log, or 0 */
	struct bytes held_key; /* NODE_CERTIFY, NODE_SEEN: SHA-256 of the node's current key */
	struct strs ids;       /* nodes, for NODES_x and TASKS_ORPHANED; services, for PLAN_CHECK */
	bool rollback;         /* SERVICE_UPDATE: restore the previous spec and ignore `service` */
	bool auth_before; /* SERVICE_UPDATE: default to the previous spec's registry credentials */
	uint64_t client_run; /* SERVICE_CREATE, SERVICE_UPDATE: see struct service */
	bool no_rerun;       /* SERVICE_UPDATE: do not rerun a job whose template is unchanged */
	struct one_off_request *one_off; /* SERVICE_RUN */
	struct secret_spec *secret;      /* SECRET_x */
	uint32_t kind;                   /* SECRET_x: KIND_SECRET or KIND_CONFIG */
	uint64_t check; /* SERVICE_CREATE, SERVICE_UPDATE, PLAN_CHECK: a plan's check index */
	bool stop;      /* SERVICE_REBALANCE: stop the rebalance in progress */
	struct registration_requests requests; /* NODE_REGISTRATIONS */
	LIST_OF(struct task_load) loads;       /* TASKS_MEASURED */
	/*
	 * NODES_ALIVE, as seen by manager `id`: hosts that do not respond, hosts that have only
	 * just stopped responding, and manager hosts that do respond.
	 */
	struct strs silent, suspected, present;
	bool overloaded;      /* NODES_ALIVE: manager `id` is too busy to hear its agents in time */
	struct strs deferred; /* NODES_LOST: more lost nodes, which keep their tasks for now */
	struct strs released; /* NODES_LOST: deferred nodes whose tasks are now to be replaced */
	/* NODE_SEEN with a description: the host's identity (struct stream_machine) */
	uint64_t host;
	/*
	 * IMAGE_PIN. If `version` is set, it is the template's image_check, and NULL here means
	 * that the tag has not moved.
	 */
	struct image_pin *image;
	struct caller *caller;      /* the API client; NULL for the swarm's own requests */
	struct access_token *token; /* TOKEN_CREATE; its `expires` is a lifetime */
	struct api_ca *api_ca;      /* API_CA_CREATE */
	struct webhook *webhook;    /* WEBHOOK_SET, WEBHOOK_RESULT */
	LIST_OF(struct audit_record) records; /* AUDIT_APPEND */
	/* CLUSTER_UPDATE: a fresh key from the sender, used if autolock needs a new one */
	struct bytes unlock_key;
	bool rotate_unlock_key;
	struct ca_change *ca; /* CLUSTER_UPDATE: set if the spec changes the swarm's CA */
	uint64_t slot;        /* SERVICE_BIND, SLOT_x */
	uint32_t drain_order; /* NODE_UPDATE: enum drain_order */
	char *target;         /* SERVICE_BIND, SLOT_x: a node's ID, hostname or ID prefix */
	uint64_t to_version;  /* SERVICE_UPDATE without `service`: the version to return to */
	bool to_good;         /* with `rollback`: skip versions that have not succeeded */
	bool restore_secrets; /* a rollback, also of a stack: use the version's values of secrets */
	bool resumes;         /* with `no_rerun`: an unchanged spec resumes a paused update */
	struct token_edit *token_edit; /* TOKEN_UPDATE; model/wire/grants.h */
	struct stack_request *stack;   /* STACK_x; model/wire/stack_request.h */
	struct proxy_settings *proxy;  /* PROXY_SET; model/swarm/proxy.h */
	struct quota_spec *quota;      /* QUOTA_SET; model/swarm/stack_record.h */
	struct oidc_rule_spec *oidc;   /* OIDC_SET */
	char *snapshot;                /* SLOT_RESTORE: restic's full ID */
	int64_t taken;                 /* SLOT_RESTORE: the snapshot's time */
	uint64_t sequence;             /* SLOT_RESTORE: its number */
	char *kept;                    /* SLOT_RESTORE: a kept volume, in place of `snapshot` */
	struct restore_source
		*source; /* SLOT_RESTORE: the snapshot's tags; NULL if a manager is old */
	bool foreign;    /* SLOT_RESTORE: the user has named that source */
	struct volume_results *results;      /* VOLUME_RESULTS; model/wire/volume_order.h */
	struct swarm_repository *repository; /* REPOSITORY_x; model/swarm/repository.h */
	struct stack_follow *follow;         /* FOLLOW_x; model/swarm/stack_follow.h */
	struct follow_update *follow_update; /* FOLLOW_UPDATE; the same header */
	struct image_follow *image_follow;   /* IMAGE_FOLLOW; model/swarm/image_follow.h */
	struct dns_zone_status *dns_zone;    /* DNS_ZONE_RESULT; model/swarm/dns_zone.h */
	struct table_rest *rest;
};
extern const struct table control_request_table;

/* Status.Message of a node that left deliberately. */
#define NODE_HAS_LEFT "the node has left the swarm"

/* The response to a successful request. */
struct control_answer {
	char *id;         /* the object's ID */
	uint64_t version; /* store version after the write; reads on other managers wait for it */
	struct strs warnings;
	struct autoscale_view *autoscale;  /* TASKS_MEASURED */
	bool recorded;                     /* the write's batch includes its audit record */
	struct stack_result *stack;        /* STACK_x */
	LIST_OF(struct follow_poll) polls; /* FOLLOW_POLL; of all stacks if it names none */
	struct table_rest *rest;
};
extern const struct table control_answer_table;

/* A builder's context. */
struct control {
	const struct store *view; /* a fork that includes the entry's earlier changes */
	int64_t now_ns;
	struct clock_mark clock; /* of `now_ns` */
	void (*new_id)(void *arg, char ret[ID_CLUSTER_LEN + 1]);
	void *new_id_arg;
	const char *self;                 /* ID of this node, which is the leader */
	const struct access_token *token; /* the caller's, set by control_build(); or NULL */
	struct changes *out;
	struct control_answer *answer;
	struct cluster *raised; /* this request's change of the feature level, which `out` owns */
	/* These are set if the request is a part of one for a whole stack. */
	const struct stack_content *stack;
	const struct image_pins
		*restored; /* in a rollback, the service's pins; they may be empty */
	bool rebuilt;      /* the client has just built the service's image */
	bool commit;       /* it deploys a commit of a followed branch */
};

/*
 * Appends the changes for one request to c->out, or nothing on error. Common errors are -EINVAL
 * (invalid spec), -ENOENT, -EEXIST (name in use), -ESTALE ("update out of sequence"), -EBUSY
 * (object in use), -ENOSYS (not implemented), -EACCES (the caller may not do this) and
 * -EKEYREVOKED (its token has expired or was revoked).
 */
int control_build(struct control *c, const struct control_request *r, struct err *e);
/*
 * Checks that the caller may make this type of request, as control_build() does first. Call it
 * before anything that has an effect ahead of the write.
 */
int control_caller_check(const struct store *s, const struct control_request *r, int64_t now_ns,
			 struct err *e);

/*
 * Raises the swarm's feature level to `level`. A builder calls this as its last check before it
 * writes something that older managers would ignore. If a manager is too old, returns -EINVAL with
 * a message that names it and the feature `what`.
 */
int control_feature_need(struct control *c, uint32_t level, const char *what, struct err *e);

/* Returns the error that control_feature_need() would return, without raising the level. */
int control_feature_check(const struct store *s, uint32_t level, const char *what, struct err *e);

/*
 * Builds a restore or failover on any manager, and discards its changes. It fills the zeroed `ret`,
 * which the caller always frees, with the warnings. The ID is that of the request's snapshot.
 */
int control_recovery_dry_run(const struct store *s, const struct control_request *r, int64_t now_ns,
			     struct control_answer *ret, struct err *e);

/* The builders. Only control_build() calls them. */
int control_service_create(struct control *c, const struct control_request *r, struct err *e);
int control_service_update(struct control *c, const struct control_request *r, struct err *e);
int control_service_remove(struct control *c, const struct control_request *r, struct err *e);
int control_service_run(struct control *c, const struct control_request *r, struct err *e);
int control_image_pin(struct control *c, const struct control_request *r, struct err *e);
int control_image_follow(struct control *c, const struct control_request *r, struct err *e);
int control_plan_check(struct control *c, const struct control_request *r, struct err *e);
int control_service_rebalance(struct control *c, const struct control_request *r, struct err *e);
int control_service_promote(struct control *c, const struct control_request *r, struct err *e);
int control_service_bind(struct control *c, const struct control_request *r, struct err *e);
int control_slot_move(struct control *c, const struct control_request *r, struct err *e);
int control_slot_restore(struct control *c, const struct control_request *r, struct err *e);
int control_slot_failover(struct control *c, const struct control_request *r, struct err *e);
int control_slot_backup(struct control *c, const struct control_request *r, struct err *e);
int control_slot_verify(struct control *c, const struct control_request *r, struct err *e);
int control_slot_cancel(struct control *c, const struct control_request *r, struct err *e);
int control_volume_results(struct control *c, const struct control_request *r, struct err *e);
int control_repository_set(struct control *c, const struct control_request *r, struct err *e);
int control_repository_password(struct control *c, const struct control_request *r, struct err *e);
int control_repository_remove(struct control *c, const struct control_request *r, struct err *e);
int control_repository_result(struct control *c, const struct control_request *r, struct err *e);
int control_node_update(struct control *c, const struct control_request *r, struct err *e);
int control_node_remove(struct control *c, const struct control_request *r, struct err *e);
int control_node_leave(struct control *c, const struct control_request *r, struct err *e);
int control_node_certify(struct control *c, const struct control_request *r, struct err *e);
int control_node_join(struct control *c, const struct control_request *r, struct err *e);
int control_network_create(struct control *c, const struct control_request *r, struct err *e);
int control_network_remove(struct control *c, const struct control_request *r, struct err *e);
int control_node_registrations(struct control *c, const struct control_request *r, struct err *e);
int control_task_status(struct control *c, const struct control_request *r, struct err *e);
int control_node_seen(struct control *c, const struct control_request *r, struct err *e);
int control_nodes_lost(struct control *c, const struct control_request *r, struct err *e);
int control_nodes_suspected(struct control *c, const struct control_request *r, struct err *e);
/* Orphans as many of the node's unfinished tasks as fit in the entry. */
void control_node_orphan(struct control *c, const char *node, const char *why);
int control_tasks_orphaned(struct control *c, const struct control_request *r, struct err *e);
int control_node_left(struct control *c, const struct control_request *r, struct err *e);
int control_secret_create(struct control *c, const struct control_request *r, struct err *e);
int control_secret_update(struct control *c, const struct control_request *r, struct err *e);
int control_secret_remove(struct control *c, const struct control_request *r, struct err *e);
int control_token_create(struct control *c, const struct control_request *r, struct err *e);
int control_token_update(struct control *c, const struct control_request *r, struct err *e);
int control_tokens_used(struct control *c, const struct control_request *r, struct err *e);
int control_token_remove(struct control *c, const struct control_request *r, struct err *e);
int control_api_ca_create(struct control *c, const struct control_request *r, struct err *e);
int control_webhook_set(struct control *c, const struct control_request *r, struct err *e);
int control_webhook_remove(struct control *c, const struct control_request *r, struct err *e);
int control_webhook_result(struct control *c, const struct control_request *r, struct err *e);
int control_proxy_set(struct control *c, const struct control_request *r, struct err *e);
int control_cluster_update(struct control *c, const struct control_request *r, struct err *e);

/*
 * Validates a new service and adds it and its template to c->out. Takes `s`, even on error. `like`
 * is a stored spec whose volume owners and isolation it inherits, or NULL.
 */
int control_service_add(struct control *c, struct service *s, const struct service_spec *like,
			struct err *e);
/*
 * Warns if `s` may keep its build although `spec` names a rejected one, and undoes a digest that a
 * stack's deployment (`redeploys`) has resolved to one.
 */
void control_image_keep(struct control *c, const struct service *s, struct service_spec *spec,
			bool redeploys);
/* Warns about each place whose data a replacement of a task would lose or could corrupt. */
void control_volume_warn(struct control *c, const struct service_spec *spec);
/* Puts the volumes for relative sources back where Docker's client has sent host paths for them. */
void control_relative_keep(const struct service_spec *old, struct service_spec *to);
/* Prepares the bindings of `s` for an update to `to`. Refuses one that would split a volume. */
int control_sticky_update(struct control *c, struct service *s, const struct service_spec *to,
			  struct err *e);
/* Warns if `s`, as changed by an update or rollback of `old`, has sticky labels without effect. */
void control_sticky_warn(struct control *c, const struct service *old, const struct service *s,
			 bool rollback);
/* Warns about the data that stays behind on a node that is being drained or removed. */
void control_node_data_warn(struct control *c, const struct node *n, bool removed);
/* Keeps the bindings of a service that is being removed, if all managers support that. */
void control_sticky_keep(struct control *c, const struct service *s);
/* Finds a node by ID, ID prefix or hostname. Of several with that hostname, it takes the one up. */
int control_node_resolve(const struct store *s, const char *ref, const struct node **ret,
			 struct err *e);
/* Records that a user binds the slot without copying its data, or returns -EBUSY. */
int control_slot_rebind(struct control *c, const struct service *svc, uint64_t slot,
			const char *node, struct err *e);
/* Stores the volumes in a node's description as an object of their own. */
void control_node_volumes(struct control *c, struct node *n);
/* Returns -EBUSY if a standalone container is attached to the network. */
int control_registrations_check(const struct store *view, const char *network, struct err *e);
