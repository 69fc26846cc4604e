{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvraft.name" .) }}
{{- if and $running (gt (int $running.spec.replicas) (int .Values.replicas)) }}
# Removes the servers from the cluster before the upgrade stops their pods.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "kvraft.metadata" (list . "-shrink" "shrink") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 2
  template:
    metadata:
      labels:
        {{- include "kvraft.podLabels" (list . "shrink") | nindent 8 }}
    spec:
      {{- include "kvraft.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: shrink
          {{- include "kvraft.container" . | nindent 10 }}
          args: [shrink, {{ include "kvraft.addresses" (list . 0 .Values.replicas) | quote }}]
          envFrom:
            - configMapRef:
                name: {{ include "kvraft.name" . }}
          resources:
            requests: { cpu: 10m, memory: 32Mi }
            {{- with (.Values.resources).limits }}
            limits:
              {{- toYaml . | nindent 14 }}
            {{- end }}
          volumeMounts:
            - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
      volumes:
        {{- include "kvraft.clientVolume" . | nindent 8 }}
{{- end }}
