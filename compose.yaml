# Gateway, broker, Node-RED and three SIMULATED patients, for this machine alone: docs/guides/devices/legacy-devices.md.
#
#   docker compose up
#   docker compose exec gateway gateway web      a link that signs you in to the ward
#   http://127.0.0.1:1880/dashboard/boxes        the board

services:
  mosquitto:
    image: eclipse-mosquitto:2
    volumes: ["./deploy/mosquitto.conf:/mosquitto/config/mosquitto.conf:ro"]
    ports: ["127.0.0.1:1883:1883"]

  gateway:
    build: { context: ., dockerfile: deploy/Dockerfile, target: programs }
    command: ward gateway /data mosquitto:1883 0.0.0.0:9998 --web 0.0.0.0:8443 --address 127.0.0.1
    init: true
    volumes: ["data:/data"]
    ports: ["127.0.0.1:8443:8443", "127.0.0.1:9998:9998"]
    depends_on: [mosquitto]
    healthcheck: { test: [CMD, gateway, legacy, list], interval: 5s, retries: 12 }
    logging: { driver: local }

  patients:
    build: { context: ., dockerfile: deploy/Dockerfile, target: programs }
    command: ward patients /data gateway:9998
    init: true
    volumes: ["data:/data"]
    depends_on: { gateway: { condition: service_healthy } }
    logging: { driver: local }

  node-red:
    build: { context: ., dockerfile: deploy/Dockerfile, target: board }
    init: true
    environment: { BROKER_HOST: mosquitto, BROKER_PORT: "1883", BOARD_TITLE: Pico boxes (SIMULATED) }
    ports: ["127.0.0.1:1880:1880"]
    depends_on: [mosquitto]

volumes:
  data:
