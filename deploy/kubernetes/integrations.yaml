# Optional: two workers for bridges and webhooks. For each integration, one is active. After the kustomization:
#   kubectl -n sluicemq create secret generic integrations --from-file=deploy/integrations
#   kubectl apply -f deploy/kubernetes/integrations.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: integrations
  namespace: sluicemq
spec:
  serviceName: integrations
  replicas: 2
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app: integrations
  template:
    metadata:
      labels:
        app: integrations
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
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
              app: integrations
      containers:
        - name: integrations
          image: sluicemq-gateway:0.6.0
          command:
            - sluicemq
            - integrate
            - /integrations/integrations.toml
            - --no-kafka-job
            - --broker=mqtt://gateways:1883
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: INTEGRATIONS_PASSWORD
              valueFrom:
                secretKeyRef:
                  name: sluicemq
                  key: integrations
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
          # A dead target fails no probe.
          readinessProbe:
            httpGet:
              path: /health/ready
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
              cpu: 500m
              memory: 256Mi
            limits:
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: integrations
              mountPath: /integrations
              readOnly: true
            - name: kafka
              mountPath: /kafka
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: integrations
          secret:
            secretName: integrations
        - name: tmp
          emptyDir: {}
        - name: kafka
          secret:
            secretName: kafka
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: integrations
  namespace: sluicemq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: integrations
---
# Add the ports of your other targets. network.yaml denies all ingress except to the metrics.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: integrations
  namespace: sluicemq
spec:
  podSelector:
    matchLabels:
      app: integrations
  policyTypes: [Egress]
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    # Kafka, the gateways and remote brokers, HTTPS.
    - ports:
        - port: 9092
        - port: 1883
        - port: 8883
        - port: 443
