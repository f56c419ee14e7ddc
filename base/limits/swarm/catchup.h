/*
 * Limits of the start of a new leader's controllers.
 */
#pragma once

#define LIMIT_CATCHUP_CHANGES 50000 /* changes queued for the controllers before writes wait */
