# Ingress is denied unless a rule below allows it. The network plug-in must enforce policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nobody
  namespace: sluicemq
spec:
  podSelector: {}
  policyTypes: [Ingress]
---
# Gateways accept TLS from anywhere, and plain MQTT from the cluster. Their egress is limited to DNS, Kafka and
# the stores: add your token issuer or HTTP authentication service.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: gateways
  namespace: sluicemq
spec:
  podSelector:
    matchLabels:
      app: gateway
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: mqtts
        - port: mqtt-wss
    - from:
        - namespaceSelector: {}
      ports:
        - port: mqtt
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    # Kafka, Redis, PostgreSQL. A secured Kafka listener often has another port.
    - ports:
        - port: 9092
        - port: 6379
        - port: 5432
---
# Executors reach their driver, and one another.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: router
  namespace: sluicemq
spec:
  podSelector:
    matchLabels:
      app: router
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: router
---
# The admin server: give your Ingress controller's namespace this label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: admin
  namespace: sluicemq
spec:
  podSelector:
    matchLabels:
      app: admin
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              sluicemq/admin: "true"
      ports:
        - port: http
---
# Metrics: give Prometheus' namespace this label.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: metrics
  namespace: sluicemq
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              sluicemq/monitoring: "true"
      ports:
        - port: metrics
