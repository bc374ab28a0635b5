# Converts what an earlier release has stored. Apply it separately, while the cluster is stopped (docs/upgrading.md).
# Remove the variables of the stores that you do not have.
apiVersion: batch/v1
kind: Job
metadata:
  name: upgrade
  namespace: sluicemq
spec:
  backoffLimit: 10
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels:
        app: upgrade
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: upgrade
          image: sluicemq-admin:0.6.0
          command: [sluicemq, cluster, upgrade]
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
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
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
