/*
 * The part of a manager's interface that reads stacks.
 */
#pragma once

#include "manager/rules/service_job.h"
#include "manager/rules/service_nodes.h"
#include "manager/rules/stack_amendment.h"
#include "manager/rules/stack_expiry.h"
#include "manager/rules/stack_results.h"
#include "manager/rules/stack_sources.h"
