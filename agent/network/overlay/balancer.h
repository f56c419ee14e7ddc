/*
 * The services of one of the managers' tables, and what the kernel was told of them. The table says
 * what comes and goes; the network's next operation takes all that has changed since the last one.
 * What a service looks like in the kernel is up to the *site*: an overlay with its virtual
 * addresses (balancer_vip.c), or the routing mesh (mesh.c).
 */
#pragma once

#include "agent/network/state/state.h"
#include "net/balance/balance.h"

struct balanced {
	char *id;
	const struct session_frontend *frontend;    /* the table's; NULL: nothing leads to it */
	LIST_OF(const struct session_peer *) tasks; /* the table's */
	size_t running;                             /* of them */
	size_t paused;                              /* of those */
	bool served;                                /* the kernel has been told of one that runs */
	struct name_holder holder;                  /* of its virtual addresses */
	bool numbered;
	uint32_t number;
	struct net_service *held[2]; /* IPv4, IPv6, as the kernel has it; operations read them */
	struct net_loads loads;      /* of the last survey, where the least used task is wanted */
	uint64_t survey_ms;          /* loop time of the next one; 0: none */
	bool dirty;
	UT_hash_handle hh;
};

/* One change on its way to the kernel. A site's own struct begins with it. */
struct balancer_work {
	struct net_change change;
	int (*run)(struct balancer_work *w, const struct net_host *h, struct err *e);
	int status;
	struct err err;
};

struct balancer_site {
	bool in_host; /* its connections are tracked in the host's namespace, not the overlay's */
	/* Fills in where it is reached, and its ends. False: it is not in ret->family. */
	bool (*describe)(struct engine_network_live *net, const struct balanced *s,
			 struct net_service *ret);
	/* The work for a change; NULL: there is nothing to do. */
	struct balancer_work *(*begin)(struct engine_network_live *net, const struct net_change *c);
	void (*end)(struct engine_network_live *net, struct balancer_work *w); /* frees it */
};
extern const struct balancer_site balancer_vip_site;

struct balancer {
	struct engine_network_live *net;
	const struct balancer_site *site;
	struct balanced *services;
	LIST_OF(struct balanced *) dirty;
	LIST_OF(struct balanced *) opening; /* those that the change under way makes `served` */
	LIST_OF(bool) numbers;              /* those that are taken */
	size_t frontends;
	bool whole;         /* it is not known what the kernel has */
	bool inherited;     /* it may have services of which this daemon never heard */
	struct err failure; /* of the last whole change */
	uint64_t again_ms;  /* loop time at which what failed is tried again; 0: none */
	bool surveying;
};

struct balancer *balancer_new(struct engine_network_live *net, const struct balancer_site *site);
/* After all entries have left. */
void balancer_free(struct balancer *b);

/* An entry of the table comes, or goes. Returns the holder of its service's names, or NULL. */
const struct name_holder *balancer_add(struct balancer *b, const struct session_peer *p);
void balancer_remove(struct balancer *b, const struct session_peer *p);
/* The entries so far are those of the last daemon, which has told the kernel of them. */
void balancer_inherit(struct balancer *b);
/* NULL: there is none. */
struct balanced *balancer_find(const struct balancer *b, const char *service);
/* It is to be described again. */
void balancer_touch(struct balancer *b, struct balanced *s);
/* As the kernel is to have it now; NULL: not at all in that family. For net_service_free(). */
struct net_service *balancer_describe(struct balancer *b, const struct balanced *s, uint8_t family);
/* The first of an entry's addresses that has this family. */
bool balancer_address_in(const struct strs *addresses, uint8_t family, struct net_ip *ret);
/* Whether the task gets new connections. A paused one does only while all are: they wait there. */
bool balanced_uses(const struct balanced *s, const struct session_peer *task);
/* The end for a task, for sites. */
struct net_backend balancer_end(const struct session_peer *task, const struct net_ip *ip,
				bool here);

/*
 * In an operation that has the network for itself: on the loop, on the pool, and on the loop. The
 * work may be NULL. The last one says false if a whole change has to follow at once.
 */
struct balancer_work *balancer_work_begin(struct balancer *b);
void balancer_work_run(struct balancer_work *w, const struct net_host *h);
bool balancer_work_end(struct balancer *b, struct balancer_work *w);

/* balancer_tick.c: what is done some time after a change */
/* Sets `*at` to a time `ms` from now, and sees to it that the balancers are looked at then. */
void balancer_later(struct balancer *b, uint64_t *at, unsigned ms);
