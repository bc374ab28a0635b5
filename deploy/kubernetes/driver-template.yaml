# The pod template of the router's driver in cluster mode (docs/containers.md).
apiVersion: v1
kind: Pod
metadata:
  labels:
    app: router
  annotations:
    prometheus.io/scrape: "true"
    prometheus.io/port: "9464"
spec:
  terminationGracePeriodSeconds: 75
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
            mismatchLabelKeys: [spark-app-selector]
  securityContext:
    runAsNonRoot: true
    fsGroup: 185
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: spark-kubernetes-driver
      image: sluicemq-spark:0.6.0
      ports:
        - name: metrics
          containerPort: 9464
      # No readiness probe: Spark's Service would hide the driver from the executors that it needs to become ready.
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop: [ALL]
      envFrom:
        - configMapRef:
            name: sluicemq
      volumeMounts:
        - name: kafka
          mountPath: /kafka
          readOnly: true
  volumes:
    - name: kafka
      secret:
        secretName: kafka
