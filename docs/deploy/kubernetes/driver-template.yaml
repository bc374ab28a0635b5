# The pod template of the router's driver in cluster mode (docs/containers.md).
apiVersion: v1
kind: Pod
metadata:
  labels:
    app: router
spec:
  terminationGracePeriodSeconds: 75
  securityContext:
    runAsNonRoot: true
    fsGroup: 185
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: spark-kubernetes-driver
      image: sluicemq-spark:0.2.0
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
