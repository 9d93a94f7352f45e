# The static binary alone. `docker build -t s3mq .`, then `docker run --rm s3mq bench --rate 1000`; results go to /results.
# A directory that is mounted there must be writable for user 65532.
FROM rust:1.100-bookworm AS build
WORKDIR /s3mq
COPY . .
RUN scripts/release/static.sh && scripts/release/image-root.sh target/static/s3mq /image

FROM scratch
COPY --from=build /image /
USER 65532:65532
WORKDIR /results
ENTRYPOINT ["/s3mq"]
