# From the repository root: docker build -f deploy/docker/Dockerfile -t millrace:0.9.0 .
# CI and the benchmarks read their version of Node from this line (scripts/with-node.sh).
ARG NODE_IMAGE=node:26-bookworm-slim

FROM ${NODE_IMAGE} AS build
USER node
# Without BuildKit, WORKDIR would create it for root.
RUN mkdir /home/node/source
WORKDIR /home/node/source
COPY --chown=node:node package.json package-lock.json ./
RUN npm ci --ignore-scripts
COPY --chown=node:node . .
# For `millrace broker list`: --build-arg BUILD_COMMIT=$(git rev-parse --short HEAD)
ARG BUILD_COMMIT
# The image holds what the npm package holds, with the dependency versions of the lock file.
RUN npm run build \
  && npm pack --ignore-scripts --silent \
  && mkdir ../package \
  && tar -xzf millrace-*.tgz -C .. \
  && cp package-lock.json ../package/ \
  && cd ../package \
  && npm ci --omit=dev --ignore-scripts \
  && chmod 755 dist/cli/main.js

FROM ${NODE_IMAGE}
LABEL org.opencontainers.image.title="Millrace" org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build --chown=root:root /home/node/package /opt/millrace
COPY deploy/docker/broker.properties /etc/millrace/broker.properties
COPY deploy/docker/entrypoint.sh /usr/local/bin/millrace-entrypoint
COPY deploy/docker/kafka-launcher.sh /etc/kafka/docker/run
COPY deploy/docker/kafka-launcher.sh /etc/confluent/docker/run
# A new volume takes the owner of its mount point, so the data paths of Kafka's images exist too.
# Group 0 may write too, for platforms that assign an arbitrary user id.
RUN ln -s /opt/millrace/dist/cli/main.js /usr/local/bin/millrace \
  && chmod 755 /usr/local/bin/millrace-entrypoint /etc/kafka/docker/run /etc/confluent/docker/run \
  && install -d -o 1000 -g 0 -m 770 /var/lib/millrace /var/lib/kafka /var/lib/kafka/data /bitnami /bitnami/kafka /bitnami/kafka/data \
    /kafka /tmp/kafka-logs /tmp/kraft-combined-logs
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 1000:1000
# The default log.dir is relative, so data stays on the volume even with a replaced settings file.
WORKDIR /var/lib/millrace
VOLUME /var/lib/millrace
ENV NODE_ENV=production MILLRACE_CONFIG=/etc/millrace/broker.properties
EXPOSE 9092
# In bash, because starting Node for each check takes CPU from the broker, and times out on a busy machine.
HEALTHCHECK --interval=10s --timeout=5s --start-period=5m \
  CMD ["bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/${MILLRACE_PROBE_PORT:-9092} && printf 'GET /readyz HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n' >&3 && read -r _ status _ <&3 && [ \"$status\" = 200 ] || exit 1"]
ENTRYPOINT ["/usr/local/bin/millrace-entrypoint"]
CMD ["start", "--log-format", "json"]
