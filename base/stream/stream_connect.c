/*
 * Outgoing connections. See stream.h.
 */
#include "base/stream/stream_impl.h"

#include <string.h>

static void on_connected(uv_connect_t *req, int status)
{
	struct stream *s = req->data;

	if (s->state != STREAM_DIAL)
		return;
	if (status < 0) {
		stream_fail(s, false, status, "cannot connect to %s: %s", s->peer.address,
			    uv_strerror(status));
		return;
	}
	stream_tune(s, s->peer.purpose);
	stream_handshake_start(s);
}

/* Queues the hello as the first frame. It is sent once the server has been verified. */
static void hello_queue(struct stream *s)
{
	const struct stream_hub_conf *conf = &s->hub->conf;
	auto_frame *f = hello_write(&(struct stream_hello){.version_min = STREAM_VERSION_MIN,
							   .version_max = STREAM_VERSION_MAX,
							   .purpose = s->peer.purpose,
							   .features = conf->features,
							   .host = conf->machine.host,
							   .boot = conf->machine.boot});

	stream_queue_push(s, f, false);
}

static int target_check(const struct stream_hub *h, const struct stream_target *t,
			struct sockaddr_storage *ret, struct err *e)
{
	if (h->closing)
		return err_set(e, -ESHUTDOWN, "the node is stopping");
	if (stream_address_parse(t->address, ret) < 0)
		return err_set(e, -EINVAL, "cannot connect to %s: the address must be IP:PORT",
			       t->address ? t->address : "nothing");
	if (t->lenient && !t->node_id)
		return err_set(
			e, -EINVAL,
			"accepting a certificate outside its validity period requires a node ID");
	if (t->root_sha256 && t->purpose != STREAM_JOIN)
		return err_set(e, -EINVAL,
			       "a join token's root digest can be used only for joining");
	if (!h->identity && !t->root_sha256)
		return err_set(e, -ENOKEY, "cannot connect to %s: this node has no certificate",
			       t->address);
	return 0;
}

int stream_connect(struct stream_hub *h, const struct stream_target *t,
		   const struct stream_ops *ops, void *data, struct stream **ret, struct err *e)
{
	struct sockaddr_storage a;
	struct stream *s;
	int rc = target_check(h, t, &a, e);

	if (rc < 0)
		return rc;
	s = stream_new(h, false);
	s->peer.purpose = t->purpose;
	stream_address_format(&a, s->peer.address);
	s->connect.data = s;
	/*
	 * A node that joins with a token's digest is not a member yet and presents no certificate.
	 */
	rc = tls_init(&s->tls, t->root_sha256 ? NULL : h->identity, false, t->node_id,
		      t->root_sha256, hub_wall_ns(h));
	s->tls.any_role = t->purpose == STREAM_CALL || t->purpose == STREAM_IMAGE ||
			  t->purpose == STREAM_VOLUME;
	s->tls.lenient = t->lenient;
	if (rc == 0)
		rc = uv_tcp_connect(&s->connect, &s->tcp, (const struct sockaddr *)&a,
				    on_connected);
	if (rc < 0) {
		stream_finish(s);
		return err_code(e, rc, "cannot connect to %s", t->address);
	}
	hello_queue(s);
	stream_set_deadline(s, t->timeout_ms ? t->timeout_ms : h->conf.handshake_ms);
	stream_start(s, ops, data);
	*ret = s;
	return 0;
}
