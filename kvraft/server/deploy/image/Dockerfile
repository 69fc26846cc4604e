# The image of kvraft. Build it in the root of the repository:
#
#     docker build --file kvraft/server/deploy/image/Dockerfile --tag kvraft .
#
# To use a program that is built already, add `--build-context program=DIRECTORY`, with a directory
# from the script `pack`. The program must run on this version of Debian.
ARG RUST=rust:1-bookworm
ARG DEBIAN=debian:bookworm-slim

FROM $RUST AS compile
COPY . /source
WORKDIR /source
RUN cargo build --profile dist --locked --package kvraft-server \
    && kvraft/server/deploy/image/pack target/dist/kvraft /program

FROM scratch AS program
COPY --from=compile /program/ /

FROM $DEBIAN AS files
RUN apt-get update && apt-get install --yes --no-install-recommends busybox ca-certificates
COPY --from=program / /program/
COPY kvraft/server/deploy/image/collect /
RUN bash /collect

FROM scratch
LABEL org.opencontainers.image.title=kvraft \
    org.opencontainers.image.description="A replicated key/value store with the Redis protocol"
COPY --from=files /image/ /
# The data is below the volume's root, which may have files of the storage system.
ENV PATH=/bin KVRAFT_DATA=/var/lib/kvraft/data KVRAFT_METRICS=0.0.0.0:9001
USER 10001:10001
WORKDIR /var/lib/kvraft
VOLUME /var/lib/kvraft
EXPOSE 7001 9001 17001
HEALTHCHECK --interval=5s --timeout=4s --start-period=1m \
    CMD ["wget", "-q", "-Y", "off", "-O", "-", "http://127.0.0.1:9001/health"]
ENTRYPOINT ["kvraft"]
CMD ["start"]
