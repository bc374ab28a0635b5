# Two routers, one active and one standby. Each pod is a driver in client mode and requests its own executor pods.
# A warm standby is ready, so a rolling update replaces the second pod only when the first can take over.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: router
  namespace: sluicemq
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: router
  namespace: sluicemq
rules:
  - apiGroups: [""]
    resources: [pods, services, configmaps, persistentvolumeclaims]
    verbs: [get, list, watch, create, update, patch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: router
  namespace: sluicemq
subjects:
  - kind: ServiceAccount
    name: router
    namespace: sluicemq
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: router
---
# Where executors find their driver.
apiVersion: v1
kind: Service
metadata:
  name: router
  namespace: sluicemq
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: router
    spark-role: driver
  ports:
    - name: driver
      port: 7078
    - name: blocks
      port: 7079
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: router
  namespace: sluicemq
spec:
  serviceName: router
  replicas: 2
  # A pod that is stuck must not keep the other from being recreated. Updates still go one by one.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: router
      spark-role: driver
  template:
    metadata:
      labels:
        app: router
        spark-role: driver
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9464"
    spec:
      serviceAccountName: router
      # A router waits up to 60 s for the other to take over.
      terminationGracePeriodSeconds: 75
      # A lost node's driver is not replaced until its pod is deleted, so the two share a node only if no other is
      # available. The anti-affinity alone counts pods, and would prefer a driver's node to that of two executors.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app: router
              spark-role: driver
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
                mismatchLabelKeys: [statefulset.kubernetes.io/pod-name]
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
            - router
            - --master=k8s://https://kubernetes.default.svc
            - --deploy-mode=client
            - --conf=spark.kubernetes.namespace=sluicemq
            - --conf=spark.kubernetes.container.image=sluicemq-spark:0.6.0
            # This pod owns its executors, so they are deleted with it.
            - --conf=spark.kubernetes.driver.pod.name=$(POD_NAME)
            # The anti-affinity rules tell the two routers' pods apart by this label.
            - --conf=spark.kubernetes.executor.label.statefulset.kubernetes.io/pod-name=$(POD_NAME)
            - --conf=spark.kubernetes.executor.podTemplateFile=/templates/executor.yaml
            - --conf=spark.driver.bindAddress=0.0.0.0
            # Otherwise executors would connect to the bind address.
            - --conf=spark.kubernetes.executor.useDriverPodIP=false
            - --conf=spark.driver.host=$(POD_NAME).router.sluicemq.svc
            - --conf=spark.driver.port=7078
            - --conf=spark.blockManager.port=7079
            # 2 x 6 task slots (threads, not cores): two for each of four partitions, and four to read the table.
            - --conf=spark.executor.instances=2
            - --conf=spark.executor.cores=6
            - --conf=spark.kubernetes.executor.request.cores=1
            - --conf=spark.executor.memoryOverhead=768m
            - --kafka=$(TB_KAFKA_SERVERS)
            - --router-id=$(POD_NAME)
            - --snapshot-dir=/tmp/sluicemq-routes
          envFrom:
            - configMapRef:
                name: sluicemq
          env:
            - name: SLUICEMQ_METRICS_LISTEN
              value: 0.0.0.0:9464
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
          ports:
            - name: driver
              containerPort: 7078
            - name: blocks
              containerPort: 7079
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
            - name: templates
              mountPath: /templates
      volumes:
        - name: kafka
          secret:
            secretName: kafka
        - name: templates
          configMap:
            name: router-templates
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: router
  namespace: sluicemq
spec:
  # All but one of 2 x (a driver and 2 executors): a router needs all its pods, so a drain takes one at a time.
  # Change it with those numbers. maxUnavailable does not work for pods that another pod owns.
  minAvailable: 5
  selector:
    matchLabels:
      app: router
