# Everything except Kafka, Redis or Valkey, and PostgreSQL:
#   kubectl apply --kustomize deploy/kubernetes
# Use it as the base of an overlay to change addresses, images and replicas.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: sluicemq
resources:
  - settings.yaml
  - network.yaml
  - gateways.yaml
  - router.yaml
  - sinks.yaml
  - admin.yaml
configMapGenerator:
  - name: router-templates
    files:
      - executor.yaml=executor-template.yaml
