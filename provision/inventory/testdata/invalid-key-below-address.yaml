cluster: prod
controllers:
  - node1
    internalAddress: 10.241.0.11
