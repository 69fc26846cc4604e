# A container reads these options when it starts, so a change restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "kvraft.metadata" (list . "" "server") | nindent 2 }}
data:
  {{- $replicas := int .Values.replicas }}
  KVRAFT_PEERS: {{ include "kvraft.addresses" (list . 0 $replicas) | quote }}
  # The pods that `kubectl scale` may add. They must be fewer than those above.
  KVRAFT_SPARE_PEERS: {{ include "kvraft.addresses" (list . $replicas (min 7 (sub (mul 2 $replicas) 1))) | quote }}
  KVRAFT_NEVER_EMPTY: {{ .Values.neverEmpty | quote }}
  KVRAFT_CERTIFICATES: /etc/kvraft
  KVRAFT_PASSWORD_FILE: /etc/kvraft/password
