/*
 * Applies a container's network sysctls.
 */
#include "net/kernel/sysctls.h"

#include "net/kernel/netns.h"

int net_sysctls_set(int netns_fd, const struct strmap *sysctls, struct err *e)
{
	auto_visit visit = NETNS_VISIT_INIT;
	int rc = sysctls->n ? netns_enter(&visit, netns_fd, e) : 0;

	for (size_t i = 0; rc == 0 && i < sysctls->n; i++) {
		rc = sysctl_write(sysctls->v[i].key, sysctls->v[i].value, e);
		if (rc == -ENOENT)
			return err_set(e, -EINVAL, "this kernel has no sysctl net/%.100s",
				       sysctls->v[i].key);
	}
	return rc;
}
