{{- $name := include "tenure.name" . }}
{{- $tls := .Values.tls.secretName }}
{{- $members := list }}
{{- range $n := until (int .Values.replicas) }}
{{- $members = append $members (printf "http://%s-%d.%s-peer:2380" $name $n $name) }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peer
  replicas: {{ .Values.replicas }}
  # Starting the pods in order would deadlock, because the first pod is not ready until there is a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "tenure.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tenure.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- with include "tenure.serviceAccount" . }}
      serviceAccountName: {{ . }}
      {{- end }}
      automountServiceAccountToken: false
      # Kubernetes would add TENURE_* variables for the Services, and Tenure uses that prefix for its settings.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        # Do not put a second member on a node while another eligible node has none.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "tenure.selector" . | nindent 14 }}
      containers:
        - name: tenure
          image: {{ .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
              value: {{ ternary "https" "http" (ne $tls "") }}://$(TENURE_NAME).{{ $name }}-peer:2379
            - name: TENURE_ADVERTISE_PEER
              value: http://$(TENURE_NAME).{{ $name }}-peer:2380
            {{- if $tls }}
            - name: TENURE_TLS_CERT
              value: /etc/tenure/tls/tls.crt
            - name: TENURE_TLS_KEY
              value: /etc/tenure/tls/tls.key
            {{- if .Values.tls.clientCertificates }}
            - name: TENURE_TLS_CLIENT_CA
              value: /etc/tenure/tls/ca.crt
            {{- end }}
            # These client settings are for the image's health check and for commands that you run with `kubectl exec`.
            {{- if .Values.tls.clientCertificates }}
            - name: TENURE_ENDPOINTS
              value: http://127.0.0.1:2381
            {{- else }}
            - name: TENURE_ENDPOINTS
              value: https://localhost:2379
            {{- end }}
            - name: TENURE_CA
              value: /etc/tenure/tls/tls.crt
            {{- end }}
            # This port serves only health and metrics. Probes and Prometheus need no certificate, and see no data.
            - name: TENURE_LISTEN_METRICS
              value: http://0.0.0.0:2381
            {{- if eq (len $members) 1 }}
            # List the only member explicitly, so that a second pod cannot bootstrap a separate cluster.
            - name: TENURE_INITIAL_CLUSTER
              value: {{ $name }}-0={{ first $members }}
            {{- else }}
            # This many members bootstrap the cluster together. Members that start later join it.
            - name: TENURE_BOOTSTRAP_EXPECT
              value: {{ len $members | quote }}
            - name: TENURE_JOIN
              value: {{ join "," $members }}
            {{- end }}
            {{- if .Values.clusterSecretName }}
            - name: TENURE_CLUSTER_SECRET_FILE
              value: /etc/tenure/cluster/secret
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # The startup and liveness probes check only that the process responds, which it also does while it waits for
          # other members. A restart would not bring back a quorum. Startup may take ten minutes, to replay a long log.
          startupProbe:
            httpGet: { path: /livez, port: {{ ternary "metrics" "client" (ne $tls "") }} }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: {{ ternary "metrics" "client" (ne $tls "") }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: { path: /readyz, port: {{ ternary "metrics" "client" (ne $tls "") }} }
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tenure }
            {{- if $tls }}
            - { name: tls, mountPath: /etc/tenure/tls, readOnly: true }
            {{- end }}
            {{- if .Values.clusterSecretName }}
            - { name: cluster, mountPath: /etc/tenure/cluster, readOnly: true }
            {{- end }}
      {{- if or $tls .Values.clusterSecretName }}
      volumes:
        {{- with $tls }}
        - name: tls
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with .Values.clusterSecretName }}
        - name: cluster
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
