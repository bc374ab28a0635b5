# Optional: the Spark job for to_kafka and from_kafka, as a driver without executors. After the kustomization:
#   kubectl -n sluicemq create secret generic integrations --from-file=deploy/integrations
#   kubectl apply -f deploy/kubernetes/kafka-integrations.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka-integrations
  namespace: sluicemq
spec:
  serviceName: kafka-integrations
  # A second job would forward everything twice.
  replicas: 1
  selector:
    matchLabels:
      app: kafka-integrations
  template:
    metadata:
      labels:
        app: kafka-integrations
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 185
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: driver
          image: sluicemq-spark:0.6.0
          command:
            - sluicemq
            - submit
            - integrations
            - --file=/integrations/integrations.toml
            - --checkpoint=/checkpoint/integrations
            - --kafka=$(TB_KAFKA_SERVERS)
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
          ports:
            - name: metrics
              containerPort: 9464
          startupProbe:
            httpGet:
              path: /health/live
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          # Detects a hang. It does not fail during a Kafka outage.
          livenessProbe:
            httpGet:
              path: /health/live
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /health/ready
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests:
              cpu: "1"
              memory: 1536Mi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: checkpoint
              mountPath: /checkpoint
            - name: integrations
              mountPath: /integrations
              readOnly: true
            - name: kafka
              mountPath: /kafka
              readOnly: true
      volumes:
        - name: integrations
          secret:
            secretName: integrations
        - name: kafka
          secret:
            secretName: kafka
  volumeClaimTemplates:
    - metadata:
        name: checkpoint
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 1Gi
