# The admin server. Its durable state is in the identity database, so several can run.
# It serves plain HTTP: use an Ingress with TLS, or `kubectl port-forward service/admin 8083`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: admin
  namespace: sluicemq
spec:
  replicas: 1
  selector:
    matchLabels:
      app: admin
  template:
    metadata:
      labels:
        app: admin
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: admin
          image: sluicemq-admin:0.6.0
          command: [sluicemq, admin]
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_DATABASE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: identity
            - name: SLUICEMQ_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: store
            - name: SLUICEMQ_MESSAGE_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: messages
            - name: SLUICEMQ_STATISTICS_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: statistics
            - name: SLUICEMQ_ADMIN_LISTEN
              value: 0.0.0.0:8083
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
          ports:
            - name: http
              containerPort: 8083
            - name: metrics
              containerPort: 9464
          # A start may migrate the databases.
          startupProbe:
            httpGet:
              path: /health/live
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /health/live
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet:
              path: /health/ready
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              # About 700 MiB at the default quota of retained messages (docs/quotas.md). Sessions need more.
              memory: 1Gi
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
        - name: kafka
          secret:
            secretName: kafka
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: admin
  namespace: sluicemq
spec:
  selector:
    app: admin
  ports:
    - name: http
      port: 8083
      targetPort: http
