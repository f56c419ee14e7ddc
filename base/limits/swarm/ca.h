/*
 * Limits of root rotation and of external certificate authorities.
 */
#pragma once

#define LIMIT_ROOT_CERT (12u << 10) /* bytes of a root's PEM; a handshake carries up to three */
#define LIMIT_ROOT_KEY_BITS 8192    /* of an RSA root key */
#define LIMIT_RENEWALS 30           /* renewals that one manager has asked for at a time */
#define LIMIT_EXTERNAL_CAS 16       /* entries of CAConfig.ExternalCAs */
#define LIMIT_EXTERNAL_CA_MS 5000   /* for one request to one URL */
#define LIMIT_EXTERNAL_CA_RESPONSE (1u << 20) /* bytes of a response */
#define LIMIT_EXTERNAL_CA_REQUESTS 128        /* requests in progress on one manager */
