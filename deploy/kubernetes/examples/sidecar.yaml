# nginx with its configuration from Tenure. A sidecar keeps a volume equal to the prefix shop/nginx/, and reloads nginx
# after each change. The prefix needs the key nginx.conf, with the line `pid /tmp/nginx.pid;`.
#
# The sidecar logs in as the user shop. To create that user, and the Secret with its password:
#
#   openssl rand -hex 16 > shop.pw
#   kubectl exec tenure-0 -- tenure role add shop --read shop/nginx/
#   kubectl exec -i tenure-0 -- tenure user add shop --role shop --new-password-file /dev/stdin < shop.pw
#   kubectl create secret generic shop-tenure --from-file=password=shop.pw
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: shop
  template:
    metadata:
      labels:
        app.kubernetes.io/name: shop
    spec:
      # The sidecar must see nginx to signal it, and run as the same user. A program of another user can read secret
      # files through fsGroup if both `render` commands get --secret-mode 640.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
      # Kubernetes would add TENURE_* variables for the Services, and Tenure uses that prefix for its settings.
      enableServiceLinks: false
      initContainers:
        # nginx starts only once its files are there.
        - name: first-files
          image: tenure
          imagePullPolicy: IfNotPresent
          args: [render, --prefix, shop/nginx/, --to, /etc/shop, --at-least, "1", --once]
          env: &environment
            - { name: TENURE_ENDPOINTS, value: "http://tenure:2379" }
            - { name: TENURE_USER, value: shop }
            - { name: TENURE_PASSWORD_FILE, value: /etc/tenure/auth/password }
            # A reload that is still due is remembered here, so it outlasts a restart of the sidecar.
            - { name: XDG_STATE_HOME, value: /tmp/state }
          volumeMounts: &mounts
            - { name: files, mountPath: /etc/shop }
            - { name: auth, mountPath: /etc/tenure/auth, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      containers:
        - name: render
          image: tenure
          imagePullPolicy: IfNotPresent
          args:
            [render, --prefix, shop/nginx/, --to, /etc/shop, --at-least, "1", --signal, HUP, --pid-file, /tmp/nginx.pid]
          env: *environment
          volumeMounts: *mounts
        - name: nginx
          image: nginxinc/nginx-unprivileged
          command: [nginx, -c, /etc/shop/nginx.conf, -g, "daemon off;"]
          volumeMounts:
            # Mount the whole volume. A subPath would stay at the files that it found at the start.
            - { name: files, mountPath: /etc/shop, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: files, emptyDir: { medium: Memory } }
        - { name: tmp, emptyDir: { medium: Memory } }
        - { name: auth, secret: { secretName: shop-tenure, defaultMode: 0440 } }
