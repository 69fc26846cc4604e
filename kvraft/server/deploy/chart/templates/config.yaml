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
  # Servers without data wait for the cluster or a restore, except while the Job at this address runs.
  KVRAFT_NEVER_EMPTY: "true"
  KVRAFT_INIT_AT: {{ include "kvraft.name" . }}-init.{{ .Release.Namespace }}.svc:7002
  KVRAFT_CERTIFICATES: /etc/kvraft
  KVRAFT_PASSWORD_FILE: /etc/kvraft/password
