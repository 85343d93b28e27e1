cluster: prod
server: {metricsAddress: 10.0.0.10}
controllers:
  - {address: 10.0.0.10, server: {metricsAddress: "0.0.0.0:2381"}}
  - {address: 10.0.0.11, server: {metricsAddress: node1}}
  - {address: 10.0.0.12, server: {metricsAddress: 10.0.0.12}}
