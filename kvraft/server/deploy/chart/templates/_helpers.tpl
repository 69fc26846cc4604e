{{/* The name of a CronJob has at most 52 characters, and ends with "-backup". */}}
{{- define "kvraft.name" -}}
{{- $name := ternary .Release.Name (printf "%s-kvraft" .Release.Name) (contains "kvraft" .Release.Name) -}}
{{- $name | trunc 45 | trimSuffix "-" -}}
{{- end }}

{{/* The domain of the pods. */}}
{{- define "kvraft.domain" -}}
{{ include "kvraft.name" . }}-servers.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes the root, the first ordinal, and the ordinal after the last. */}}
{{- define "kvraft.addresses" -}}
{{- $root := index . 0 -}}
{{- $addresses := list -}}
{{- range untilStep (int (index . 1)) (int (index . 2)) 1 -}}
{{- $host := printf "%s-%d.%s" (include "kvraft.name" $root) . (include "kvraft.domain" $root) -}}
{{- $addresses = append $addresses (printf "%s:7001" $host) -}}
{{- end -}}
{{- join "," $addresses -}}
{{- end }}

{{- define "kvraft.secret" -}}
{{ .Values.existingSecret | default (include "kvraft.name" .) }}
{{- end }}

{{/* Takes the root and a component. These labels never change, so they also serve as selectors. */}}
{{- define "kvraft.labels" -}}
app.kubernetes.io/name: kvraft
app.kubernetes.io/instance: {{ (index . 0).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* Takes the user's labels, and leaves out those that selectors need. */}}
{{- define "kvraft.moreLabels" -}}
{{- with omit (. | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" }}
{{- toYaml . }}
{{- end }}
{{- end }}

{{/* Takes the root and a component. */}}
{{- define "kvraft.podLabels" -}}
{{ include "kvraft.labels" . }}
{{- with include "kvraft.moreLabels" (index . 0).Values.podLabels }}
{{ . }}
{{- end }}
{{- end }}

{{/* Takes the root, the end of the name, and a component. */}}
{{- define "kvraft.metadata" -}}
{{- $root := index . 0 -}}
name: {{ include "kvraft.name" $root }}{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "kvraft.labels" (list $root (index . 2)) | nindent 2 }}
{{- end }}

{{/* What the specs of all pods have. */}}
{{- define "kvraft.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kvraft.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/* What all containers of the image have. */}}
{{- define "kvraft.container" -}}
{{- $image := .Values.image -}}
{{- $name := list (trimSuffix "/" $image.registry) $image.repository | compact | join "/" -}}
image: {{ printf "%s:%s" $name ($image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
{{ include "kvraft.containerSecurity" . }}
{{- end }}

{{/* Mounts what a client needs, without the servers' keys. */}}
{{- define "kvraft.clientVolume" -}}
- name: secrets
  secret:
    secretName: {{ include "kvraft.secret" . }}
    defaultMode: 288 # 0440
    items:
      - { key: authority.crt, path: authority.crt }
      - { key: password, path: password }
{{- end }}

{{- define "kvraft.besideBackups" -}}
# Only one node can mount the volume.
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- include "kvraft.labels" (list . "backups") | nindent 12 }}
{{- end }}

{{- define "kvraft.volumeClaim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size | quote }}
{{- end }}
