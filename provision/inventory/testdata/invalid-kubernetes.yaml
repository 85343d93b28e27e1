cluster: prod
controllers:
  - 10.240.0.10
  - {address: 10.240.0.11, name: both}
  - 10.240.0.12
kubernetes:
  apiserver: [10.240.0.20]
  apiservers:
    - 127.0.0.1
    - https://10.240.0.20
    - {name: nowhere}
    - {address: 10.240.0.21, name: both}
    - {address: 10.240.0.11, name: other, ssh: {user: root}}
    - {address: 10.240.0.22, name: same}
    - {address: 10.240.0.22}
    - {address: 10.240.0.23, name: same}
    - {address: 10.240.0.24, name: Not A Name, ssh: {port: 70000}}
    - {address: 10.240.0.12, name: controller-2, ssh: {port: 2222}}
  resources: [events, /events, events, pods/log/x, Events]
  renewCertificates: true
