/*
 * A model of generations, copies and take-overs. See membership.md, whose invariants have the same
 * numbers as here.
 *
 * Three managers form generation 0, and a fourth host can receive a copy of a manager's directory.
 * Any enabled step may happen next, so every partition, delay and crash between steps is covered.
 * Operators may recover on any manager at any time, because a partition can hide the quorum from
 * the preflight checks.
 *
 * Raft is abstracted. A log is a set of client writes, and one step elects a leader in a majority,
 * replicates a write to that majority and acknowledges it. Uncommitted entries are not modelled.
 *
 * Defining one of these macros puts a fault in, and spin must then find a counterexample:
 *
 *   BLIND_RECOVERY   a manager steps down without comparing logs
 *   SINGLE_READ      a manager compares logs only before it stops
 *   COPY_VOTES       a manager that was restored from an old copy votes
 *   COPY_TAKES_OVER  managers follow a recovery from a copy
 *   TAKEOVER_RIVAL   a take-over has no rank
 */
#define VOTERS 3
#define CLONE 3 /* the fourth host */
#define HOSTS 4
#define GENERATIONS 3
#define WRITES 2
#define BIT(n) (1 << (n))

mtype = { SAME, TAKEOVER, NEWER, OLDER, RIVAL, RUNNING, COMPARED, STOPPED };

typedef Generation {
	byte number;
	byte rank;      /* `takeover` in struct generation */
	byte parent;
	byte ancestors; /* a set of generations */
	byte numbers;   /* the set of their numbers */
	byte base;      /* the writes that it started with */
	bool from_copy
};

typedef Host {
	bool manager;
	bool copy;    /* its directory is a copy that the swarm has not accepted */
	byte gen;
	byte log;     /* a set of writes */
	byte left;    /* the set of generations that it has left */
	mtype phase;  /* how far it is in swarm_yield.c */
	byte target   /* the generation that it compares its log with */
};

Generation generation[GENERATIONS];
Host host[HOSTS];
byte generations = 1, writes;
byte acknowledged;    /* the writes that clients know to be committed */
byte committed;       /* those of generation 0 */
bool cloned, reverted, recovered, taken_over; /* what operators have done */

/* Variables that last for one step. They are not part of the state. */
hidden byte child, kept, theirs, i;
hidden int copied;
hidden mtype order;

#define ORIGINAL(h) (host[h].manager && host[h].gen == 0)
#ifdef COPY_VOTES
#define HELD(h) false
#else
#define HELD(h) host[h].copy /* swarm_clone_is_held() */
#endif
#define VOTES(h) (ORIGINAL(h) && !HELD(h) && host[h].phase != STOPPED)
#define CONTAINS(a, b) (((a) & (b)) == (b))
#define IS_ANCESTOR(a, g) (generation[g].ancestors & BIT(a))
/* is_descendant() in generation.c */
#define DESCENDS(g, a) \
	(generation[g].number > generation[a].number && (!(generation[g].numbers & BIT(generation[a].number)) || IS_ANCESTOR(a, g)))

/* generation_compare() */
inline compare(own, other)
{
	if
	:: own == other -> order = SAME
#ifndef TAKEOVER_RIVAL
	:: generation[own].rank < generation[other].rank -> order = TAKEOVER
	:: generation[own].rank > generation[other].rank -> order = OLDER
#endif
	:: else -> order = (DESCENDS(other, own) -> NEWER : (DESCENDS(own, other) -> OLDER : RIVAL))
	fi
}

/* Finds the successor of `own` among the ancestors of `g`, and whether a copy lies between them. */
inline trace_back(g, own)
{
	child = g;
	copied = generation[child].from_copy;
	do
	:: generation[child].parent == own -> break
	:: else -> child = generation[child].parent; copied = copied || generation[child].from_copy
	od
}

/* swarm_generation_follow() */
inline follow(h, g)
{
	host[h].left = host[h].left | BIT(host[h].gen);
	assert(!(host[h].left & BIT(g))); /* invariant 5 */
	host[h].gen = g;
	host[h].manager = false;
	host[h].log = 0;
	host[h].phase = RUNNING;
	host[h].target = 0
}

/* The negation of revive_has_newer_writes() */
#ifdef BLIND_RECOVERY
#define LOSES_NOTHING(h) true
#else
#define LOSES_NOTHING(h) CONTAINS(generation[child].base, host[h].log)
#endif

/* swarm_yield(), up to the end of its first read */
inline yield_begin(h, g)
{
	trace_back(g, host[h].gen);
#ifdef COPY_TAKES_OVER
	copied = false;
#endif
	if
	:: !copied && LOSES_NOTHING(h) -> host[h].phase = COMPARED; host[h].target = g
	:: else
	fi
}

/* second_read_done() */
inline yield_end(h)
{
	theirs = host[h].target;
	trace_back(theirs, host[h].gen);
	if
#ifdef SINGLE_READ
	:: true ->
#else
	:: LOSES_NOTHING(h) ->
#endif
		assert(!copied); /* invariant 3 */
		follow(h, theirs)
	:: else -> host[h].phase = RUNNING; host[h].target = 0
	fi
}

