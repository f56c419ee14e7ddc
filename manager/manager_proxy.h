/*
 * The part of a manager's interface that concerns the HTTP proxy.
 */
#pragma once

#include "manager/rules/proxy_routes.h"
