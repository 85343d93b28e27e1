cluster: prod
backup: null
server: {dataDir: null, flags: {snapshot-count: ~}}
controllers:
  - {"name": "ip-10-0-0-1.ec2.internal", "address": "etcd1.example.com.", "internalAddress": null, "zone": null}
  - {address: 127.0.0.1, internalAddress: 10.0.0.2, ssh: {port: 2202}}
  - {address: 127.0.0.1, internalAddress: 10.0.0.3, ssh: {port: 2203}}
  - {address: 192.168.0.9, internalAddress: 10.0.0.4, ssh: {bastion: {address: Jump_1}}}
  - {address: 192.168.0.9, internalAddress: 10.0.0.5, ssh: {bastion: {address: jump_2}}}
kubernetes:
  apiservers:
    - {address: 127.0.0.1, ssh: {port: 2203}}
    - {address: 127.0.0.1, ssh: {port: 2204}}
