cluster: prod
controllers:
  - "node0"
  - "node1"
    internalAddress: 10.241.0.11
