#!/bin/sh
# Installs SluiceMQ into its own folder, for the images and the systemd units.
#   install.sh /opt/sluicemq dist/sluicemq-0.6.0-py3-none-any.whl spark,postgresql
# FOLDER/bin has the commands. With the extra "spark", FOLDER/spark is a SPARK_HOME with the Kafka connector, and
# FOLDER/jobs has the job files at paths that do not depend on the Python version. "delta" adds the Delta Lake jars.
# PYTHON selects the interpreter (default: python3.15). CONSTRAINTS names the file with the dependencies' versions
# (default: constraints.txt beside this script); if it is empty, pip takes the newest that the wheel allows.
set -eu

if [ $# -lt 3 ] || [ $# -gt 4 ] || [ "${4:-delta}" != delta ]; then
    echo "Usage: install.sh FOLDER WHEEL EXTRA,EXTRA [delta]" >&2
    exit 2
fi
folder=$1 wheel=$2 extras=$3 delta=${4:-}
constraints=${CONSTRAINTS-$(dirname "$0")/constraints.txt}

"${PYTHON:-python3.15}" -Im venv "$folder"
"$folder/bin/pip" install --no-cache-dir --disable-pip-version-check \
    ${constraints:+--constraint "$constraints"} "${wheel}[${extras}]"

case ",$extras," in
    *,spark,*) ;;
    *) exit 0 ;;
esac

# Locates an installed package without importing it. -P ignores a clone in the working directory.
place() {
    "$folder/bin/python" -P -c 'import importlib.util, os, sys
print(os.path.dirname(importlib.util.find_spec(sys.argv[1]).origin))' "$1"
}
ln -sfn "$(place pyspark)" "$folder/spark"
mkdir -p "$folder/jobs"
for job in router=routing sink=sinks archive=sinks.archive messages=sinks.messages statistics=sinks.historical \
    integrations=sinks.integrations; do
    ln -sfn "$(place "${job#*=}")/job.py" "$folder/jobs/${job%%=*}.py"
done
ln -sfn "$(place sinks)/several.py" "$folder/jobs/sinks.py"
ln -sfn "$(place routing)/replay/__main__.py" "$folder/jobs/replay.py"

# An existing download cache may also hold other versions of these jars.
SLUICEMQ_HOME=${SLUICEMQ_HOME:-$folder/fetched} "$folder/bin/python" -P -m admin.stack.jars ${delta:+"$delta"} \
    --copy-to "$folder/spark/jars"
rm -rf "$folder/fetched"
