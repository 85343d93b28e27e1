cluster: prod
server: {programDir: bin}
controllers:
  - {address: 10.0.0.10, server: {programDir: /home/core/bin}}
  - {address: 10.0.0.11, server: {programDir: /var/lib/muster/bin}}
  - {address: 10.0.0.12, server: {programDir: /opt/bin/}}
