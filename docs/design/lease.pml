/*
 * A model of the writer lease and the automatic failover. See "The lease" in volumes.md.
 *
 * The holder is the slot's node, and the granter is its standby. Time passes in ticks, and any
 * enabled step may happen next or be left out for any time. That covers hanging daemons,
 * partitions, a lost quorum and nodes that are wrongly taken for down. A node may get any list of
 * orders that the store has ever had, and the leader any result that a node has ever reported.
 * Daemons restart and hosts lose power between any two steps. Raft is taken as correct. Once, either
 * the holder loses its file, or the only manager starts from a copy that lacks the failover.
 *
 * Defining one of these macros removes a safeguard, and spin must then find two writers:
 *
 *   NO_MARGIN          the granter does not allow for the time that a kill takes
 *   FROM_RESPONSE      a grant counts from its arrival
 *   UNSTORED_BINDING   the holder reports success before it has stored that it is bound
 *   UNARMED_SHIM       it reports success before the shim has the deadline
 *   FREE_START         a container starts without a valid lease
 *   EARLY_RELEASE      the holder releases the shim when it reports a failure
 *   UNHELD_FAILOVER    the controller fails over while the lease is only requested
 *   END_IN_FAILOVER    a failure ends the lease during a failover
 *   ANY_RESULT         the leader records results of earlier leases
 *   OLD_ORDERS         the holder accepts orders of a lower version
 *   UNSTORED_INSTALL   the granter installs before it has stored that it grants no more
 *   FORGOTTEN_GRANT    a restarted granter assumes that it has granted nothing
 *   RELEASE_UNRETIRED  the holder releases the shim before the diverged volumes are renamed
 *   FORGOTTEN_BINDING  a holder that has lost its file starts containers at once
 *   OBEYED_COPY        the nodes accept orders from a state that lacks what they have seen
 *   UNHEARD_STANDBY    a restarted only manager ends a lease before it has heard from the standby
 *
 * With ONE_FAILURE, all parties are prompt, but either the quorum or the standby may be lost. The
 * task must then keep running. That fails with:
 *
 *   NEVER_ENDED        the leader ignores the holder's failure
 */
#define LEASE 3   /* LIMIT_WRITER_LEASE_MS */
#define KILL 1    /* the longest time from a deadline until the container is dead */
#define OVERDUE 1 /* LIMIT_WRITER_OVERDUE_MS is reached when this much of a grant remains */
#ifdef NO_MARGIN
#define SAFE LEASE
#else
#define SAFE (LEASE + KILL)
#endif
#define LEASES 2
#define VERSIONS 6
#define BIT(n) (1 << (n))

mtype = { NONE, REQUESTED, HELD, INSTALLING, COMMITTED, QUORUM, STANDBY };

/* The store. Each change of the orders has a new version. */
mtype state = NONE, operation = NONE;
byte lease, leases, version;
byte lease_at[VERSIONS];
mtype operation_at[VERSIONS];
#define HOLDS(v) (operation_at[v] == COMMITTED -> 0 : lease_at[v])
#define GRANTS(v) (operation_at[v] == INSTALLING || operation_at[v] == COMMITTED -> 0 : lease_at[v])

/* The results that have been reported: sets of leases, and of versions. */
byte succeeded, failed, installed;

/* The holder. `bound` and `binding` name a lease; times are the ticks that remain. */
byte h_version, h_stored_version, binding, bound, stored_bound;
byte valid;      /* of its latest grant */
byte asked;      /* of the grant that it has requested */
byte request;    /* the lease of that request, until the response */
bool granted;    /* the granter has responded to it */
bool retired;    /* the volumes are renamed */
bool doubts;     /* it has lost its file, and starts no container */
bool heard;      /* it has had orders since it lost the file and last started */

/* The shim. */
bool writes = true, armed;
byte deadline; /* the ticks until the container is certainly dead */

/* The granter. */
byte g_version, g_stored_version;
byte unsafe; /* until no grant can be valid */

/* The old copy lacks the versions between `copied` and `restored`. */
byte copied, restored;
bool vouched;  /* since then, the granter has reported the lease */
bool mishap;   /* the file or the state has been lost */
bool promoted; /* the task runs on the standby */
#ifdef OBEYED_COPY
#define OBEYS(own, v) true
#else
#define OBEYS(own, v) (v < restored || own <= copied || own >= restored)
#endif
#ifdef UNHEARD_STANDBY
#define MAY_END true
#else
#define MAY_END (!restored || vouched)
#endif

