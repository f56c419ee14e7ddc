/*
 * The stored credentials of a sign-in. See login_dir.h.
 */
#include "cli/login_dir.h"

#include <fcntl.h>
#include <string.h>

#include "base/file.h"
#include "base/http/http_url.h"
#include "cli/config_file.h"

char *login_dir(const struct cli *c, const struct cli_endpoint *to)
{
	auto_free char *config = config_dir(c);
	auto_buf name = BUF_INIT(3 * strlen(to->url));

	(void)http_url_encode(&name, strstr(to->url, "//") + 2);
	return xasprintf("%s/shoal/%s", config, buf_text(&name));
}

int login_token_read(const struct cli *c, const struct cli_endpoint *to, struct buf *ret)
{
	auto_free char *dir = login_dir(c, to);
	auto_free char *path = xasprintf("%s/" LOGIN_TOKEN_FILE, dir);

	return file_read_at(AT_FDCWD, path, ret);
}
