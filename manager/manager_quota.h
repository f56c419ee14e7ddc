/*
 * The part of a manager's interface that reads quotas.
 */
#pragma once

#include "manager/quota/admission.h"
#include "manager/quota/gate.h"
