/*
 * The part of the manager's interface for the swarm's people and its unconfirmed tokens.
 */
#pragma once

#include "manager/access/people.h"
#include "manager/access/restored.h"
