{{- /* Only the first installation gets the Job. An upgrade keeps it until it has succeeded. */}}
{{- $isNew := .Release.IsInstall }}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $isOurs := eq (get $labels "app.kubernetes.io/instance") $.Release.Name }}
{{- if and $isOurs (eq (get $labels "app.kubernetes.io/component") "init") (not (.status).succeeded) }}
{{- $isNew = true }}
{{- end }}
{{- end }}
{{- if and $isNew (not .Values.neverEmpty) }}
{{- $pod := include "kvraft.initPod" . }}
apiVersion: v1
kind: Service
metadata:
  {{- include "kvraft.metadata" (list . "-init" "init") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "kvraft.labels" (list . "init") | nindent 4 }}
  ports:
    - { name: init, port: 7002 }
---
# The servers create an empty cluster only while this Job runs. It ends when the cluster answers.
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* The pod of a Job can't change, so another pod needs another name. */}}
  {{- include "kvraft.metadata" (list . (printf "-init-%s" (sha256sum $pod | trunc 6)) "init") | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- end }}

{{- define "kvraft.initPod" -}}
metadata:
  labels:
    {{- include "kvraft.podLabels" (list . "init") | nindent 4 }}
spec:
  {{- include "kvraft.pod" . | nindent 2 }}
  restartPolicy: OnFailure
  {{- if .Values.backups.enabled }}
  {{- include "kvraft.besideBackups" . | nindent 2 }}
  {{- end }}
  containers:
    - name: init
      {{- include "kvraft.container" . | nindent 6 }}
      args:
        - init
        {{- if hasPrefix "[" (get .Values.options "listen") }}
        - "--listen=[::]:7002"
        {{- end }}
        {{- if .Values.backups.enabled }}
        - --remember-in=/var/backups/kvraft
        {{- end }}
        - $(KVRAFT_PEERS)
      envFrom:
        - configMapRef:
            name: {{ include "kvraft.name" . }}
      resources:
        requests: { cpu: 10m, memory: 32Mi }
        {{- with (.Values.resources).limits }}
        limits:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      volumeMounts:
        - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
        {{- if .Values.backups.enabled }}
        - { name: backups, mountPath: /var/backups/kvraft }
        {{- end }}
  volumes:
    {{- include "kvraft.clientVolume" . | nindent 4 }}
    {{- if .Values.backups.enabled }}
    - name: backups
      persistentVolumeClaim:
        claimName: {{ include "kvraft.name" . }}-backups
    {{- end }}
{{- end }}
