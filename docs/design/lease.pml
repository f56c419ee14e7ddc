/*
 * A model of the writer lease and the automatic failover. See "The lease" in volumes.md.
 *
 * The holder is the slot's node, and the granter is its standby. Time passes in ticks, and any
 * enabled step may happen next or be left out for any time. That covers hanging daemons,
 * partitions, a lost quorum and nodes that are wrongly taken for down. A node may get any list of
 * orders that the store has ever had, and the leader any result that a node has ever reported.
 * Daemons restart and hosts lose power between any two steps. Raft is taken as correct. Once, either
 * the holder loses its file, or the only manager starts from a copy that lacks the failover's end.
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
 *
 * With SHUTDOWNS, either host may shut down, and with DRAINS the leader may stop the task; see "The
 * last copy". There is one lease, and no file or state is lost. The holder's own record of its
 * shutdown is left out, so the granter's must suffice. No automatic failover may begin with a copy
 * that is older than a clean stop. A shutdown counts until the next boot, if the granter has
 * acknowledged it or is off, and had not reported a lapse before. Anything else is a partition.
 *
 * With SHUTDOWNS, these allow two writers:
 *
 *   EARLY_RETURN       the holder returns the lease while a writer runs
 *   START_IN_SHUTDOWN  a container starts during the shutdown
 *
 * With SHUTDOWNS, these lose writes:
 *
 *   UNANNOUNCED        the writers stop before the granter has heard of the shutdown
 *   UNSTORED_NOTICE    the granter acknowledges that before it has stored it
 *   UNSTORED_ABSENCE   the granter shuts down without storing that
 *   LAPSE_IN_SHUTDOWN  it reports a lapse although it knows of a shutdown
 *   RETURN_WITHOUT_COPY  the holder returns the lease as soon as the writers have exited
 *   OLD_FINAL_PASS     a pass that began before they exited counts as the final copy
 *   REGRANTED          the granter grants a lease that was returned
 *   UNSTORED_RETURN    it reports a return before it has stored it
 *
 * With DRAINS, these lose writes:
 *
 *   REPORTED_STOP      a stop counts only once the node has reported it
 *   EARLY_LAST_COPY    the leader orders the last copy before the task has ended
 *   OLD_LAST_PASS      a pass that began before that order counts as the last copy
 */
#define LEASE 3   /* LIMIT_WRITER_LEASE_MS */
#define KILL 1    /* the longest time from a deadline until the container is dead */
#define OVERDUE 1 /* LIMIT_WRITER_OVERDUE_MS is reached when this much of a grant remains */
#ifdef NO_MARGIN
#define SAFE LEASE
#else
#define SAFE (LEASE + KILL)
#endif
#if defined(SHUTDOWNS) || defined(DRAINS)
#define PLANNED
#define LEASES 1
#define VERSIONS 4
#else
#define LEASES 2
#define VERSIONS 6
#endif
#define BIT(n) (1 << (n))

mtype = { NONE, REQUESTED, HELD, INSTALLING, COMMITTED, QUORUM, STANDBY, STOPPING, COPYING, COPIED };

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
#ifdef PLANNED
bool mishap = true;
#else
bool mishap;   /* the file or the state has been lost */
#endif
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

/* The granter's sets of leases: those with a shutdown, and those that were returned. */
byte noticed, stored_noticed, returned, stored_returned;
byte lapse_reports, return_reports;
bool h_leaving, g_off; /* the holder's host shuts down; the granter's has done so */
bool acknowledged;     /* the granter has acknowledged the shutdown */
mtype last_copy = NONE; /* in the store */
bool stop_reported, last_reported;
/* The pass in progress: whether it is the last copy, the final one, or older than some write. */
bool pass, pass_last, pass_final, pass_old;
bool pass_before_stop; /* it began before the latest clean stop */
bool final_sent;
/* Only for the assertions: the copy lacks a write, and that write preceded a clean stop. */
bool unsent = true, predates_stop, lossless;

#ifdef PLANNED
#define WRITTEN unsent = true; pass_old = pass
#define MAY_FAIL_OVER ((lapse_reports | return_reports) & BIT(lease) && !OWED)
#else
#define WRITTEN skip
#define MAY_FAIL_OVER true
#endif
#ifdef REPORTED_STOP
#define OWED (last_copy == COPYING)
#else
#define OWED (last_copy == STOPPING || last_copy == COPYING)
#endif
#ifdef START_IN_SHUTDOWN
#define MAY_START true
#else
#define MAY_START (!h_leaving)
#endif
#ifdef REGRANTED
#define MAY_GRANT (!g_off)
#else
#define MAY_GRANT (!g_off && !(returned & BIT(request)) && (h_leaving || !(noticed & BIT(request))))
#endif

inline pass_end()
{
	pass = false; pass_last = false; pass_final = false; pass_old = false;
	pass_before_stop = false
}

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
	mishap = true; lease = lease_at[v]; state = (lease -> HELD : NONE); \
	operation = (operation_at[v] == INSTALLING -> INSTALLING : NONE); \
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
	/* Any decision of standby_step(), such as another standby. */
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && lease && MAY_END -> lease_end() }
	/* One writer depends neither on `lapsed` nor on the node's state. The latter is left out. */
