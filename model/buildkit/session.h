/*
 * The services of a session, which the client offers and the daemon calls over POST /session.
 *
 * The packets that copy directories are in base/filesync.
 */
#pragma once

#include "model/buildkit/common.h"

/* Headers of POST /session */
#define BK_SESSION_ID "X-Docker-Expose-Session-Uuid"
#define BK_SESSION_SHARED_KEY "X-Docker-Expose-Session-Sharedkey"
#define BK_SESSION_METHOD "X-Docker-Expose-Session-Grpc-Method" /* one for each method */
/* The same as metadata of Control.Session */
#define BK_TUNNEL_ID "x-docker-expose-session-uuid"
#define BK_TUNNEL_SHARED_KEY "x-docker-expose-session-sharedkey"

/* The client sends a directory. See filesync.h. */
#define BK_FILE_SYNC "/moby.filesync.v1.FileSync/DiffCopy"

/* The daemon sends an output: a directory, or a file as a stream of bk_bytes. */
#define BK_FILE_SEND "/moby.filesync.v1.FileSend/DiffCopy"
#define BK_EXPORTER_ID "buildkit-attachable-exporter-id" /* metadata: the output's index */

/* The client sends a context as a stream of bk_bytes. */
#define BK_UPLOAD "/moby.upload.v1.Upload/Pull"
#define BK_UPLOAD_HOST "urlhost" /* metadata */
#define BK_UPLOAD_PATH "urlpath" /* metadata */

/* The request is a bk_name with the registry's host, and the response is bk_credentials. */
#define BK_CREDENTIALS "/moby.filesync.v1.Auth/Credentials"

/* The request is a bk_name, and the response is a bk_secret. */
#define BK_GET_SECRET "/moby.buildkit.secrets.v1.Secrets/GetSecret"

#define BK_SSH_CHECK "/moby.sshforward.v1.SSH/CheckAgent"     /* bk_name, bk_empty */
#define BK_SSH_FORWARD "/moby.sshforward.v1.SSH/ForwardAgent" /* streams of bk_bytes */
#define BK_SSH_ID "buildkit.ssh.id"                           /* metadata */

/* The request describes a source, and the response is a bk_policy_verdict. */
#define BK_CHECK_POLICY "/moby.buildkit.v1.sourcepolicy.policysession.PolicyVerifier/CheckPolicy"

/* Both are encoded messages, and both are empty if the source is allowed as it is. */
struct bk_policy_verdict {
	struct bytes decision, metadata_request;
};
extern const struct table bk_policy_verdict_table;

struct bk_name {
	char *name;
};
extern const struct table bk_name_table;

struct bk_credentials {
	char *username;
	char *secret; /* the password, or an identity token if there is no user name */
};
extern const struct table bk_credentials_table;

struct bk_secret {
	struct bytes data;
};
extern const struct table bk_secret_table;
