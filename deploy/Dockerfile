# syntax=docker/dockerfile:1
# Build the image from the root of the repository:
#   docker build -f deploy/Dockerfile -t tenure .
#
# Without settings, the member serves only commands in its own container (`docker exec`), even if you publish its port.
# To serve other clients, start it with a password for root: see docs/production.md#run-one-container.
FROM rust:1-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends musl-tools && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    target="$(uname -m)-unknown-linux-musl" && rustup target add "$target" \
    && RUSTFLAGS='' cargo build --locked --profile dist --package tenure --target "$target" \
    && cp "target/$target/dist/tenure" /tenure \
    && mkdir /data

FROM gcr.io/distroless/static-debian13:nonroot
LABEL org.opencontainers.image.title="tenure" \
    org.opencontainers.image.description="A strongly consistent store for the small data a fleet must agree on" \
    org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /tenure /usr/local/bin/tenure
COPY --from=build --chown=65532:65532 /data /var/lib/tenure
USER 65532:65532
ENV TENURE_DATA_DIR=/var/lib/tenure \
    TENURE_LISTEN_CLIENT=0.0.0.0:2379 \
    TENURE_LISTEN_PEER=0.0.0.0:2380
VOLUME /var/lib/tenure
EXPOSE 2379 2380
# The check reads the member's TLS settings from the environment and the settings file. It cannot see flags.
# If you require client certificates, it uses TENURE_LISTEN_METRICS, or else presents the member's own certificate.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/usr/local/bin/tenure", "health"]
ENTRYPOINT ["/usr/local/bin/tenure"]
CMD ["serve"]
