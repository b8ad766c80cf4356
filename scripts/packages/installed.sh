#!/bin/bash
# Installs, starts, upgrades and removes the Debian package. scripts/try-packages.sh runs this inside a container.
set -euxo pipefail
export DEBIAN_FRONTEND=noninteractive

dpkg --install /try/old.deb
id tenure
if systemctl is-active tenure; then exit 1; fi
echo 'quota-bytes = "1GiB"' >>/etc/tenure/tenure.toml

# systemctl returns only once the member serves requests.
systemctl enable --now tenure
curl -sfX PUT localhost:2379/v1/kv/kept -d yes
[ "$(stat -c %U:%a /var/lib/tenure)" = tenure:700 ]
bash -n /usr/share/bash-completion/completions/tenure
[ -e /usr/share/man/man1/tenure-serve.1.gz ]

# A reload must work without procps, which the package does not depend on.
rm -f /bin/kill /usr/bin/kill
sed -i 's/^quota-bytes.*/quota-bytes = "777MiB"/' /etc/tenure/tenure.toml
systemctl reload tenure
timeout 10 sh -c 'until tenure config show --running | grep "quota-bytes.*777"; do sleep 0.2; done'

before=$(systemctl show --property=MainPID tenure)
dpkg --install --force-confold /try/new.deb
systemctl is-active tenure
[ "$(systemctl show --property=MainPID tenure)" != "$before" ]
[ "$(curl -sf localhost:2379/v1/kv/kept)" = yes ]
grep -q '^quota-bytes' /etc/tenure/tenure.toml

dpkg --remove tenure
if systemctl is-active tenure; then exit 1; fi
[ ! -e /usr/bin/tenure ]
grep -q '^quota-bytes' /etc/tenure/tenure.toml
[ -n "$(ls /var/lib/tenure)" ]
