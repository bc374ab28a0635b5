# Who may reach whom. Nobody reaches a pod unless a rule below says so; it needs a network plug-in that enforces policies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: nobody
  namespace: sluicemq
spec:
  podSelector: {}
  policyTypes: [Ingress]
---
# Clients, from anywhere over TLS; without it from within the cluster. Gateways themselves, which face the world, reach
# names, Kafka and the stores alone: add your token issuer or HTTP service if you have one.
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
# People, through what terminates TLS for them: let the namespace of your Ingress have this label.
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
# Prometheus: let its namespace have this label.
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
