# The image of a gateway, without Spark and Java. From the root of the clone:
#   docker build -f deploy/images/gateway.Dockerfile -t sluicemq-gateway:0.6.0 .
# To pin the base image: --build-arg PYTHON=python@sha256:…
ARG PYTHON=python:3.15.3-slim-trixie

FROM ${PYTHON} AS build
WORKDIR /source
COPY pyproject.toml setup.cfg README.md spark-defaults.conf ./
COPY coordinator/ coordinator/
COPY edge/ edge/
COPY routing/ routing/
COPY sinks/ sinks/
COPY sluicemq/ sluicemq/
COPY admin/ admin/
COPY deploy/install.sh deploy/constraints.txt ./
RUN pip wheel --no-cache-dir --no-deps --wheel-dir /dist . \
    && sh install.sh /opt/sluicemq /dist/*.whl postgresql

FROM ${PYTHON}
COPY --from=build /opt/sluicemq /opt/sluicemq
ENV PATH=/opt/sluicemq/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    # A container's loopback is unreachable from outside; restrict access when you publish the ports.
    LISTENER_TCP_BIND_ADDRESS=0.0.0.0 \
    LISTENER_WS_BIND_ADDRESS=0.0.0.0 \
    LISTENER_SSL_BIND_ADDRESS=0.0.0.0 \
    LISTENER_WSS_BIND_ADDRESS=0.0.0.0 \
    # Metrics and health are unauthenticated: publish this port to operators only.
    SLUICEMQ_METRICS_LISTEN=0.0.0.0:9464
RUN useradd --system --uid 1883 --home-dir /nonexistent --shell /usr/sbin/nologin sluicemq \
    && install --directory --owner=1883 --mode=700 /spool
USER 1883
EXPOSE 1883 8084 8883 8085 9464
# A gateway listens once it has loaded its state. It accepts messages even without the router or the store.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 \
    CMD ["python", "-c", "import urllib.request as web; web.urlopen('http://127.0.0.1:9464/health/ready?exclude=router&exclude=store', timeout=4)"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["sluicemq"]
CMD ["gateway"]