/* With ONE_FAILURE: what is lost, and whether nothing more is before the next tick. */
mtype lost = NONE;
bool calm;

inline orders_change()
{
	version++;
	lease_at[version] = lease;
	operation_at[version] = operation
}

inline lease_end()
{
	state = NONE;
	lease = 0;
	orders_change()
}

#ifdef OLD_ORDERS
#define H_ACCEPTS(v) (v != h_version)
#else
#define H_ACCEPTS(v) (v > h_version)
#endif
#ifdef ONE_FAILURE
#define TICKS timeout
#define ANY_FAILURE false
#else
#define TICKS true
#define ANY_FAILURE true
#endif
#define LEADS (lost != QUORUM)
#define ROOM (version + 1 < VERSIONS)
#define H_LEASE HOLDS(h_version)

#ifdef ANY_RESULT
#define REPORTED(set) (set != 0)
#else
#define REPORTED(set) (set & BIT(lease))
#endif

#define RESTORE(v) d_step { ROOM && promoted && !mishap -> \
	mishap = true; lease = lease_at[v]; state = (lease -> HELD : NONE); operation = NONE; \
	orders_change(); copied = v; restored = version }

/* The leader: lease_record(), volumes_failover.c and volumes_operation.c. */
active proctype leader()
{
	do
	:: d_step { LEADS && ROOM && operation == NONE && !lease && leases < LEASES ->
		leases++; lease = leases; state = REQUESTED; orders_change() }
	:: d_step { LEADS && operation == NONE && state == REQUESTED && REPORTED(succeeded) ->
		state = HELD }
#ifndef NEVER_ENDED
#ifdef END_IN_FAILOVER
	:: d_step { LEADS && ROOM && lease && REPORTED(failed) -> lease_end() }
#else
	:: d_step { LEADS && ROOM && operation == NONE && lease && REPORTED(failed) && MAY_END ->
		lease_end() }
#endif
#endif
	/* The label is removed, or the quorum would need one of the nodes. */
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && lease && !restored -> lease_end() }
	/* Safety depends neither on `lapsed` nor on the node's state, so both are left out. */
#ifdef UNHELD_FAILOVER
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && lease ->
#else
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && state == HELD ->
#endif
		operation = INSTALLING; orders_change() }
	:: d_step { ROOM && operation == INSTALLING && MAY_END -> /* it fails */
		operation = NONE; lease_end() }
	:: d_step { ROOM && operation == INSTALLING && (installed & BIT(version)) ->
		operation = COMMITTED; promoted = true; orders_change() }
	:: RESTORE(0) :: RESTORE(1)
	:: d_step { restored && lease && GRANTS(g_version) == lease -> vouched = true }
	od
}

#define H_ORDERS(v) d_step { LEADS && v <= version && H_ACCEPTS(v) && OBEYS(h_version, v) && \
	(!doubts || heard) -> \
	h_version = v; request = 0; granted = false; asked = 0 }

