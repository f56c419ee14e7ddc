/*
 * POST /backup/check: checks the repository on this manager, and has the leader store the result.
 */
#pragma once

struct api_req;
struct manager;

void backup_check_ready(struct api_req *r, struct manager *m);
