FROM rust:1.100.1-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked

FROM debian:bookworm-slim AS programs
RUN useradd --system vitalward && install -d -m 700 -o vitalward /data
COPY --from=build /source/target/release/gateway /source/target/release/wearable /usr/local/bin/
COPY deploy/ward /usr/local/bin/
USER vitalward
ENV VITALWARD_HOME=/data

FROM node:26-bookworm-slim AS board
USER node
WORKDIR /home/node
COPY --chown=node deploy/board/ ./
RUN npm install --no-audit --no-fund --ignore-scripts
ENV BOARD_HOST=0.0.0.0
CMD ["node", "node_modules/node-red/red.js", "-u", "/home/node", "-s", "/home/node/settings.cjs", "/home/node/flow.json"]
