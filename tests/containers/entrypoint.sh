#!/bin/bash
# Stands in for the entry point of the image apache/spark: it starts what Spark's pods ask for, or any other command.
set -eu

if [ "$1" = driver ]; then
    set -- tini -s -- spark-submit --deploy-mode=client --conf="spark.driver.bindAddress=$SPARK_DRIVER_BIND_ADDRESS" "${@:2}"
elif [ "$1" = executor ]; then
    mapfile -t options < <(printenv "${!SPARK_JAVA_OPT_@}")
    set -- tini -s -- "$JAVA_HOME/bin/java" "${options[@]}" "-Xmx$SPARK_EXECUTOR_MEMORY" -cp "$SPARK_HOME/jars/*" \
        org.apache.spark.scheduler.cluster.k8s.KubernetesExecutorBackend \
        --app-id "$SPARK_APPLICATION_ID" --driver-url "$SPARK_DRIVER_URL" --podName "$SPARK_EXECUTOR_POD_NAME" \
        --executor-id "$SPARK_EXECUTOR_ID" --hostname "$SPARK_EXECUTOR_POD_IP" --cores "$SPARK_EXECUTOR_CORES"
fi
exec "$@"
