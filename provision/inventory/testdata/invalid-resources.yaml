cluster: prod
controllers:
  - {address: 10.240.0.10, server: {resources: {limits: {cpu: 500m}}}}
  - {address: 10.240.0.11, server: {resources: {requests: {memory: 3Gi}}}}
  - {address: 10.240.0.12, server: {resources: {requests: {cpu: two, memory: 512m}, limits: {memory: 64Mi}}}}
server:
  resources:
    requests: {cpu: 1}
    limits: {memory: 2GiB}