/* swarm_generation_check(): host h receives the card of a manager of generation g. */
inline meet(h, g)
{
	compare(host[h].gen, g);
	if
	:: order == TAKEOVER || (order == NEWER && !host[h].manager) -> follow(h, g)
	:: order == NEWER && host[h].manager && host[h].phase == RUNNING && IS_ANCESTOR(host[h].gen, g) ->
		yield_begin(h, g)
	:: else
	fi
}

/* swarm_found(). The preflight has reached host `seen`, and the clock adds nothing to the rank. */
inline recover(h, force, seen)
{
	child = generations;
	i = host[h].gen;
	generation[child].parent = i;
	generation[child].ancestors = generation[i].ancestors | BIT(i);
	generation[child].numbers = generation[i].numbers | BIT(generation[i].number);
	generation[child].base = host[h].log;
	generation[child].from_copy = host[h].copy && !force;
	generation[child].number = generation[i].number + 1;
	generation[child].rank = generation[i].rank;
	if
	:: force -> /* swarm_preflight_number() */
		i = host[seen].gen;
		generation[child].number = (generation[i].number < generation[child].number -> generation[child].number : generation[i].number + 1);
		generation[child].rank = (generation[i].rank < generation[child].rank -> generation[child].rank : generation[i].rank) + 1;
		taken_over = true;
		compare(i, child);
		assert(order == TAKEOVER) /* invariant 4 */
	:: else -> recovered = recovered || !host[h].copy
	fi;
	host[h].left = host[h].left | BIT(host[h].gen);
	host[h].gen = child;
	host[h].copy = false;
	host[h].phase = RUNNING;
	host[h].target = 0;
	generations++
}

/* Invariant 1: each acknowledged write is in a swarm that has its quorum. */
inline check_writes()
{
	kept = 0;
	for (i : 0 .. HOSTS - 1) {
		if
		:: i < VOTERS && ORIGINAL(i) && ORIGINAL(0) + ORIGINAL(1) + ORIGINAL(2) > VOTERS / 2 ->
			kept = kept | host[i].log
		:: host[i].manager && host[i].gen > 0 && !host[i].copy -> kept = kept | host[i].log
		:: else
		fi
	}
	assert(CONTAINS(kept, acknowledged) || taken_over || (reverted && recovered))
}

inline write(h)
{
	host[h].log = host[h].log | BIT(writes);
	acknowledged = acknowledged | BIT(writes);
	writes++
}

/* Chooses two hosts and one step that involves them. A step that is not enabled is skipped. */
inline step(a, b)
{
	if
	/* Generation 0 elects a, and commits a write on a and b. */
	:: a != b && a < VOTERS && b < VOTERS && VOTES(a) && VOTES(b) && CONTAINS(host[a].log, host[b].log) &&
	   writes < WRITES ->
		d_step {
			assert(CONTAINS(host[a].log, committed)); /* invariant 2 */
			write(a);
			host[b].log = host[a].log;
			committed = host[a].log
		}
	/* The third manager catches up. If it is held, it joins as a new Raft member. */
	:: a != b && a < VOTERS && b < VOTERS && VOTES(a) && VOTES(b) && host[a].log == committed &&
	   ORIGINAL(3 - a - b) && host[3 - a - b].phase != STOPPED ->
		host[3 - a - b].log = committed;
		host[3 - a - b].copy = false
	/* The only manager of a recovered swarm commits a write. */
	:: a == b && host[a].manager && host[a].gen > 0 && !host[a].copy && host[a].phase != STOPPED &&
	   writes < WRITES ->
		write(a)

	/* An operator copies a manager's directory to the fourth host, or restores an old copy in place. */
	:: b == CLONE && !cloned && host[a].manager ->
		cloned = true;
		host[b].manager = true;
		host[b].copy = true;
		host[b].gen = host[a].gen;
		host[b].log = host[a].log
	:: a == b && a < VOTERS && !reverted && ORIGINAL(a) && host[a].phase == RUNNING ->
		reverted = true;
		host[a].copy = true;
		host[a].log = 0

	/* An operator runs `swarm recover`, without or with --force. */
	:: a == b && host[a].manager && host[a].phase != STOPPED && generations < GENERATIONS ->
		d_step { recover(a, false, a) }
	:: host[a].manager && host[a].phase != STOPPED && generations < GENERATIONS ->
		d_step { recover(a, true, b) }

	/* A node receives a manager's card, stops for the second read, or finishes that read. */
	:: (a < VOTERS || cloned) && host[b].manager && host[a].gen != host[b].gen && host[a].phase != STOPPED ->
		d_step { theirs = host[b].gen; meet(a, theirs) }
	:: a == b && host[a].phase == COMPARED -> host[a].phase = STOPPED
	:: a == b && host[a].phase == STOPPED -> d_step { yield_end(a); skip }
	:: else
	fi
}

active proctype swarm()
{
	byte a, b;

	d_step {
		for (a : 0 .. HOSTS - 1) {
			host[a].manager = a < VOTERS;
			host[a].phase = RUNNING
		}
		a = 0
	}
	do
	:: atomic {
		select(a : 0 .. 3);
		select(b : 0 .. 3);
		step(a, b);
		d_step { check_writes(); a = 0; b = 0 }
	}
	od
}
