apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "kvraft.metadata" (list . "" "server") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "kvraft.name" . }}-servers
  # No server is ready without a majority, so they start together. Upgrades still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      {{- include "kvraft.labels" (list . "server") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kvraft.podLabels" (list . "server") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "kvraft.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- $preferred := list "topology.kubernetes.io/zone" }}
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "kvraft.labels" (list . "server") | nindent 18 }}
          {{- else }}
          {{- $preferred = append $preferred "kubernetes.io/hostname" }}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range $preferred }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "kvraft.labels" (list $ "server") | nindent 20 }}
            {{- end }}
      containers:
        - name: kvraft
          {{- include "kvraft.container" . | nindent 10 }}
          args: [start]
          envFrom:
            - configMapRef:
                name: {{ include "kvraft.name" . }}
          env:
            - name: KVRAFT_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            {{- $options := merge (deepCopy .Values.options) (dict "listen" "0.0.0.0:7001") }}
            {{- range $option, $value := $options }}
            {{- if kindIs "float64" $value }}{{ $value = int64 $value }}{{ end }}
            {{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
            - name: KVRAFT_{{ $option | upper | replace "-" "_" }}
              value: {{ $value | quote }}
            {{- end }}
          ports:
            - { name: redis, containerPort: 7001 }
            - { name: raft, containerPort: 17001 }
            - { name: metrics, containerPort: 9001 }
            {{- with get .Values.options "sentinel-port" }}
            - { name: sentinel, containerPort: {{ . }} }
            {{- end }}
          # The check can take three seconds. It fails at all servers when there is no majority,
          # and a restart doesn't help then, so it is no liveness probe.
          readinessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 4
            failureThreshold: 2
          resources:
            {{- include "kvraft.serverResources" . | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvraft }
            - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secrets
          secret:
            secretName: {{ include "kvraft.secret" . }}
            defaultMode: 288 # 0440
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "kvraft.volumeClaim" .Values.storage | nindent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "kvraft.metadata" (list . "" "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "kvraft.labels" (list . "server") | nindent 6 }}
