# Traefik in front of two applications, set up so that rolling updates lose no request.
# For Shoal's own proxy, which needs none of this, see ../guestbook.
#
#   shoal stack deploy --compose-file stack.yml edge
#   curl --header 'Host: web.example' http://127.0.0.1
#
# Traefik learns of new and stopped tasks only when it polls the API. Each application shows one way to
# bridge that gap; docs/reference/services.md explains them.

x-application: &application
  image: ${APP_IMAGE:-nginx:alpine}
  networks: [proxy]
  # A new task gets requests only once this check has passed.
  healthcheck:
    test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1/"]
    interval: 2s

services:
  traefik:
    image: ${TRAEFIK_IMAGE:-traefik:v3}
    command:
      - traefik
      - --entrypoints.web.address=:80
      - --providers.swarm.exposedbydefault=false
      - --providers.swarm.network=proxy
      - --providers.swarm.refreshseconds=5
      # A connection that Traefik kept open would stay with its task while that task is drained.
      - --serverstransport.maxidleconnsperhost=-1
      # Traefik answers 404 until it has read the services. The health check therefore uses a route
      # from the labels below, which appears together with the applications' routes.
      - --entrypoints.traefik.address=127.0.0.1:8080
      - --ping.manualrouting=true
      - --global.checknewversion=false
      - --global.sendanonymoususage=false
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:8080/ping"]
      interval: 2s
    ports: ["${HTTP_PORT:-80}:80"]
    networks: [proxy]
    # Whoever controls a container with this socket controls the swarm.
    volumes: ["${SHOAL_SOCKET:-/run/shoal/shoal.sock}:/var/run/docker.sock"]
    deploy:
      placement: {constraints: [node.role == manager]}
      update_config: {order: start-first}
      labels:
        traefik.enable: "true"
        traefik.http.routers.ping.entrypoints: traefik
        traefik.http.routers.ping.rule: Path(`/ping`)
        traefik.http.routers.ping.service: ping@internal
        traefik.http.services.traefik.loadbalancer.server.port: "8080"
        traefik.swarm.lbswarm: "true"

  # Traefik connects to the service's virtual address, and Shoal chooses the task.
  web:
    <<: *application
    deploy:
      replicas: 3
      update_config: {order: start-first}
      labels:
        traefik.enable: "true"
        traefik.http.routers.web.rule: Host(`web.example`)
        traefik.http.services.web.loadbalancer.server.port: "80"
        traefik.swarm.lbswarm: "true"

  # Traefik chooses the task, as sticky sessions require. An old task therefore has to keep running
  # for longer than refreshseconds, plus the 2 seconds for which Traefik delays a change.
  sessions:
    <<: *application
    deploy:
      replicas: 3
      update_config: {order: start-first}
      labels:
        traefik.enable: "true"
        traefik.http.routers.sessions.rule: Host(`sessions.example`)
        traefik.http.services.sessions.loadbalancer.server.port: "80"
        traefik.http.services.sessions.loadbalancer.sticky.cookie: "true"
        shoal.balance.drain: 10s

networks:
  proxy:
    name: proxy
    driver: overlay
