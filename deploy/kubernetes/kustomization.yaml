apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - services.yaml
  - statefulset.yaml
  - disruption-budget.yaml
  - network-policy.yaml
images:
  # Build deploy/container/Containerfile, push the image, and name it here.
  - name: perdure
    newName: registry.example.com/perdure
    newTag: 0.7.0
