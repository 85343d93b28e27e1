cluster: prod
controllers:
  - {address: 10.240.0.10, clientAddress: 127.0.0.1}
  - {address: 10.240.0.11, clientAddress: '10.0.0.1:2379'}
  - {address: 10.240.0.12, clientAddress: 10.0.0.3}
  - {address: 10.240.0.13, clientAddress: 10.0.0.3}
  - {address: 10.240.0.14, clientAddress: 10.240.0.12}
