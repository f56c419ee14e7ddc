/*
 * Limits of keys and certificates.
 */
#pragma once

/*
 * Bytes of locked memory for OpenSSL's keys. It must be a power of two, and only the used part is
 * resident. Each stream keeps its handshake key, up to 64 bytes, there for its lifetime.
 */
#define LIMIT_KEY_MEMORY (2u << 20)
#define LIMIT_SECRET_MEMORY (1u << 30) /* bytes of locked memory for secrets */
#define LIMIT_PEM (64u << 10)          /* bytes of a PEM file of certificates or a key */
#define LIMIT_CERTS 16                 /* certificates of a chain or of a set of roots */
