# Shared settings. Change the addresses, and supply the secrets from your secret manager rather than this file.
apiVersion: v1
kind: Namespace
metadata:
  name: sluicemq
  labels:
    # All containers meet this standard.
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: sluicemq
  namespace: sluicemq
data:
  TB_KAFKA_SERVERS: kafka:9092
  SLUICEMQ_KAFKA_CONFIG: /kafka/client.properties
  # Above 100,000 devices, also raise the pods' memory limits (docs/sizing.md).
  SLUICEMQ_DEVICES: "100000"
---
# Mounted at /kafka. Put your cluster's client.properties here, and add the certificates that it names as further keys.
apiVersion: v1
kind: Secret
metadata:
  name: kafka
  namespace: sluicemq
type: Opaque
stringData:
  client.properties: |
    security.protocol=PLAINTEXT
---
apiVersion: v1
kind: Secret
metadata:
  name: sluicemq
  namespace: sluicemq
type: Opaque
stringData:
  # Percent-encode the passwords in these URLs: @ : / become %40 %3A %2F.
  store: redis://:change-me@redis:6379/0
  identity: postgresql://sluicemq:change-me@postgres:5432/identity
  messages: postgresql://sluicemq:change-me@postgres:5432/messages
  statistics: postgresql://sluicemq:change-me@postgres:5432/statistics
  # The MQTT password of the optional integration workers.
  integrations: change-me
---
# Creates missing Kafka topics, and fails if one has wrong settings.
apiVersion: batch/v1
kind: Job
metadata:
  name: topics
  namespace: sluicemq
spec:
  backoffLimit: 10
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        app: topics
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: topics
          image: sluicemq-gateway:0.6.0
          command: [sluicemq, topics, create, --kafka, $(TB_KAFKA_SERVERS), --partitions, "4", --replication-factor, "3"]
          envFrom:
            - configMapRef:
                name: sluicemq
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
            limits:
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: kafka
              mountPath: /kafka
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: kafka
          secret:
            secretName: kafka
