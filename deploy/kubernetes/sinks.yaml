# Each sink is a driver without executors. Offsets are stored with the data, so there is no checkpoint volume, and
# an overlap stores nothing twice. The first serves persistent sessions; the others are optional (docs/sinks.md).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sink
  namespace: sluicemq
spec:
  replicas: 1
  selector:
    matchLabels:
      app: sink
  template:
    metadata:
      labels:
        app: sink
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
            - sink
            - --kafka=$(TB_KAFKA_SERVERS)
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: SLUICEMQ_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: store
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
            - name: kafka
              mountPath: /kafka
              readOnly: true
      volumes:
        - name: kafka
          secret:
            secretName: kafka
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: messages
  namespace: sluicemq
spec:
  replicas: 1
  selector:
    matchLabels:
      app: messages
  template:
    metadata:
      labels:
        app: messages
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
            - messages
            - --kafka=$(TB_KAFKA_SERVERS)
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: SLUICEMQ_MESSAGE_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: messages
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
            - name: kafka
              mountPath: /kafka
              readOnly: true
      volumes:
        - name: kafka
          secret:
            secretName: kafka
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: statistics
  namespace: sluicemq
spec:
  replicas: 1
  selector:
    matchLabels:
      app: statistics
  template:
    metadata:
      labels:
        app: statistics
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
            - statistics
            - --kafka=$(TB_KAFKA_SERVERS)
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: SLUICEMQ_STATISTICS_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: statistics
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
            - name: kafka
              mountPath: /kafka
              readOnly: true
      volumes:
        - name: kafka
          secret:
            secretName: kafka
---
# The archive's folder, which readers mount as well.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: archive
  namespace: sluicemq
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 100Gi
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: archive
  namespace: sluicemq
spec:
  replicas: 1
  selector:
    matchLabels:
      app: archive
  template:
    metadata:
      labels:
        app: archive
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
            - archive
            - --kafka=$(TB_KAFKA_SERVERS)
            - --archive=/archive/messages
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
            - name: kafka
              mountPath: /kafka
              readOnly: true
            - name: archive
              mountPath: /archive
      volumes:
        - name: kafka
          secret:
            secretName: kafka
        - name: archive
          persistentVolumeClaim:
            claimName: archive
