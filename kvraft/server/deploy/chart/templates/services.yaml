# Gives each pod its name. The servers must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "kvraft.metadata" (list . "-servers" "server") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kvraft.labels" (list . "server") | nindent 4 }}
  ports:
    - { name: redis, port: 7001 }
    - { name: raft, port: 17001 }
    - { name: metrics, port: 9001 }
    {{- with get .Values.options "sentinel-port" }}
    - { name: sentinel, port: {{ . }} }
    {{- end }}
---
# The one address for clients. A SCAN cursor works only at the server that returned it.
apiVersion: v1
kind: Service
metadata:
  {{- include "kvraft.metadata" (list . "" "clients") | nindent 2 }}
  {{- with include "kvraft.moreLabels" (.Values.service).labels }}
    {{- nindent 4 . }}
  {{- end }}
  {{- with (.Values.service).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  sessionAffinity: ClientIP
  selector:
    {{- include "kvraft.labels" (list . "server") | nindent 4 }}
  ports:
    - { name: redis, port: 7001 }
    {{- with get .Values.options "sentinel-port" }}
    - { name: sentinel, port: {{ . }} }
    {{- end }}
