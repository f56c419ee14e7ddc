/*
 * Following changes of the host's address.
 *
 * A host's address can change, for example through DHCP or because the network comes up after the
 * daemon. This file polls for changes and updates whatever the user did not set explicitly: a
 * manager's advertise address, its listen address, and the data path address at which overlay
 * tunnels end.
 */
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "node/swarm_impl.h"

#define POLL_MS 500    /* interval for polling the host's addresses */
#define LISTEN_MS 1000 /* retry interval for listening */
/*
 * How many consecutive polls must agree, since addresses are transient while a network comes up.
 * Wait longer if the user may have chosen the missing address, which could come back.
 */
#define POLLS 2
#define POLLS_NAMED 60

/* ---- Listening ---- */

/* Resolves --listen-addr again, because a named interface may have a new address. */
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
	log_info("this manager is now listening on %s", s->state.listen_addr);
}

int swarm_listen(struct swarm *s, struct err *e)
{
	int rc = listen_try(s, e);

	if (rc == 0 || s->done) /* report the error to a waiting init or join */
		return rc;
	log_warn("this manager cannot listen yet: %s; retrying every second while the rest of the "
		 "daemon keeps working",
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

/* ---- Tracking the address ---- */

static bool follow_is_given(const char *text)
{
	return text && *text;
}

/* Returns the stored IP: a manager's advertise address, or else the data path address. */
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
 * Determines the IP at which others reach this host. In order of preference, it is the one that the
 * user gave, the source address towards another manager, the stored one if the host still has it,
 * or the host's only candidate.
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
 * Determines the data path address, which is local unless it is translated (swarm_nat.c). The
 * advertise address may have disappeared.
 */
static int data_find(const struct swarm_state *state, const char *host, char **ret, struct err *e)
{
	const char *other = other_manager(state);

	if (follow_is_given(state->data_given))
		return given_find(state->data_given, "--data-path-addr", ret, e);
	if (state->data_kind == DATA_ADDR_TRANSLATED) {
		*ret = xstrdup(state->data_addr);
		return 0;
	}
	if (!state->given_known && swarm_address_is_here(state->data_addr))
		host = state->data_addr;
	if (swarm_address_is_here(host)) {
		*ret = xstrdup(host);
		return 0;
	}
	return other ? swarm_address_towards(other, ret, e)
		     : given_find("", "--data-path-addr", ret, e);
}

/* Returns 1 if the current addresses differ from the stored ones, 0 if not, or -errno. */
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

static void move_apply(struct swarm *s, const char *host, const char *data)
{
	struct swarm_state *state = &s->state;
	struct err e = ERR_INIT;

	log_info("this host's address is now %s, with data path address %s (was %s); notifying the "
		 "swarm",
		 host, data, state->data_addr ? state->data_addr : "unknown");
	if (state->role == ROLE_MANAGER)
		swarm_address_set_ip(&state->advertise_addr, host);
	str_set(&state->data_addr, data);
	if (swarm_state_update(s->dir, state, &e) < 0)
		log_error("cannot save this host's new address: %s", e.msg);
	swarm_call_moved(s);
}

/* Warns once if the data path address is not on this host, which only the operator can fix. */
static void missing_warn(struct swarm *s)
{
	const char *source = swarm_tunnel_source(s);

	if (!source || swarm_address_is_here(source)) {
		s->missing = ERR_INIT;
		return;
	}
	if (s->missing.code)
		return;
	(void)err_set(&s->missing, -EADDRNOTAVAIL,
		      "this node's data path address %s is not on this host, so overlay networks "
		      "do not work here%s",
		      source,
		      !s->source && (follow_is_given(s->state.data_given) ||
				     follow_is_given(s->state.advertise_given))
			      ? ". It was set when this node joined the swarm; to change it "
				"permanently, leave the swarm and join again"
			      : "; check the host's network configuration");
	log_warn("%s", s->missing.msg);
}

/* Listens again if the listen interface has a new address. Existing connections stay open. */
static void listen_follow(struct swarm *s)
{
	auto_free char *was = xstrdup(s->state.listen_addr);
	struct err e = ERR_INIT;

	listen_resolve(s);
	if (!s->listener || strcmp(was, s->state.listen_addr) == 0)
		return;
	stream_listener_close(TAKE_PTR(s->listener));
	if (swarm_listen(s, &e) < 0) /* an init or join is in progress */
		world_timer_start(&s->world, &s->listening, LISTEN_MS);
}

/* Returns true if `data` differs from an address that the user gave, or may have given. */
static bool differs_from_given(const struct swarm_state *state, const char *data)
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
 * Aborts all non-loopback connections after the address has disappeared, so that they reconnect
 * from the new one. Otherwise peers would consider this node down before the connections time out.
 */
static void streams_renew(struct swarm *s)
{
	if (s->address_left)
		stream_hub_each(s->hub, NULL, stream_drop, NULL);
	s->address_left = false;
}

static void presence_poll(struct swarm *s)
{
	auto_free char *known = host_known(&s->state);
	bool here = swarm_address_is_here(s->source ? s->source : known);

	s->address_left = !here && (s->address_left || s->address_here);
	s->address_here = here;
}

static void tunnel_announce(struct swarm *s)
{
	swarm_tunnel_apply(s);
	session_client_describe(s->session);
}

static void move_confirm(struct swarm *s, const char *host, const char *data)
{
	if (!s->moving_to || strcmp(s->moving_to, data) != 0)
		s->moving_polls = 0;
	str_set(&s->moving_to, data);
	if (++s->moving_polls == POLLS)
		streams_renew(s);
	if (s->moving_polls < (differs_from_given(&s->state, data) ? POLLS_NAMED : POLLS))
		return;
	move_apply(s, host, data);
	(void)swarm_tunnel_follow(s, true);
	tunnel_announce(s);
}

static void follow_fire(struct world_timer *t)
{
	struct swarm *s = container_of(t, struct swarm, following);
	auto_free char *host = NULL, *data = NULL;

	presence_poll(s);
	if (follow_moved(&s->state, &host, &data, NULL) == 1 && data)
		move_confirm(s, host, data);
	else
		str_set(&s->moving_to, NULL);
	listen_follow(s);
	if (swarm_tunnel_follow(s, false)) {
		streams_renew(s);
		tunnel_announce(s);
	}
	if (!s->moving_to)
		missing_warn(s);
	world_timer_start(&s->world, t, POLL_MS);
}

void swarm_follow_start(struct swarm *s)
{
	auto_free char *host = NULL, *data = NULL;

	/* At startup nothing uses the old address yet, so switch immediately. */
	if (!s->done && follow_moved(&s->state, &host, &data, NULL) == 1 && data &&
	    !differs_from_given(&s->state, data))
		move_apply(s, host, data);
	(void)swarm_tunnel_follow(s, true);
	world_timer_start(&s->world, &s->following, POLL_MS);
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
	str_set(&s->source, NULL);
	s->uplink_mtu = 0;
	s->listen_err = s->missing = ERR_INIT;
}
