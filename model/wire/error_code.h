/*
 * The codes of the API's error responses.
 *
 * The body of an error is Docker's and has only a message. Where a client must tell one error from
 * others with the same status, the daemon also sends a code in a header. Codes are never renamed.
 */
#pragma once

#define ERROR_CODE_HEADER "X-Shoal-Error"

#define ERROR_CODE_NO_ROUTE "no-route"               /* the daemon does not know the path */
#define ERROR_CODE_OUTDATED "outdated"               /* the version or the plan is outdated */
#define ERROR_CODE_NOT_MANAGER "not-manager"         /* the request needs a manager */
#define ERROR_CODE_UNAUTHENTICATED "unauthenticated" /* the credentials are missing or invalid */
#define ERROR_CODE_COMPOSE_READER "compose-reader"   /* shoal-compose is missing, busy or failed */
#define ERROR_CODE_LOGS_UNSURE "logs-unsure"         /* an unavailable node may have the logs */
#define ERROR_CODE_WRONG_PASSWORD "wrong-password"   /* it does not open the backup repository */
