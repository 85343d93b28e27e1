cluster: prod
controllers:
  - {name: alpha, address: 10.240.0.10}
  - {name: alpha, address: 10.240.0.11}
  - 10.240.0.12
