/*
 * Protocol upgrades (RFC 9110, section 7.8). See http_upgrade.h.
 */
#include "base/http/http_upgrade.h"

#include <string.h>

#include "base/http/http_impl.h"

struct upgrade {
	http_upgrade_fn upgraded;
	void *data;
};

static void upgrade_on_opened(struct http_hijack *h, void *data)
{
	auto_free struct upgrade *u = data;
	struct buf early = BUF_INIT(0);
	int fd = h ? http_hijack_detach(h, &early) : -1;

	u->upgraded(fd, early, u->data);
}

int http_reply_upgrade(struct http_req *req, const char *protocol, http_upgrade_fn upgraded,
		       void *data, struct err *e)
{
	struct upgrade *u;

	if (!req->upgrade || req->is_1_0 ||
	    strcmp(str_or_empty(http_req_header(req, "Upgrade")), protocol) != 0)
		return err_set(e, -EINVAL,
			       "this endpoint needs HTTP/1.1 with the headers \"Connection: "
			       "Upgrade\" and \"Upgrade: %s\"",
			       protocol);
	u = xmemdup(&(struct upgrade){upgraded, data}, sizeof *u);
	req->protocol = protocol;
	http_reply_hijack(req, NULL,
			  &(struct http_hijack_cb){.opened = upgrade_on_opened, .data = u});
	return 0;
}
