# What deploy/helm/tenure gives by default: deploy/helm/check.sh writes this file.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tenure
  labels:
    app.kubernetes.io/name: tenure
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tenure
  policyTypes: [Ingress]
  ingress:
    # The peer port is for the members alone.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
      ports:
        - { protocol: TCP, port: 2380 }
    - from:
        - podSelector: {}
      ports:
        - { protocol: TCP, port: 2379 }
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - { protocol: TCP, port: 2381 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tenure
  labels:
    app.kubernetes.io/name: tenure
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
---
apiVersion: v1
kind: Service
metadata:
  name: tenure-peer
  labels:
    app.kubernetes.io/name: tenure
spec:
  clusterIP: None
  # Members find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: peer, port: 2380, targetPort: peer }
---
apiVersion: v1
kind: Service
metadata:
  name: tenure
  labels:
    app.kubernetes.io/name: tenure
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: tenure
  ports:
    - { name: client, port: 2379, targetPort: client }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tenure
  labels:
    app.kubernetes.io/name: tenure
spec:
  serviceName: tenure-peer
  replicas: 3
  # One after another would wait for ever: the first is ready only with a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: tenure
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tenure
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # A service's variables are called as this one's settings are.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        # No node has two members while another that can take one has none.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tenure
      containers:
        - name: tenure
          image: tenure
          imagePullPolicy: IfNotPresent
          args:
            - serve
          env:
            - name: TENURE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TENURE_DATA_DIR
              value: /var/lib/tenure/data
            - name: TENURE_LISTEN_CLIENT
              value: 0.0.0.0:2379
            - name: TENURE_LISTEN_PEER
              value: 0.0.0.0:2380
            - name: TENURE_ADVERTISE_CLIENT
              value: http://$(TENURE_NAME).tenure-peer:2379
            - name: TENURE_ADVERTISE_PEER
              value: http://$(TENURE_NAME).tenure-peer:2380
            # Serves only health and metrics, so probes and Prometheus need no certificate and reach no data.
            - name: TENURE_LISTEN_METRICS
              value: http://0.0.0.0:2381
            # So many found the cluster; who comes later joins it.
            - name: TENURE_BOOTSTRAP_EXPECT
              value: "3"
            - name: TENURE_JOIN
              value: http://tenure-0.tenure-peer:2380,http://tenure-1.tenure-peer:2380,http://tenure-2.tenure-peer:2380
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # Both ask only whether the process answers, which it does while it waits for others: without a quorum a
          # restart helps nobody. Ten minutes are for a long log.
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 250m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
