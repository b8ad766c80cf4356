# Three members with authentication on. Create root's password and the cluster secret once, and install:
#
#   kubectl create secret generic tenure-secrets \
#     --from-literal=password="$(openssl rand -hex 16)" --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply -k deploy/kubernetes
#
# Commands in a member's pod run as root. The second command prints root's password:
#
#   kubectl exec tenure-0 -- tenure member ls
#   kubectl get secret tenure-secrets -o jsonpath='{.data.password}' | base64 -d
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - tenure.yaml
