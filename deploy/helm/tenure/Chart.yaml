# Install with: helm install tenure deploy/helm/tenure
apiVersion: v2
name: tenure
description: A strongly consistent store for the small data a fleet must agree on
type: application
# Both versions must match the version in Cargo.toml.
version: 0.9.0
appVersion: 0.9.0
