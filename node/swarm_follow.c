/*
 * A host's addresses change: DHCP gives another one, the network comes up after the daemon. What
 * the user did not fix by hand follows: where a manager is found, where the tunnels of overlay
 * networks end, and on what a manager listens. Nobody else has to do anything. See swarm_impl.h.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define LOOK_MS 500    /* between two looks at this host's addresses */
#define LISTEN_MS 1000 /* between two tries to listen */
/*
 * Looks that have to find the same: while a network comes up there are passing addresses. More of
 * them where the user may have named the one that is missing, which may come back.
 */
#define LOOKS 2
#define LOOKS_NAMED 60

/* Listening */

/* An interface that was named for it may have another address by now. */
static void listen_resolve(struct swarm *s)
{
	const char *given = s->state.listen_given;
	char *now = NULL;

	if (!given || !*given || swarm_listen_address(given, &now, NULL) < 0)
		return;
	free(s->state.listen_addr);
	s->state.listen_addr = now;
}

static int listen_try(struct swarm *s, struct err *e)
{
	listen_resolve(s);
	return swarm_listener_open(s, &s->listener, e);
}

static void follow_listen_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, listening);
	struct err e = ERR_INIT;

	if (listen_try(s, &e) < 0) {
		s->listen_err = e;
		world_timer_start(&s->world, t, LISTEN_MS);
		return;
	}
	s->listen_err = ERR_INIT;
	log_info("this manager listens on %s now", s->state.listen_addr);
}

int swarm_listen(struct swarm *s, struct err *e)
{
	int rc = listen_try(s, e);

	if (rc == 0 || s->done) /* who has just asked for it is told */
		return rc;
	log_warn("this manager cannot be reached yet: %s; it is retried every second, and the rest "
		 "of the daemon keeps working",
		 err_text(e));
	s->listen_err = *e;
	world_timer_start(&s->world, &s->listening, LISTEN_MS);
	return 0;
}

int swarm_own_manager(const struct swarm *s, char ret[STREAM_ADDRESS_MAX])
{
	const char *at = s->listener ? stream_listener_address(s->listener) : NULL;

	if (!at)
		return -ENOENT;
	if (strncmp(at, "0.0.0.0:", 8) == 0)
		(void)snprintf(ret, STREAM_ADDRESS_MAX, "127.0.0.1:%s", at + 8);
	else if (strncmp(at, "[::]:", 5) == 0)
		(void)snprintf(ret, STREAM_ADDRESS_MAX, "[::1]:%s", at + 5);
	else
		(void)snprintf(ret, STREAM_ADDRESS_MAX, "%s", at);
	return 0;
}

/* Following */

static bool follow_is_given(const char *text)
{
	return text && *text;
}

/* By which address this host is known: a manager's to the others, else that of its tunnels. */
static char *host_known(const struct swarm_state *state)
{
	char *ip = swarm_address_ip(str_or_empty(state->advertise_addr));

	if (*ip && state->role == ROLE_MANAGER)
		return ip;
	free(ip);
	return xstrdup(str_or_empty(state->data_addr));
}

static const char *other_manager(const struct swarm_state *state)
{
	LIST_EACH (m, &state->managers)
		if (m->addr && m->node && strcmp(m->node, state->node) != 0)
			return m->addr;
	return NULL;
}

static int given_find(const char *given, const char *flag, char **ret, struct err *e)
{
	auto_free char *whole = NULL;
	int rc = swarm_address(given, flag, NULL, &whole, e);

	if (rc == 0)
		*ret = swarm_address_ip(whole);
	return rc;
}

/*
 * The address of this host as others see it: what was named; else the one from which the other
 * managers are reached; else, for a manager alone, the one it has as long as it is here, then the
 * only one that can be meant.
 */
static int follow_host_find(const struct swarm_state *state, char **ret, struct err *e)
{
	const char *other = other_manager(state);
	auto_free char *known = host_known(state);

	if (follow_is_given(state->advertise_given))
		return given_find(state->advertise_given, "--advertise-addr", ret, e);
	if (swarm_address_is_here(known) && (!state->given_known || !other)) {
		*ret = TAKE_PTR(known);
		return 0;
	}
	return other ? swarm_address_towards(other, ret, e)
		     : given_find("", "--advertise-addr", ret, e);
}

/*
 * Where the tunnels end: an address that this host has. The one that is advertised may be gone for
 * good, or never have been here, but in front of a router that translates it.
 */
static int data_find(const struct swarm_state *state, const char *host, char **ret, struct err *e)
{
	const char *other = other_manager(state);

	if (follow_is_given(state->data_given))
		return given_find(state->data_given, "--data-path-addr", ret, e);
	if (!state->given_known && swarm_address_is_here(state->data_addr))
		host = state->data_addr;
	if (swarm_address_is_here(host)) {
		*ret = xstrdup(host);
		return 0;
	}
	return other ? swarm_address_towards(other, ret, e)
		     : given_find("", "--data-path-addr", ret, e);
}

/* 1: something is another than is known; 0: nothing is; or why that cannot be said. */
static int follow_moved(const struct swarm_state *state, char **ret_host, char **ret_data,
			struct err *e)
{
	auto_free char *known = host_known(state);
	int rc = follow_host_find(state, ret_host, e);