/* agent/mover/lease_hold.c, and the starts of agent/container. */
active proctype holder()
{
	do
	:: H_ORDERS(0) :: H_ORDERS(1) :: H_ORDERS(2) :: H_ORDERS(3) :: H_ORDERS(4) :: H_ORDERS(5)
	:: d_step { h_stored_version != h_version || stored_bound != binding ->
		h_stored_version = h_version; stored_bound = binding }
	/* A new lease waits until the last one is released. A request replaces an unanswered one. */
	:: d_step { H_LEASE && (!binding || binding == H_LEASE) && asked < LEASE && valid < LEASE ->
		request = H_LEASE; granted = false; asked = LEASE }
	:: d_step { granted ->
#ifdef FROM_RESPONSE
		valid = LEASE;
#else
		valid = asked;
#endif
		binding = request; request = 0; granted = false; asked = 0 }
#ifdef UNSTORED_BINDING
	:: d_step { binding && !bound -> bound = binding }
#else
	:: d_step { binding && !bound && stored_bound == binding -> bound = binding }
#endif
	:: d_step { bound && writes && valid && (!armed || deadline != valid + KILL) ->
		armed = true; deadline = valid + KILL }
#ifdef UNARMED_SHIM
	:: d_step { bound && bound == H_LEASE && !(succeeded & BIT(bound)) ->
#else
	:: d_step { bound && bound == H_LEASE && !(succeeded & BIT(bound)) && (armed || !writes) ->
#endif
		succeeded = succeeded | BIT(bound) }
	:: d_step { bound && bound == H_LEASE && !(failed & BIT(bound)) && valid <= OVERDUE ->
#ifdef EARLY_RELEASE
		armed = false; deadline = 0;
#endif
		failed = failed | BIT(bound) }
	:: d_step { operation_at[h_version] == COMMITTED && !writes && !retired -> retired = true }
#ifdef RELEASE_UNRETIRED
	:: d_step { binding && binding != H_LEASE ->
#else
	:: d_step { binding && binding != H_LEASE && (operation_at[h_version] != COMMITTED || retired) ->
#endif
		binding = 0; bound = 0; valid = 0; armed = false; deadline = 0 }
	/* The worker may not know that the task has ended, so only the lease prevents a start. */
#ifdef FREE_START
	:: d_step { !writes && !retired ->
#else
	:: d_step { !writes && !retired && !doubts && (!bound || valid) ->
#endif
		writes = true; armed = valid && bound; deadline = (armed -> valid + KILL : 0) }
	:: d_step { ANY_FAILURE && writes -> writes = false; armed = false; deadline = 0 }
	/* A restart of the daemon. With the step above, it is a reboot. */
	:: d_step { ANY_FAILURE ->
		h_version = h_stored_version; binding = stored_bound; bound = stored_bound;
		valid = 0; request = 0; granted = false; asked = 0; heard = false }
	:: d_step { ANY_FAILURE && !mishap ->
		mishap = true; h_version = 0; h_stored_version = 0;
		binding = 0; bound = 0; stored_bound = 0;
#ifndef FORGOTTEN_BINDING
		doubts = true;
#endif
		valid = 0; request = 0; granted = false; asked = 0 }
	/* A daemon's first session follows a read barrier, so its orders are the latest. */
	:: d_step { doubts && !heard ->
		heard = true; h_version = version; request = 0; granted = false; asked = 0 }
	:: d_step { doubts && heard && H_LEASE && !binding -> binding = H_LEASE }
	:: d_step { doubts && heard && bound == H_LEASE && stored_bound == bound &&
		    h_stored_version == h_version && (operation_at[h_version] != COMMITTED || retired) ->
		doubts = false; heard = false }
	od
}

#define ALIVE (lost != STANDBY)
#define G_ORDERS(v) d_step { LEADS && ALIVE && v <= version && v > g_version && \
	OBEYS(g_version, v) -> g_version = v }

/* agent/mover/lease_grant.c, and ORDER_INSTALL. */
active proctype granter()
{
	do
	:: G_ORDERS(0) :: G_ORDERS(1) :: G_ORDERS(2) :: G_ORDERS(3) :: G_ORDERS(4) :: G_ORDERS(5)
	:: d_step { ALIVE && g_stored_version != g_version -> g_stored_version = g_version }
	:: d_step { ALIVE && request && request == GRANTS(g_version) && !granted ->
		granted = true; unsafe = SAFE }
	:: d_step { operation_at[g_version] == INSTALLING && !(installed & BIT(g_version)) &&
#ifndef UNSTORED_INSTALL
		    g_stored_version == g_version &&
#endif
		    (!unsafe || !lease_at[g_version]) ->
		installed = installed | BIT(g_version) }
	:: d_step { ANY_FAILURE ->
		g_version = g_stored_version;
#ifdef FORGOTTEN_GRANT
		unsafe = 0
#else
		unsafe = SAFE
#endif
	}
	od
}

#define COUNT_DOWN(t) t = (t -> t - 1 : 0)

active proctype world()
{
	do
	:: atomic { TICKS -> d_step {
		COUNT_DOWN(valid); COUNT_DOWN(asked); COUNT_DOWN(unsafe); COUNT_DOWN(deadline);
#ifdef ONE_FAILURE
		assert(!armed || deadline > KILL);
		calm = false;
#endif
		if
		:: armed && !deadline -> writes = false; armed = false
		:: else
		fi } }
#ifdef ONE_FAILURE
	:: d_step { lost == NONE && !calm -> lost = QUORUM }
	:: d_step { lost == NONE && !calm -> lost = STANDBY }
	:: d_step { lost == NONE && !calm -> calm = true }
#endif
	/* Once the failover is committed, the task runs on the standby. */
	:: d_step { promoted && writes -> assert(!writes) }
	od
}
