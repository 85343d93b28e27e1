cluster: prod
controllers:
  - {address: node1, internalAddress: 10.241.0.11}
  - {address: node2, internalAddress: 10.241.0.12}
  - node3