#ifdef UNHELD_FAILOVER
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && lease ->
#else
	:: d_step { ANY_FAILURE && ROOM && operation == NONE && state == HELD && MAY_FAIL_OVER ->
#endif
#if !defined(EARLY_RETURN) && !defined(START_IN_SHUTDOWN) /* or this would fail first */
		assert(!predates_stop);
		lossless = (return_reports & BIT(lease)) != 0;
#endif
		operation = INSTALLING; orders_change() }
	:: d_step { ROOM && operation == INSTALLING && MAY_END -> /* it fails */
		operation = NONE; lossless = false; lease_end() }
	:: d_step { ROOM && operation == INSTALLING && (installed & BIT(version)) ->
		assert(!lossless || !unsent);
		operation = COMMITTED; promoted = true; orders_change() }
	:: RESTORE(0) :: RESTORE(1) :: RESTORE(2)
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
	:: d_step { !writes && !retired && !doubts && (!bound || valid) && MAY_START ->
#endif
		WRITTEN;
		writes = true; armed = valid && bound; deadline = (armed -> valid + KILL : 0) }
	:: d_step { ANY_FAILURE && writes -> writes = false; armed = false; deadline = 0 }
	/* A restart of the daemon. With the step above, it is a reboot. */
	:: d_step { ANY_FAILURE ->
#ifdef SHUTDOWNS
		h_leaving = false; acknowledged = false; final_sent = false; predates_stop = false;
#endif
		pass_end();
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
	:: d_step { ALIVE && request && request == GRANTS(g_version) && !granted && MAY_GRANT ->
		granted = true; unsafe = SAFE }
	:: d_step { operation_at[g_version] == INSTALLING && !(installed & BIT(g_version)) &&
#ifndef UNSTORED_INSTALL
		    g_stored_version == g_version &&
#endif
		    (!unsafe || !lease_at[g_version]) ->
		installed = installed | BIT(g_version) }
	:: d_step { ANY_FAILURE ->
		g_version = g_stored_version; noticed = stored_noticed; returned = stored_returned;
		g_off = false;
#ifdef FORGOTTEN_GRANT
		unsafe = 0
#else
		unsafe = SAFE
#endif
	}
	od
}

#ifdef PLANNED
#define G_LEASE GRANTS(g_version)
#define CONNECTED (!g_off && H_LEASE && H_LEASE == G_LEASE)

/* agent/mover/shutdown.c and send.c, the granter's part in them, and last_copy_step(). */
active proctype planned()
{
	do
	:: d_step { !pass -> pass = true; pass_old = writes;
		pass_last = (last_copy == COPYING); pass_final = (h_leaving && !writes) }
	:: d_step { pass && !g_off && operation_at[g_version] == NONE ->
#ifdef OLD_FINAL_PASS
		pass_final = (h_leaving && !writes);
#endif
#ifdef OLD_LAST_PASS
		pass_last = (last_copy == COPYING);
#endif
#ifdef EARLY_RETURN
		pass_final = h_leaving;
#endif
		unsent = pass_old; predates_stop = predates_stop && pass_before_stop;
		last_reported = last_reported || pass_last; final_sent = final_sent || pass_final;
		pass_end() }
#ifdef LAPSE_IN_SHUTDOWN
	:: d_step { !g_off && G_LEASE && !unsafe ->
#else
	:: d_step { !g_off && G_LEASE && !unsafe && !(noticed & BIT(G_LEASE)) ->
#endif
		lapse_reports = lapse_reports | BIT(G_LEASE) }
#ifdef SHUTDOWNS
	:: d_step { !h_leaving -> h_leaving = true }
	:: d_step { h_leaving && CONNECTED -> noticed = noticed | BIT(G_LEASE) }
	:: d_step { !g_off -> stored_noticed = noticed; stored_returned = returned }
#ifdef UNSTORED_NOTICE
	:: d_step { h_leaving && CONNECTED && noticed & BIT(G_LEASE) -> acknowledged = true }
#else
	:: d_step { h_leaving && CONNECTED && stored_noticed & BIT(G_LEASE) -> acknowledged = true }
#endif
#ifdef UNANNOUNCED
	:: d_step { h_leaving && writes && CONNECTED ->
#else
	:: d_step { h_leaving && writes && (acknowledged || g_off) ->
#endif
		writes = false; armed = false; deadline = 0; pass_before_stop = pass;
		predates_stop = lease && lease == G_LEASE && lease == H_LEASE && !(lapse_reports & BIT(lease)) }
#ifdef RETURN_WITHOUT_COPY
	:: d_step { h_leaving && !writes && CONNECTED ->
#else
	:: d_step { final_sent && CONNECTED ->
#endif
		noticed = noticed | BIT(G_LEASE); returned = returned | BIT(G_LEASE); unsafe = 0 }
#ifdef UNSTORED_RETURN
	:: d_step { !g_off -> return_reports = return_reports | returned }
#else
	:: d_step { !g_off -> return_reports = return_reports | stored_returned }
#endif
	:: d_step { !g_off && G_LEASE && g_stored_version == g_version -> g_off = true;
#ifndef UNSTORED_ABSENCE
		noticed = noticed | BIT(G_LEASE); stored_noticed = noticed; stored_returned = returned
#endif
	}
#else
	:: d_step { last_copy == NONE && operation == NONE -> last_copy = STOPPING }
	:: d_step { last_copy != NONE && !stop_reported ->
		predates_stop = writes; pass_before_stop = pass; stop_reported = true;
		writes = false; armed = false; deadline = 0 }
#ifdef EARLY_LAST_COPY
	:: d_step { last_copy == STOPPING -> last_copy = COPYING }
#else
	:: d_step { last_copy == STOPPING && stop_reported -> last_copy = COPYING }
#endif
	:: d_step { last_copy == COPYING && last_reported -> last_copy = COPIED }
#endif
	od
}
#endif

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
