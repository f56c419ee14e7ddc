/*
 * Feature levels.
 *
 * They gate state that older managers would ignore. A swarm stays at the lowest level among its
 * managers until all of them are upgraded.
 */
#pragma once

#define FEATURE_REMOVED_NODES 2u   /* objects of KIND_REMOVED_NODE */
#define FEATURE_NETWORKING 3u      /* virtual IPs, the routing mesh and related features */
#define FEATURE_RECONCILE 4u       /* sticky placement, and image IDs in templates */
#define FEATURE_TASK_OPTIONS 5u    /* see task_features.h */
#define FEATURE_INGRESS 5u         /* the ingress network */
#define FEATURE_ACCESS 6u          /* API tokens and the audit log */
#define FEATURE_KEY_ROTATION 6u    /* autolock, root rotation and external CAs */
#define FEATURE_SECRET_ROTATION 6u /* secrets and configs with successors */
#define FEATURE_STICKY_BINDINGS \
	7u /* sticky bindings that are set by request and outlive their service */
#define FEATURE_ISOLATED_TASKS 7u /* task_spec.isolated */
#define FEATURE_GO_TEMPLATES 7u   /* templates with more than fields and conditions */
#define FEATURE_ONE_OFF 7u        /* one-off jobs */
#define FEATURE_SECRET_ENV 7u     /* secrets as environment variables */
#define FEATURE_PORT_ADDRESSES 7u /* entries of shoal.publish.on that name ports */
#define FEATURE_WEBHOOK 7u        /* the object of KIND_WEBHOOK */
#define FEATURE_HISTORY 7u        /* rolling back to a numbered version */
#define FEATURE_TRANSFERS 7u      /* a node serves transfers (model/wire/transfer.h) */
#define FEATURE_USERNS 7u         /* shoal.userns */
#define FEATURE_AFFINITY 7u       /* shoal.placement.with and shoal.placement.avoid */
#define FEATURE_PROBES 7u         /* probe labels, readiness and shoal.dns.unready */
#define FEATURE_NETPOLICY 7u      /* shoal.allow-from and shoal.allow-to */
#define FEATURE_DEPLOYMENTS 7u    /* canaries and the progress deadline */
#define FEATURE_STACKS 7u         /* stored stacks, and compressed batches */
#define FEATURE_PROXY 7u          /* the HTTP proxy, its routes and its certificates */
#define FEATURE_OIDC 7u           /* objects of KIND_OIDC_RULE */
#define FEATURE_TOKEN_UPDATES 7u  /* updates of tokens, their last use, and stack patterns */
#define FEATURE_QUOTAS 7u         /* objects of KIND_QUOTA, and task.quota */
#define FEATURE_SAFE_UPDATES 8u   /* last good versions, drain orders and job limits */
#define FEATURE_SORTED_CHAINS 8u  /* certificates of the proxy that managers must repair */
#define FEATURE_SELF_SERVICE 8u   /* transfers for stacks, and the owner claims of OIDC rules */
#define FEATURE_RELATIVE_PEERS 8u /* policy rules that begin with "./" */
#define FEATURE_SLOT_DATA 8u      /* moves, backups and standby copies of volumes */
#define FEATURE_ROUTE_OPTIONS 8u  /* response headers, compression and rate limits of routes */
#define FEATURE_DNS_CHALLENGE 8u  /* acme_settings.dns, and the records of its challenges */
#define FEATURE_NAMED_ROUTES 8u   /* several routes of a service, and TLS to its tasks */
#define FEATURE_PROXY_FRONT 8u    /* trusted proxies and the other settings of the frontends */
#define FEATURE_FOLLOW 8u         /* following a git branch, or an image's tag */
#define FEATURE_SSO 8u            /* OIDC rules for people */
#define FEATURE_PUBLISH_ON 8u     /* the default for shoal.publish.on, and mixed entries */
#define FEATURE_EXPIRY 8u         /* stacks that expire, and the deletion of their volumes */
#define FEATURE_LOG_ARCHIVE 8u    /* a node keeps the logs of removed tasks */
#define FEATURE_OIDC_PROVIDERS 9u /* objects of KIND_OIDC_PROVIDER, and their new settings */
#define FEATURE_COMMIT_INPUTS 9u  /* a commit changes only what it changes */
#define FEATURE_VOLUME_GROUPS 9u  /* slots that share volumes are moved and replaced together */
#define FEATURE_LAST_COPY 9u      /* the standby copy that follows a clean stop */
#define FEATURE_KEPT_RESTORE 9u   /* restoring a slot from its kept volumes */
#define FEATURE_FOLLOW_SETUP 9u   /* variables, logins and expiry of a followed stack */
#define FEATURE_BACKUP_KEYS 9u    /* superseded keys of the backup repository */
#define FEATURE_IMAGE_BACKUPS 9u  /* images in the backup repository */
#define FEATURE_RESTORE_FROM 9u   /* restoring a slot from another service's snapshot */
#define FEATURE_REHEARSAL 9u      /* a repository that the swarm only reads */
#define FEATURE_BACKUP_CHECKS 9u  /* stored checks, append-only, and what a backup covers */
#define FEATURE_AMENDMENTS 9u     /* versions of a stack for changes of single services */
#define FEATURE_VERIFICATION 9u   /* the verification of backups */
#define FEATURE_TRUSTED_TASKS 9u  /* services that the proxy trusts to name clients */
#define FEATURE_KEPT_LOGS 9u      /* KIND_REMOVED_SERVICE, and time ranges of the access log */
#define FEATURE_SHIPPED_FILES 9u  /* mounts of shipped files (shipped.h) */
#define FEATURE_PEOPLE 9u         /* the request that removes a person */
#define FEATURE_DNS_RECORDS 9u    /* address records that follow the healthy nodes */
#define FEATURE_ENCRYPT_ALL 9u    /* all traffic between nodes is encrypted */
#define FEATURE_DATA_DEFAULTS 10u /* data is bound and backed up without a label */
#define FEATURE_SAFE_ACCESS 10u   /* lasting revocation, host routes and link-local access */
#define FEATURE_ATTACHED_RUN 10u  /* one-off tasks whose streams go to a client */
#define FEATURE_LEVEL 10u         /* the level of this version */
