# A login with OpenID Connect in front of an application, by oauth2-proxy.
# docs/reference/proxy.md has the steps.

services:
  login:
    image: ${LOGIN_IMAGE:-quay.io/oauth2-proxy/oauth2-proxy:v7.15.1}
    environment:
      OAUTH2_PROXY_PROVIDER: oidc
      OAUTH2_PROXY_OIDC_ISSUER_URL: ${ISSUER:?}
      OAUTH2_PROXY_CLIENT_ID: ${CLIENT_ID:?}
      OAUTH2_PROXY_CLIENT_SECRET_FILE: /run/secrets/login-client
      OAUTH2_PROXY_CODE_CHALLENGE_METHOD: S256
      OAUTH2_PROXY_REDIRECT_URL: https://${SITE:?}/oauth2/callback
      OAUTH2_PROXY_EMAIL_DOMAINS: ${EMAIL_DOMAIN:?}
      OAUTH2_PROXY_COOKIE_SECRET_FILE: /run/secrets/login-cookie
      OAUTH2_PROXY_COOKIE_SAMESITE: lax
      OAUTH2_PROXY_SKIP_PROVIDER_BUTTON: "true"
      OAUTH2_PROXY_REVERSE_PROXY: "true"
      OAUTH2_PROXY_HTTP_ADDRESS: 0.0.0.0:4180
      OAUTH2_PROXY_UPSTREAMS: http://app:80
    secrets: [login-client, login-cookie]
    deploy:
      update_config: {order: start-first}
      labels:
        shoal.http.host: ${SITE:?}
        shoal.http.port: "4180"

  # It has neither a route nor a published port, so clients can reach it only through the login.
  app:
    image: ${APP_IMAGE:-nginx:alpine}

secrets:
  login-client: {external: true}
  login-cookie: {external: true}
