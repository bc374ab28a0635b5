# The admin server and the command line. From the root of the clone:
#   docker build -f deploy/images/admin.Dockerfile -t sluicemq-admin:0.6.0 .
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
    && sh install.sh /opt/sluicemq /dist/*.whl admin,postgresql

FROM ${PYTHON}
COPY --from=build /opt/sluicemq /opt/sluicemq
ENV PATH=/opt/sluicemq/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    # Plain HTTP: expose it only through a TLS proxy.
    SLUICEMQ_ADMIN_LISTEN=0.0.0.0:8083 \
    # Metrics and health are unauthenticated: publish this port to operators only.
    SLUICEMQ_METRICS_LISTEN=0.0.0.0:9464
RUN useradd --system --uid 1883 --home-dir /nonexistent --shell /usr/sbin/nologin sluicemq
USER 1883
EXPOSE 8083 9464
HEALTHCHECK --interval=10s --timeout=10s --start-period=30s --retries=3 \
    CMD ["python", "-c", "import urllib.request as web; web.urlopen('http://127.0.0.1:9464/health/ready', timeout=8)"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["sluicemq"]
CMD ["admin"]
