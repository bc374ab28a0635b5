# Gateways: a StatefulSet, because a gateway's node id must be the same after a restart. The pod's name is the node id.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gw
  namespace: sluicemq
spec:
  serviceName: gateways
  replicas: 2
  # Pods start in parallel. Updates still go one by one.
  podManagementPolicy: Parallel
  # Keeps an update from continuing past a pod that crashes right after its start.
  minReadySeconds: 10
  selector:
    matchLabels:
      app: gateway
  template:
    metadata:
      labels:
        app: gateway
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      # Closing many connections gracefully takes seconds.
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: gateway
      containers:
        - name: gateway
          image: sluicemq-gateway:0.6.0
          command: [sluicemq, gateway]
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: TB_SERVICE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: SLUICEMQ_STORE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: store
            - name: SLUICEMQ_DATABASE
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: identity
            # Without this, every client is accepted. Add credentials with `sluicemq credentials` (docs/identity.md).
            - name: SLUICEMQ_AUTH_PROVIDERS
              value: basic
            # After SIGTERM, disconnect the clients over half of the grace period.
            - name: SLUICEMQ_DRAIN_SEC
              value: "30"
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: LISTENER_TCP_BIND_ADDRESS
              value: 0.0.0.0
            # Plain MQTT stays inside the cluster, so backends and integrations do not wait behind devices.
            - name: SLUICEMQ_PREFERRED_CLIENTS
              value: tcp
            - name: LISTENER_SSL_ENABLED
              value: "true"
            - name: LISTENER_SSL_BIND_ADDRESS
              value: 0.0.0.0
            - name: LISTENER_SSL_PEM_CERT
              value: /certificates/tls.crt
            - name: LISTENER_SSL_PEM_KEY
              value: /certificates/tls.key
            - name: LISTENER_WSS_ENABLED
              value: "true"
            - name: LISTENER_WSS_BIND_ADDRESS
              value: 0.0.0.0
          ports:
            - name: mqtt
              containerPort: 1883
            - name: mqtts
              containerPort: 8883
            - name: mqtt-wss
              containerPort: 8085
            - name: metrics
              containerPort: 9464
          # Startup time grows with the compacted topics.
          startupProbe:
            httpGet: &takes-messages
              # The excluded checks affect the whole cluster: taking this gateway out of the Service would not help.
              path: /health/ready?exclude=router&exclude=store&exclude=sessions&exclude=shares&exclude=delayed&exclude=application_shares&exclude=forwarding&exclude=intake
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            httpGet: *takes-messages
            periodSeconds: 5
            timeoutSeconds: 5
          # Detects a hung event loop. On other fatal errors the gateway exits.
          livenessProbe:
            httpGet:
              path: /health/live
              port: metrics
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests:
              cpu: "1"
              memory: 512Mi
            limits:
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
            - name: certificates
              mountPath: /certificates
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: kafka
          secret:
            secretName: kafka
        # A kubernetes.io/tls Secret, for example from cert-manager. Gateways reload it when it changes.
        - name: certificates
          secret:
            secretName: mqtt-certificate
---
apiVersion: v1
kind: Service
metadata:
  name: gateways
  namespace: sluicemq
spec:
  clusterIP: None
  selector:
    app: gateway
  ports:
    - name: mqtt
      port: 1883
---
apiVersion: v1
kind: Service
metadata:
  name: mqtt
  namespace: sluicemq
spec:
  type: LoadBalancer
  # Preserves client addresses and avoids a hop between hosts.
  externalTrafficPolicy: Local
  selector:
    app: gateway
  ports:
    # Plain MQTT stays inside the cluster, at gateways.sluicemq.svc:1883.
    - name: mqtts
      port: 8883
      targetPort: mqtts
    - name: mqtt-wss
      port: 8085
      targetPort: mqtt-wss
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateways
  namespace: sluicemq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: gateway
