# The image cairn: two static programs and their licences. `docker compose up` builds it, and so does `make image`.
# This line also pins the Go of `make dist`.
FROM golang:1.27.5 AS build
WORKDIR /src
COPY . .
# Left empty, the programs have the version of internal/version.
ARG VERSION=
ENV CGO_ENABLED=0 GOFLAGS="-buildvcs=false -trimpath -gcflags=all=-dwarf=false"
RUN mkdir -p /image/data && \
  go build -ldflags "-s ${VERSION:+-X main.version=$VERSION}" -o /image/cairn ./cmd/cairn && \
  go build -ldflags "-s ${VERSION:+-X main.version=$VERSION}" -o /image/cairn-node ./cmd/node && \
  go run ./internal/notices /image/THIRD-PARTY-NOTICES

FROM scratch
COPY --from=build --chown=65532:65532 /image /
COPY --from=build /src/LICENSE /
USER 65532:65532
VOLUME /data
ENV CAIRN_DATA=/data/node
# The volume is the only place where commands can write: contexts, known heads, the tables of `cairn sql`, temporary files.
ENV XDG_CONFIG_HOME=/data/config XDG_CACHE_HOME=/data/cache TMPDIR=/data
EXPOSE 7070 7071 7072
HEALTHCHECK --interval=5s --timeout=10s --start-period=5m CMD ["/cairn-node", "-check"]
ENTRYPOINT ["/cairn-node"]
