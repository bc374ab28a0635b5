# Optional coordinators without MQTT listeners. The pod name is the node id. After the kustomization:
#   kubectl apply -f deploy/kubernetes/coordinators.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordinator
  namespace: sluicemq
spec:
  serviceName: coordinator
  replicas: 2
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app: coordinator
  template:
    metadata:
      labels:
        app: coordinator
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
              app: coordinator
      containers:
        - name: coordinator
          image: sluicemq-gateway:0.6.0
          command: [sluicemq, coordinator]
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
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
          ports:
            - name: metrics
              containerPort: 9464
          startupProbe:
            httpGet: &ready
              path: /health/ready?exclude=router&exclude=store&exclude=sessions&exclude=shares&exclude=delayed&exclude=application_shares&exclude=forwarding&exclude=intake
              port: metrics
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 60
          readinessProbe:
            httpGet: *ready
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
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: kafka
          secret:
            secretName: kafka
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordinators
  namespace: sluicemq
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: coordinator