	if (rc == 0)
		rc = data_find(state, *ret_host, ret_data, e);
	if (rc < 0 || !*ret_host || !*ret_data)
		return rc;
	return strcmp(*ret_data, str_or_empty(state->data_addr)) != 0 ||
	       (state->role == ROLE_MANAGER && strcmp(*ret_host, known) != 0);
}

static void moved_take(struct swarm *s, const char *host, const char *data)
{
	struct swarm_state *state = &s->state;
	struct err e = ERR_INIT;

	log_info("this host's address is %s now, that of its tunnels %s (it was %s): the swarm is "
		 "told",
		 host, data, state->data_addr ? state->data_addr : "not known");
	if (state->role == ROLE_MANAGER)
		swarm_address_set_ip(&state->advertise_addr, host);
	str_set(&state->data_addr, data);
	if (swarm_state_update(s->dir, state, &e) < 0)
		log_error("cannot save this host's new address: %s", e.msg);
	swarm_call_moved(s);
}

/* Said once: an address that was named and is not here helps nobody, and only its user knows why.
 */
static void missing_tell(struct swarm *s)
{
	if (!s->state.data_addr || swarm_address_is_here(s->state.data_addr)) {
		s->missing = ERR_INIT;
		return;
	}
	if (s->missing.code)
		return;
	(void)err_set(&s->missing, -EADDRNOTAVAIL,
		      "the address of this node's tunnels, %s, is not on this host: overlay "
		      "networks do not work here until it is%s",
		      s->state.data_addr,
		      follow_is_given(s->state.data_given) ||
				      follow_is_given(s->state.advertise_given)
			      ? ". It was named when this node came into its swarm; if the host "
				"must have another for good, leave the swarm and join it again"
			      : "; look at the host's network");
	log_warn("%s", s->missing.msg);
}

/* An interface to listen on has another address. What was accepted stays. */
static void listen_follow(struct swarm *s)
{
	auto_free char *was = xstrdup(s->state.listen_addr);
	struct err e = ERR_INIT;

	listen_resolve(s);
	if (!s->listener || strcmp(was, s->state.listen_addr) == 0)
		return;
	stream_listener_close(TAKE_PTR(s->listener));
	if (swarm_listen(s, &e) < 0) /* an init or join is under way */
		world_timer_start(&s->world, &s->listening, LISTEN_MS);
}

/* Whether what was found is another than the user named, or may have named. */
static bool is_against_name(const struct swarm_state *state, const char *data)
{
	auto_free char *named = swarm_address_ip(
		follow_is_given(state->advertise_given) ? state->advertise_given : "");

	return !state->given_known || (swarm_address_is_ip(named) && strcmp(named, data) != 0);
}

static bool stream_drop(struct stream *stream, void *data)
{
	(void)data;
	if (strncmp(stream_peer(stream)->address, "127.", 4) != 0)
		stream_abort(stream);
	return true;
}

/*
 * What goes on from an address that is gone gets no answer, and would be missed before it notices:
 * everything is dialled anew, from the address that is there.
 */
static void streams_renew(struct swarm *s)
{
	if (s->address_left)
		stream_hub_each(s->hub, NULL, stream_drop, NULL);
	s->address_left = false;
}

static void address_look(struct swarm *s)
{
	auto_free char *known = host_known(&s->state);
	bool here = swarm_address_is_here(known);

	s->address_left = !here && (s->address_left || s->address_here);
	s->address_here = here;
}

static void moved_look(struct swarm *s, const char *host, const char *data)
{
	if (!s->moving_to || strcmp(s->moving_to, data) != 0)
		s->moving_looks = 0;
	str_set(&s->moving_to, data);
	if (++s->moving_looks == LOOKS)
		streams_renew(s);
	if (s->moving_looks < (is_against_name(&s->state, data) ? LOOKS_NAMED : LOOKS))
		return;
	moved_take(s, host, data);
	engine_overlay_node(s->config.engine, s->state.data_addr, (uint16_t)s->state.data_port);
	session_client_describe(s->session);
}

static void follow_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, following);
	auto_free char *host = NULL, *data = NULL;

	address_look(s);
	if (follow_moved(&s->state, &host, &data, NULL) == 1 && data)
		moved_look(s, host, data);
	else
		str_set(&s->moving_to, NULL);
	listen_follow(s);
	if (!s->moving_to)
		missing_tell(s);
	world_timer_start(&s->world, t, LOOK_MS);
}

void swarm_follow_start(struct swarm *s)
{
	auto_free char *host = NULL, *data = NULL;

	/* At a start nothing uses the old one yet. */
	if (!s->done && follow_moved(&s->state, &host, &data, NULL) == 1 && data &&
	    !is_against_name(&s->state, data))
		moved_take(s, host, data);
	world_timer_start(&s->world, &s->following, LOOK_MS);
}

void swarm_follow_init(struct swarm *s)
{
	s->following.fire = follow_fire;
	s->listening.fire = follow_listen_fire;
}

void swarm_follow_stop(struct swarm *s)
{
	world_timer_stop(&s->world, &s->following);
	world_timer_stop(&s->world, &s->listening);
	str_set(&s->moving_to, NULL);
	s->listen_err = s->missing = ERR_INIT;
}
