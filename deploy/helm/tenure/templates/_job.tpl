{{/*
A hook Job that runs one `tenure` command against the cluster. It takes a dict with `root` (the chart's context), `task`
(the suffix of its name), `hooks`, `retries` and `args`.
*/}}
{{- define "tenure.job" -}}
{{- $job := . }}
{{- with .root }}
{{- $name := include "tenure.name" . }}
{{- $tls := .Values.tls.secretName }}
{{- $clientSecret := and $tls .Values.tls.clientCertificates (.Values.tls.clientSecretName | default $tls) }}
{{- $password := include "tenure.rootPasswordSecret" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job.task }}
  labels:
    {{- include "tenure.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $job.hooks }}
    # A Job that has failed stays until the next attempt, so that you can read its log.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ $job.retries }}
  template:
    metadata:
      labels:
        {{- include "tenure.jobSelector" . | nindent 8 }}
        {{- with (.Values.jobs).podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with (.Values.jobs).podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: {{ $job.task }}
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            {{- toYaml $job.args | nindent 12 }}
          env:
            - name: TENURE_ENDPOINTS
              value: {{ ternary "https" "http" (ne $tls "") }}://{{ $name }}:2379
            - name: TENURE_TIMEOUT
              value: 30s
            # `tenure auth enable` saves a login, and the root file system is read-only.
            - name: XDG_CONFIG_HOME
              value: /run/tenure
            {{- if $tls }}
            # Trust the members' certificate itself, because not every issuer puts a ca.crt into the Secret.
            - name: TENURE_CA
              value: /etc/tenure/tls/tls.crt
            {{- end }}
            {{- if $clientSecret }}
            - name: TENURE_CERT
              value: /etc/tenure/client/tls.crt
            - name: TENURE_KEY_FILE
              value: /etc/tenure/client/tls.key
            {{- end }}
            {{- if $password }}
            - name: TENURE_USER
              value: root
            - name: TENURE_PASSWORD_FILE
              value: /etc/tenure/auth/password
            {{- end }}
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: login, mountPath: /run/tenure }
            {{- if $tls }}
            - { name: tls, mountPath: /etc/tenure/tls, readOnly: true }
            {{- end }}
            {{- if $clientSecret }}
            - { name: client, mountPath: /etc/tenure/client, readOnly: true }
            {{- end }}
            {{- if $password }}
            - { name: auth, mountPath: /etc/tenure/auth, readOnly: true }
            {{- end }}
      volumes:
        - name: login
          emptyDir: { medium: Memory }
        {{- with $tls }}
        - name: tls
          secret: { secretName: {{ . | quote }}, defaultMode: 0440, items: [{ key: tls.crt, path: tls.crt }] }
        {{- end }}
        {{- with $clientSecret }}
        - name: client
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
        {{- with $password }}
        - name: auth
          secret: { secretName: {{ . | quote }}, defaultMode: 0440 }
        {{- end }}
{{- end }}
{{- end }}
