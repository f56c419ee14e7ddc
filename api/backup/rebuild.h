/*
 * POST /backup/rebuild.
 */
#pragma once

struct api_req;

void backup_rebuild_handler(struct api_req *r);
