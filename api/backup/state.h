/*
 * Decrypting a saved state of the swarm, also one from before a change of the password.
 *
 * Each state contains the keys of the earlier ones. If the password's key does not open the chosen
 * state, the repository's other states are therefore read, newest first, until one has its key.
 */
#pragma once

#include "api/backup/request.h"

/*
 * Decodes b->output, the file of snapshot b->report.state, into b->state. b->snapshots must have
 * all states. b->access gets the earlier state keys, and the record of the user's key.
 */
void backup_state_open(struct backup_request *b, backup_step *then);
