/*
 * Opening a repository with the access in a request's body, and deriving the swarm's keys.
 */
#pragma once

#include "api/backup/request.h"

/* Reads the body, and fills b->access. With `create`, it initialises a repository if there is none.
 */
void backup_access_open(struct backup_request *b, bool create, backup_step *then);
/* Adds the derived password to the open repository, unless it has it. */
void backup_access_add_key(struct backup_request *b, backup_step *then);
/* Records that key's ID, since each other key that restic tries costs half a second. It locks. */
void backup_access_find_key(struct backup_request *b, backup_step *then);
