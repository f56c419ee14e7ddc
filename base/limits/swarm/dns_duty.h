/*
 * Limits of the leader's duty that keeps DNS records at the healthy nodes.
 */
#pragma once

#define LIMIT_DNS_NODES 8u               /* whose addresses are in a zone */
#define LIMIT_DNS_REPORTED_NAMES 50u     /* of a zone, whose conflicts or failures are stored */
#define LIMIT_DNS_REPORTED_ADDRESSES 24u /* of such a name; if it has more, none is stored */

#define LIMIT_DNS_ELECTION_S 5u  /* after an election, until the leader changes records */
#define LIMIT_DNS_STARTING_S 15u /* for which a published node's proxy may be starting */
#define LIMIT_DNS_OUTAGE_S 60u   /* nodes that go down within this time do so together */

/* A node must be healthy for this long before it is published. */
#define LIMIT_DNS_STABLE_S 5u
#define LIMIT_DNS_RETURN_S 15u      /* the same after a failure; it doubles with each further one */
#define LIMIT_DNS_RETURN_MAX_S 600u /* up to this */
#define LIMIT_DNS_FORGET_S 1800u    /* of health, after which its failures no longer count */

#define LIMIT_DNS_FAILING_S 20u    /* until a failure is reported, and nobody waits for a removal */
#define LIMIT_DNS_LAG_S 120u       /* for which a name server that lacks a change is awaited */
#define LIMIT_DNS_LAG_NAMES 50u    /* of a zone, that the name servers are asked for */
#define LIMIT_DNS_PROPAGATION_S 5u /* for it to reach their other instances; added to the TTL */
#define LIMIT_DNS_WAIT_TTL_S 300u  /* the longest TTL that a node waits for */
#define LIMIT_DNS_NO_MANAGER_S 10u /* without a session, after which it stops waiting */

#define LIMIT_DNS_RETRY_MAX_S 60u /* between attempts after failures */
#define LIMIT_DNS_CHECK_S 300u    /* between two reads of a zone, which repair changes by others */
#define LIMIT_DNS_RECHECK_S 60u   /* the same after a change, or while a name needs the operator */
/*
 * Cloudflare allows a user 1,200 requests in 5 minutes. The duty may send this many at once, and
 * then one a second.
 */
#define LIMIT_DNS_REQUEST_BURST 300u
