# Continues the ClusterConfiguration of the document, for nodes in namespaces.
imageRepository: localhost:1
encryptionAlgorithm: ECDSA-P256
proxy:
  disabled: true
dns:
  disabled: true
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
# The cgroups, the memory and the disk belong to the machine that runs the test.
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: [none]
evictionHard: {memory.available: 1Mi}
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
