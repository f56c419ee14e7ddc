/*
 * Splitting image references.
 *
 * The client only needs to know a reference's registry, tag and digest. Any input is accepted,
 * because the daemon validates references.
 */
#pragma once

#define HUB_SERVER "https://index.docker.io/v1/" /* docker's credentials key for Docker Hub */

struct image_name {
	char *repository; /* as written, without tag and digest */
	char *tag;        /* or NULL */
	char *digest;     /* or NULL */
	char *whole;      /* fully qualified repository: "docker.io/library/busybox" */
	char *server;     /* credentials key: HUB_SERVER or "host:port" */
};

void image_name_read(const char *text, struct image_name *ret);
void image_name_done(struct image_name *n);
