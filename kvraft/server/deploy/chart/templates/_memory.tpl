{{/* Takes a size as kvraft or Kubernetes writes it, such as 512MB or 1.5Gi, and returns its bytes. */}}
{{- define "kvraft.bytes" -}}
{{- $text := toString . | lower | nospace | replace "_" "" -}}
{{- $number := regexFind "^[0-9.]+(e[+-]?[0-9]+)?" $text -}}
{{- $units := dict "" 1 "k" 1e3 "m" 1e6 "g" 1e9 "t" 1e12 "ki" 1024 "mi" 1048576 "gi" 1073741824 "ti" 1099511627776 -}}
{{- $unit := get $units (trimPrefix $number $text | trimSuffix "b") -}}
{{- if not (and $number $unit) -}}
{{- fail (printf "%v isn't a size. Write it as in 512M or 2Gi" .) -}}
{{- end -}}
{{- mulf $number $unit | int64 -}}
{{- end }}

{{- define "kvraft.mebibytes" -}}
{{ div (add . 1048575) 1048576 }}Mi
{{- end }}

{{- define "kvraft.maxData" -}}
{{ include "kvraft.bytes" (get .Values.options "max-data" | default "4GiB") }}
{{- end }}

{{/* The rule of docs/operate/CAPACITY.md, in bytes. */}}
{{- define "kvraft.serverMemory" -}}
{{- $log := include "kvraft.bytes" (get .Values.options "log-limit" | default "64MiB") -}}
{{ add (mul 4 (include "kvraft.maxData" .)) (mul 8 $log) 134217728 }}
{{- end }}

{{/* Takes the name of some resources, their value, the bytes to request, and the lowest limit. */}}
{{- define "kvraft.resources" -}}
{{- $resources := index . 1 | default dict | deepCopy -}}
{{- $request := include "kvraft.mebibytes" (index . 2) -}}
{{- with ($resources.limits).memory -}}
{{- $limit := include "kvraft.bytes" . | int64 -}}
{{- if lt $limit (index $ 3) -}}
{{- fail (printf "%s.limits.memory is %v, so the container would be killed before the store is full. Raise it to %s, or lower options.max-data" (index $ 0) . $request) -}}
{{- end -}}
{{- if lt $limit (include "kvraft.bytes" $request | int64) }}{{ $request = . }}{{ end -}}
{{- end -}}
{{ merge $resources (dict "requests" (dict "memory" $request)) | toYaml }}
{{- end }}

{{- define "kvraft.serverResources" -}}
{{- $lowest := div (mul 3 (include "kvraft.maxData" .)) 2 -}}
{{ include "kvraft.resources" (list "resources" .Values.resources (include "kvraft.serverMemory" .) $lowest) }}
{{- end }}

{{/* A backup that is loaded has the data, but no log. */}}
{{- define "kvraft.backupResources" -}}
{{- $data := include "kvraft.maxData" . | int64 -}}
{{- $request := add $data (div $data 2) 33554432 -}}
{{ include "kvraft.resources" (list "backups.resources" .Values.backups.resources $request $data) }}
{{- end }}
