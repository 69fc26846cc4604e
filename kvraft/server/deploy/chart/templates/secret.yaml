{{- if not .Values.existingSecret }}
{{- $name := include "kvraft.name" . }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "kvraft.metadata" (list . "" "server") | nindent 2 }}
  annotations:
    # The volumes outlast the release, and so must the password of their clients.
    helm.sh/resource-policy: keep
data:
{{- with lookup "v1" "Secret" .Release.Namespace $name }}
  {{- toYaml .data | nindent 2 }}
{{- else }}
  {{- /* All pods mount this Secret, so one key with the names of all servers loses nothing. */}}
  {{- $service := printf "%s.%s" $name .Release.Namespace }}
  {{- $domain := include "kvraft.domain" . }}
  {{- $hosts := list "server.cluster" "localhost" $name $service (printf "%s.svc" $service) }}
  {{- $suffix := .Values.clusterDomain | default "cluster.local" }}
  {{- $pods := list (printf "*.%s" $domain) (printf "*.%s.%s" $domain $suffix) }}
  {{- $hosts = append $hosts (printf "%s.svc.%s" $service $suffix) }}
  {{- $hosts = concat $hosts $pods (.Values.extraHosts | default list) }}
  {{- range untilStep 1 8 1 }}
  {{- $hosts = append $hosts (printf "server-%d.cluster" .) }}
  {{- end }}
  {{- $authority := genCA "authority" 36500 }}
  {{- $server := genSignedCert "server.cluster" (list "127.0.0.1") $hosts 36500 $authority }}
  password: {{ randAlphaNum 43 | b64enc }}
  authority.crt: {{ $authority.Cert | b64enc }}
  {{- range untilStep 1 8 1 }}
  server-{{ . }}.crt: {{ $server.Cert | b64enc }}
  server-{{ . }}.key: {{ $server.Key | b64enc }}
  {{- end }}
{{- end }}
{{- end }}
