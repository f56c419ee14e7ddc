/*
 * The part of the manager's public interface that changes the swarm's certificate authority.
 */
#pragma once

#include "manager/ca/ca_update.h"
