# The Helm chart with its default values, as the script `render` prints it. It needs the namespace
# kvraft, the Secret kvraft, and backups-volume.yaml: see docs/operate/CONTAINERS.md.
# For the memory that a server needs, including for large commands, see docs/operate/CAPACITY.md.
---
# A container reads these options when it starts, so a change restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
data:
  KVRAFT_PEERS: "kvraft-0.kvraft-servers.kvraft.svc:7001,kvraft-1.kvraft-servers.kvraft.svc:7001,kvraft-2.kvraft-servers.kvraft.svc:7001"
  # The pods that `kubectl scale` may add. They must be fewer than those above.
  KVRAFT_SPARE_PEERS: "kvraft-3.kvraft-servers.kvraft.svc:7001,kvraft-4.kvraft-servers.kvraft.svc:7001"
  # Servers without data wait for the cluster or a restore, except while the Job at this address runs.
  KVRAFT_NEVER_EMPTY: "true"
  KVRAFT_INIT_AT: kvraft-init.kvraft.svc:7002
  KVRAFT_CERTIFICATES: /etc/kvraft
  KVRAFT_PASSWORD_FILE: /etc/kvraft/password
---
# Gives each pod its name. The servers must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvraft-servers
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
  ports:
    - { name: redis, port: 7001 }
    - { name: raft, port: 17001 }
    - { name: metrics, port: 9001 }
    - { name: sentinel, port: 26379 }
---
# The one address for clients. A SCAN cursor works only at the server that returned it.
apiVersion: v1
kind: Service
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: clients
spec:
  type: ClusterIP
  sessionAffinity: ClientIP
  selector:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
  ports:
    - { name: redis, port: 7001 }
    - { name: sentinel, port: 26379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kvraft
      app.kubernetes.io/instance: "kvraft"
      app.kubernetes.io/component: server
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvraft
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: server
spec:
  replicas: 3
  serviceName: kvraft-servers
  # No server is ready without a majority, so they start together. Upgrades still go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: kvraft
      app.kubernetes.io/instance: "kvraft"
      app.kubernetes.io/component: server
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvraft
        app.kubernetes.io/instance: "kvraft"
        app.kubernetes.io/component: server
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: kvraft
                    app.kubernetes.io/instance: "kvraft"
                    app.kubernetes.io/component: server
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: kvraft
                    app.kubernetes.io/instance: "kvraft"
                    app.kubernetes.io/component: server
      containers:
        - name: kvraft
          image: "kvraft:0.9.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [start]
          envFrom:
            - configMapRef:
                name: kvraft
          env:
            - name: KVRAFT_ID
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: KVRAFT_DISCONNECT_WHEN_CUT_OFF
              value: "true"
            - name: KVRAFT_LISTEN
              value: "0.0.0.0:7001"
            - name: KVRAFT_MAX_DATA
              value: "512MB"
            - name: KVRAFT_SENTINEL_PORT
              value: "26379"
            - name: KVRAFT_SENTINEL_WITHOUT_LOGIN
              value: "false"
          ports:
            - { name: redis, containerPort: 7001 }
            - { name: raft, containerPort: 17001 }
            - { name: metrics, containerPort: 9001 }
            - { name: sentinel, containerPort: 26379 }
          # The check can take three seconds. It fails at all servers when there is no majority,
          # and a restart doesn't help then, so it is no liveness probe.
          readinessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 4
            failureThreshold: 2
          resources:
            requests:
              cpu: 100m
              memory: 2594Mi
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvraft }
            - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: secrets
          secret:
            secretName: kvraft
            defaultMode: 288 # 0440
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "8Gi"
---
apiVersion: v1
kind: Service
metadata:
  name: kvraft-init
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: init
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: init
  ports:
    - { name: init, port: 7002 }
---
# The servers create an empty cluster only while this Job runs. It ends when the cluster answers.
apiVersion: batch/v1
kind: Job
metadata:
  name: kvraft-init-575415
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: init
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvraft
        app.kubernetes.io/instance: "kvraft"
        app.kubernetes.io/component: init
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      restartPolicy: OnFailure
      # Only one node can mount the volume.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kvraft
                  app.kubernetes.io/instance: "kvraft"
                  app.kubernetes.io/component: backups
      containers:
        - name: init
          image: "kvraft:0.9.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args:
            - init
            - --remember-in=/var/backups/kvraft
            - $(KVRAFT_PEERS)
          envFrom:
            - configMapRef:
                name: kvraft
          resources:
            requests: { cpu: 10m, memory: 32Mi }
          volumeMounts:
            - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
            - { name: backups, mountPath: /var/backups/kvraft }
      volumes:
        - name: secrets
          secret:
            secretName: kvraft
            defaultMode: 288 # 0440
            items:
              - { key: authority.crt, path: authority.crt }
              - { key: password, path: password }
        - name: backups
          persistentVolumeClaim:
            claimName: kvraft-backups
---
# Keeps the volume mounted, so that `kubectl exec` can read the backups.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kvraft-backups
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: backups
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: kvraft
      app.kubernetes.io/instance: "kvraft"
      app.kubernetes.io/component: backups
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kvraft
        app.kubernetes.io/instance: "kvraft"
        app.kubernetes.io/component: backups
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backups
          image: "kvraft:0.9.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          command: [sh, -c, "trap 'exit 0' TERM; while true; do sleep 3600 & wait; done"]
          workingDir: /var/backups/kvraft
          resources:
            requests: { cpu: 1m, memory: 8Mi }
          volumeMounts:
            - { name: backups, mountPath: /var/backups/kvraft }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: backups
          persistentVolumeClaim:
            claimName: kvraft-backups
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: kvraft-backup
  namespace: "kvraft"
  labels:
    app.kubernetes.io/name: kvraft
    app.kubernetes.io/instance: "kvraft"
    app.kubernetes.io/component: backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      # A job that can't start must not block the later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            app.kubernetes.io/name: kvraft
            app.kubernetes.io/instance: "kvraft"
            app.kubernetes.io/component: backup
        spec:
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          # A failed upload is then repeated without a further backup.
          restartPolicy: OnFailure
          # Only one node can mount the volume.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels:
                      app.kubernetes.io/name: kvraft
                      app.kubernetes.io/instance: "kvraft"
                      app.kubernetes.io/component: backups
          containers:
            - name: backup
              image: "kvraft:0.9.0"
              imagePullPolicy: IfNotPresent
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              args:
                - backup
                - /var/backups/kvraft
                - --keep=7
                - --verify
                - $(KVRAFT_PEERS)
              envFrom:
                - configMapRef:
                    name: kvraft
              resources:
                requests:
                  cpu: 100m
                  memory: 765Mi
              volumeMounts:
                - { name: backups, mountPath: /var/backups/kvraft }
                - { name: secrets, mountPath: /etc/kvraft, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: kvraft-backups
            - name: secrets
              secret:
                secretName: kvraft
                defaultMode: 288 # 0440
                items:
                  - { key: authority.crt, path: authority.crt }
                  - { key: password, path: password }
