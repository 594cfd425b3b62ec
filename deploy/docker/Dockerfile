# The sidelog image. In the root of the repository:
#
#   docker build -t sidelog -f deploy/docker/Dockerfile .
#   docker run -d --name sidelog --read-only -v sidelog:/data -p 127.0.0.1:8400:8400 \
#     -e SIDELOG_PRIVATE_NETWORK=sidelog sidelog
#
# Without SIDELOG_PRIVATE_NETWORK the server listens only on loopback, which suits a sidecar in a pod.
# See docs/operating/deploying.md.
FROM node:26-slim AS build
WORKDIR /sidelog
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY build.mjs tsconfig.json ./
COPY tools/build-compact.mjs tools/build-rules.mjs tools/
COPY conformance/build.mjs conformance/specification.mjs conformance/
COPY src src
RUN node build.mjs

FROM node:26-slim
COPY --from=build /sidelog/dist/sidelog.cjs /usr/local/bin/sidelog
COPY --from=build /sidelog/dist/health.cjs /usr/local/bin/sidelog-health
COPY --from=build /sidelog/dist/launcher.cjs /usr/local/lib/sidelog/sidelog
COPY deploy/docker/warm-up.mjs /usr/local/lib/sidelog/
RUN ln -s ../../bin/sidelog /usr/local/lib/sidelog/sidelog.cjs
# A new volume inherits the owner and mode of /data. This mode lets the image run under any uid.
RUN install -d -o node -g node -m 1777 /data && install -d -o node /var/cache/sidelog
# By number, so that Kubernetes knows that it is not root.
USER 1000:1000
ENV SIDELOG_DATA_DIR=/data NODE_COMPILE_CACHE=/var/cache/sidelog container=oci
# The launcher starts a server with the code that the first run compiles. The second run proves that this cache works,
# because a container with a read-only root cannot discard it.
RUN for run in 1 2; do node /usr/local/lib/sidelog/warm-up.mjs /usr/local/lib/sidelog/sidelog || exit; done
VOLUME /data
EXPOSE 8400/tcp 8400/udp
HEALTHCHECK --interval=10s --start-period=60s CMD ["sidelog-health", "--or-standby"]
ENTRYPOINT ["/usr/local/lib/sidelog/sidelog"]
CMD ["serve"]
