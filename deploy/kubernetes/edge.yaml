# An edge in a remote site's own cluster, with TLS and JWT authentication (docs/remote-sites.md).
# The pod name, site1-0, is the node id: rename the StatefulSet for each site.
#   kubectl create namespace sluicemq
#   kubectl -n sluicemq create secret tls mqtt-certificate --cert tls.crt --key tls.key
#   kubectl apply -f deploy/kubernetes/edge.yaml
# Offline, cached keys last SLUICEMQ_AUTH_JWT_JWKS_MAX_STALE and no restart: serve the key set at the site.
apiVersion: v1
kind: Secret
metadata:
  name: edge-kafka
  namespace: sluicemq
type: Opaque
stringData:
  client.properties: |
    security.protocol=SASL_SSL
    sasl.mechanism=SCRAM-SHA-512
    sasl.username=site1-0
    sasl.password=change-me
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: site1
  namespace: sluicemq
spec:
  serviceName: edge
  # Each replica needs its own topics and ACLs.
  replicas: 1
  selector:
    matchLabels:
      app: edge
  template:
    metadata:
      labels:
        app: edge
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1883
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: edge
          image: sluicemq-gateway:0.6.0
          command: [sluicemq, gateway, --role, edge, --spool, /spool/edge]
          env:
            - name: TB_SERVICE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: TB_KAFKA_SERVERS
              value: kafka.example.com:9093
            - name: SLUICEMQ_KAFKA_CONFIG
              value: /kafka/client.properties
            - name: SLUICEMQ_AUTH_PROVIDERS
              value: jwt
            - name: SLUICEMQ_AUTH_JWT_JWKS_URL
              value: https://login.example.com/jwks.json
            - name: SLUICEMQ_AUTH_JWT_AUDIENCE
              value: sluicemq
            # After SIGTERM, disconnect the clients over half of the grace period.
            - name: SLUICEMQ_DRAIN_SEC
              value: "30"
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: LISTENER_TCP_ENABLED
              value: "false"
            - name: LISTENER_SSL_ENABLED
              value: "true"
            - name: LISTENER_SSL_BIND_ADDRESS
              value: 0.0.0.0
            - name: LISTENER_SSL_PEM_CERT
              value: /certificates/tls.crt
            - name: LISTENER_SSL_PEM_KEY
              value: /certificates/tls.key
          ports:
            - name: mqtts
              containerPort: 8883
            - name: metrics
              containerPort: 9464
          startupProbe:
            httpGet:
              path: /health/live
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            httpGet:
              # A load balancer must not drop the clients during an outage that the edge can ride out.
              path: /health/ready?exclude=router&exclude=link&exclude=spool
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet:
              path: /health/live
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: 250m
              memory: 128Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: kafka
              mountPath: /kafka
              readOnly: true
            - name: certificates
              mountPath: /certificates
              readOnly: true
            - name: spool
              mountPath: /spool
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: kafka
          secret:
            secretName: edge-kafka
        - name: certificates
          secret:
            secretName: mqtt-certificate
  volumeClaimTemplates:
    - metadata:
        name: spool
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            # Twice SLUICEMQ_SPOOL_MAX_BYTES, for the database's overhead.
            storage: 2Gi
---
apiVersion: v1
kind: Service
metadata:
  name: edge
  namespace: sluicemq
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app: edge
  ports:
    - name: mqtts
      port: 8883
      targetPort: mqtts
