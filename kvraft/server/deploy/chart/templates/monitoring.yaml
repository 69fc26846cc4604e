{{- if .Values.monitoring.enabled }}
{{- $job := printf "%s/%s" .Release.Namespace (include "kvraft.name" .) }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "kvraft.metadata" (list . "" "monitoring") | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "kvraft.labels" (list . "server") | nindent 6 }}
  endpoints:
    - port: metrics
      scheme: https
      interval: 15s
      tlsConfig:
        serverName: server.cluster
        ca:
          secret: { name: {{ include "kvraft.secret" . }}, key: authority.crt }
      authorization:
        credentials: { name: {{ include "kvraft.secret" . }}, key: password }
      relabelings:
        # The address of a pod changes with each restart.
        - { action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
        - { action: replace, replacement: {{ $job | quote }}, targetLabel: job }
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "kvraft.metadata" (list . "" "monitoring") | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- /* The rules of each release see only its own servers. */}}
  {{- $selector := printf "{job=%q}" $job }}
  {{- $rules := .Files.Get "monitoring/alerts.yml" | replace "{job=\"kvraft\"}" $selector }}
  {{- $rules = regexReplaceAll "\\bkvraft_[a-z_]+" $rules (printf "${0}%s" $selector) }}
  {{- fromYaml $rules | toYaml | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvraft.metadata" (list . "-dashboard" "monitoring") | nindent 2 }}
    grafana_dashboard: "1"
data:
  kvraft.json: {{ .Files.Get "monitoring/dashboard.json" | quote }}
{{- end }}
