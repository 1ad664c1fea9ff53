# Two synchronous copies with automatic failover. The chart creates this class by default.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: twinshore-sync
provisioner: csi.twinshore
allowVolumeExpansion: true
parameters:
  replication: sync
---
# One local copy, and an asynchronous one for disaster recovery.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: twinshore-async
provisioner: csi.twinshore
allowVolumeExpansion: true
parameters:
  replication: async
  rpo: 5m
---
# Two synchronous copies and an asynchronous one, with xfs.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: twinshore-both
provisioner: csi.twinshore
allowVolumeExpansion: true
parameters:
  replication: both
  rpo: 5m
  csi.storage.k8s.io/fstype: xfs
