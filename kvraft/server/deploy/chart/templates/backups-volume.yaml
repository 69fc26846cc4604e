{{- if .Values.backups.enabled }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "kvraft.metadata" (list . "-backups" "backups") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
spec:
  {{- include "kvraft.volumeClaim" .Values.backups.storage | nindent 2 }}
{{- end }}
