# This is apart from kubernetes.yaml, so that `kubectl delete` of that file keeps the backups.
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kvraft-backups
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: backups
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: "10Gi"
