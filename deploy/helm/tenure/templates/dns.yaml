{{- if (.Values.dns).enabled }}
{{- $name := include "tenure.name" . }}
{{- $tls := .Values.tls.secretName }}
{{- $clientSecret := and $tls .Values.tls.clientCertificates (.Values.tls.clientSecretName | default $tls) }}
{{- $password := .Values.dns.passwordSecretName }}
{{- if ne (empty $password) (empty .Values.dns.user) }}
{{- fail "give both dns.user and dns.passwordSecretName, or neither" }}
{{- end }}
{{- if and (include "tenure.rootPasswordSecret" .) (not $password) (not $clientSecret) }}
{{- fail "dns must log in: once the cluster runs, add a user who may read services/, and set dns.user and dns.passwordSecretName. See docs/helm.md#dns" }}
{{- end }}
{{- if and $clientSecret (not .Values.tls.clientSecretName) }}
{{- fail "dns needs tls.clientSecretName, so that its pods do not get the members' key" }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-dns
  labels:
    {{- include "tenure.dnsSelector" . | nindent 4 }}
spec:
  {{- with .Values.dns.clusterIP }}
  clusterIP: {{ . | quote }}
  {{- end }}
  selector:
    {{- include "tenure.dnsSelector" . | nindent 4 }}
  ports:
    - { name: dns, protocol: UDP, port: 53, targetPort: 8600 }
    - { name: dns-tcp, protocol: TCP, port: 53, targetPort: 8600 }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-dns
  labels:
    {{- include "tenure.dnsSelector" . | nindent 4 }}
spec:
  replicas: {{ .Values.dns.replicas | default 2 }}
  selector:
    matchLabels:
      {{- include "tenure.dnsSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tenure.dnsSelector" . | nindent 8 }}
    spec:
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
        - name: dns
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - dns
            - {{ printf "--listen=%s:8600" (.Values.listenHost | default "[::]") | quote }}
            - --cache=/var/cache/tenure/instances.json
            {{- range .Values.dns.extraArgs }}
            - {{ . | quote }}
            {{- end }}
          env: &env
            - name: TENURE_ENDPOINTS
              value: {{ ternary "https" "http" (ne $tls "") }}://{{ $name }}:2379
            {{- if $tls }}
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
              value: {{ .Values.dns.user | quote }}
            - name: TENURE_PASSWORD_FILE
              value: /etc/tenure/auth/password
            {{- end }}
          readinessProbe:
            tcpSocket: { port: 8600 }
          resources: &resources
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 256Mi }
          securityContext: &security
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: &mounts
            - { name: cache, mountPath: /var/cache/tenure }
            {{- if $tls }}
            - { name: tls, mountPath: /etc/tenure/tls, readOnly: true }
            {{- end }}
            {{- if $clientSecret }}
            - { name: client, mountPath: /etc/tenure/client, readOnly: true }
            {{- end }}
            {{- if $password }}
            - { name: auth, mountPath: /etc/tenure/auth, readOnly: true }
            {{- end }}
      # A new pod has no cache. It waits for the cluster, so that it does not replace a pod that can still answer.
      initContainers:
        - name: wait
          image: {{ include "tenure.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [discover]
          env: *env
          resources: *resources
          securityContext: *security
          volumeMounts: *mounts
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "tenure.dnsSelector" . | nindent 14 }}
      volumes:
        - name: cache
          emptyDir: {}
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
