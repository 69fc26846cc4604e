{{- if .Values.backups.enabled }}
{{- $name := include "kvraft.name" . }}
# Keeps the volume mounted, so that `kubectl exec` can read the backups.
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "kvraft.metadata" (list . "-backups" "backups") | nindent 2 }}
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "kvraft.labels" (list . "backups") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kvraft.podLabels" (list . "backups") | nindent 8 }}
    spec:
      {{- include "kvraft.pod" . | nindent 6 }}
      containers:
        - name: backups
          {{- include "kvraft.container" . | nindent 10 }}
          command: [sh, -c, "trap 'exit 0' TERM; while true; do sleep 3600 & wait; done"]
          workingDir: /var/backups/kvraft
          resources:
            requests: { cpu: 1m, memory: 8Mi }
            {{- with (.Values.backups.resources).limits }}
            limits:
              {{- toYaml . | nindent 14 }}
            {{- end }}
          volumeMounts:
            - { name: backups, mountPath: /var/backups/kvraft }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: backups
          persistentVolumeClaim:
            claimName: {{ $name }}-backups
---
apiVersion: batch/v1
kind: CronJob
metadata:
  {{- include "kvraft.metadata" (list . "-backup" "backup") | nindent 2 }}
spec:
  schedule: {{ .Values.backups.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that can't start must not block the later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            {{- include "kvraft.podLabels" (list . "backup") | nindent 12 }}
        spec:
          {{- include "kvraft.pod" . | nindent 10 }}
          # A failed upload is then repeated without a further backup.
          restartPolicy: OnFailure
          {{- include "kvraft.besideBackups" . | nindent 10 }}
          {{ ternary "containers" "initContainers" (empty .Values.backups.upload) }}:
            - name: backup
              {{- include "kvraft.container" . | nindent 14 }}
              args:
                - backup
                - /var/backups/kvraft
                - --keep={{ .Values.backups.keep }}
                - --verify
                - $(KVRAFT_PEERS)
              envFrom:
                - configMapRef:
                    name: {{ $name }}
              resources:
                {{- include "kvraft.backupResources" . | nindent 16 }}
              volumeMounts:
                - { name: backups, mountPath: /var/backups/kvraft }
                - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
          {{- with .Values.backups.upload }}
          {{- $mount := dict "name" "backups" "mountPath" "/var/backups/kvraft" "readOnly" true }}
          {{- $defaults := include "kvraft.containerSecurity" $ | fromYaml }}
          {{- $mounts := dict "volumeMounts" (append (.volumeMounts | default list) $mount) }}
          containers:
            {{- list (mergeOverwrite $defaults (dict "name" "upload") . $mounts) | toYaml | nindent 12 }}
          {{- end }}
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: {{ $name }}-backups
            {{- include "kvraft.clientVolume" . | nindent 12 }}
{{- end }}
