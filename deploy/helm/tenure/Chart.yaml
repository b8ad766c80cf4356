# helm install tenure deploy/helm/tenure
apiVersion: v2
name: tenure
description: A strongly consistent store for the small data a fleet must agree on
type: application
# Both are the package's.
version: 0.4.0
appVersion: 0.4.0
