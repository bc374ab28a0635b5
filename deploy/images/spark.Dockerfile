# The image of the router and of the sinks: drivers, and on Kubernetes their executors. From the root of the clone:
#   docker build -f deploy/images/spark.Dockerfile -t sluicemq-spark:0.6.0 .
# --build-arg DELTA=delta adds the Delta Lake jars.
ARG PYTHON=python:3.15.3-slim-trixie
ARG SPARK=apache/spark:4.3.0

FROM ${SPARK} AS spark

FROM ${PYTHON} AS java
# Debian keeps the newest version of a package only, so one that is pinned could not be installed for long.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends openjdk-25-jre-headless tini procps \
    && rm -rf /var/lib/apt/lists/*

FROM java AS build
ARG DELTA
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
    && sh install.sh /opt/sluicemq /dist/*.whl spark,postgresql ${DELTA:+"${DELTA}"}

FROM java
COPY --from=build /opt/sluicemq /opt/sluicemq
# Spark's entry point for executors on Kubernetes.
COPY --from=spark /opt/entrypoint.sh /opt/entrypoint.sh
# Debian's Java path depends on the architecture.
RUN ln -s "$(dirname "$(dirname "$(readlink -f /usr/bin/java)")")" /opt/java \
    && useradd --uid 185 --create-home spark \
    && install --directory --owner=185 /checkpoint /archive
ENV PATH=/opt/sluicemq/bin:/opt/sluicemq/spark/bin:$PATH \
    JAVA_HOME=/opt/java \
    SPARK_HOME=/opt/sluicemq/spark \
    PYSPARK_PYTHON=/opt/sluicemq/bin/python \
    PYTHONSAFEPATH=1 \
    PYTHONUNBUFFERED=1 \
    # Metrics and health are unauthenticated: publish this port to operators only.
    SLUICEMQ_METRICS_LISTEN=0.0.0.0:9464
USER 185
WORKDIR /home/spark
EXPOSE 9464
HEALTHCHECK --interval=10s --timeout=5s --start-period=120s --retries=3 \
    CMD ["python", "-c", "import urllib.request as web; web.urlopen('http://127.0.0.1:9464/health/ready', timeout=4)"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/opt/entrypoint.sh"]
