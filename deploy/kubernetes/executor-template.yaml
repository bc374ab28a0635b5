# The pod template of the router's executors, in client mode (router.yaml) and in cluster mode (docs/containers.md).
apiVersion: v1
kind: Pod
metadata:
  labels:
    app: router
spec:
  automountServiceAccountToken: false
  # Avoid the nodes of the other router's driver and executors.
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                app: router
            # One router's pods share the first label in client mode, and the second in cluster mode.
            mismatchLabelKeys: [statefulset.kubernetes.io/pod-name, spark-app-selector]
  securityContext:
    runAsNonRoot: true
    seccompProfile:
      type: RuntimeDefault
  containers:
    # Spark looks up an executor's exit code under this name.
    - name: spark-kubernetes-executor
      # For the disruption budget. An executor opens spark.blockManager.port once it has registered with its driver.
      readinessProbe:
        tcpSocket:
          port: 7079
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
