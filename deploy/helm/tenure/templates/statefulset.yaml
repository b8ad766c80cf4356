{{- $name := include "tenure.name" . }}
{{- $tls := .Values.tls.secretName }}
{{- $clusterSecret := include "tenure.clusterSecret" . }}
{{- $password := include "tenure.rootPasswordSecret" . }}
{{- $isPasswordGenerated := and $password (not (.Values.auth).rootPasswordSecretName) }}
{{- $host := .Values.listenHost | default "[::]" }}
{{- $backup := .Values.backup | default dict }}
{{- $key := (.Values.encryption).keySecretName }}
{{- $oldKey := (.Values.encryption).oldKeySecretName }}
{{- if and $key $backup.to (not $backup.keySecretName) (not $backup.allowUnencrypted) }}
{{- fail "the volumes would be encrypted, but not the backups: set backup.keySecretName, or backup.allowUnencrypted=true" }}
{{- end }}
{{- $hasOwnTmp := false }}
{{- range .Values.extraVolumeMounts }}
{{- $hasOwnTmp = or $hasOwnTmp (eq (clean .mountPath) "/tmp") }}
{{- end }}
{{- range .Values.extraEnv }}
{{- $hasOwnTmp = or $hasOwnTmp (eq .name "TMPDIR") }}
{{- end }}
{{- /* A password generated now would not be root's, and members without consent would refuse their clients. */}}
{{- $running := include "tenure.runningTemplate" . }}
{{- if and $isPasswordGenerated $running (not (contains (quote $password) $running)) }}
{{- fail "this release has no generated root password, and members without authentication serve only their own pod. To keep serving clients that do not log in, set auth.allowOpenAccess=true. To turn authentication on, or if it is on already, set auth.rootPasswordSecretName. See docs/helm.md#open-releases" }}
{{- end }}
{{- /*
Members without a cluster secret cannot admit a new pod that has one. They would never get it either, because a rolling
update waits for the new pods first.
*/}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $hasSecret := contains "TENURE_CLUSTER_SECRET_FILE" (toJson .spec.template) }}
{{- if and $clusterSecret (not $hasSecret) (gt (int .spec.replicas) 0) (gt (int $.Values.replicas) (int .spec.replicas)) }}
{{- fail (printf "this upgrade gives the members a cluster secret, so it cannot also add members: upgrade with replicas=%d first, and wait for the rollout" (int .spec.replicas)) }}
{{- end }}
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
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - serve
            {{- if $isPasswordGenerated }}
            # An image that is too old for this setting refuses the flag. It would ignore a variable, and start open.
            - --initial-root-password-file=/etc/tenure/root-user/password
            {{- end }}
            {{- if $key }}
            # An image that is too old for encryption refuses the flag. It would ignore a variable, and write plain text.
            - --encryption-key-file=/etc/tenure/encryption/key
            {{- end }}
            {{- if $oldKey }}
            - --old-encryption-key-file=/etc/tenure/old-encryption/key
            {{- end }}
            {{- with .Values.extraArgs }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          envFrom:
            - configMapRef: { name: {{ $name }}-members }
            {{- with $backup.credentialsSecretName }}
            - secretRef: { name: {{ . | quote }} }
            {{- end }}
          env:
            - name: TENURE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TENURE_DATA_DIR
              value: /var/lib/tenure/data
            {{- if not $hasOwnTmp }}
            # `restore` and `backup verify` write temporary files. An emptyDir would make `kubectl drain` refuse the pod.
            - name: TMPDIR
              value: /var/lib/tenure
            {{- end }}
            - name: TENURE_LISTEN_CLIENT
              value: "{{ $host }}:2379"
            - name: TENURE_LISTEN_PEER
              value: "{{ $host }}:2380"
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
            {{- else }}
            # With this scheme, `tenure doctor` may also log in to the other members without TLS.
            - name: TENURE_ENDPOINTS
              value: http://127.0.0.1:2379
            {{- end }}
            # This port serves only health and metrics. Probes and Prometheus need no certificate, and see no data.
            - name: TENURE_LISTEN_METRICS
              value: "http://{{ $host }}:2381"
            {{- if $clusterSecret }}
            - name: TENURE_CLUSTER_SECRET_FILE
              value: /etc/tenure/cluster/secret
            {{- end }}
            {{- if (.Values.auth).rootPasswordSecretName }}
            - name: TENURE_INITIAL_ROOT_PASSWORD_FILE
              value: /etc/tenure/root-user/password
            {{- end }}
            {{- if $password }}
            # Commands that you run with `kubectl exec` log in as root.
            - name: TENURE_USER
              value: root
            - name: TENURE_PASSWORD_FILE
              value: /etc/tenure/root-user/password
            {{- end }}
            {{- if (.Values.auth).allowOpenAccess }}
            - name: TENURE_ALLOW_OPEN_ACCESS
              value: "true"
            {{- end }}
            {{- if include "tenure.hasAutopilot" . }}
            # This takes effect only when the members create a new cluster.
            - name: TENURE_AUTOPILOT
              value: "true"
            {{- with (.Values.autopilot).zoneLabel }}
            - name: TENURE_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ . }}']" } }
            {{- end }}
            {{- end }}
            {{- range $setting := list "to" "keep" "every" "images" }}
            {{- with get $backup $setting }}
            - name: TENURE_BACKUP_{{ upper $setting }}
              value: {{ . | quote }}
            {{- end }}
            {{- end }}
            {{- if $backup.keySecretName }}
            - name: TENURE_BACKUP_KEY_FILE
              value: /etc/tenure/backup/key
            {{- end }}
            {{- if $backup.allowUnencrypted }}
            - name: TENURE_ALLOW_UNENCRYPTED_BACKUPS
              value: "true"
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
            {{- if $clusterSecret }}
            - { name: cluster, mountPath: /etc/tenure/cluster, readOnly: true }
            {{- end }}
            {{- if $password }}
            - { name: root-password, mountPath: /etc/tenure/root-user, readOnly: true }
            {{- end }}
            {{- if $backup.keySecretName }}
            - { name: backup-key, mountPath: /etc/tenure/backup, readOnly: true }
            {{- end }}
            {{- if $key }}
            - { name: encryption-key, mountPath: /etc/tenure/encryption, readOnly: true }
            {{- end }}
            {{- if $oldKey }}
            - { name: old-encryption-key, mountPath: /etc/tenure/old-encryption, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or $tls $clusterSecret $password $backup.keySecretName $key $oldKey .Values.extraVolumes }}
      volumes:
        {{- with $tls }}
        - name: tls
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $clusterSecret }}
        - name: cluster
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $password }}
        - name: root-password
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $backup.keySecretName }}
        - name: backup-key
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $key }}
        - name: encryption-key
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $oldKey }}
        - name: old-encryption-key
          # A member reads it only while it needs it, so the Secret may be deleted after the change.
          secret: { secretName: {{ . | quote }}, defaultMode: 0440, optional: true }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ ternary (quote "") . (eq . "-") }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
