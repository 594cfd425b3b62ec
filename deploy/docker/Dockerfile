# sidelog in an image. From the folder above:
#
#   docker build -t sidelog -f deploy/docker/Dockerfile .
#   docker run -d --name log --read-only --network host -v log:/data sidelog
#
# With --network host the apps of this machine reach it at 127.0.0.1:8400. Another network makes them other hosts: say
# who they may be (docs/operating/security.md), or see deploy/compose.
FROM node:26-slim AS build
WORKDIR /sidelog
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY build.mjs tsconfig.json ./
COPY conformance/build.mjs conformance/specification.mjs conformance/
COPY src src
RUN node build.mjs

FROM node:26-slim
COPY --from=build /sidelog/dist/sidelog.cjs /usr/local/bin/sidelog
# A new volume takes the owner of the folder that it covers.
RUN mkdir -m 700 /data && chown node:node /data && install -d -o node /var/cache/sidelog
# By number, so that Kubernetes knows that it is not root.
USER 1000:1000
ENV SIDELOG_DATA_DIR=/data NODE_COMPILE_CACHE=/var/cache/sidelog
# This fills Node's compile cache, which spares each start and each health check the scan of the program.
RUN sidelog --version
VOLUME /data
EXPOSE 8400/tcp 8400/udp
HEALTHCHECK --interval=10s --start-period=60s CMD ["sidelog", "ready"]
ENTRYPOINT ["sidelog"]
CMD ["serve"]
